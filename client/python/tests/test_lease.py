"""Deadlines, renewals, values and releases."""

import asyncio
import itertools

import pytest
from fake import on_fake_clock, problem, silence

from leasehold import LeaseLost, OutcomeUnknown
from leasehold.clock import Gains, WallClock
from leasehold.interrupt import cancel_on_loss
from leasehold.lease import Grant
from leasehold.tasks import now
from leasehold.transport import Failure


@pytest.mark.parametrize(("time", "state"), [(4.99, "held"), (5, "uncertain"), (9.489, "uncertain"), (9.49, "lost")])
def test_state_follows_the_clock_without_a_timer(time, state):
    grant = Grant("job", 1, ttl=10, sent_at=0, gains=Gains(), index=1, clock=lambda: time, wall=WallClock())
    assert grant.state() == state


def test_confirmation_after_the_deadline_does_not_undo_a_loss_that_nobody_has_seen():
    grant = Grant("job", 1, ttl=10, sent_at=0, gains=Gains(), index=1, clock=lambda: 9.5, wall=WallClock())
    grant.confirm(sent_at=9, gains=Gains(), ttl=10, index=2)
    assert grant.state() == "lost"


def test_reader_that_interrupts_a_confirmation_with_a_shorter_ttl_sees_the_old_or_the_new_deadline():
    deadlines = set()

    class Interrupted(Grant):
        def __setattr__(self, name, value):
            super().__setattr__(name, value)
            if hasattr(self, "_limit"):
                deadlines.add(round(self.deadline, 2))

    grant = Interrupted("job", 1, ttl=10, sent_at=0, gains=Gains(), index=1, clock=lambda: 5, wall=WallClock())
    grant.confirm(sent_at=5, gains=Gains(), ttl=1, index=2)
    assert deadlines == {9.49, 5.94}


@on_fake_clock
async def test_lease_is_renewed_at_a_third_of_its_ttl(world):
    grant = await world.acquire()
    await asyncio.sleep(100)
    times = [request.at for request in world.sent("/v1/renew-many")]
    assert grant.state() == "held"
    assert all(2.8 < later - earlier <= 10 / 3 for earlier, later in itertools.pairwise([0, *times]))


@on_fake_clock
async def test_silence_ends_in_a_loss_at_the_deadline(world):
    grant = await world.acquire()
    world.handlers["/v1/renew-many"] = silence
    ended = []
    grant.listen(lambda: ended.append(now()))
    await asyncio.sleep(60)
    assert ended == [pytest.approx(9.49, abs=0.002)]
    assert world.requests[-1].at <= ended[0]
    assert "no renewal was confirmed in time" in world.warnings[-1]
    assert not world.session.grants


@on_fake_clock
async def test_renewal_that_is_refused_without_a_loss_is_reported_once(world):
    async def refuse(request):
        return 200, {"results": [item | problem(403, "forbidden")[1] for item in request.body["renewals"]]}

    grant = await world.acquire()
    world.handlers["/v1/renew-many"] = refuse
    await asyncio.sleep(6)
    assert grant.remaining == pytest.approx(3.49)
    assert world.warnings == ["retrying the renewal of 1 lease(s), such as job: detail of forbidden"]


@on_fake_clock
async def test_slow_renewal_is_accepted_and_counts_from_its_sending(world):
    async def slow(_request):
        world.handlers["/v1/renew-many"] = silence
        await asyncio.sleep(5)

    grant = await world.acquire()
    world.handlers["/v1/renew-many"] = slow
    await asyncio.sleep(10)
    assert grant.state() == "uncertain"
    assert grant.deadline == pytest.approx(world.sent("/v1/renew-many")[0].at + 9.49)


@on_fake_clock
async def test_responses_that_take_longer_than_an_attempt_keep_the_lease(world):
    async def slow(_request):
        await asyncio.sleep(4)

    grant = await world.acquire()
    world.handlers["/v1/renew-many"] = slow
    await asyncio.sleep(60)
    assert grant.state() != "lost"


@pytest.mark.parametrize("identity", [("c2", "life1"), ("c1", "life2")])
@on_fake_clock
async def test_renewal_from_another_cluster_or_life_is_not_believed(world, identity):
    grant = await world.acquire()
    world.identity = dict.fromkeys("abc", identity)
    await asyncio.sleep(9.5)
    assert grant.state() == "lost"
    assert grant.confirmed == 0


@pytest.mark.parametrize("width", [4, 255])
@on_fake_clock
async def test_renewals_share_requests_within_the_limits_of_a_server(world, width):
    grants = [await world.acquire(str(i).zfill(width)) for i in range(2000)]
    await asyncio.sleep(4)
    requests = world.sent("/v1/renew-many")
    assert len(requests) == (4 if width == 4 else 10)
    assert all(len(request.body["renewals"]) <= 512 and request.size <= 64 << 10 for request in requests)
    assert all(grant.confirmed > 0 for grant in grants)


@on_fake_clock
async def test_change_of_value_is_repeated_with_the_index_of_the_refusal(world):
    grant = await world.acquire()
    index = grant.index
    world.script("/v1/renew", problem(412, "renewed", index=77))
    await world.session.set_value(grant, "new")
    assert [r.headers["X-Leasehold-Unrenewed-Since"] for r in world.sent("/v1/renew")] == [str(index), "77"]


@pytest.mark.parametrize(("pause", "ttl"), [(4, 10), (4.4, 10), (0, 1)])
@on_fake_clock
async def test_loss_is_announced_at_the_deadline_that_a_change_of_value_has_set(world, pause, ttl):
    async def renew(request):
        return 200, request.body | {"ttl_ms": ttl * 1000}

    grant = await world.acquire()
    world.handlers = {"/v1/renew-many": silence, "/v1/renew": renew}
    ended = []
    grant.listen(lambda: ended.append(now()))
    await asyncio.sleep(pause)
    await world.session.set_value(grant, "new")
    await asyncio.sleep(60)
    assert ended == [pytest.approx(pause + ttl * 0.95 - 0.01, abs=0.002)]


@on_fake_clock
async def test_close_does_not_release_a_grant_whose_block_never_ends(world):
    grant = await world.acquire()
    world.session.blocks[grant] = 0
    await world.session.close()
    assert (grant.state(), now()) == ("lost", 10)
    assert not world.sent("/v1/release")


@on_fake_clock
async def test_refusal_of_a_retried_change_leaves_its_outcome_unknown(world):
    grant = await world.acquire()
    world.script("/v1/renew", Failure("broken"), problem(429, "quota_exceeded"))
    with pytest.raises(OutcomeUnknown):
        await world.session.set_value(grant, "new")


@pytest.mark.parametrize(
    ("responses", "state"),
    [
        ([problem(410, "lease_lost", how="revoked")], "lost"),
        ([problem(503, "no_leader"), problem(410, "lease_lost")], "lost"),
        ([Failure("broken"), problem(410, "lease_lost")], "released"),
    ],
)
@on_fake_clock
async def test_refused_release_is_a_loss_unless_an_earlier_attempt_may_have_arrived(world, responses, state):
    grant = await world.acquire()
    world.script("/v1/release", *responses)
    await world.session.release([grant])
    assert grant.state() == state


@on_fake_clock
async def test_release_is_local_first_and_sent_once(world):
    grant = await world.acquire()
    world.session.start_release([grant])
    assert grant.state() == "released"
    assert not world.sent("/v1/release")
    await asyncio.gather(world.session.release([grant]), world.session.release([grant]))
    await asyncio.sleep(60)
    assert len(world.sent("/v1/release")) == 1
    assert not world.sent("/v1/renew")


@on_fake_clock
async def test_close_is_bounded_and_logs_what_it_could_not_release(world):
    for i in range(100):
        await world.acquire(f"job{i}")
    world.handlers["/v1/release"] = silence
    await world.session.close()
    assert now() < 10.2
    assert sum("will end by its TTL" in warning for warning in world.warnings) == 100


@on_fake_clock
async def test_close_continues_beyond_the_timeout_while_releases_succeed(world):
    for i in range(1000):
        await world.acquire(f"job{i}")
    world.handlers["/v1/release"] = lambda _: asyncio.sleep(1)
    await world.session.close()
    assert now() > 30
    assert len(world.sent("/v1/release")) == 1000
    assert not world.warnings


@pytest.mark.parametrize("also_from_outside", [False, True])
@on_fake_clock
async def test_cancellation_from_outside_wins_over_a_simultaneous_loss(world, also_from_outside):
    grant = await world.acquire()
    world.down = set("abc")

    async def work():
        with cancel_on_loss([grant]):
            try:
                await silence()
            finally:
                if also_from_outside:
                    task.cancel()
                    await silence()

    task = asyncio.create_task(work())
    with pytest.raises(asyncio.CancelledError if also_from_outside else LeaseLost):
        await task
    assert task.cancelling() == also_from_outside
