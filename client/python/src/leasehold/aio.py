"""The asyncio interface. Each method runs a coroutine on the background thread and awaits it."""

import asyncio
from collections.abc import AsyncIterable, Awaitable, Callable, Coroutine, Iterable, Iterator
from contextlib import suppress
from functools import partial
from typing import Any, Generic, ParamSpec, Self, TypeVar, Unpack, overload

from . import config, watch
from .clock import real_time
from .config import FOREVER, AcquireOptions, Duration
from .decorator import decorate
from .engine import Call, Engine, Feed, Producer
from .errors import LeaseLost, NotAcquired
from .front import BaseBlock, BaseClient, BaseLease, Campaign
from .lease import State, post
from .tenure import Tenure, exit_method
from .waiting import join_async, receive_async, run_async
from .watch import Event, LeaseInfo

T = TypeVar("T")
R = TypeVar("R")
P = ParamSpec("P")
Steps = TypeVar("Steps", bound=AsyncIterable[Any] | Iterator[Any])


class AsyncLease(BaseLease):
    """A lease that the client renews until it is released or lost, even if the program drops this object.

    Renewals continue while the event loop is blocked. `async with lease:` works like `AsyncClient.lease`.
    """

    async def wait_lost(self, timeout: Duration | None = None) -> bool:
        """Sleep until the lease is lost or released, and return True. Return False after the timeout."""
        until = real_time() + self._time_limit(timeout)
        ended = asyncio.Event()
        with self._grant.listening(partial(post, asyncio.get_running_loop(), ended.set)):
            while True:
                await receive_async(ended, min(until - real_time(), self._grant.next_look()))
                if self._grant.ended() or real_time() >= until:
                    break
        return self._grant.ended() is not None

    def on_lost(self, callback: Callable[[LeaseLost], object]) -> None:
        """Call `callback(error)` on the running event loop when the lease is lost, or now if it is lost already."""
        self._on_lost(callback, partial(post, asyncio.get_running_loop()))

    async def set_value(self, value: str) -> None:
        """Publish another value with the lease. After OutcomeUnknown, call this again."""
        await run_async(self._tenure.engine, self._change(value))

    async def release(self) -> None:
        """Release the lease, after the work has ended. Raise LeaseLost if it was lost before that.

        If no server can be reached, this is only logged, since the TTL then ends the grant.
        A grant with a lock delay is left to expire if it, or another lease of its block, was lost.
        """
        await self._tenure.release_async()
        if self.state is State.LOST:
            self.check()

    async def __aenter__(self) -> Self:
        self._tenure.enter_async()
        return self

    @exit_method
    async def __aexit__(self, kind: object, error: BaseException | None, traceback: object) -> None:
        await self._tenure.exit_async(error)


class AsyncBlock(BaseBlock[T]):
    """A context manager that holds leases during its block, and a decorator that holds them during a function.

    An ordinary function becomes a coroutine function, so that waiting for the leases never blocks the event loop.
    Its result is awaited if that is awaitable. In other respects, the decorator works like that of `Block`.

    A loss cancels the block once, and that cancellation becomes LeaseLost. A cancellation from outside passes
    through unchanged. Before Python 3.13, a TaskGroup whose task fails at that moment swallows the cancellation,
    so call `check` in a loop that handles such failures. Cancelling `asyncio.to_thread` does not stop its thread,
    so the lease may be released while that thread still runs.
    """

    async def __aenter__(self) -> T:
        tenure = self._take_tenure()
        try:
            await tenure.acquire_async(self._order)
            leases = self._leases()
            tenure.enter_async()
            return leases
        except BaseException:
            tenure.abandon()
            raise

    @exit_method
    async def __aexit__(self, kind: object, error: BaseException | None, traceback: object) -> None:
        await self._tenure.exit_async(error)

    @overload
    def __call__(self, function: Callable[P, Awaitable[R]]) -> Callable[P, Coroutine[Any, Any, R]]: ...
    @overload
    def __call__(self, function: Callable[P, Steps]) -> Callable[P, Steps]: ...
    def __call__(self, function: Callable[..., Any]) -> Any:
        return decorate(self._order, function, awaited=True)


class AsyncStream(Generic[T]):
    """An iterator that reads from the cluster, starting with the first `anext`. It is a context manager too."""

    def __init__(self, engine: Engine, producer: Producer[T], wait: float = FOREVER) -> None:
        self._wait = wait
        self._feed = Feed(engine, producer)
        self._feed.is_open()  # raises Closed

    def __aiter__(self) -> Self:
        return self

    async def __anext__(self) -> T:
        while self._feed.is_open():
            with suppress(IndexError):
                return self._feed.items.popleft()
            await run_async(self._feed.engine, Call(self._feed.fill, wait=self._wait))
        raise StopAsyncIteration

    async def aclose(self) -> None:
        """Close the connection and end the iteration. Another task may call this while `anext` is waiting."""
        self._feed.close()

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *exception: object) -> None:
        await self.aclose()

    def __del__(self) -> None:
        self._feed.close()


class AsyncClient(BaseClient):
    """A client for asyncio. Cancelling a call that waits for a lease leaves the queue.

    It has the same methods as `Client`, with `await`, `async with` and `async for`.
    """

    def lease(self, name: str, **options: Unpack[AcquireOptions]) -> AsyncBlock[AsyncLease]:
        """Hold a lease during an `async with` block or a decorated function. A loss cancels it and raises LeaseLost."""
        return AsyncBlock(self._order([name], options), lambda tenures: AsyncLease(tenures[0]))

    def lease_all(self, names: Iterable[str], **options: Unpack[AcquireOptions]) -> AsyncBlock[tuple[AsyncLease, ...]]:
        """Like `lease`, but hold all the leases or none. `wait` limits the total wait.

        The leases are acquired in order of name, which prevents deadlocks, and returned in the order given.
        """
        return AsyncBlock(self._order(names, options), lambda tenures: tuple(map(AsyncLease, tenures)))

    async def acquire(self, name: str, **options: Unpack[AcquireOptions]) -> AsyncLease:
        """Acquire a lease, and hold it until it is released or the client closes. Raise NotAcquired if it is taken."""
        tenure = Tenure(self._engine)
        try:
            return AsyncLease(await tenure.acquire_async(self._order([name], options)))
        except BaseException:
            tenure.abandon()
            raise

    async def try_acquire(self, name: str, **options: Unpack[AcquireOptions]) -> AsyncLease | None:
        """Like `acquire`, but return None if the lease is taken."""
        try:
            return await self.acquire(name, **options)
        except NotAcquired:
            return None

    async def elect(
        self, name: str, lead: Callable[[AsyncLease], Awaitable[object]], **options: Unpack[AcquireOptions]
    ) -> None:
        """Wait for the lease, await `lead(lease)`, release the lease, and repeat until cancelled.

        `lead` is cancelled when the lease is lost, and may return to step down. The lease is renewed until
        `lead` has ended. An exception of `lead` ends the election, unless the lease was lost. Here `wait`
        limits each campaign, and its default is FOREVER.
        """
        config.function("lead", lead, "coroutine function")
        campaign = Campaign()
        options.setdefault("wait", FOREVER)

        async def term() -> None:
            async with self.lease(name, **options) as lease:
                campaign.begin_term(lease)
                await lead(lease)

        # Each term has a task of its own, so that only the caller can change this task's count of cancellations.
        task = asyncio.current_task()
        assert task is not None
        earlier_requests = task.cancelling()
        while True:
            try:
                await asyncio.create_task(term())
            except asyncio.CancelledError as error:
                if task.cancelling() > earlier_requests or not campaign.survives(error):
                    raise
            except Exception as error:
                if not campaign.survives(error):
                    raise
            if task.cancelling() > earlier_requests:  # lead has caught the cancellation
                raise asyncio.CancelledError
            options["reclaim"] = False  # any later grant of this holder belongs to a later process
            await asyncio.sleep(campaign.pause())

    async def get(self, name: str) -> LeaseInfo:
        """Read a lease."""
        config.lease_or_slot(name)
        return await run_async(self._engine, Call(lambda session: watch.get(session.cluster, name)))

    def list(self, prefix: str = "") -> AsyncStream[LeaseInfo]:
        """Iterate over the leases that are held or cooling, in order of name."""
        config.text("prefix", prefix, 255)
        return AsyncStream(self._engine, lambda cluster, put: watch.list_leases(cluster, prefix, put), wait=0)

    def observe(self, name: str) -> AsyncStream[LeaseInfo]:
        """Yield the current state, holder and value, and then each change. Short-lived states may be skipped."""
        config.lease_or_slot(name)
        return AsyncStream(self._engine, lambda cluster, put: watch.observe(cluster, name, put))

    def watch(self, prefix: str = "", since: int | None = None) -> AsyncStream[Event]:
        """Yield each event after the log index `since`, or from now on. Raise Compacted if events are missing."""
        config.text("prefix", prefix, 255)
        config.log_index(since)
        return AsyncStream(self._engine, lambda cluster, put: watch.Watch(cluster, prefix, since, put).run())

    async def close(self) -> None:
        """End all calls, release all leases and stop the threads. Stop the work under leases of `acquire` first.

        A block that is still running loses its lease, and releases it as it ends. This waits up to `timeout` for that,
        and then lets the lease expire.
        """
        if threads := self._engine.close():
            await join_async(threads)

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *exception: object) -> None:
        await self.close()
