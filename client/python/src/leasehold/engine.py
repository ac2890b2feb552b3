"""The bridge from the program's threads to the loop thread.

    new --first call--> running --close--> closed          a fork makes the child's copy new again

These races are possible:

* A call races with `close`. The caller posts its call and then reads `closed`, while `close` sets that flag
  and then posts the stop. So the call either starts first, and is then cancelled, or fails with Closed.
* A caller gives up just as its call succeeds. `Call.cancel` then undoes the result.
* The process forks at any moment. The child has none of the threads, and never uses or finalizes the
  parent's loop, whose sockets and selector it shares with the parent.
"""

import asyncio
import os
import secrets
import socket
import threading
import weakref
from collections import deque
from collections.abc import Awaitable, Callable, Coroutine
from functools import partial
from typing import Any, Generic, TypeVar

from .cluster import Cluster
from .config import Config
from .errors import Closed, LeaseholdError, Unavailable
from .lease import post
from .session import Session
from .threads import Threads

T = TypeVar("T")
Work = Callable[[Session], Coroutine[Any, Any, T]]

FEED_BUFFER = 256


class Engine:
    """What both kinds of client share. Any thread may use it.

    The client, its leases and its iterators refer to the engine. The threads stop when it has been garbage
    collected and no grant is held.
    """

    def __init__(self, config: Config) -> None:
        self.config = config
        self.closed = False
        self.reset()
        _engines.add(self)

    def reset(self) -> None:
        """Create the state that belongs to one process."""
        host = "".join(filter(str.isprintable, socket.gethostname()[:64]))  # a host name may contain any bytes
        self.holder = self.config.holder or f"{host}-{os.getpid()}-{secrets.token_hex(6)}"
        self._locks: dict[str, threading.RLock] = {}
        self._threads: Threads | None = None

    def submit(self, call: "Call[Any]") -> Threads:
        """Start a call on the loop thread, before the session closes. Raise Closed if it is too late."""
        if self.closed:
            raise Closed
        # The call learns its threads first, so that it can be cancelled if Control-C interrupts the rest.
        threads = call.threads = self._threads or self._start()
        threads.post(partial(call.start, threads))
        if self.closed:
            threads.stop()  # `close` may have run before the threads existed
            raise Closed
        return threads

    def _start(self) -> Threads:
        # The lock is created late, in case gevent patches it. It is reentrant, because a signal handler may call.
        with self._locks.setdefault("start", threading.RLock()):
            self._threads = self._threads or Threads(self.config, self.holder, self)
            return self._threads

    def closed_error(self) -> Closed:
        return self._threads.closed_error() if self._threads else Closed()

    def close(self) -> Threads | None:
        """Begin to close, and return the threads for which the caller should wait."""
        self.closed = True
        if threads := self._threads:
            threads.stop()
        return threads


class Call(Generic[T]):
    """A coroutine that runs on the loop thread for a caller on another thread.

    undo disposes of a result that the caller no longer wants. wait is how long the call may take beyond the
    client's timeout. overdue makes the error for a caller who gives up because the loop thread is blocked.
    """

    def __init__(
        self,
        work: Work[T],
        *,
        undo: Callable[[Session, T], object] | None = None,
        wait: float = 0,
        overdue: Callable[[str], LeaseholdError] = Unavailable,
    ) -> None:
        self._work = work
        self._undo = undo
        self._task: asyncio.Task[T] | None = None
        self.wait = wait
        self.overdue = overdue
        self.threads: Threads | None = None
        self.done = False  # the coroutine has really ended, so it sends nothing after the caller has returned
        self.on_done: Callable[[], object] = lambda: None  # is called on the loop thread

    def start(self, threads: Threads) -> None:
        def finish(_: object) -> None:
            threads.beats += 1
            self.done = True
            self.on_done()

        if threads.stopping:
            self.on_done()
            return
        threads.beats += 1
        self._task = threads.session.calls.spawn(self._work(threads.session))
        self._task.add_done_callback(finish)

    def cancel(self) -> bool:
        """Cancel the call, and report whether it is still running."""
        if self.threads is None:
            return False
        self.threads.post(partial(self._cancel, self.threads.session))
        return not (self.done or self.threads.stopped)

    def _cancel(self, session: Session) -> None:
        def dispose(task: asyncio.Task[T]) -> None:
            if not task.cancelled() and not task.exception() and self._undo:
                self._undo(session, task.result())

        if self._task:
            self._task.cancel()
            self._task.add_done_callback(dispose)

    def result(self) -> T:
        """Return the result of a call that is done."""
        assert self._task is not None and self.threads is not None
        if self._task.cancelled():
            raise self.threads.closed_error()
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
            if ended.cancelled():
                raise self.engine.closed_error()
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


def _after_fork() -> None:
    for engine in _engines:
        engine.reset()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_after_fork)
