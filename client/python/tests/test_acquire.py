"""Acquiring, waiting and cleaning up."""

import asyncio
import itertools

import pytest
from fake import on_fake_clock, problem, silence

from leasehold import FOREVER, LeaseholdError, LeaseLost, NotAcquired, OutcomeUnknown
from leasehold.acquire import acquire_all
from leasehold.config import Options
from leasehold.tasks import now
from leasehold.transport import Failure


def held_by(holder, **lease):
    return problem(409, "held", lease={"holder": holder, **lease}, retry_after_ms=1500)


@on_fake_clock
async def test_grant_without_a_generation_is_refused(world):
    world.handlers["/v1/acquire"] = lambda r: asyncio.sleep(0, (200, r.body | {"token": 2}))
    with pytest.raises(OutcomeUnknown):
        await world.acquire()


@on_fake_clock
async def test_refusal_has_its_details_and_needs_no_cleanup(world):
    world.script("/v1/acquire", held_by("bob"))
    with pytest.raises(NotAcquired) as raised:
        await world.acquire()
    assert (raised.value.code, raised.value.holder, raised.value.retry_after) == ("held", "bob", 1.5)
    await asyncio.sleep(60)
    assert len(world.sent("/v1/")) == 1


@on_fake_clock
async def test_waited_grant_counts_from_a_renewal(world):
    world.handlers["/v1/acquire"] = lambda _: asyncio.sleep(30)
    grant = await world.acquire(wait=60)
    assert grant.confirmed == world.sent("/v1/renew")[0].at == 30


@on_fake_clock
async def test_grant_that_cannot_be_renewed_is_released(world):
    world.handlers = {"/v1/acquire": lambda _: asyncio.sleep(2), "/v1/renew": silence}
    with pytest.raises(OutcomeUnknown):
        await world.acquire()
    await asyncio.sleep(1)
    assert len(world.sent("/v1/release")) == 1


@pytest.mark.parametrize("granted", [False, True])
@on_fake_clock
async def test_outage_after_a_wait_does_not_promise_that_nothing_happened(world, granted):
    async def then_down(_request):
        await asyncio.sleep(1.5)
        world.down = set("abc")
        return None if granted else problem(503, "no_leader")

    world.handlers["/v1/acquire"] = then_down
    with pytest.raises(OutcomeUnknown):
        await world.acquire(wait=2)


@on_fake_clock
async def test_burst_of_acquires_takes_turns_without_timing_out_or_delaying_renewals(world):
    world.handlers["/v1/acquire"] = lambda _: asyncio.sleep(0.5)
    grants = await asyncio.gather(*(world.acquire(f"job{i}") for i in range(1000)))
    assert sum(request.at == 0 for request in world.sent("/v1/acquire")) == 32
    assert now() > 10
    assert {grant.state() for grant in grants} == {"held"}


@on_fake_clock
async def test_long_wait_always_has_an_open_connection_even_if_an_extension_fails(world):
    async def queue(_request):
        if len(world.sent("/v1/acquire")) == 2:
            raise Failure("too many connections")
        await silence()

    world.handlers["/v1/acquire"] = queue
    with pytest.raises(TimeoutError):
        await asyncio.wait_for(world.acquire(wait=FOREVER), 2000)
    await asyncio.sleep(1)
    requests = world.sent("/v1/acquire")
    assert requests.pop(1).at == 595
    assert len(requests) == 4
    assert {(r.body["request_id"], r.body["wait_ms"]) for r in requests} == {(requests[0].body["request_id"], 600_000)}
    assert all(older.closed_at == pytest.approx(newer.at + 5) for older, newer in itertools.pairwise(requests))


@on_fake_clock
async def test_waiters_share_a_probe_and_leave_a_silent_server_with_the_rest_of_their_wait(world):
    async def silent_a(request):
        if request.node == "a":
            await silence()

    await world.acquire("first")
    world.requests.clear()
    world.handlers = {"/v1/acquire": silent_a, "/v1/requests": silent_a}
    await asyncio.gather(*(world.acquire(f"job{i}", wait=60) for i in range(5)))
    assert len(world.sent("/v1/requests")) == 1
    assert [(r.at, r.body["wait_ms"]) for r in world.sent("/v1/acquire") if r.node == "b"] == [(2.3, 57_700)] * 5


@on_fake_clock
async def test_unlimited_wait_survives_an_outage_and_a_full_queue_and_reports_both(world):
    world.down = set("abc")
    world.script("/v1/acquire", *[problem(429, "too_many_waiters")] * 3, problem(410, "request_ended"))
    asyncio.get_running_loop().call_later(60, world.down.clear)
    assert (await world.acquire(wait=FOREVER)).state() == "held"
    assert 10 <= sum("connection refused" in warning for warning in world.warnings) <= 12
    assert "too_many_waiters" in world.warnings[-1]
    assert len({request.body["request_id"] for request in world.sent("/v1/acquire")}) == 5


@on_fake_clock
async def test_limited_wait_fails_if_the_queue_is_full(world):
    world.script("/v1/acquire", problem(429, "too_many_waiters"))
    with pytest.raises(LeaseholdError, match="too_many_waiters"):
        await world.acquire(wait=60)


@on_fake_clock
async def test_grant_that_appears_after_a_cancellation_is_released(world):
    world.handlers["/v1/acquire"] = silence
    with pytest.raises(TimeoutError):
        await asyncio.wait_for(world.acquire(wait=60), 1)
    world.script("/v1/requests", *[(200, [])] * 4, (200, [{"holder": "me", "state": "granted", "token": 42}]))
    await asyncio.sleep(60)
    assert [request.body["token"] for request in world.sent("/v1/release")] == [42]
    assert len(world.sent("/v1/acquire")) == 1
    assert not world.session.abandoned


@on_fake_clock
async def test_close_waits_only_for_the_first_lookups(world):
    world.handlers["/v1/acquire"] = silence
    world.session.calls.spawn(world.acquire(wait=60))
    await asyncio.sleep(1)
    world.requests.clear()
    await world.session.close()
    assert len(world.sent("/v1/requests")) == 2
    assert now() == pytest.approx(1.3)


@pytest.mark.parametrize(("granted_at", "released"), [(5, [42]), (FOREVER, [])])
@on_fake_clock
async def test_close_waits_while_a_cancelled_acquire_keeps_its_position(world, granted_at, released):
    async def look_up(_request):
        state, token = ("queued", 0) if now() < granted_at else ("held", 42)
        return 200, [{"holder": "me", "state": state, "token": token}]

    world.handlers = {"/v1/acquire": silence, "/v1/requests": look_up}
    world.session.calls.spawn(world.acquire(wait=60))
    await asyncio.sleep(1)
    await world.session.close()
    assert [request.body["token"] for request in world.sent("/v1/release")] == released
    assert any("still in the queue" in warning for warning in world.warnings) == (not released)


@on_fake_clock
async def test_own_abandoned_grant_does_not_refuse_the_next_acquire(world):
    world.handlers["/v1/acquire"] = silence
    with pytest.raises(OutcomeUnknown):
        await world.acquire()
    world.script("/v1/acquire", held_by("me", token=42, request_id=world.sent("/v1/acquire")[0].body["request_id"]))
    await world.acquire()
    assert [request.body["token"] for request in world.sent("/v1/release")] == [42]


@on_fake_clock
async def test_grant_that_an_outage_has_left_behind_does_not_block_the_next_wait(world):
    async def then_down(request):
        await asyncio.sleep(2)
        world.down = set("abc")
        return 200, request.body | {"token": 2, "generation": 2}

    world.handlers["/v1/acquire"] = then_down
    with pytest.raises(OutcomeUnknown):
        await world.acquire()
    await asyncio.sleep(60)
    world.down = set()
    world.script("/v1/acquire", held_by("me", token=2, request_id=world.sent("/v1/acquire")[0].body["request_id"]))
    await world.acquire(wait=60)
    assert [request.body.get("wait_ms") for request in world.sent("/v1/acquire")] == [None, None, 60_000]
    assert [request.body["token"] for request in world.sent("/v1/release")] == [2]
    assert not world.session.abandoned


@pytest.mark.parametrize("wait", [0, 60])
@pytest.mark.parametrize("granted", [False, True])
@on_fake_clock
async def test_refusal_of_a_later_request_leaves_the_outcome_of_an_acquire_unknown(world, granted, wait):
    async def then_denied(request):
        world.script("/v1/acquire", *[problem(401, "unauthenticated")] * 2)
        world.script("/v1/renew", problem(401, "unauthenticated"))
        if not granted:
            raise Failure("broken")
        return 200, request.body | {"token": 2, "generation": 2, "replayed": True}

    world.handlers["/v1/acquire"] = then_denied
    with pytest.raises(OutcomeUnknown, match="unauthenticated"):
        await world.acquire(wait=wait)


@on_fake_clock
async def test_reclaim_names_the_token_and_ends_the_older_lease_even_if_it_fails(world):
    older = await world.acquire()
    world.script("/v1/acquire", held_by("me", token=older.token), problem(403, "forbidden"))
    with pytest.raises(LeaseholdError):
        await world.acquire(reclaim=True)
    _, asks, reclaims = world.sent("/v1/acquire")
    assert "reclaim" not in asks.body
    assert (reclaims.body["reclaim"], reclaims.body["reclaim_token"]) == (True, older.token)
    assert older.state() == "lost"


@on_fake_clock
async def test_grant_that_this_client_has_reclaimed_is_not_returned_when_it_arrives_late(world):
    world.index = 2
    world.handlers["/v1/acquire"] = lambda r: asyncio.sleep(0.5, (200, r.body | {"token": 2, "generation": 2}))
    late = asyncio.create_task(world.acquire())
    await asyncio.sleep(0.1)
    world.script("/v1/acquire", held_by("me", token=2, request_id=world.sent("/v1/acquire")[0].body["request_id"]))
    await world.session.release([await world.acquire(reclaim=True)])  # from now on, anyone can get the lease
    with pytest.raises(LeaseLost, match="token 2"):
        await late


@on_fake_clock
async def test_call_does_not_reclaim_the_grant_of_a_later_process(world):
    world.script("/v1/acquire", held_by("me", token=4), problem(410, "request_ended"), held_by("me", token=9))
    with pytest.raises(NotAcquired):
        await world.acquire(reclaim=True, wait=60)
    assert [request.body.get("reclaim_token") for request in world.sent("/v1/acquire")] == [None, 4, None]


@on_fake_clock
async def test_reclaim_of_another_holders_lease_waits_as_usual(world):
    world.script("/v1/acquire", held_by("bob", token=3))
    await world.acquire(reclaim=True, wait=60)
    assert [(r.body.get("wait_ms"), r.body.get("reclaim")) for r in world.sent("/v1/acquire")] == [
        (None, None),
        (60_000, None),
    ]


@on_fake_clock
async def test_acquire_all_goes_in_order_of_name_and_releases_after_a_refusal(world):
    world.script("/v1/acquire", None, None, held_by("bob"))
    with pytest.raises(NotAcquired):
        await acquire_all(world.session, ["c", "a", "b", "a"], Options())
    assert [request.body["name"] for request in world.sent("/v1/acquire")] == ["a", "b", "c"]
    assert [request.body["name"] for request in world.sent("/v1/release")] == ["a", "b"]


@on_fake_clock
async def test_acquire_all_stops_waiting_when_an_earlier_lease_is_lost(world):
    async def b_is_taken(request):
        if request.body["name"] == "b":
            await silence()

    world.handlers = {"/v1/acquire": b_is_taken, "/v1/renew-many": silence}
    with pytest.raises(LeaseLost) as raised:
        await acquire_all(world.session, ["a", "b"], Options(wait=FOREVER))
    assert raised.value.name == "a"


@on_fake_clock
async def test_reclaim_of_an_abandoned_slot_spares_the_slot_that_is_in_use(world):
    async def grant(request):
        name = "job~1" if request.body["value"] == "first" else "job~2"
        return 200, world.normal(request)[1] | {"name": name}

    world.handlers["/v1/acquire"] = grant
    abandoned, kept = await world.acquire(slots=2, value="first"), await world.acquire(slots=2)
    world.script("/v1/release", problem(403, "forbidden"))
    await world.session.release([abandoned])
    slots = [
        {"name": slot.name, "state": "held", "holder": "me", "token": slot.token, "request_id": slot.request_id}
        for slot in (abandoned, kept)
    ]
    world.script("/v1/leases", (200, {"leases": slots, "index": world.index}))
    await world.acquire(slots=2, value="first", reclaim=True)
    assert kept.state() == "held"
    assert world.sent("/v1/acquire")[-1].body["reclaim_token"] == abandoned.token
    assert not world.session.abandoned


@pytest.mark.parametrize(("older_slots", "newer_slots"), [(0, 2), (2, 0), (2, 2)])
@pytest.mark.parametrize("delay", [0, 0.5])
@on_fake_clock
async def test_grant_ends_the_older_grants_that_it_excludes(world, older_slots, newer_slots, delay):
    async def grant(request):
        body = world.normal(request)[1]
        body["name"] += f"~{body['value']}" if "slots" in body else ""
        return await asyncio.sleep(delay if body["value"] == "1" else 0, (200, body))

    world.handlers["/v1/acquire"] = grant
    older = asyncio.create_task(world.acquire(slots=older_slots, value="1"))
    await asyncio.sleep(0.1)
    newer = await world.acquire(slots=newer_slots, value="2")
    if older_slots == newer_slots:
        (await older).check()
    elif delay:
        with pytest.raises(LeaseLost):
            await older
    else:
        assert (await older).state() == "lost"
    newer.check()


@pytest.mark.parametrize("wait", [120, FOREVER])
@on_fake_clock
async def test_reclaim_of_a_slot_outlasts_an_outage(world, wait):
    async def grant(request):
        return 200, request.body | {"name": "job~1", "token": 9, "generation": 9}

    world.script("/v1/leases", (200, {"leases": [{"name": "job~1", "state": "held", "holder": "me", "token": 7}]}))
    world.handlers["/v1/acquire"] = grant
    world.down = set("abc")
    asyncio.get_running_loop().call_later(60, world.down.clear)
    await world.acquire(slots=3, reclaim=True, wait=wait)
    assert [request.body.get("reclaim_token") for request in world.sent("/v1/acquire")] == [7]


@on_fake_clock
async def test_release_of_an_abandoned_slot_outlasts_an_outage(world):
    async def list_and_fail(_request):
        world.down = set("abc")
        asyncio.get_running_loop().call_later(60, world.down.clear)
        return 200, {"leases": [{"name": "job~1", "state": "held", "holder": "me", "token": 7, "request_id": "old"}]}

    async def grant(request):
        return 200, request.body | {"name": "job~1", "token": 9, "generation": 9}

    world.handlers = {"/v1/leases": list_and_fail, "/v1/acquire": grant}
    world.session.abandon("old", "job")
    await world.acquire(slots=3, wait=120)
    assert [request.body["token"] for request in world.sent("/v1/release")] == [7]
