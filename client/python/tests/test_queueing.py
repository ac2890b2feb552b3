"""Waiting in the queue: the checks, and the copies that they cause."""

import asyncio
from collections import Counter
from typing import Any

import pytest
from fake import Sent, World, on_fake_clock, problem, silence

from leasehold import FOREVER, OutcomeUnknown
from leasehold.tasks import now
from leasehold.transport import Failure


async def start_waiters(world: World, count: int = 1) -> None:
    """Start waits that get no response, and let each of them learn the term."""
    world.handlers.setdefault("/v1/acquire", silence)
    for number in range(count):
        world.session.calls.spawn(world.acquire(f"job{number}", wait=FOREVER))
    await asyncio.sleep(1)


def open_copies(world: World) -> list[Sent]:
    return [copy for copy in world.sent("/v1/acquire") if copy.closed_at is None]


@pytest.mark.parametrize(("count", "interval"), [(1, 2), (4, 0.5), (200, 0.1)])
@on_fake_clock
async def test_healthy_waiters_send_only_lookups_on_one_connection(world: World, count: int, interval: float) -> None:
    world.leader = "a"
    await start_waiters(world, count)
    await asyncio.sleep(30)
    lookups = world.sent("/v1/requests")
    assert [lookup.at for lookup in lookups] == pytest.approx([0.3 + interval * i for i in range(len(lookups))])
    assert len({lookup.path for lookup in lookups}) == count
    assert len(world.requests) == count + len(lookups)
    assert world.dials == {"a": count + 1}


@pytest.mark.parametrize("count", [1, 200])
@on_fake_clock
async def test_all_waiters_leave_a_frozen_leader_behind_a_balancer(world: World, count: int) -> None:
    world.connect("a:1")
    await start_waiters(world, count)
    world.term += 1
    await asyncio.sleep(2)
    assert len(open_copies(world)) == 2 * count
    await asyncio.sleep(30)
    assert set(Counter(copy.body["request_id"] for copy in world.sent("/v1/acquire")).values()) == {2}
    assert open_copies(world) == world.sent("/v1/acquire")[count:]


@pytest.mark.parametrize("known", [[], [{"holder": "me", "state": "granted", "token": 42}]])
@on_fake_clock
async def test_request_on_a_dead_connection_is_sent_again_for_the_rest_of_its_wait(world: World, known: Any) -> None:
    world.handlers["/v1/acquire"] = lambda _: silence() if now() == 0 else asyncio.sleep(0)
    world.script("/v1/requests", *[(200, known)] * 2)
    grant = await world.acquire(wait=60)
    _, again = world.sent("/v1/acquire")
    assert (again.at, again.body["wait_ms"]) == pytest.approx((2.3, 57_700), rel=0.001)
    assert grant.token != 42


@on_fake_clock
async def test_waiter_leaves_a_frozen_follower(world: World) -> None:
    world.leader, world.frozen = "b", {"a"}
    await start_waiters(world)
    await asyncio.sleep(30)
    (copy,) = open_copies(world)
    assert copy.node == "b" and copy.at < 1


@on_fake_clock
async def test_waiter_leaves_a_node_of_another_cluster(world: World) -> None:
    await start_waiters(world)
    world.identity["a"] = ("c2", "c2")
    await asyncio.sleep(2)
    assert [copy.node for copy in open_copies(world)] == ["b"]


@on_fake_clock
async def test_slow_leader_gets_the_acquire_once(world: World) -> None:
    world.connect("a:1")
    world.handlers["/v1/requests"] = lambda check: asyncio.sleep(1.6, (200, []) if check.at < 2 else None)
    await start_waiters(world, 10)
    await asyncio.sleep(60)
    assert len(world.sent("/v1/acquire")) == len(open_copies(world)) == 10


@on_fake_clock
async def test_term_of_a_lagging_node_raises_no_doubt(world: World) -> None:
    world.term = 2
    await start_waiters(world)
    for world.term in (1, 2):
        await asyncio.sleep(10)
    assert len(world.sent("/v1/acquire")) == 1


@on_fake_clock
async def test_node_that_is_not_ready_raises_no_doubt(world: World) -> None:
    world.handlers["/v1/requests"] = lambda _: asyncio.sleep(0, (200, []))
    world.handlers["/readyz"] = lambda _: asyncio.sleep(0, problem(503, "no_leader"))
    await start_waiters(world)
    await asyncio.sleep(30)
    assert len(world.sent("/v1/acquire")) == len(open_copies(world)) == 1


@on_fake_clock
async def test_wait_at_a_gateway_stays_open_while_the_nodes_are_silent(world: World) -> None:
    world.handlers["/v1/requests"] = lambda _: asyncio.sleep(0, (200, [], {"X-Leasehold-Gateway": "true"}))
    await start_waiters(world)
    world.handlers["/v1/requests"] = silence
    await asyncio.sleep(30)
    assert len(world.sent("/v1/acquire")) == len(open_copies(world)) == 1


PROXY = {"X-Leasehold-Cluster": ""}


@pytest.mark.parametrize(
    "refusal",
    [
        problem(503, "overloaded"),
        problem(503, "no_leader"),
        problem(403, "forbidden"),
        (403, "a proxy", PROXY),
        (200, [], PROXY),
    ],
)
@on_fake_clock
async def test_refused_check_passes(world: World, refusal: Any) -> None:
    world.handlers["/v1/requests"] = lambda _: asyncio.sleep(0, refusal)
    await start_waiters(world)
    await asyncio.sleep(60)
    assert len(world.sent("/v1/acquire")) == len(open_copies(world)) == 1
    assert not world.sent("/v1/status")


@on_fake_clock
async def test_proxy_that_blocks_lookups_does_not_hide_a_frozen_node(world: World) -> None:
    world.handlers["/v1/requests"] = lambda _: asyncio.sleep(0, (403, "a proxy", PROXY))
    await start_waiters(world)
    world.handlers["/livez"] = silence
    await asyncio.sleep(4)
    assert [copy.node for copy in world.sent("/v1/acquire")] == ["a", "b"]


@pytest.mark.parametrize("failure", [problem(503, "overloaded"), problem(503, "no_leader"), Failure("broken")])
@on_fake_clock
async def test_doubted_copy_stays_open_while_the_new_one_is_retried(world: World, failure: Any) -> None:
    world.connect("a:1")
    await start_waiters(world)
    world.term += 1
    world.script("/v1/acquire", *[failure] * 1000)
    await asyncio.sleep(7)
    first, *failed = world.sent("/v1/acquire")
    assert 3 < len(failed) < 60
    assert first.closed_at == pytest.approx(failed[0].at + 5)


@on_fake_clock
async def test_grant_on_a_doubted_copy_counts(world: World) -> None:
    world.handlers["/v1/acquire"] = lambda copy: asyncio.sleep(4) if copy.at == 0 else silence()
    world.script("/v1/requests", *[(200, [])] * 2)
    await world.acquire(wait=60)
    assert (now(), len(world.sent("/v1/acquire")), open_copies(world)) == (4, 2, [])


@on_fake_clock
async def test_wait_at_a_frozen_cluster_is_reported_and_has_an_unknown_outcome(world: World) -> None:
    await world.session.release([await world.acquire()])
    world.frozen = set("abc")
    with pytest.raises(OutcomeUnknown):
        await world.acquire(wait=30)
    assert now() == pytest.approx(40)
    assert sum("still retrying /v1/acquire" in warning for warning in world.warnings) >= 4


@pytest.mark.parametrize("frozen", [True, False])
@on_fake_clock
async def test_copy_whose_check_fails_overlaps_with_the_next_copy(world: World, frozen: bool) -> None:
    world.connect("a:1")
    world.script("/v1/requests", None, Failure("broken"))
    if frozen:
        world.handlers["/v1/requests"] = lambda check: silence() if check.at < 1 else asyncio.sleep(0)
    await start_waiters(world)
    await asyncio.sleep(30)
    first, second = world.sent("/v1/acquire")
    assert first.closed_at == pytest.approx(second.at + 5, abs=0.1)
    assert second.closed_at is None


@on_fake_clock
async def test_checks_that_fail_quickly_do_not_accumulate_connections(world: World) -> None:
    world.connect("a:1")
    world.script("/v1/requests", *[Failure("broken")] * 100)
    await start_waiters(world)
    await asyncio.sleep(10)
    copies = world.sent("/v1/acquire")
    assert len(copies) > 5
    assert sum(copy.closed_at is None for copy in copies) <= 1
