"""The deadline and the states of a grant.

All times count from just before the client sent the latest request that was confirmed. The server
counts the whole TTL from the moment at which it applied that request, which was later.

    0          TTL/3       TTL/2               TTL - margin   TTL
    |------------|-----------|-----------------------|---------|
    confirmed    renewal     uncertain               lost      the server may
                 is due                                        grant it again

    held <--> uncertain        either of them --> lost or released

What the wall clock has gained since that request (see clock.py) counts toward the renewal and toward "uncertain".
Only its jumps count toward "lost". A request that was sent before a gain does not make up for that gain.

Any thread may read or end a grant. There is no lock, because a signal handler can raise an exception that
leaves a lock held, and a fork can copy a held lock. Each race is decided by one atomic operation instead:

* Two ends race, such as a release and a loss. Both are appended to a list, and the first one counts. A
  released grant still becomes lost if the server then reports that the grant had ended earlier.
* A confirmation arrives at the deadline. `confirm` looks at the clock first, so a loss is final even
  if no thread has noticed it yet. A loss that is recorded during `confirm` is final too.
* A reader interrupts `confirm`. The deadline is the single field `_limit`, which a reader reads after the clocks,
  so a pause of the reader cannot end a grant that was renewed. `confirm` shortens the TTL before it moves
  `confirmed`, and moves `confirmed_gains` last. `state` reads them in the opposite order, so it never reports
  "held" for too long.
* A listener is added as the grant ends. It is called once, by the thread that removes it from the list.
* A thread reacts to a loss by releasing another grant of the same set. The loss is recorded in their `Keeper`
  before any thread can see it, so that release does not skip the lock delay.
"""

import asyncio
import contextvars
import enum
import os
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, suppress
from typing import NamedTuple

from .clock import Gains, WallClock
from .errors import LeaseLost

TICK = 1.0  # the longest sleep of anything that waits for a deadline, since timers stop while the machine is suspended


class State(enum.StrEnum):
    """What a program may assume about its lease."""

    HELD = "held"
    UNCERTAIN = "uncertain"
    """A renewal is overdue. Begin no new work; the lease may become held again."""
    LOST = "lost"
    RELEASED = "released"


class End(NamedTuple):
    """How a grant has ended."""

    state: State
    why: str
    code: str = ""  # set if the grant is known to have ended in the cluster too


RELEASED = End(State.RELEASED, "the program has released it")
CLOSED = End(State.RELEASED, "its client was closed")
INTERRUPTED = End(State.LOST, "its client was closed")  # while a block was still using it
RECLAIMED = End(State.LOST, "this client has reclaimed the lease")
RESTORED = End(State.LOST, "the cluster was restored from a backup", "restored")
INHERITED = End(State.LOST, "it belongs to the parent of this forked process")


def margin(ttl: float) -> float:
    """Return how early to give a lease up, to allow for clock drift and for the time to react."""
    return ttl / 20 + 0.01


class Keeper:
    """Records whether the program has left the code that uses some grants. tenure.py explains why."""

    def __init__(self) -> None:
        self.left = False
        self.lost = False  # the loss of one of the grants has interrupted that code
        self.statement: Callable[[], object] = lambda: True  # a weak reference, once a `with` statement has begun


class Grant:
    """What this process knows about one grant. The public lease classes are views of it."""

    def __init__(
        self,
        name: str,
        token: int,
        ttl: float,
        sent_at: float,
        gains: Gains,
        index: int,
        clock: Callable[[], float],
        wall: WallClock,
    ):
        self.name = name
        self.token = token
        self.clock = clock
        self._wall = wall
        self._pid = os.getpid()

        self.request_id = ""
        self.generation = token
        self.keeper = Keeper()
        self.has_lock_delay = False  # whether the grant has a lock delay; false until work can begin

        # Only the background thread uses these three fields.
        self.renewal_failure = ""  # why the latest renewal has failed
        self.changing = asyncio.Lock()  # held while a change of the value is in flight
        self.releasing: asyncio.Task[None] | None = None

        self._listeners: list[Callable[[], object]] = []
        self._ends: list[End] = []  # only the first one counts

        # Only the background thread changes these five fields.
        self.ttl = ttl
        self.confirmed = sent_at  # when the latest confirmed request was sent
        self.confirmed_gains = gains  # of the wall clock, at that time
        self.index = index  # the log index of the latest confirmation
        self._set_limit()

    def _set_limit(self) -> None:
        """Compute the deadline on a clock that includes all jumps, so that a later jump does not change it."""
        self._limit = self.confirmed + self.confirmed_gains.jumps + self.ttl - margin(self.ttl)

    @property
    def inherited(self) -> bool:
        return os.getpid() != self._pid

    @property
    def deadline(self) -> float:
        """When the grant is lost unless it is renewed. Each jump of the wall clock makes this time earlier."""
        jumps = self._wall.gains_at(self.clock()).jumps
        return self._limit - jumps

    @property
    def remaining(self) -> float:
        left = self._time_left()
        if left > 0 and not self._ends and not self.inherited:
            return left
        return 0.0 if self.ended() else max(self._time_left(), 0.0)

    def _time_left(self) -> float:
        moment = self.clock()
        moment += self._wall.gains_at(moment).jumps
        return self._limit - moment

    def gained(self) -> float:
        """Return how much the wall clock has gained since the latest confirmed request was sent."""
        earlier = self.confirmed_gains.total
        return self._wall.gains_at(self.clock()).total - earlier

    def next_look(self) -> float:
        """Return how long a thread or task may sleep before it must call `ended`. Timers may fire slightly early."""
        return TICK if self._ends else min(max(self._time_left(), 0) + 0.001, TICK)

    def in_use(self) -> bool:
        """Report whether the program may be working under the grant. If not, the grant is not renewed."""
        return not self.keeper.left and self.keeper.statement() is not None

    def is_subject_of(self, error: LeaseLost) -> bool:
        return (error.name, error.token) == (self.name, self.token)

    def ended(self) -> End | None:
        """Return how the grant has ended, if it has. This reads the clock, since a timer may be late."""
        if self.inherited:
            return INHERITED
        if not self._ends and self._time_left() <= 0:
            self._add_end(End(State.LOST, self._why_overdue()))
        if not self._ends:
            return None
        for listener in self._listeners.copy():  # every reader helps, in case the first one is interrupted
            if self._remove(listener):
                listener()
        return self._ends[0]

    def _why_overdue(self) -> str:
        """Explain a passed deadline. A jump is named only if the deadline would not have passed without it."""
        causes = []
        jump = self._wall.look().jumps - self.confirmed_gains.jumps
        if self._time_left() + jump > 0 and jump > 0:
            guess = "the machine was suspended, or its clock was set"
            causes.append(f"{jump:.1f} s were counted for a jump of the wall clock: {guess}")
        if self.renewal_failure:
            causes.append(self.renewal_failure)
        return "no renewal was confirmed in time" + (f" ({'; '.join(causes)})" if causes else "")

    def state(self) -> State:
        # The usual case needs no call of `ended`, because the deadline is later than half of the TTL.
        is_recent = not self.inherited and self.gained() + self.clock() < self.confirmed + self.ttl / 2
        if is_recent and not self._ends:
            return State.HELD
        return end.state if (end := self.ended()) else State.UNCERTAIN

    def confirm(self, sent_at: float, gains: Gains, ttl: float, index: int) -> None:
        """Record a successful renewal. Responses may arrive in any order."""
        if not self.ended():
            self.ttl = min(self.ttl, ttl)  # another process with the same holder may have changed it
            self.confirmed = max(self.confirmed, sent_at)
            self.confirmed_gains = max(self.confirmed_gains, gains)
            self._set_limit()
            self.index = max(self.index, index)
            self.renewal_failure = ""

    def end(self, end: End) -> None:
        """End the grant, unless it has already ended."""
        if not self.ended():
            self._add_end(end)
            self.ended()

    def _add_end(self, end: End) -> None:
        if end.state is State.LOST and end is not INTERRUPTED:  # by `close`, the program ends its own work
            self.keeper.lost = True
        self._ends.append(end)

    def lost_before_release(self, why: str, code: str) -> None:
        """Record that the server has refused the release because the grant had already ended."""
        if self.state() is State.RELEASED:
            self._ends[0] = End(State.LOST, why, code)

    def _remove(self, listener: Callable[[], object]) -> bool:
        try:
            self._listeners.remove(listener)
        except ValueError:
            return False
        return True

    def listen(self, listener: Callable[[], object]) -> None:
        """Call listener when the grant has ended. It may run on any thread, and must not block."""
        self._listeners.append(listener)
        if self.ended() and self._remove(listener):
            listener()

    @contextmanager
    def listening(self, listener: Callable[[], object]) -> Iterator[None]:
        """Like `listen`, but only during a block."""
        self.listen(listener)
        try:
            yield
        finally:
            self._remove(listener)

    def error(self, end: End) -> LeaseLost:
        why = end.why.removeprefix("lease is lost: ")  # the server begins its explanation in the same way
        message = f"the lease {self.name} (token {self.token}) is {end.state}: {why}"
        return LeaseLost(message, code=end.code, name=self.name, token=self.token)

    def check(self) -> None:
        """Raise LeaseLost if the grant has ended in any way."""
        if end := self.ended():
            raise self.error(end)


def interruption(grants: Sequence[Grant]) -> LeaseLost | None:
    """Return an error if a grant has ended although the program has not released it."""
    for grant in grants:
        if (end := grant.ended()) and end is not RELEASED:
            return grant.error(end)
    return None


def post(loop: asyncio.AbstractEventLoop, callback: Callable[[], object]) -> None:
    """Run a callback on an event loop, from any thread. Do nothing if the loop is closed.

    The callback gets an empty context, because the caller's context variables could keep a client alive.
    """
    with suppress(RuntimeError):
        loop.call_soon_threadsafe(callback, context=contextvars.Context())
