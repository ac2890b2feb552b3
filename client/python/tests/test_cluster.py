"""Choosing a cluster, redirects, and bad responses."""

import asyncio
import copy
import pickle
from typing import Any

import pytest
from fake import KEY, Sent, World, on_fake_clock, problem, redirect, silence

from leasehold import Denied, LeaseLost, NotAcquired, OutcomeUnknown, Unavailable
from leasehold.tasks import now
from leasehold.transport import Failure

ANONYMOUS = {"X-Leasehold-Cluster": "", "X-Leasehold-Life": ""}
UNJOINED = ANONYMOUS | {"X-Leasehold-Node": "n1"}


@on_fake_clock
async def test_majority_is_pinned_without_waiting_for_a_silent_node(world):
    world.lists, world.frozen = False, {"c"}
    await world.acquire("first")
    await world.acquire("second")
    assert now() == 0
    assert [request.headers.get("X-Leasehold-Cluster") for request in world.sent("/v1/")] == [None, "c1"]
    assert len(world.sent("/livez")) == 3
    assert all(KEY not in probe.headers.values() for probe in world.sent("/livez"))


@pytest.mark.parametrize("identity", [("c2", "life1"), ("c1", "life2")])
@on_fake_clock
async def test_tie_is_refused_until_a_third_node_decides(world, identity):
    world.identity["a"] = identity
    world.down = {"c"}
    with pytest.raises(Unavailable, match="disagree"):
        await world.acquire()
    assert len(world.sent("/v1/")) == 1  # which the node has refused because of the list
    assert len(world.sent("/livez")) < 200
    world.down = set()
    await world.acquire()
    assert world.session.cluster.link.identity == ("c1", "life1")


@on_fake_clock
async def test_list_that_the_leader_cannot_confirm_is_replaced_by_a_vote(world):
    world.identity["c"] = ("c2", "c2")
    await world.acquire()
    first, second = world.sent("/v1/acquire")
    assert (first.headers["X-Leasehold-Servers"], first.headers.get("X-Leasehold-Cluster")) == ("a:1,b:1,c:1", None)
    assert (second.headers.get("X-Leasehold-Servers"), second.headers["X-Leasehold-Cluster"]) == (None, "c1")
    assert (second.node, second.at) == ("a", 0)


@pytest.mark.parametrize("lists", [False, True])
@pytest.mark.parametrize("identity", [("c2", "c2"), ("c1", "life2")])
@on_fake_clock
async def test_grant_of_a_stranger_that_is_listed_first_is_not_believed(world, identity, lists):
    async def held_except_at_a(request):
        return None if request.node == "a" else problem(409, "held")

    world.identity["a"], world.lists = identity, lists
    world.handlers["/v1/acquire"] = held_except_at_a
    with pytest.raises(NotAcquired):
        await world.acquire()


@pytest.mark.parametrize("identity", [("c2", "c2"), ("c1", "life2")])
@on_fake_clock
async def test_stranger_cannot_redirect_a_write_to_its_own_leader(world: World, identity: tuple[str, str]) -> None:
    world.identity["a"] = world.identity["d"] = identity
    world.lists = False
    world.script("/v1/acquire", redirect("http://d:1/v1/acquire"))
    await world.acquire()
    assert [request.node for request in world.sent("/v1/acquire")] == ["a", "b"]


@pytest.mark.parametrize("lookup_time", [0.1, 1000])
@on_fake_clock
async def test_vote_waits_a_limited_time_for_the_addresses_of_a_name(world: World, lookup_time: float) -> None:
    addresses = {"http://a:1": ["http://a:1"]}

    async def resolve(name: str) -> None:
        await asyncio.sleep(lookup_time)
        addresses[name] = ["http://b:1", "http://c:1"]

    world.connect("a:1,nodes:1")
    world.knows, world.resolve = addresses.__contains__, resolve
    world.expand = lambda name: addresses.get(name, [name])
    world.identity["a"], world.down = ("c2", "c2"), {"nodes"}
    link = world.session.cluster.link
    await link.await_pin()
    assert (link.identity.cluster, now()) == (("c1", 0.1) if lookup_time < 2 else ("c2", 1))


@pytest.mark.parametrize("timeout", [2, 10])
@pytest.mark.parametrize("servers", ["a:1,b:1", "b:1,a:1", "dead:1,b:1,a:1", "a:1,b:1,c:1"])
@on_fake_clock
async def test_silent_servers_leave_time_for_the_call_after_the_vote(world: World, servers: str, timeout: int) -> None:
    world.connect(servers, timeout=timeout)
    world.leader, world.lists, world.frozen, world.down = "a", False, {"b", "c"}, {"dead"}
    await world.acquire()
    assert now() <= min(2, timeout / 2) + 0.5


@on_fake_clock
async def test_silent_address_of_a_name_delays_the_vote_briefly(world: World) -> None:
    world.connect("a:1")
    world.expand = lambda server: [server] if "#" in server else [f"{server}#1", f"{server}#2"]
    world.handlers["/livez"] = lambda _: silence() if len(world.requests) > 1 else asyncio.sleep(0)
    await world.session.cluster.link.await_pin()
    assert now() == 1


@on_fake_clock
async def test_near_stranger_does_not_win_against_one_distant_server(world: World) -> None:
    world.connect("a:1,b:1")
    world.identity["a"] = ("c2", "c2")
    world.handlers["/livez"] = lambda request: asyncio.sleep(0 if request.node == "a" else 1.5)
    with pytest.raises(Unavailable, match="disagree"):
        await world.acquire()


@pytest.mark.parametrize(("near", "far", "timeout"), [(0, 1.9, 10), (0, 0.7, 2), (1.2, 1.9, 10)])
@on_fake_clock
async def test_near_stranger_does_not_outvote_a_majority(world: World, near: float, far: float, timeout: int) -> None:
    world.connect(timeout=timeout)
    world.identity["a"] = ("c2", "c2")
    world.handlers["/livez"] = lambda request: asyncio.sleep(near if request.node == "a" else far)
    await world.acquire("first")
    await world.acquire("second")
    assert world.session.cluster.link.identity.cluster == "c1"
    assert len(world.sent("/livez")) <= 4


@pytest.mark.parametrize("wait", [0, 5])
@pytest.mark.parametrize("outage", ["proxy", "closes", "frozen", "proxy, then no leader"])
@on_fake_clock
async def test_first_write_in_an_outage_raises_both_errors(world: World, outage: str, wait: int) -> None:
    async def fail(_request: Sent) -> Any:
        if outage == "closes":
            raise Failure("the server has disconnected")
        if outage == "frozen":
            await silence()
        return problem(503, "no_leader") if "leader" in outage and now() > 2 else (503, "a proxy", ANONYMOUS)

    world.connect("a:1")
    world.handlers = dict.fromkeys(["/v1/acquire", "/v1/requests", "/livez"], fail)
    with pytest.raises(Unavailable, match="may or may not have taken effect") as raised:
        await world.acquire(wait=wait)
    for error in (raised.value, copy.copy(raised.value), pickle.loads(pickle.dumps(raised.value))):
        assert isinstance(error, Unavailable) and isinstance(error, OutcomeUnknown)
        assert type(error).__name__ == "OutcomeUnknown"
    await world.session.close()
    assert now() <= wait + 20.2


@on_fake_clock
async def test_first_wait_at_nodes_without_a_cluster_raises_both_errors(world: World) -> None:
    world.script("/v1/acquire", *[(*problem(503, "no_leader"), UNJOINED)] * 1000)
    with pytest.raises(Unavailable, match="may have been granted") as raised:
        await world.acquire(wait=5)
    assert isinstance(raised.value, OutcomeUnknown)


@pytest.mark.parametrize("first", [problem(504, "outcome_unknown"), problem(421, "other_cluster")])
@on_fake_clock
async def test_write_to_a_known_cluster_raises_only_outcome_unknown(world: World, first: Any) -> None:
    second = Failure("broken") if first[0] == 421 else problem(503, "no_leader")
    world.script("/v1/acquire", first, second, *[problem(503, "no_leader")] * 1000)
    with pytest.raises(OutcomeUnknown) as raised:
        await world.acquire()
    assert not isinstance(raised.value, Unavailable)


@on_fake_clock
async def test_first_wait_at_a_cluster_without_a_leader_raises_only_outcome_unknown(world: World) -> None:
    world.script("/v1/acquire", *[problem(503, "no_leader")] * 1000)
    with pytest.raises(OutcomeUnknown) as raised:
        await world.acquire(wait=5)
    assert not isinstance(raised.value, Unavailable)


@on_fake_clock
async def test_close_releases_the_grant_of_a_first_write_whose_response_is_lost(world: World) -> None:
    world.connect("a:1")
    world.handlers["/v1/acquire"] = silence
    world.script("/v1/requests", (200, [{"holder": "me", "state": "granted", "token": 42}]))
    with pytest.raises(OutcomeUnknown):
        await world.acquire()
    world.down = {"a"}
    asyncio.get_running_loop().call_later(8, world.down.clear)
    await world.session.close()
    assert [request.body["token"] for request in world.sent("/v1/release")] == [42]


@pytest.mark.parametrize("wait", [0, 5])
@on_fake_clock
async def test_close_does_not_wait_if_no_request_was_sent(world: World, wait: float) -> None:
    world.down = set("abc")
    with pytest.raises(Unavailable):
        await world.acquire(wait=wait)
    failed_at = now()
    await world.session.close()
    assert now() == failed_at


@on_fake_clock
async def test_waiter_leaves_the_queue_of_a_stranger_that_does_not_check_the_list(world):
    async def queue_at_a(request):
        if request.node == "a":
            await silence()

    world.identity["a"], world.lists = ("c2", "c2"), False
    world.handlers["/v1/acquire"] = queue_at_a
    await world.acquire(wait=60)
    assert world.sent("/v1/acquire")[0].closed_at == 0.3


@on_fake_clock
async def test_client_follows_a_restore_and_loses_its_leases(world):
    old = await world.acquire(ttl=600)
    world.restore()
    new = await world.acquire()
    with pytest.raises(LeaseLost, match="restored"):
        old.check()
    await world.session.release([old])
    await asyncio.sleep(60)
    assert new.state() == "held"
    assert not world.sent("/v1/release")


@on_fake_clock
async def test_minority_of_another_life_changes_nothing(world):
    grant = await world.acquire()
    world.identity["a"] = ("c1", "life2")
    await asyncio.sleep(60)
    assert grant.state() == "held"
    assert world.session.cluster.link.identity == ("c1", "life1")


@on_fake_clock
async def test_new_vote_never_moves_to_another_cluster(world):
    await world.acquire()
    world.identity = {"a": ("c1", "life2"), "b": ("c2", "c2"), "c": ("c2", "c2")}
    await world.acquire("second")
    assert world.session.cluster.link.identity == ("c1", "life2")


@on_fake_clock
async def test_grant_is_not_confirmed_by_a_renewal_from_the_next_life(world):
    async def restore(_request):
        world.restore()

    world.handlers = {"/v1/acquire": lambda _: asyncio.sleep(2), "/v1/renew": restore}
    with pytest.raises(LeaseLost, match="restored"):
        await world.acquire()


@on_fake_clock
async def test_success_that_names_no_cluster_is_not_believed(world):
    async def anonymous(request):
        return *world.normal(request), ANONYMOUS

    world.handlers["/v1/acquire"] = anonymous
    with pytest.raises(OutcomeUnknown, match="names no leasehold cluster"):
        await world.acquire()


@on_fake_clock
async def test_refusal_from_a_server_outside_the_cluster_does_not_end_a_call(world):
    world.script("/v1/acquire", (*problem(401, "unauthenticated"), UNJOINED))
    assert (await world.acquire()).state() == "held"


@on_fake_clock
async def test_key_that_a_response_echoes_is_not_shown(world):
    world.script("/v1/acquire", (401, {"code": "unauthenticated", "detail": f"unknown key {KEY}"}))
    with pytest.raises(Denied, match="unknown key <key>"):
        await world.acquire()


@on_fake_clock
async def test_leader_is_learned_from_a_redirect(world):
    world.connect("a:1")
    world.script("/v1/acquire", redirect("http://b:1/v1/acquire?via=a"))
    await world.acquire("first")
    await world.acquire("second")
    assert [request.node for request in world.sent("/v1/acquire")] == ["a", "b", "b"]


@on_fake_clock
async def test_unlisted_leader_is_not_forgotten_after_one_failure(world):
    world.connect("a:1")
    world.script("/v1/acquire", redirect("http://b:1/v1/acquire"))
    grant = await world.acquire()
    world.down = {"a"}
    world.script("/v1/renew-many", Failure("broken"))
    await asyncio.sleep(30)
    assert grant.state() == "held"


@on_fake_clock
async def test_silent_leader_is_tried_once_per_round_although_a_redirect_has_led_to_it(world):
    async def paused_b(request):
        if request.node == "b":
            await silence()
        return redirect("http://b:1/v1/acquire") if request.node == "a" else None

    world.handlers["/v1/acquire"] = paused_b
    await world.acquire()
    assert [request.node for request in world.sent("/v1/acquire")] == ["a", "b", "c"]


@pytest.mark.parametrize("location", ["http://b:1/v1/acquire", "ftp://b/", "https://b:99999/", "https://[", ""])
@on_fake_clock
async def test_unsafe_redirect_is_not_followed(world, location):
    world.connect("https://a:1")
    world.script("/v1/acquire", *[redirect(location)] * 1000)
    with pytest.raises(Unavailable, match="redirect is invalid"):
        await world.acquire()
    assert {request.node for request in world.requests} == {"a"}


@pytest.mark.parametrize(
    ("first", "error"),
    [
        (problem(503, "no_quorum"), Unavailable),
        (problem(421, "other_cluster"), Unavailable),
        (problem(504, "outcome_unknown"), OutcomeUnknown),
        (problem(500, "internal"), OutcomeUnknown),
        ((503, "a proxy"), OutcomeUnknown),
        ((*problem(503, "upstream_reset"), ANONYMOUS), OutcomeUnknown),
        ((*problem(503, "no_leader"), UNJOINED), Unavailable),
        ((200, {"token": True}), OutcomeUnknown),
        (Failure("broken"), OutcomeUnknown),
    ],
)
@on_fake_clock
async def test_error_is_unavailable_only_if_no_attempt_can_have_taken_effect(world, first, error):
    world.script("/v1/acquire", first, *[problem(503, "no_leader")] * 1000)
    with pytest.raises(error):
        await world.acquire()
    assert now() == pytest.approx(10)


@pytest.mark.parametrize(("size", "pause", "message"), [(1, 1, "no response within"), (2**20, 0.1, "larger")])
@on_fake_clock
async def test_endless_body_is_cut_off(world, size, pause, message):
    async def body():
        while True:
            await asyncio.sleep(pause)
            yield b" " * size

    async def endless(_request):
        return 200, body()

    world.handlers["/v1/acquire"] = endless
    with pytest.raises(OutcomeUnknown, match=message):
        await world.acquire()
