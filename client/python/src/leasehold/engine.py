"""The background threads of a client, and the bridge from the program's threads to them.

The *loop thread* runs the session, so renewals continue while the program blocks its own thread or
event loop. The *callback thread* runs logging and the program's callbacks, which may block. Both
are daemon threads, and nothing is released at exit, because other daemon threads may still be working.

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


class Threads:
    """A session and the two threads that serve it."""

    def __init__(self, config: Config, holder: str) -> None:
        self.pid = os.getpid()
        self.loop = Loop()
        self.loop.set_debug(False)
        self.session = Session(config, holder, Transport(config), self.warn)
        self.stopped: concurrent.futures.Future[None] = concurrent.futures.Future()
        self.stopped.set_running_or_notify_cancel()
        self._stop = self.loop.create_future()
        self._callbacks: queue.SimpleQueue[Callable[[], object] | None] = queue.SimpleQueue()
        self._callback_thread = threading.Thread(target=self._run_callbacks, name="leasehold-callbacks", daemon=True)
        self.loop_thread = threading.Thread(target=self._run_loop, name="leasehold", daemon=True)
        _running.add(self)
        self._callback_thread.start()
        self.loop_thread.start()

    def post(self, callback: Callable[[], object]) -> None:
        """Run a callback on the loop thread."""
        if os.getpid() == self.pid:
            post(self.loop, callback)

    def defer(self, callback: Callable[[], object]) -> None:
        """Run a callback on the callback thread."""
        self._callbacks.put(callback)

    def warn(self, message: str) -> None:
        if self._callbacks.qsize() < MAX_QUEUED_MESSAGES:
            self.defer(partial(logger.warning, "%s", message))

    def stop(self) -> None:
        self.post(partial(self._stop.set_result, None))

    async def _serve(self) -> None:
        while not self._stop.done():  # waking up lets overdue timers fire soon after a suspension
            await first_of([self._stop], now() + 1)
        await self.session.close()

    def _run_loop(self) -> None:
        try:
            with asyncio.Runner(loop_factory=lambda: self.loop) as runner:
                runner.run(self._serve())
        finally:
            self._callbacks.put(None)
            self._callback_thread.join(1)  # a callback may be blocked, or may itself be waiting in close
            _running.discard(self)
            self.stopped.set_result(None)

    def _run_callbacks(self) -> None:
        for callback in iter(self._callbacks.get, None):
            try:
                callback()
            except BaseException:  # even sys.exit must not keep other callbacks from running
                logger.exception("a callback has failed")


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

    def submit(self, start: Callable[[Session], object]) -> Threads:
        """Call start on the loop thread, before the session closes. Raise Closed if it is too late."""
        with self._lock:
            if self.closed:
                raise Closed
            threads = self._threads = self._threads or Threads(self.config, self.holder)
            threads.post(partial(start, threads.session))
            return threads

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
        self._abandoned = False
        self._task: asyncio.Task[T] | None = None
        self.threads: Threads | None = None

    def start(self, engine: Engine) -> None:
        self.threads = engine.submit(self._start)

    def _start(self, session: Session) -> None:
        self._task = session.calls.spawn(self._work(session))
        self._task.add_done_callback(lambda _: self._on_done())
        if self._abandoned:  # Control-C has interrupted start
            self._cancel(session)

    def cancel(self) -> None:
        self._abandoned = True
        if self.threads:
            self.threads.post(partial(self._cancel, self.threads.session))

    def _cancel(self, session: Session) -> None:
        def dispose(task: asyncio.Task[T]) -> None:
            if not task.cancelled() and not task.exception() and self._undo:
                self._undo(session, task.result())

        assert self._task is not None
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

    The iterator takes items directly from the buffer, and makes a call only to wait for more. So an
    iterator that is cancelled while it waits loses no item. The producer starts with the first wait.
    """

    def __init__(self, producer: Producer[T]) -> None:
        self.items: deque[T] = deque()
        self.closed = False
        self._producer = producer
        self._pid = os.getpid()
        self._task: asyncio.Task[None] | None = None
        self._changed = asyncio.Event()  # an item was added, or the producer has ended
        self._drained = asyncio.Event()

    def check(self, engine: Engine) -> None:
        if engine.closed:
            raise Closed
        if os.getpid() != self._pid:
            raise Closed("the iterator belongs to the parent of this forked process")

    async def fill(self, session: Session) -> None:
        """Wait for an item. If the producer has ended instead, close the feed and raise its error."""
        if self._task is None:
            self._task = session.calls.spawn(self._producer(session.cluster, self._put))
            self._task.add_done_callback(self._on_end)
        self._drained.set()
        while not (self.items or self.closed or self._task.done()):
            self._changed.clear()
            await self._changed.wait()
        if self.closed:
            self._task.cancel()
        elif not self.items:
            self.closed = True
            self._task.result()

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
        self.closed = True
        if self._task and os.getpid() == self._pid:
            post(self._task.get_loop(), self._task.cancel)


_engines: weakref.WeakSet[Engine] = weakref.WeakSet()
_running: set[Threads] = set()  # in a forked child, this also keeps the parent's objects from being finalized


def _after_fork() -> None:
    for engine in _engines:
        engine.reset()
    for threads in _running:
        with suppress(OSError):
            threads.session.transport.disown()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_after_fork)
