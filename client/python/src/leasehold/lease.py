"""The deadline and the states of a grant.

All times count from just before the client sent the latest request that was confirmed. The server
counts the whole TTL from the moment at which it applied that request, which was later.

    0          TTL/3       TTL/2               TTL - margin   TTL
    |------------|-----------|-----------------------|---------|
    confirmed    renewal     uncertain               lost      the server may
                 is due                                        grant it again

    held <--> uncertain        either of them --> lost or released

Any thread may read or end a grant, and a lock orders these races:

* A confirmation arrives at the deadline. `confirm` looks at the clock first, so a loss is final even
  if no thread has noticed it yet.
* A release races with a loss. Whichever takes the lock first ends the grant. A released grant still
  becomes lost if the server then reports that the grant had ended earlier.
* A listener is added as the grant ends. It is called exactly once, by the thread that removes it from
  the list. Adding and removing are atomic, so they need no lock.
* A signal handler interrupts a reader, and waits for the background thread, which needs the lock. So
  a reader takes the lock only to record a loss. `confirm` shortens the TTL before it moves `confirmed`,
  so that a reader never computes a deadline that is too late.
* The process forks while another thread holds the lock. The child never takes the lock.
"""

import asyncio
import enum
import os
import threading
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, contextmanager, suppress
from typing import NamedTuple

from .errors import LeaseLost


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


class Grant:
    """What this process knows about one grant. The public lease classes are views of it."""

    def __init__(self, name: str, token: int, ttl: float, sent_at: float, index: int, clock: Callable[[], float]):
        self.name = name
        self.token = token
        self.clock = clock
        self._pid = os.getpid()

        # Only the background thread uses these three fields.
        self.renewal_failure = ""  # why the latest renewal has failed
        self.changing = asyncio.Lock()  # held while a change of the value is in flight
        self.releasing: asyncio.Task[None] | None = None

        self._listeners: list[Callable[[], object]] = []

        # The lock guards changes of the fields below. It is reentrant because a signal handler may use a lease.
        self._lock = threading.RLock()
        self.ttl = ttl
        self.confirmed = sent_at  # when the latest confirmed request was sent
        self.index = index  # the log index of the latest confirmation
        self._end: End | None = None

    @property
    def inherited(self) -> bool:
        return os.getpid() != self._pid

    @property
    def deadline(self) -> float:
        confirmed, ttl = self.confirmed, self.ttl  # each is read once, in the opposite order to `confirm`
        return confirmed + ttl - margin(ttl)

    def ended(self) -> End | None:
        """Return how the grant has ended, if it has. This reads the clock, since a timer may be late."""
        if self.inherited:
            return INHERITED
        if self._end is None and self.clock() >= self.deadline:
            with self._lock:
                if self._end is None and self.clock() >= self.deadline:
                    cause = f" ({self.renewal_failure})" if self.renewal_failure else ""
                    self._set_end(End(State.LOST, f"no renewal was confirmed in time{cause}"))
        return self._end

    def state(self) -> State:
        if end := self.ended():
            return end.state
        return State.UNCERTAIN if self.clock() >= self.confirmed + self.ttl / 2 else State.HELD

    def confirm(self, sent_at: float, ttl: float, index: int) -> None:
        """Record a successful renewal. Responses may arrive in any order."""
        with self._lock:
            if not self.ended():
                self.ttl = min(self.ttl, ttl)  # another process with the same holder may have changed it
                self.confirmed = max(self.confirmed, sent_at)
                self.index = max(self.index, index)
                self.renewal_failure = ""

    def end(self, end: End) -> None:
        """End the grant, unless it has already ended."""
        if not self.inherited:
            with self._lock:
                if not self.ended():
                    self._set_end(end)

    def lost_before_release(self, why: str, code: str) -> None:
        """Record that the server has refused the release because the grant had already ended."""
        with self._lock:
            if self.state() is State.RELEASED:
                self._end = End(State.LOST, why, code)

    def _set_end(self, end: End) -> None:
        self._end = end
        for listener in self._listeners.copy():
            if self._remove(listener):
                listener()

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
    """Run a callback on an event loop, from any thread. Do nothing if the loop is closed."""
    with suppress(RuntimeError):
        loop.call_soon_threadsafe(callback)


@contextmanager
def cancel_on_loss(grants: Sequence[Grant]) -> Iterator[None]:
    """Cancel the current task if a grant is lost during the block, and raise LeaseLost instead.

    This works like `asyncio.timeout`: a task counts the requests to cancel it. If a request remains
    after this function has withdrawn its own, it came from outside, and the cancellation passes.
    """
    loop, task = asyncio.get_running_loop(), asyncio.current_task()
    assert task is not None
    earlier_requests = task.cancelling()
    inside = True
    loss: LeaseLost | None = None

    def interrupt() -> None:  # runs on the task's own loop, so it cannot race with the code below
        nonlocal loss
        if inside and not loss and (loss := interruption(grants)):
            task.cancel()

    try:
        with ExitStack() as stack:
            for grant in grants:
                stack.enter_context(grant.listening(lambda: post(loop, interrupt)))
            yield
    except asyncio.CancelledError:
        if loss and task.cancelling() <= earlier_requests + 1:
            raise loss from None
        raise
    finally:
        inside = False
        if loss:
            task.uncancel()
