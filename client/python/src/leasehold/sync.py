"""The synchronous interface. Each method runs a coroutine on the background thread and waits for it."""

import inspect
import math
import queue
import sys
import threading
import time
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import contextmanager, suppress
from functools import partial
from typing import Generic, Self, TypeVar, Unpack

from . import config, watch
from .acquire import acquire_all
from .config import FOREVER, AcquireOptions, Duration, Options
from .engine import Call, Engine, Feed, Producer, Threads, Work
from .errors import Cancelled, Closed, InvalidArgument, LeaseLost, NotAcquired
from .front import BaseClient, BaseLease, Campaign, begin_release
from .lease import INTERRUPTED, Grant, State, interruption
from .session import Session
from .watch import Event, LeaseInfo

T = TypeVar("T")

POLL_INTERVAL = 0.05  # a thread cannot wait on two objects together, so it polls a `cancel` event

_blocks: dict[Grant, tuple["Client", int]] = {}  # the client and the thread of each grant that a block is using


class Lease(BaseLease):
    """A lease that the client renews until it is released or lost.

    Python cannot safely stop a thread, so the work must call `check` or sleep in `wait_lost`.
    """

    def wait_lost(self, timeout: Duration | None = None, *, cancel: threading.Event | None = None) -> bool:
        """Sleep until the lease is lost or released, and return True.

        Return False if the timeout passes or `cancel` is set first.
        """
        limit = FOREVER if timeout is None or timeout == FOREVER else config.seconds("timeout", timeout)
        ended: queue.SimpleQueue[None] = queue.SimpleQueue()
        with self._grant.listening(partial(ended.put, None)):
            _wait(ended, limit, _check_event(cancel))
        return self._grant.ended() is not None

    def on_lost(self, callback: Callable[[LeaseLost], object]) -> None:
        """Call `callback(error)` on a new thread when the lease is lost, or now if it is lost already."""
        self._on_lost(callback, self._threads.defer)

    def set_value(self, value: str) -> None:
        """Publish another value with the lease. After OutcomeUnknown, call this again."""
        config.text("value", value, 4096)
        self.check()
        _run(self._engine, lambda session: session.set_value(self._grant, value))

    def release(self) -> None:
        """Release the lease, after the work has ended. Raise LeaseLost if it was lost before that.

        If no server can be reached, this is only logged, since the TTL then ends the grant.
        """
        _release(self._engine, [self])
        if self.state is State.LOST:
            self.check()


class Stream(Generic[T]):
    """An iterator that reads from the cluster, starting with the first `next`. It is a context manager too."""

    def __init__(self, engine: Engine, producer: Producer[T]) -> None:
        self._feed = Feed(engine, producer)
        self._feed.is_open()  # raises Closed

    def __iter__(self) -> Self:
        return self

    def __next__(self) -> T:
        while self._feed.is_open():
            with suppress(IndexError):
                return self._feed.items.popleft()
            _run(self._feed.engine, self._feed.fill)
        raise StopIteration

    def close(self) -> None:
        """Close the connection and end the iteration. Another thread may call this while `next` is waiting."""
        self._feed.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *exception: object) -> None:
        self.close()

    def __del__(self) -> None:
        self.close()


class Client(BaseClient):
    """A client for synchronous code. Threads may share it.

    A call that may wait takes a `cancel` event, which another thread or a signal handler can set.
    The call then leaves the queue and raises Cancelled. Control-C leaves the queue too.
    """

    @contextmanager
    def lease(
        self, name: str, *, cancel: threading.Event | None = None, **options: Unpack[AcquireOptions]
    ) -> Iterator[Lease]:
        """Hold a lease during a `with` block. Leaving the block raises LeaseLost if it was lost inside."""
        with self.lease_all([name], cancel=cancel, **options) as (lease,):
            yield lease

    @contextmanager
    def lease_all(
        self, names: Iterable[str], *, cancel: threading.Event | None = None, **options: Unpack[AcquireOptions]
    ) -> Iterator[tuple[Lease, ...]]:
        """Hold all the leases or none during a `with` block. `wait` limits the total wait.

        The leases are acquired in order of name, which prevents deadlocks, and returned in the order given.
        """
        leases = self._acquire(names, cancel, options, block=True)
        grants = [lease._grant for lease in leases]
        try:
            _blocks.update(dict.fromkeys(grants, (self, threading.get_ident())))
            for grant in grants:
                grant.check()
            yield leases
        finally:
            for grant in grants:
                _blocks.pop(grant, None)
            _release(self._engine, leases)
            if self._engine.closed:  # the program must not exit before the release is sent
                self.close()
        if error := interruption(grants):
            raise error

    def acquire(self, name: str, *, cancel: threading.Event | None = None, **options: Unpack[AcquireOptions]) -> Lease:
        """Acquire a lease that the caller must release. Raise NotAcquired if it is taken."""
        return self._acquire([name], cancel, options)[0]

    def try_acquire(
        self, name: str, *, cancel: threading.Event | None = None, **options: Unpack[AcquireOptions]
    ) -> Lease | None:
        """Like `acquire`, but return None if the lease is taken."""
        try:
            return self.acquire(name, cancel=cancel, **options)
        except NotAcquired:
            return None

    def _acquire(
        self, names: Iterable[str], cancel: threading.Event | None, options: AcquireOptions, block: bool = False
    ) -> tuple[Lease, ...]:
        work = partial(acquire_all, names=config.lease_names(names), options=Options(**options), block=block)
        grants, threads = _run(self._engine, work, _check_event(cancel), Session.start_release)
        return tuple(Lease(self._engine, threads, grant) for grant in grants)

    def elect(
        self,
        name: str,
        lead: Callable[[Lease], object],
        *,
        cancel: threading.Event | None = None,
        **options: Unpack[AcquireOptions],
    ) -> None:
        """Wait for the lease, call `lead(lease)` on this thread, release the lease, and repeat.

        `lead` must return when the lease is lost or `cancel` is set; `lease.wait_lost(cancel=cancel)`
        waits for both. It may also return to step down. The lease is renewed until `lead` has returned.
        `elect` returns once `cancel` is set. Any exception of `lead` except the loss of this lease ends
        the election. Here `wait` limits each campaign, and its default is FOREVER.
        """
        campaign = Campaign(lead)
        if inspect.iscoroutinefunction(lead):
            raise InvalidArgument("lead is a coroutine function, so use AsyncClient")
        options.setdefault("wait", FOREVER)
        while True:
            try:
                with self.lease(name, cancel=cancel, **options) as lease:
                    campaign.begin_term(lease)
                    lead(lease)
            except LeaseLost as error:
                if not campaign.survives(error):
                    raise
            except Cancelled:
                if cancel is None or not cancel.is_set():
                    raise
                return
            options["reclaim"] = False  # any later grant of this holder belongs to a later process
            time.sleep(campaign.pause())

    def get(self, name: str) -> LeaseInfo:
        """Read a lease."""
        config.lease_name(name)
        return _run(self._engine, lambda session: watch.get(session.cluster, name))[0]

    def list(self, prefix: str = "") -> Stream[LeaseInfo]:
        """Iterate over the leases that are held or cooling, in order of name."""
        config.text("prefix", prefix, 255)
        return Stream(self._engine, lambda cluster, put: watch.list_leases(cluster, prefix, put))

    def observe(self, name: str) -> Stream[LeaseInfo]:
        """Yield the current holder and value, and then each change. Very short-lived states may be skipped."""
        config.lease_name(name)
        return Stream(self._engine, lambda cluster, put: watch.observe(cluster, name, put))

    def watch(self, prefix: str = "", since: int | None = None) -> Stream[Event]:
        """Yield each event after the log index `since`, or from now on. Raise Compacted if events are missing."""
        config.text("prefix", prefix, 255)
        config.log_index(since)
        return Stream(self._engine, lambda cluster, put: watch.Watch(cluster, prefix, since, put).run())

    def close(self) -> None:
        """End all calls, release all leases and stop the threads. Stop the work under leases of `acquire` first.

        A block that is still running loses its lease, and releases it as it ends. This waits up to `timeout` for that.
        """
        threads = self._engine.close()
        here = (self, threading.get_ident())
        own = [grant for grant, place in _blocks.copy().items() if place == here and not grant.inherited]
        for grant in own:  # the caller or its signal handler is inside these blocks, so it cannot wait for them
            grant.end(INTERRUPTED)
        if threads and not own and not _in_finalizer(threads):
            threads.loop_thread.join()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *exception: object) -> None:
        self.close()


def _check_event(cancel: threading.Event | None) -> threading.Event | None:
    if cancel is not None and not hasattr(cancel, "is_set"):
        raise InvalidArgument(f"cancel must be a threading.Event, not {type(cancel).__name__}")
    return cancel


def _wait(signal: queue.SimpleQueue[None], timeout: float, cancel: threading.Event | None) -> bool:
    """Wait until something is put into the queue. Return False after the timeout or a cancellation."""
    until = time.monotonic() + timeout
    while not (cancel and cancel.is_set()) and (left := until - time.monotonic()) > 0:
        with suppress(queue.Empty):
            signal.get(timeout=min(left, POLL_INTERVAL if cancel else 1))
            return True
    return False


def _run(
    engine: Engine,
    work: Work[T],
    cancel: threading.Event | None = None,
    undo: Callable[[Session, T], object] | None = None,
) -> tuple[T, Threads]:
    """Run work on the loop thread. If the caller is interrupted, cancel the work and wait for its end."""
    if cancel and cancel.is_set():
        raise Cancelled("the call was cancelled")
    done: queue.SimpleQueue[None] = queue.SimpleQueue()
    call = Call(work, partial(done.put, None), undo)
    try:
        engine.submit(call)
        if not _wait(done, math.inf, cancel):
            raise Cancelled("the call was cancelled")
    except BaseException:  # includes KeyboardInterrupt
        call.cancel()
        if call.threads:
            _wait(done, 1, None)
        raise
    assert call.threads is not None
    return call.result(), call.threads


def _release(engine: Engine, leases: Sequence[Lease]) -> None:
    if (grants := begin_release(leases)) and not _in_finalizer(leases[0]._threads):
        with suppress(Closed):
            _run(engine, lambda session: session.release(grants))


def _in_finalizer(threads: Threads) -> bool:
    """Report whether waiting for the loop thread would never end.

    The garbage collector closes a generator that was abandoned inside a block. It may do so on the loop
    thread itself, or while the interpreter exits, when that thread no longer runs.
    """
    return threading.get_ident() == threads.loop_thread.ident or sys.is_finalizing()
