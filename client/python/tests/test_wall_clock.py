"""Suspensions, paused virtual machines, and steps of the wall clock."""

import asyncio
import sys
import threading
import time
from collections.abc import Callable
from unittest.mock import Mock

import pytest
from conftest import Program
from fake import Sent, World, on_fake_clock, silence
from test_green import run

from leasehold import LeaseLost
from leasehold.clock import WALL_CLOCK
from leasehold.lease import Grant
from leasehold.tasks import now

pytestmark = pytest.mark.skipif(sys.platform != "linux", reason="the client watches the wall clock only on Linux")

HOUR = 3600
STEP = 4.95  # costs no lease, but makes it uncertain
JUMP = "jump of the wall clock"
RENEWALS = "/v1/renew-many"


class Machine:
    """The clocks of the test's thread. All follow the fake clock of its event loop."""

    def __init__(self) -> None:
        self.offset = 1.8e9  # of the wall clock; the pause of a virtual machine only adds to it
        self.slept = 0.0  # the time that CLOCK_MONOTONIC has not counted
        # These hooks run around each reading of the wall clock.
        self.before_reading: Callable[[], object] = lambda: None
        self.after_reading: Callable[[], object] = lambda: None

    def read(self, clock: int) -> float:
        if clock == time.CLOCK_MONOTONIC:
            return now() - self.slept
        if clock != WALL_CLOCK:
            return now()
        self.before_reading()
        wall = now() + self.offset
        self.after_reading()
        return wall

    def suspend(self, seconds: float) -> None:
        """Move the wall clock and the boot time, without running any timer."""
        self.slept += seconds
        self.pause(seconds)

    def pause(self, seconds: float) -> None:
        """Move all clocks, without running any timer."""
        asyncio.get_running_loop().now += seconds


@pytest.fixture
def machine(monkeypatch: pytest.MonkeyPatch) -> Machine:
    machine, real, thread = Machine(), time.clock_gettime, threading.get_ident()
    monkeypatch.setattr(time, "clock_gettime", lambda c: (machine.read if threading.get_ident() == thread else real)(c))
    return machine


async def acquire(world: World, name: str = "job", ttl: float = 10) -> Grant:
    """Return a grant, between two of the renewer's looks at the wall clock."""
    grant = await world.acquire(name, ttl=ttl)
    await asyncio.sleep(0.1)
    return grant


@on_fake_clock
async def test_check_after_a_gain_is_uncertain_and_causes_an_immediate_renewal(world: World, machine: Machine) -> None:
    grant = await acquire(world)
    for renewals in range(1, 4):
        machine.offset += STEP
        assert grant.state() == "uncertain"
        await asyncio.sleep(0.001)
        assert (grant.state(), len(world.sent(RENEWALS))) == ("held", renewals)
        await asyncio.sleep(1)


@on_fake_clock
async def test_renewer_notices_a_gain_by_itself(world: World, machine: Machine) -> None:
    await world.session.release([await acquire(world)])
    await asyncio.sleep(1)  # without a grant, the renewer stops looking
    grants = [await acquire(world, name) for name in "xyz"]
    machine.offset += STEP
    await asyncio.sleep(0.25)
    assert [len(request.body["renewals"]) for request in world.sent(RENEWALS)] == [3]
    assert [grant.state() for grant in grants] == ["held"] * 3


@on_fake_clock
async def test_small_gain_brings_the_renewal_forward(world: World, machine: Machine) -> None:
    grant = await acquire(world)
    machine.offset += 2
    assert grant.state() == "held"
    await asyncio.sleep(5)
    assert [request.at for request in world.sent(RENEWALS)] == [1, 4]


@on_fake_clock
async def test_steps_do_not_move_the_deadline(world: World, machine: Machine) -> None:
    grant = await acquire(world)
    world.handlers[RENEWALS] = silence
    for step in [3.4, 4.1, 4.99] * 100:
        machine.offset += step
        grant.check()
    assert (grant.state(), grant.remaining) == ("uncertain", pytest.approx(9.39))
    await asyncio.sleep(9.38)
    assert grant.state() == "uncertain"
    await asyncio.sleep(0.02)
    assert JUMP not in loss(grant)


def loss(grant: Grant) -> str:
    with pytest.raises(LeaseLost) as caught:
        grant.check()
    return str(caught.value)


@pytest.mark.parametrize(
    "is_lost",
    [Grant.ended, lambda g: g.state() == "lost", lambda g: g.remaining == 0, lambda g: g.deadline < now()],
    ids=["ended", "state", "remaining", "deadline"],
)
@on_fake_clock
async def test_first_check_after_a_long_jump_reports_the_loss(
    world: World, machine: Machine, is_lost: Callable[[Grant], object]
) -> None:
    grant = await acquire(world)
    machine.offset += 10
    assert is_lost(grant)
    assert f"10.0 s were counted for a {JUMP}" in loss(grant)


@pytest.mark.parametrize("measured", [0, 2, 4, 6, 8])
@on_fake_clock
async def test_jump_counts_once_however_much_of_it_was_measured(world: World, machine: Machine, measured: int) -> None:
    grant = await acquire(world)
    for _ in range(3):
        before = grant.remaining
        machine.suspend(measured)
        machine.offset += 8 - measured
        assert before - grant.remaining == pytest.approx(8)
        await asyncio.sleep(0.3)
        await world.session.set_value(grant, "v")


@on_fake_clock
async def test_step_after_an_earlier_sleep_is_not_a_jump(world: World, machine: Machine) -> None:
    grant = await acquire(world, ttl=HOUR)
    machine.suspend(60)
    await asyncio.sleep(0.3)
    before = grant.remaining
    machine.offset += 4
    assert grant.remaining == before


@pytest.mark.parametrize("hook", ["before_reading", "after_reading"])
@pytest.mark.parametrize("reading", [0, 1])
@on_fake_clock
async def test_pause_between_the_clocks_does_not_split_a_jump(
    world: World, machine: Machine, hook: str, reading: int
) -> None:
    grant = await acquire(world, ttl=60)
    deadline, pauses = grant.deadline, [4 if number == reading else 0 for number in range(10)]
    machine.offset += 8
    setattr(machine, hook, lambda: machine.pause(pauses.pop(0) if pauses else 0))
    assert [deadline - grant.deadline for _ in range(2)] == pytest.approx([8, 8])


@on_fake_clock
async def test_loss_names_no_jump_that_did_not_decide_it(world: World, machine: Machine) -> None:
    renewed = await acquire(world, "renewed", ttl=20)
    machine.offset += 8
    await asyncio.sleep(1)
    world.handlers[RENEWALS] = silence
    await asyncio.sleep(20)
    assert JUMP not in loss(renewed)
    asleep = await acquire(world, "asleep")
    machine.suspend(60)
    machine.offset += 8
    assert JUMP not in loss(asleep)


@pytest.mark.parametrize(("jump", "lost_after"), [(HOUR, 0.25), (55, 1.9)])
@on_fake_clock
async def test_jump_ends_a_grant_that_nobody_checks(
    world: World, machine: Machine, jump: int, lost_after: float
) -> None:
    grant, listener = await acquire(world, ttl=60), Mock()
    grant.listen(listener)
    world.handlers[RENEWALS] = silence
    machine.offset += jump
    await asyncio.sleep(lost_after)
    listener.assert_called_once()
    assert JUMP in loss(grant)


@on_fake_clock
async def test_renewal_in_flight_does_not_hide_a_jump(world: World, machine: Machine) -> None:
    async def jump(_request: Sent) -> None:
        machine.offset += 8

    grant = await acquire(world)
    world.handlers["/v1/renew"] = jump
    await world.session.set_value(grant, "v")
    assert grant.remaining == pytest.approx(9.49 - 8)


@on_fake_clock
async def test_renewal_that_a_jump_has_left_without_a_response_is_repeated(world: World, machine: Machine) -> None:
    async def jump(_request: Sent) -> None:
        del world.handlers[RENEWALS]
        await asyncio.sleep(0.5)
        machine.offset += 33  # leaves less than 4 s
        await silence()

    grant = await acquire(world, ttl=60)
    world.handlers[RENEWALS] = jump
    await asyncio.sleep(30)
    assert (grant.state(), grant.gained()) == ("held", 0)


@on_fake_clock
async def test_measured_suspension_counts_once_and_moves_the_deadline(world: World, machine: Machine) -> None:
    grant = await acquire(world)
    for state in "held", "uncertain", "lost":
        machine.suspend(4)
        assert grant.state() == state


@on_fake_clock
async def test_gains_add_up_and_backward_steps_count_as_nothing(world: World, machine: Machine) -> None:
    grant = await acquire(world)
    for step, state in (-HOUR, "held"), (3, "held"), (-HOUR, "held"), (3, "uncertain"), (-HOUR, "uncertain"):
        machine.offset += step
        assert grant.state() == state


@on_fake_clock
async def test_gains_below_the_noise_add_up(world: World, machine: Machine) -> None:
    grant = await acquire(world)
    for _ in range(500):
        machine.offset += 0.01
        grant.state()
    assert grant.state() == "uncertain"


@on_fake_clock
async def test_pauses_between_readings_are_not_gains(world: World, machine: Machine) -> None:
    grant = await acquire(world)
    for hook in ["before_reading", "after_reading"] * 5:
        setattr(machine, hook, lambda: machine.pause(0.2))
        grant.state()
        setattr(machine, hook, lambda: None)
        assert grant.gained() == pytest.approx(0, abs=1e-6)


@pytest.mark.parametrize("hook", ["before_reading", "after_reading"])
@on_fake_clock
async def test_interrupted_check_neither_repeats_nor_drops_a_gain(world: World, machine: Machine, hook: str) -> None:
    grant = await acquire(world)

    def other_thread() -> None:
        setattr(machine, hook, lambda: None)
        for step in 0, -HOUR, 2:
            machine.offset += step
            grant.state()

    machine.offset += 1
    setattr(machine, hook, other_thread)
    assert [grant.gained(), grant.gained()] == pytest.approx([3, 3])


@pytest.mark.parametrize("path", [RENEWALS, "/v1/renew"])
@on_fake_clock
async def test_response_to_a_request_from_before_a_gain_leaves_it_uncertain(
    world: World, machine: Machine, path: str
) -> None:
    async def pause_in_flight(_request: Sent) -> None:
        world.handlers[RENEWALS] = lambda _: asyncio.sleep(0.2)  # the next renewal takes this long
        machine.offset += 5.1

    grant = await acquire(world)
    world.handlers[path] = pause_in_flight
    if path == RENEWALS:
        await asyncio.sleep(3)
    else:
        await world.session.set_value(grant, "v")
    assert grant.confirmed > 0
    assert grant.state() == "uncertain"
    await asyncio.sleep(0.71)
    assert grant.state() == "held"


@pytest.mark.parametrize(("in_flight", "renewals"), [(True, 1), (False, 0)])
@on_fake_clock
async def test_acquire_renews_its_grant_only_after_a_gain_in_flight(
    world: World, machine: Machine, in_flight: bool, renewals: int
) -> None:
    async def pause(_request: Sent | None = None) -> None:
        machine.offset += HOUR

    await acquire(world, "earlier")
    if in_flight:
        world.handlers["/v1/acquire"] = pause
    else:
        await pause()
    grant = await world.acquire()
    assert grant.state() == "held"
    assert [request.path for request in world.requests].count("/v1/renew") == renewals


@on_fake_clock
async def test_racing_wall_clock_causes_no_storm_of_renewals(world: World, machine: Machine) -> None:
    grant = await acquire(world)
    for _ in range(2000):
        for _ in range(2):
            machine.offset += STEP
            grant.check()
        assert grant.state() == "uncertain"
        await asyncio.sleep(0.01)
    assert len(world.sent(RENEWALS)) <= 20 * 8 + 2  # two in each period of the renewer
    await asyncio.sleep(0.6)
    assert grant.state() == "held"


@on_fake_clock
async def test_gain_in_every_iteration_of_the_loop_does_not_stop_renewals(world: World, machine: Machine) -> None:
    await acquire(world)
    for _ in range(100):
        machine.offset += STEP
        world.session._renewer._catch_up()  # on a slow loop, this runs before the timers of every iteration
        await asyncio.sleep(0)
    assert world.sent(RENEWALS)


def test_wall_clock_is_not_the_clock_that_time_machine_replaces() -> None:
    assert WALL_CLOCK != time.CLOCK_REALTIME
    assert time.time() - 60 < time.clock_gettime(WALL_CLOCK) <= time.time()


@pytest.mark.parametrize("error", [IndexError, ValueError])
@on_fake_clock
async def test_lease_survives_while_time_machine_starts_or_stops(
    world: World, machine: Machine, error: type[Exception]
) -> None:
    grant = await acquire(world)
    machine.before_reading = Mock(side_effect=error)
    await asyncio.sleep(20)
    assert grant.state() == "held"
    machine.before_reading = lambda: None
    machine.offset += HOUR
    assert grant.state() == "lost"


MOVABLE = f"gain = 0; time.clock_gettime = lambda c, read=time.clock_gettime: read(c) + gain * (c == {WALL_CLOCK})"


def test_real_client_renews_after_a_jump_that_its_lease_survives(start: Callable[..., Program]) -> None:
    code = """
        with leasehold.Client(timeout=30) as client, client.lease(NAME, ttl=3600) as lease:
            blocked, resume = threading.Event(), threading.Event()
            lease._threads.post(lambda: (blocked.set(), resume.wait()))  # no renewal may come before the first check
            blocked.wait()
            gain += 2400
            say(lease.state, lease.remaining < 1200)
            resume.set()
            while lease.state == "uncertain":
                time.sleep(0.01)
            say(lease.state, lease.remaining < 1200)
    """
    assert run(start, [MOVABLE, "import leasehold, threading"], code) == ["uncertain True", "held False"]


def test_jump_ends_the_blocks_of_both_clients(start: Callable[..., Program]) -> None:
    code = """
        try:
            with leasehold.Client(timeout=30) as client, client.lease(NAME, ttl=600) as lease:
                gain += 3600
                say(lease.wait_lost(20))
        except leasehold.LeaseLost as error:
            say("jump of the wall clock" in str(error))

        async def main():
            global gain
            async with leasehold.AsyncClient(timeout=30) as client, client.lease(NAME + "/async", ttl=600):
                gain += 3600
                await asyncio.sleep(20)
        try:
            asyncio.run(main())
        except leasehold.LeaseLost as error:
            say("jump of the wall clock" in str(error))
    """
    assert run(start, [MOVABLE, "import asyncio, leasehold"], code) == ["True"] * 3


@pytest.mark.parametrize("platform", ["darwin", "win32"])
def test_wall_clock_is_ignored_outside_linux(start: Callable[..., Program], platform: str) -> None:
    setup = [
        f"import asyncio, ssl, sys; sys.platform = '{platform}'; gain = 0",
        "time.time = lambda read=time.time: read() + gain",
        f"time.clock_gettime = lambda c, read=time.clock_gettime: read(c) + gain * (c in (0, {WALL_CLOCK}))",
    ]
    if platform == "win32":
        setup.append("for name in [n for n in dir(time) if n.lower().startswith('clock_')]: delattr(time, name)")
    code = """
        with leasehold.Client(timeout=30) as client, client.lease(NAME, ttl=3600) as lease:
            gain += 7200
            say(lease.state)
    """
    assert run(start, [*setup, "import leasehold"], code) == ["held"]
