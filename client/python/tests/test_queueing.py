"""Waiting in the queue: the lookups, and the copies that they cause."""

import asyncio
import itertools
from collections import Counter
from typing import Any

import pytest
from fake import Sent, World, on_fake_clock, problem, redirect, silence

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


@pytest.mark.parametrize(("count", "interval"), [(1, 2), (200, 0.1)])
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
async def test_new_term_behind_a_balancer_brings_all_waiters_to_the_new_leader(world: World, count: int) -> None:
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
async def test_request_that_is_not_queued_is_sent_again_for_the_rest_of_its_wait(world: World, known: Any) -> None:
    world.handlers["/v1/acquire"] = lambda _: silence() if now() == 0 else asyncio.sleep(0)
    world.script("/v1/requests", (200, known))
    grant = await world.acquire(wait=60)
    assert [(copy.at, copy.body["wait_ms"]) for copy in world.sent("/v1/acquire")] == [(0, 60_000), (0.3, 59_700)]
    assert grant.token != 42


@on_fake_clock
async def test_waiters_leave_a_hung_proxy_for_the_other_one(world: World) -> None:
    world.connect("a:1,b:1")
    await start_waiters(world, 50)
    world.frozen = {"a"}
    world.script("/v1/status", *[(200, {"leader": {"address": "hidden:1"}})] * 100)
    await asyncio.sleep(1)
    assert Counter(copy.node for copy in open_copies(world)) == {"a": 50, "b": 50}


@on_fake_clock
async def test_waiters_replace_their_connections_if_that_of_the_lookups_is_dead(world: World) -> None:
    world.connect("a:1")
    await start_waiters(world, 50)
    world.handlers["/v1/requests"] = lambda _: silence() if world.dials["a"] == 51 else asyncio.sleep(0)
    await asyncio.sleep(1.5)
    assert len(open_copies(world)) == 100


@on_fake_clock
async def test_waiters_that_a_balancer_sends_to_different_addresses_settle(world: World) -> None:
    follower = itertools.cycle([True, False])  # the last copy stays at the balancer

    async def balance(request: Sent) -> Any:
        return redirect("http://b:1/v1/acquire") if request.node == "a" and next(follower) else await silence()

    world.connect("a:1")
    world.handlers["/v1/acquire"] = balance
    await start_waiters(world, 10)
    await asyncio.sleep(30)
    assert {copy.node for copy in open_copies(world)} == {"b"}
    assert world.sent("/v1/acquire")[-1].at < 2


@pytest.mark.parametrize("delay", [0.5, 1.5])
@on_fake_clock
async def test_slow_link_costs_one_more_copy(world: World, delay: float) -> None:
    world.connect("a:1")
    world.handlers["/v1/requests"] = lambda _: asyncio.sleep(delay)
    await start_waiters(world)
    await asyncio.sleep(60)
    assert len(world.sent("/v1/acquire")) == 2


@pytest.mark.parametrize("refusal", [problem(503, "overloaded"), problem(503, "no_leader"), problem(403, "forbidden")])
@on_fake_clock
async def test_lookup_that_is_not_served_changes_nothing(world: World, refusal: Any) -> None:
    world.handlers["/v1/requests"] = lambda _: asyncio.sleep(0, refusal)
    await start_waiters(world)
    await asyncio.sleep(60)
    assert len(world.sent("/v1/acquire")) == len(open_copies(world)) == 1


@pytest.mark.parametrize("failure", [problem(503, "overloaded"), problem(503, "no_leader"), Failure("broken")])
@on_fake_clock
async def test_old_copy_stays_open_until_a_new_one_has_lasted(world: World, failure: Any) -> None:
    await start_waiters(world)
    world.term += 1
    world.script("/v1/acquire", *[failure] * 1000)
    await asyncio.sleep(20)
    world.handlers["/v1/acquire"] = silence
    await asyncio.sleep(20)
    first, *failed, last = world.sent("/v1/acquire")
    assert 10 < len(failed) < 120
    assert (first.closed_at, open_copies(world)) == (pytest.approx(last.at + 5), [last])


@on_fake_clock
async def test_waiter_keeps_at_most_its_three_newest_copies(world: World) -> None:
    await start_waiters(world)
    for _ in range(100):
        world.term += 1
        await asyncio.sleep(0.25)
        assert open_copies(world) == world.sent("/v1/acquire")[-3:]
    assert len(world.sent("/v1/acquire")) > 20


@on_fake_clock
async def test_wait_at_a_frozen_cluster_is_reported_and_has_an_unknown_outcome(world: World) -> None:
    await world.session.release([await world.acquire()])
    world.frozen = set("abc")
    with pytest.raises(OutcomeUnknown):
        await world.acquire(wait=30)
    assert now() == pytest.approx(40)
    assert sum("still retrying /v1/acquire" in warning for warning in world.warnings) >= 4
