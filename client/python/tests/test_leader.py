"""Finding the leader, and the requests and connections that this costs."""

import asyncio
import itertools
from collections import Counter
from typing import Any

import pytest
from fake import Sent, World, on_fake_clock, problem, redirect, silence
from test_watch import collect, frame, stream, watch

from leasehold import LeaseLost, NotAcquired, OutcomeUnknown, Unavailable
from leasehold.tasks import now
from leasehold.transport import Failure
from leasehold.watch import get

OVERLOADED = problem(503, "overloaded", retry_after_ms=1000)


def freeze(world: World, successor: str, after: float = 0.5) -> None:
    """Freeze the leader, and elect its successor a little later."""
    world.frozen = {world.leader}
    asyncio.get_running_loop().call_later(after, setattr, world, "leader", successor)


def nodes(requests: list[Sent]) -> str:
    return "".join(request.node for request in requests)


@pytest.mark.parametrize(("leader", "visited"), [("a", "a"), ("c", "ac")])
@on_fake_clock
async def test_client_starts_with_one_request(world: World, leader: str, visited: str) -> None:
    world.leader = leader
    await world.acquire()
    assert nodes(world.requests) == visited
    await asyncio.sleep(60)
    assert set(nodes(world.sent("/v1/renew-many"))) == {leader}
    assert world.dials == Counter(visited)


@on_fake_clock
async def test_list_has_each_port_and_no_scheme(world: World) -> None:
    world.connect("https://a,http://b,[::1]:7")
    world.lists, world.down = False, {"::1"}
    await world.acquire()
    assert world.requests[0].headers["X-Leasehold-Servers"] == "a:443,b:80,[::1]:7"


@pytest.mark.parametrize("leader", ["a", "b"])
@pytest.mark.parametrize("connected", [False, True])
@pytest.mark.parametrize("wait", [0, 60])
@on_fake_clock
async def test_acquire_leaves_a_frozen_leader_soon(world: World, leader: str, connected: bool, wait: int) -> None:
    world.leader = leader
    if connected:
        await world.acquire("first")
    freeze(world, "c")
    await world.acquire(wait=wait)
    assert now() < 0.7
    assert nodes(world.sent("/v1/acquire"))[-2:] == f"{leader}c"
    assert len(world.sent("/v1/status")) <= 4
    assert leader not in nodes(world.sent("/v1/status"))
    assert world.dials.total() <= 4


@pytest.mark.parametrize("ttl", [2, 10])
@on_fake_clock
async def test_holder_leaves_a_frozen_leader_with_few_requests(world: World, ttl: int) -> None:
    world.leader = "a"
    grant = await world.acquire(ttl=ttl)
    freeze(world, "b", after=ttl / 3 + 0.4)
    await asyncio.sleep(60)
    assert grant.state() == "held"
    assert nodes(world.sent("/v1/renew-many")).count("a") <= (3 if ttl == 2 else 1)
    assert len(world.sent("/v1/status")) <= 6
    assert (world.dials["b"], world.dials["c"]) == (1, 1)


@on_fake_clock
async def test_reads_releases_and_watches_leave_a_frozen_leader_too(world: World) -> None:
    world.leader = "a"
    grant = await world.acquire()
    world.script("/v1/leases", (200, {"name": "job", "state": "free"}))
    world.script("/v1/events", stream(frame("granted", index=5)))
    freeze(world, "b")
    session = world.session
    *_, events = await asyncio.gather(get(session.cluster, "job"), collect(watch(world, 1), 1))
    assert (now(), len(events)) == (1, 1)
    assert world.sent("/v1/events")[0].closed_at < 0.7
    freeze(world, "c")
    await session.release_token(grant.name, grant.token, "")
    assert now() < 1.7


@on_fake_clock
async def test_watch_asks_every_node_for_compacted_events_although_probes_name_only_the_leader(world: World) -> None:
    async def kept_at_c(request: Sent) -> Any:
        return stream(frame("granted", index=5)) if request.node == "c" else problem(410, "compacted")

    world.leader, world.frozen = "b", {"a"}
    world.handlers["/v1/events"] = kept_at_c
    assert len(await collect(watch(world, 1), 5)) == 1


@on_fake_clock
async def test_late_calls_share_their_probes_and_all_learn_the_result(world: World) -> None:
    async def acquire(number: int) -> None:
        await asyncio.sleep(number / 200)
        await world.acquire(f"job{number}")

    world.leader = "a"
    freeze(world, "b")
    await asyncio.gather(*map(acquire, range(30)))
    assert now() < 0.7
    assert len(world.sent("/v1/status")) <= 4


@on_fake_clock
async def test_late_probe_does_not_hold_up_the_next_one(world: World) -> None:
    world.leader, world.frozen = "c", {"a", "b"}
    await world.acquire()
    assert nodes(world.sent("/v1/status")) == "bc"
    assert now() == pytest.approx(0.4)


@on_fake_clock
async def test_slow_leader_gets_an_acquire_once_and_a_renewal_a_few_times(world: World) -> None:
    world.leader = "a"
    world.handlers = {"/v1/acquire": lambda _: asyncio.sleep(0.9), "/v1/renew-many": lambda _: asyncio.sleep(5)}
    grant = await world.acquire()
    assert nodes(world.sent("/v1/acquire")) == "a"
    assert nodes(world.sent("/v1/status")) == "bcbcb"
    await asyncio.sleep(7.2)
    assert grant.confirmed == world.sent("/v1/renew-many")[0].at
    renewals = nodes([request for request in world.sent("/v1/renew-many") if request.at < 8])
    assert renewals in ("a" + 3 * "abc", "a" + 4 * "abc")
    assert len(world.sent("/v1/status")) <= 24
    assert (world.dials["b"], world.dials["c"]) == (1, 1)


@on_fake_clock
async def test_healthy_wait_causes_no_probe_and_no_further_dial(world: World) -> None:
    world.leader = "a"
    world.handlers["/v1/acquire"] = lambda _: asyncio.sleep(20)
    await world.acquire(wait=60)
    assert [check.at for check in world.sent("/v1/requests")] == pytest.approx([0.3 + 2 * i for i in range(10)])
    assert not world.sent("/v1/status")
    assert world.dials == {"a": 2}
    assert all(check.query == {"name": "job", "consistency": "stale"} for check in world.sent("/v1/requests"))


@pytest.mark.parametrize("ttl", [2, 3, 10])
@on_fake_clock
async def test_renewal_is_repeated_on_a_new_connection_if_the_idle_ones_are_dead(world: World, ttl: int) -> None:
    async def only_new_connections(_request: Sent) -> None:
        if world.dials["a"] == 1:
            await silence()

    world.connect("a:1")
    grant = await world.acquire(ttl=ttl)
    world.idle["a"] = 20
    world.handlers["/v1/renew-many"] = only_new_connections
    await asyncio.sleep(60)
    assert grant.state() == "held"
    assert world.dials == {"a": 2}


@on_fake_clock
async def test_idle_connections_are_kept_if_only_one_request_is_late(world: World) -> None:
    world.idle["a"] = 20
    world.handlers["/v1/acquire"] = lambda request: asyncio.sleep(0.9 if request.body["name"] == "slow" else 0.1)
    await asyncio.gather(world.acquire("slow"), world.acquire("quick"))
    assert world.idle["a"] == 20


@pytest.mark.parametrize("wait", [0, 1])
@on_fake_clock
async def test_overloaded_leader_is_kept_and_retried_slowly(world: World, wait: int) -> None:
    world.leader = "a"
    world.script("/v1/acquire", *[OVERLOADED] * 100)
    with pytest.raises(Unavailable, match="detail of overloaded"):
        await world.acquire(wait=wait)
    await asyncio.sleep(10)
    pauses = [later.at - earlier.at for earlier, later in itertools.pairwise(world.requests)]
    assert 0.5 <= min(pauses) < max(pauses) <= 1.5
    assert world.dials == {"a": 1}


@on_fake_clock
async def test_overloaded_renewal_is_retried_before_its_deadline(world: World) -> None:
    grant = await world.acquire(ttl=2)
    world.script("/v1/renew-many", *[problem(503, "overloaded", retry_after_ms=5000)] * 2)
    await asyncio.sleep(10)
    assert grant.state() == "held"
    assert world.dials == {"a": 1}


@on_fake_clock
async def test_overloaded_acquires_do_not_hold_up_a_release(world: World) -> None:
    grant = await world.acquire()
    world.script("/v1/acquire", *[OVERLOADED] * 1000)
    for number in range(40):
        world.session.calls.spawn(world.acquire(f"job{number}"))
    await asyncio.sleep(1)
    await world.session.release([grant])
    assert now() == 1


@pytest.mark.parametrize("fault", ["down", "frozen"])
@on_fake_clock
async def test_client_returns_to_its_load_balancer_if_the_leader_is_unreachable(world: World, fault: str) -> None:
    world.connect("a:1")
    setattr(world, fault, {"b"})
    world.script("/v1/acquire", *[redirect("http://b:1/v1/acquire")] * 3)
    await world.acquire()
    assert now() < 0.7


@pytest.mark.parametrize("probe", ["lost", "refused", "misleading"])
@pytest.mark.parametrize("outage", [0.1, 0.6, 0.9])
@pytest.mark.parametrize("ttl", [1, 2, 10, 60])
@on_fake_clock
async def test_holder_does_not_depend_on_probes(world: World, ttl: int, outage: float, probe: str) -> None:
    async def status(_request: Sent) -> Any:
        if probe == "lost":
            await silence()
        return (403, "a proxy") if probe == "refused" else (200, {"leader": {"address": "a:1"}})

    world.leader = "a"
    grant = await world.acquire(ttl=ttl)
    world.handlers["/v1/status"] = status
    freeze(world, "c", after=outage * ttl)
    await asyncio.sleep(ttl)
    assert grant.state() == "held"


@on_fake_clock
async def test_renewal_that_confirms_an_old_grant_is_repeated_with_growing_pauses(world: World) -> None:
    world.connect("a:1")
    world.handlers = {"/v1/acquire": lambda _: asyncio.sleep(0.2), "/v1/renew": silence}
    with pytest.raises(OutcomeUnknown):
        await world.acquire(ttl=1)
    assert 8 <= len(world.sent("/v1/renew")) <= 15


@on_fake_clock
async def test_long_lease_survives_the_loss_of_a_short_lease_in_its_batch(world: World) -> None:
    world.leader = "a"
    long = await world.acquire("long")
    await asyncio.sleep(2.68)
    short = await world.acquire("short", ttl=1)
    world.script("/v1/status", *[Failure("a proxy blocks this path")] * 1000)
    freeze(world, "c", after=6)
    await asyncio.sleep(7)
    assert len(world.sent("/v1/renew-many")[0].body["renewals"]) == 2
    assert (short.state(), long.state()) == ("lost", "held")


@pytest.mark.parametrize(("ttl", "limit"), [(1, 10), (10, 10), (60, 15)])
@on_fake_clock
async def test_each_server_gets_few_copies_of_an_unanswered_renewal(world: World, ttl: int, limit: int) -> None:
    world.leader = "a"
    await world.acquire(ttl=ttl)
    world.frozen = {"a"}
    await asyncio.sleep(ttl)
    copies = Counter(nodes(world.sent("/v1/renew-many")))
    assert all(5 <= copies[node] <= limit for node in "abc"), copies


@pytest.mark.parametrize("ttl", [2, 10, 60])
@on_fake_clock
async def test_holder_keeps_trying_a_load_balancer_whose_nodes_hang_or_redirect(world: World, ttl: int) -> None:
    world.connect("a:1")
    grant = await world.acquire(ttl=ttl)
    world.down = {"hidden"}
    choices = iter(["frozen", "follower", "follower"] * 4)

    async def balance(request: Sent) -> Any:
        if (choice := next(choices, "leader")) == "frozen":
            await silence()
        return redirect(f"http://hidden:1{request.path}") if choice == "follower" else None

    world.handlers["/v1/renew-many"] = balance
    await asyncio.sleep(ttl)
    assert grant.state() == "held"


@on_fake_clock
async def test_call_goes_to_the_load_balancer_that_names_an_unknown_leader(world: World) -> None:
    world.connect("a:1,b:1")
    world.frozen, world.down = {"a"}, {"hidden"}
    world.script("/v1/status", *[(200, {"leader": {"address": "hidden:1"}})] * 1000)
    await world.acquire()
    assert now() < 0.7


@on_fake_clock
async def test_overloaded_copy_does_not_end_the_attempt_that_waits_in_the_queue(world: World) -> None:
    async def acquire(request: Sent) -> Any:
        return OVERLOADED if request.node == "b" else await asyncio.sleep(5)

    world.handlers = {"/v1/acquire": acquire, "/v1/requests": lambda _: asyncio.sleep(0.6)}
    world.script("/v1/status", *[(200, {"leader": {"address": "b:1"}})] * 1000)
    await world.acquire(wait=60)
    first, *copies = world.sent("/v1/acquire")
    assert (first.closed_at, set(nodes(copies))) == (5, {"b"})


@on_fake_clock
async def test_loss_is_not_blamed_on_a_lookup_that_has_finished(world: World) -> None:
    grant = await world.acquire()
    world.knows, world.resolve = lambda _: False, lambda _: asyncio.sleep(0)
    world.frozen = set("abc")
    await asyncio.sleep(10)
    with pytest.raises(LeaseLost, match="no response"):
        grant.check()


@pytest.mark.parametrize(
    ("refusal", "error"), [(problem(409, "held"), NotAcquired), (problem(401, "unauthenticated"), OutcomeUnknown)]
)
@on_fake_clock
async def test_grant_of_an_abandoned_attempt_is_released(world: World, refusal: Any, error: type[Exception]) -> None:
    world.leader = "a"
    freeze(world, "b")
    world.script("/v1/acquire", refusal)
    world.script("/v1/requests", (200, [{"holder": "me", "state": "held", "token": 42}]))
    with pytest.raises(error):
        await world.acquire()
    await asyncio.sleep(1)
    assert [request.body["token"] for request in world.sent("/v1/release")] == [42]


@pytest.mark.parametrize("wait", [0, 60])
@pytest.mark.parametrize("steps", range(1, 12))
@on_fake_clock
async def test_acquire_that_is_cancelled_at_any_step_leaves_no_grant(world: World, steps: int, wait: int) -> None:
    await world.acquire("first")
    call = asyncio.create_task(world.acquire(wait=wait))
    for _ in range(steps):
        await asyncio.sleep(0)
    if call.cancel():
        await asyncio.sleep(1)
        assert len(world.sent("/v1/acquire")) == 1 or world.sent("/v1/requests")
