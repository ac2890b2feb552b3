"""The synchronous interface. Each method runs a coroutine on the background thread and waits for it."""

import inspect
import threading
import time
from collections.abc import Callable, Iterable
from contextlib import suppress
from functools import partial
from typing import Any, Generic, Self, TypeVar, Unpack, cast

from . import config, watch
from .clock import real_time
from .config import FOREVER, AcquireOptions, Duration
from .decorator import decorate
from .engine import Call, Engine, Feed, Producer
from .errors import Cancelled, InvalidArgument, LeaseLost, NotAcquired
from .front import BaseBlock, BaseClient, BaseLease, Campaign
from .green import SimpleQueue
from .lease import TICK, State
from .tenure import Tenure, close, exit_method
from .waiting import POLL_INTERVAL, receive, run
from .watch import Event, LeaseInfo

T = TypeVar("T")
F = TypeVar("F", bound=Callable[..., Any])


class Lease(BaseLease):
    """A lease that the client renews until it is released or lost, even if the program drops this object.

    `with lease:` releases it at the end of the block. Python cannot safely stop a thread, so the work
    must call `check` or sleep in `wait_lost`.
    """

    def wait_lost(self, timeout: Duration | None = None, *, cancel: threading.Event | None = None) -> bool:
        """Sleep until the lease is lost or released, and return True.

        Return False if the timeout passes or `cancel` is set first.
        """
        until = real_time() + self._time_limit(timeout)
        interval = POLL_INTERVAL if config.event(cancel) else TICK
        ended: SimpleQueue[None] = SimpleQueue()
        with self._grant.listening(partial(ended.put, None)):
            while not (self._grant.ended() or (cancel and cancel.is_set())) and (left := until - real_time()) > 0:
                receive(ended, min(left, interval, self._grant.next_look()))
        return self._grant.ended() is not None

    def on_lost(self, callback: Callable[[LeaseLost], object]) -> None:
        """Call `callback(error)` on a new thread when the lease is lost, or now if it is lost already."""
        self._on_lost(callback, self._threads.defer)

    def set_value(self, value: str) -> None:
        """Publish another value with the lease. After OutcomeUnknown, call this again."""
        run(self._tenure.engine, self._change(value))

    def release(self) -> None:
        """Release the lease, after the work has ended. Raise LeaseLost if it was lost before that.

        If no server can be reached, this is only logged, since the TTL then ends the grant.
        A grant with a lock delay is left to expire if it, or another lease of its block, was lost.
        """
        self._tenure.release()
        if self.state is State.LOST:
            self.check()

    def __enter__(self) -> Self:
        self._tenure.enter()
        return self

    @exit_method
    def __exit__(self, kind: object, error: BaseException | None, traceback: object) -> None:
        self._tenure.exit(error)


class Block(BaseBlock[T]):
    """A context manager that holds leases during its block, and a decorator that holds them during a function.

    The decorator acquires the leases each time that the body of the function runs:

        function    the leases are held                    after a loss
        def         during the call                        the call raises LeaseLost after the body has ended
        async def   while the coroutine runs               the body is cancelled, and the call raises LeaseLost
        generator   from the first item until it ends      it is closed, and the next item raises LeaseLost

    It raises TypeError if a plain `def` returns an awaitable, or if an `async def` returns the result of calling
    a coroutine function or a generator function, because that work would run without the leases. An `async def`
    may return a task or a generator expression, which the leases do not protect.
    """

    def __enter__(self) -> T:
        tenure = self._take_tenure()
        try:
            tenure.acquire(self._order).enter()
            return self._leases()
        except BaseException:
            tenure.abandon()
            raise

    @exit_method
    def __exit__(self, kind: object, error: BaseException | None, traceback: object) -> None:
        self._tenure.exit(error)

    def __call__(self, function: F) -> F:
        return cast(F, decorate(self._order, function, awaited=False))


class Stream(Generic[T]):
    """An iterator that reads from the cluster, starting with the first `next`. It is a context manager too."""

    def __init__(self, engine: Engine, producer: Producer[T], wait: float = FOREVER) -> None:
        self._wait = wait
        self._feed = Feed(engine, producer)
        self._feed.is_open()  # raises Closed

    def __iter__(self) -> Self:
        return self

    def __next__(self) -> T:
        while self._feed.is_open():
            with suppress(IndexError):
                return self._feed.items.popleft()
            run(self._feed.engine, Call(self._feed.fill, wait=self._wait))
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

    def lease(
        self, name: str, *, cancel: threading.Event | None = None, **options: Unpack[AcquireOptions]
    ) -> Block[Lease]:
        """Hold a lease during a `with` block or a decorated function. Its end raises LeaseLost after a loss."""
        return Block(self._order([name], options, cancel), lambda tenures: Lease(tenures[0]))

    def lease_all(
        self, names: Iterable[str], *, cancel: threading.Event | None = None, **options: Unpack[AcquireOptions]
    ) -> Block[tuple[Lease, ...]]:
        """Like `lease`, but hold all the leases or none. `wait` limits the total wait.

        The leases are acquired in order of name, which prevents deadlocks, and returned in the order given.
        """
        return Block(self._order(names, options, cancel), lambda tenures: tuple(map(Lease, tenures)))

    def acquire(self, name: str, *, cancel: threading.Event | None = None, **options: Unpack[AcquireOptions]) -> Lease:
        """Acquire a lease, and hold it until it is released or the client closes. Raise NotAcquired if it is taken."""
        tenure = Tenure(self._engine)
        try:
            return Lease(tenure.acquire(self._order([name], options, cancel)))
        except BaseException:
            tenure.abandon()
            raise

    def try_acquire(
        self, name: str, *, cancel: threading.Event | None = None, **options: Unpack[AcquireOptions]
    ) -> Lease | None:
        """Like `acquire`, but return None if the lease is taken."""
        try:
            return self.acquire(name, cancel=cancel, **options)
        except NotAcquired:
            return None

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
        `elect` returns once `cancel` is set. An exception of `lead` ends the election, unless the lease
        was lost. Here `wait` limits each campaign, and its default is FOREVER.
        """
        config.function("lead", lead)
        campaign = Campaign()
        options.setdefault("wait", FOREVER)
        while True:
            try:
                with self.lease(name, cancel=cancel, **options) as lease:
                    campaign.begin_term(lease)
                    if inspect.iscoroutine(result := lead(lease)):
                        result.close()
                        raise InvalidArgument("lead has returned a coroutine, so use AsyncClient")
            except Exception as error:
                if isinstance(error, Cancelled) and cancel and cancel.is_set():
                    return
                if not campaign.survives(error):
                    raise
            options["reclaim"] = False  # any later grant of this holder belongs to a later process
            time.sleep(campaign.pause())

    def get(self, name: str) -> LeaseInfo:
        """Read a lease."""
        config.lease_or_slot(name)
        return run(self._engine, Call(lambda session: watch.get(session.cluster, name)))

    def list(self, prefix: str = "") -> Stream[LeaseInfo]:
        """Iterate over the leases that are held or cooling, in order of name."""
        config.text("prefix", prefix, 255)
        return Stream(self._engine, lambda cluster, put: watch.list_leases(cluster, prefix, put), wait=0)

    def observe(self, name: str) -> Stream[LeaseInfo]:
        """Yield the current state, holder and value, and then each change. Short-lived states may be skipped."""
        config.lease_or_slot(name)
        return Stream(self._engine, lambda cluster, put: watch.observe(cluster, name, put))

    def watch(self, prefix: str = "", since: int | None = None) -> Stream[Event]:
        """Yield each event after the log index `since`, or from now on. Raise Compacted if events are missing."""
        config.text("prefix", prefix, 255)
        config.log_index(since)
        return Stream(self._engine, lambda cluster, put: watch.Watch(cluster, prefix, since, put).run())

    def close(self) -> None:
        """End all calls, release all leases and stop the threads. Stop the work under leases of `acquire` first.

        A block that is still running loses its lease, and releases it as it ends. This waits up to `timeout` for that,
        and then lets the lease expire.
        """
        close(self._engine)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *exception: object) -> None:
        self.close()
