"""The asyncio interface. Each method runs a coroutine on the background thread and awaits it."""

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable, Sequence
from contextlib import asynccontextmanager, suppress
from functools import partial
from typing import Generic, Self, TypeVar, Unpack

from . import config, watch
from .acquire import acquire_all
from .config import FOREVER, AcquireOptions, Duration, Options
from .engine import Call, Engine, Feed, Producer, Threads, Work
from .errors import Closed, LeaseLost, NotAcquired
from .front import BaseClient, BaseLease, Campaign, begin_release
from .lease import State, cancel_on_loss, interruption, post
from .session import Session
from .watch import Event, LeaseInfo

T = TypeVar("T")


class AsyncLease(BaseLease):
    """A lease that the client renews until it is released or lost, even while the event loop is blocked."""

    async def wait_lost(self, timeout: Duration | None = None) -> bool:
        """Sleep until the lease is lost or released, and return True. Return False after the timeout."""
        limit = None if timeout is None or timeout == FOREVER else config.seconds("timeout", timeout)
        ended = asyncio.Event()
        with self._grant.listening(partial(post, asyncio.get_running_loop(), ended.set)), suppress(TimeoutError):
            async with asyncio.timeout(limit):
                await ended.wait()
        return self._grant.ended() is not None

    def on_lost(self, callback: Callable[[LeaseLost], object]) -> None:
        """Call `callback(error)` on the running event loop when the lease is lost, or now if it is lost already."""
        self._on_lost(callback, partial(post, asyncio.get_running_loop()))

    async def set_value(self, value: str) -> None:
        """Publish another value with the lease. After OutcomeUnknown, call this again."""
        config.text("value", value, 4096)
        self.check()
        await _run(self._engine, lambda session: session.set_value(self._grant, value))

    async def release(self) -> None:
        """Release the lease, after the work has ended. Raise LeaseLost if it was lost before that.

        If no server can be reached, this is only logged, since the TTL then ends the grant.
        """
        await _release(self._engine, [self])
        if self.state is State.LOST:
            self.check()


class AsyncStream(Generic[T]):
    """An iterator that reads from the cluster, starting with the first `anext`. It is a context manager too."""

    def __init__(self, engine: Engine, producer: Producer[T]) -> None:
        self._feed = Feed(engine, producer)
        self._feed.is_open()  # raises Closed

    def __aiter__(self) -> Self:
        return self

    async def __anext__(self) -> T:
        while self._feed.is_open():
            with suppress(IndexError):
                return self._feed.items.popleft()
            await _run(self._feed.engine, self._feed.fill)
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
    """A client for asyncio. Cancelling a call that waits for a lease leaves the queue."""

    @asynccontextmanager
    async def lease(self, name: str, **options: Unpack[AcquireOptions]) -> AsyncIterator[AsyncLease]:
        """Hold a lease during an `async with` block. A loss cancels the block and raises LeaseLost."""
        async with self.lease_all([name], **options) as (lease,):
            yield lease

    @asynccontextmanager
    async def lease_all(
        self, names: Iterable[str], **options: Unpack[AcquireOptions]
    ) -> AsyncIterator[tuple[AsyncLease, ...]]:
        """Hold all the leases or none during an `async with` block. `wait` limits the total wait.

        The leases are acquired in order of name, which prevents deadlocks, and returned in the order given.
        """
        leases = await self._acquire(names, options, block=True)
        grants = [lease._grant for lease in leases]
        try:
            for grant in grants:  # the event loop may have been blocked since the grant
                grant.check()
            with cancel_on_loss(grants):
                yield leases
        finally:
            await _release(self._engine, leases)
        if error := interruption(grants):
            raise error

    async def acquire(self, name: str, **options: Unpack[AcquireOptions]) -> AsyncLease:
        """Acquire a lease that the caller must release. Raise NotAcquired if it is taken."""
        return (await self._acquire([name], options))[0]

    async def try_acquire(self, name: str, **options: Unpack[AcquireOptions]) -> AsyncLease | None:
        """Like `acquire`, but return None if the lease is taken."""
        try:
            return await self.acquire(name, **options)
        except NotAcquired:
            return None

    async def _acquire(
        self, names: Iterable[str], options: AcquireOptions, block: bool = False
    ) -> tuple[AsyncLease, ...]:
        work = partial(acquire_all, names=config.lease_names(names), options=Options(**options), block=block)
        grants, threads = await _run(self._engine, work, Session.start_release)
        return tuple(AsyncLease(self._engine, threads, grant) for grant in grants)

    async def elect(
        self, name: str, lead: Callable[[AsyncLease], Awaitable[object]], **options: Unpack[AcquireOptions]
    ) -> None:
        """Wait for the lease, await `lead(lease)`, release the lease, and repeat until cancelled.

        `lead` is cancelled when the lease is lost, and may return to step down. The lease is renewed until
        `lead` has ended. Any exception of `lead` except the loss of this lease ends the election. Here `wait`
        limits each campaign, and its default is FOREVER.
        """
        campaign = Campaign(lead)
        options.setdefault("wait", FOREVER)
        task = asyncio.current_task()
        assert task is not None
        earlier_requests = task.cancelling()
        while True:
            try:
                async with self.lease(name, **options) as lease:
                    campaign.begin_term(lease)
                    await lead(lease)
            except LeaseLost as error:
                if not campaign.survives(error):
                    raise
            if task.cancelling() > earlier_requests:  # lead has caught the cancellation and returned
                raise asyncio.CancelledError
            options["reclaim"] = False  # any later grant of this holder belongs to a later process
            await asyncio.sleep(campaign.pause())

    async def get(self, name: str) -> LeaseInfo:
        """Read a lease."""
        config.lease_name(name)
        return (await _run(self._engine, lambda session: watch.get(session.cluster, name)))[0]

    def list(self, prefix: str = "") -> AsyncStream[LeaseInfo]:
        """Iterate over the leases that are held or cooling, in order of name."""
        config.text("prefix", prefix, 255)
        return AsyncStream(self._engine, lambda cluster, put: watch.list_leases(cluster, prefix, put))

    def observe(self, name: str) -> AsyncStream[LeaseInfo]:
        """Yield the current holder and value, and then each change. Very short-lived states may be skipped."""
        config.lease_name(name)
        return AsyncStream(self._engine, lambda cluster, put: watch.observe(cluster, name, put))

    def watch(self, prefix: str = "", since: int | None = None) -> AsyncStream[Event]:
        """Yield each event after the log index `since`, or from now on. Raise Compacted if events are missing."""
        config.text("prefix", prefix, 255)
        config.log_index(since)
        return AsyncStream(self._engine, lambda cluster, put: watch.Watch(cluster, prefix, since, put).run())

    async def close(self) -> None:
        """End all calls, release all leases and stop the threads. Stop the work under leases of `acquire` first.

        A block that is still running loses its lease, and releases it as it ends. This waits up to `timeout` for that.
        """
        if threads := self._engine.close():
            await asyncio.wrap_future(threads.stopped)
            threads.loop_thread.join()  # the thread has nothing left to do

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *exception: object) -> None:
        await self.close()


async def _run(engine: Engine, work: Work[T], undo: Callable[[Session, T], object] | None = None) -> tuple[T, Threads]:
    """Run work on the loop thread. If the caller is cancelled, cancel the work and wait for its end."""
    done = asyncio.Event()
    call = Call(work, partial(post, asyncio.get_running_loop(), done.set), undo)
    engine.submit(call)
    try:
        await done.wait()
    except BaseException as error:
        call.cancel()
        if isinstance(error, asyncio.CancelledError):  # after GeneratorExit, a coroutine must not wait
            await done.wait()
        raise
    assert call.threads is not None
    return call.result(), call.threads


async def _release(engine: Engine, leases: Sequence[AsyncLease]) -> None:
    if grants := begin_release(leases):
        with suppress(Closed):
            await _run(engine, lambda session: session.release(grants))
