"""The client's clocks. They avoid `time.monotonic`, which tests replace while the servers keep real time.

All times and deadlines use `real_time`, which counts a sleep of the machine. But it misses the pause of a virtual
machine such as WSL 2, after which only the wall clock moves forward. So on Linux, the client watches for such *gains*:

* A gain is a *jump* if the wall clock has moved by more than `LONGEST_STEP` in one step, including any part that
  `real_time` has measured. A jump counts as a suspension, so it also brings the deadline of a lease nearer.
* A smaller gain may be a correction. It makes a renewal due and a lease uncertain, but never ends a lease.

Any thread may look for a gain, without a lock (lease.py explains why). These races are possible:

* A thread is paused between its readings of the clocks. It reads `real_time` before and after the other clocks,
  and records only the part of a step that the pause cannot explain. It repeats a slow reading, so that the pause
  does not split a jump into two steps.
* Two threads record a step together. Each appends its result to the `Offset` that it had read before the clocks,
  and the first result counts. The other thread looks again. So no gain counts twice, and no total ever falls.
* Two steps, or a measured sleep and a step, happen between two looks, and count as one. While the client has a
  lease, they must come within one period of the renewer, or during a pause of the process.
"""

import math
import sys
import time
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, field
from typing import NamedTuple

MIN_STEP = 0.05  # a smaller step may be noise, because the wall clock advances in ticks of up to 10 ms
LONGEST_STEP = 5.0  # a healthy lease with the default TTL always has more time left than this
MAX_READINGS = 3  # limits the repetitions, in case every reading is slow

# The first two clocks keep counting during a suspension, on Linux and on macOS respectively. The third is
# for other Unix systems. Windows has none of them, but its `time.monotonic` counts a suspension.
_NAMES = ("CLOCK_BOOTTIME", "CLOCK_MONOTONIC_RAW", "CLOCK_MONOTONIC")
_CLOCK: int | None = next((getattr(time, name) for name in _NAMES if hasattr(time, name)), None)
# This is Linux's CLOCK_REALTIME_COARSE, for which Python has no name. Tests replace every other wall clock.
WALL_CLOCK = 5
_WATCHES_WALL_CLOCK = sys.platform == "linux"


def real_time() -> float:
    """Return monotonic time that includes suspension of the machine, where the system offers that."""
    if _CLOCK is None:
        return time.monotonic()
    try:
        return time.clock_gettime(_CLOCK)
    except ValueError:  # another thread has stopped time-machine during the call
        return time.clock_gettime(_CLOCK)


class Gains(NamedTuple):
    """The totals of what the wall clock has gained. Of two results, the later is never the smaller."""

    total: float = 0.0
    jumps: float = 0.0  # the part of the total that counts as a suspension


@dataclass
class Offset:
    """How far the clocks are apart, from one step or sleep until the next."""

    seconds: float  # the lead of the wall clock over `real_time`
    slept: float  # the lead of `real_time` over the clock that stops during a sleep
    gains: Gains
    later: list["Offset"] = field(default_factory=list)  # only the first one counts

    def read_next(self) -> "Offset | None":
        """Read all clocks, and return their new offset if it differs from this one."""
        for _ in range(MAX_READINGS):
            before = real_time()
            awake, wall = time.clock_gettime(time.CLOCK_MONOTONIC), time.clock_gettime(WALL_CLOCK)
            after = real_time()
            if after - before < MIN_STEP:
                break
        seconds = min(max(self.seconds, wall - after), wall - before)
        step, sleep = seconds - self.seconds, before - awake - self.slept
        if abs(step) < MIN_STEP:
            return Offset(self.seconds, before - awake, self.gains) if abs(sleep) >= MIN_STEP else None
        gain = max(step, 0)
        jump = gain if gain + max(sleep, 0) > LONGEST_STEP else 0
        return Offset(seconds, before - awake, Gains(self.gains.total + gain, self.gains.jumps + jump))


class WallClock:
    """Adds up the gains of the wall clock. A backward step counts as nothing."""

    def __init__(self) -> None:
        self.listeners: list[Callable[[], object]] = []  # each gain removes and calls one, which must not block
        self._offset = Offset(math.inf, 0.0, Gains())  # may be outdated; the latest one is found through `later`

    def gains_at(self, moment: float) -> Gains:
        """Like `look`, for a caller that has just read `real_time`. It usually reads only the wall clock."""
        known = self._offset
        if not _WATCHES_WALL_CLOCK:
            return known.gains
        try:
            step = time.clock_gettime(WALL_CLOCK) - moment - known.seconds
        except (IndexError, ValueError):  # time-machine raises these while another thread starts or stops it
            return self.look()
        return known.gains if abs(step) < MIN_STEP and not known.later else self.look()

    def look(self) -> Gains:
        """Read all clocks, and return the totals."""
        while True:
            known = self._offset
            if known.later:
                self._offset = known.later[0]
                continue
            try:
                found = known.read_next() if _WATCHES_WALL_CLOCK else None
            except (IndexError, ValueError):  # as in `gains_at`
                found = None
            if found is None:
                return known.gains
            known.later.append(found)
            if known.later[0] is found:
                break
        if found.gains.total > known.gains.total:
            with suppress(IndexError):
                self.listeners.pop()()
        return found.gains
