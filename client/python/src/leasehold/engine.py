"""The background threads of a client, and the bridge from the program's threads to them.

The *loop thread* runs the session, so renewals continue while the program blocks its own thread or
event loop. Logging and the program's callbacks may block, and neither may delay the news of a loss. So
one worker logs, and another starts a thread for each callback. All are daemon threads, and nothing is
released at exit, because other daemon threads may still be working.

    new --first call--> running --close--> closed          a fork makes the child's copy new again

These races are possible:

* A call races with `close`. Both are posted to the loop under one lock, so the call either starts
  before the session closes, and is then cancelled, or fails with Closed.
* A caller gives up just as its call succeeds. `Call.cancel` then undoes the result.
* The process forks at any moment. The child has none of the threads, and never uses or finalizes the
  parent's loop, whose sockets and selector it shares with the parent.
"""

import asyncio
import concurrent.futures
import logging
import os
import queue
import secrets
import socket
import threading
import weakref
from collections import deque
from collections.abc import Awaitable, Callable, Coroutine
from contextlib import suppress
from functools import partial
from typing import Any, Generic, TypeVar

from .cluster import Cluster
from .config import Config
from .errors import Closed
from .lease import post
from .session import Session
from .tasks import first_of, now
from .transport import Loop, Transport

T = TypeVar("T")
Work = Callable[[Session], Coroutine[Any, Any, T]]

logger = logging.getLogger("leasehold")

MAX_QUEUED_MESSAGES = 1000
FEED_BUFFER = 256


class Worker:
    """A thread that runs jobs in order."""

    def __init__(self, name: str) -> None:
        self.jobs: queue.SimpleQueue[Callable[[], object] | None] = queue.SimpleQueue()
        self._thread = threading.Thread(target=self._run, name=name, daemon=True)
        self._thread.start()

    def _run(self) -> None:
        for job in iter(self.jobs.get, None):
            _log_failure(job)

    def stop(self) -> None:
        self.jobs.put(None)
        self._thread.join(1)  # a log handler may be blocked


def _log_failure(callback: Callable[[], object]) -> None:
    try:
        callback()
    except Exception:
        logger.exception("a callback has failed")


class Threads:
    """A session and the threads that serve it."""

    def __init__(self, config: Config, holder: str) -> None:
        self.pid = os.getpid()
        self.loop = Loop()
        self.loop.set_debug(False)
        self.session = Session(config, holder, Transport(config), self.warn)
        self.stopped: concurrent.futures.Future[None] = concurrent.futures.Future()
        self.stopped.set_running_or_notify_cancel()
        self._stop = self.loop.create_future()
        self._log, self._callbacks = Worker("leasehold-log"), Worker("leasehold-callbacks")
        self.loop_thread = threading.Thread(target=self._run_loop, name="leasehold", daemon=True)
        _running.add(self)
        self.loop_thread.start()

    def post(self, callback: Callable[[], object]) -> None:
        """Run a callback on the loop thread."""
        if os.getpid() == self.pid:
            post(self.loop, callback)

    def defer(self, callback: Callable[[], object]) -> None:
        """Run a callback of the program on a thread of its own."""
        thread = threading.Thread(target=_log_failure, args=[callback], name="leasehold-callback", daemon=True)
        self._callbacks.jobs.put(thread.start)  # starting a thread blocks for a moment

    def warn(self, message: str) -> None:
        if self._log.jobs.qsize() < MAX_QUEUED_MESSAGES:
            self._log.jobs.put(partial(logger.warning, "%s", message))

    def stop(self) -> None:
        """Begin to close the session. Calling this again has no effect."""
        self.post(self._stop.cancel)

    async def _serve(self) -> None:
        while not self._stop.done():  # waking up lets overdue timers fire soon after a suspension
            await first_of([self._stop], now() + 1)
        await self.session.close()

    def _run_loop(self) -> None:
        try:
            with asyncio.Runner(loop_factory=lambda: self.loop) as runner:
                runner.run(self._serve())
        finally:
            self._callbacks.stop()
            self._log.stop()
            _running.discard(self)
            self.stopped.set_result(None)


class Engine:
    """What both kinds of client share. Any thread may use it."""

    def __init__(self, config: Config) -> None:
        self.config = config
        self.closed = False
        self.reset()
        _engines.add(self)

    def reset(self) -> None:
        """Create the state that belongs to one process."""
        self.holder = self.config.holder or f"{socket.gethostname()[:64]}-{os.getpid()}-{secrets.token_hex(6)}"
        self._lock = threading.RLock()  # guards closed and _threads; a signal handler may call close
        self._threads: Threads | None = None

    def submit(self, call: "Call[Any]") -> None:
        """Start a call on the loop thread, before the session closes. Raise Closed if it is too late."""
        with self._lock:
            if self.closed:
                raise Closed
            # The call learns its threads first, so that it can be cancelled if Control-C interrupts the rest.
            threads = call.threads = self._threads = self._threads or Threads(self.config, self.holder)
            threads.post(partial(call.start, threads.session))
            if self.closed:  # a signal handler has closed the client meanwhile, so the call may never start
                threads.stop()  # the handler may have run before the threads existed
                raise Closed

    def close(self) -> Threads | None:
        """Begin to close, and return the threads for which the caller should wait."""
        with self._lock:
            if self._threads and not self.closed:
                self._threads.stop()
            self.closed = True
            return self._threads


class Call(Generic[T]):
    """A coroutine that runs on the loop thread for a caller on another thread.

    on_done is called on the loop thread once the coroutine has really ended, so that it sends nothing
    after the caller has returned. undo disposes of a result that the caller no longer wants.
    """

    def __init__(
        self, work: Work[T], on_done: Callable[[], object], undo: Callable[[Session, T], object] | None = None
    ) -> None:
        self._work = work
        self._on_done = on_done
        self._undo = undo
        self._task: asyncio.Task[T] | None = None
        self.threads: Threads | None = None

    def start(self, session: Session) -> None:
        self._task = session.calls.spawn(self._work(session))
        self._task.add_done_callback(lambda _: self._on_done())

    def cancel(self) -> None:
        if self.threads:
            self.threads.post(partial(self._cancel, self.threads.session))

    def _cancel(self, session: Session) -> None:
        def dispose(task: asyncio.Task[T]) -> None:
            if not task.cancelled() and not task.exception() and self._undo:
                self._undo(session, task.result())

        if self._task:
            self._task.cancel()
            self._task.add_done_callback(dispose)

    def result(self) -> T:
        """Return the result, after on_done was called."""
        assert self._task is not None
        if self._task.cancelled():
            raise Closed
        return self._task.result()


Producer = Callable[[Cluster, Callable[[T], Awaitable[None]]], Coroutine[Any, Any, None]]


class Feed(Generic[T]):
    """A bounded buffer between a producer on the loop thread and an iterator on another thread.

    The iterator takes items and the final error directly, and makes a call only to wait for more. So an
    iterator that is cancelled while it waits loses nothing. The producer starts with the first wait.
    """

    def __init__(self, engine: Engine, producer: Producer[T]) -> None:
        self.engine = engine
        self.items: deque[T] = deque()
        self._closed = False
        self._producer = producer
        self._pid = os.getpid()
        self._task: asyncio.Task[None] | None = None
        self._changed = asyncio.Event()  # an item was added, or the producer has ended
        self._drained = asyncio.Event()

    def is_open(self) -> bool:
        """Report whether more items may come. After the last item, raise the error of the producer once."""
        ended = self._task if self._task and self._task.done() and not self.items else None
        if self._closed:
            return False
        if self.engine.closed:
            raise Closed
        if os.getpid() != self._pid:
            raise Closed("the iterator belongs to the parent of this forked process")
        if ended:
            self._closed = True
            ended.result()
        return not ended

    async def fill(self, session: Session) -> None:
        """Wait for an item, or for the end of the feed."""
        if self._task is None:
            self._task = session.calls.spawn(self._producer(session.cluster, self._put))
            self._task.add_done_callback(self._on_end)
        self._drained.set()
        while not (self.items or self._closed or self._task.done()):
            self._changed.clear()
            await self._changed.wait()
        if self._closed:
            self._task.cancel()

    def _on_end(self, task: asyncio.Task[None]) -> None:
        if not task.cancelled():
            task.exception()  # keeps asyncio from logging an error that the iterator never asks for
        self._changed.set()

    async def _put(self, item: T) -> None:
        self.items.append(item)
        self._changed.set()
        if len(self.items) >= FEED_BUFFER:
            self._drained.clear()
            await self._drained.wait()

    def close(self) -> None:
        """End the producer. This takes no lock, so any thread and any finalizer may call it."""
        self._closed = True
        if self._task and os.getpid() == self._pid:
            post(self._task.get_loop(), self._task.cancel)


_engines: weakref.WeakSet[Engine] = weakref.WeakSet()
_running: set[Threads] = set()
_inherited: list[Threads] = []  # keeps the parent's objects from being finalized in a forked child


def _after_fork() -> None:
    for engine in _engines:
        engine.reset()
    while _running:  # a grandchild must not do this again, because the child may have reused the descriptors
        _inherited.append(threads := _running.pop())
        with suppress(OSError):
            threads.session.transport.disown()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_after_fork)
