"""How the program's threads and tasks wait for the loop thread.

A caller never relies on that thread to wake it up. It wakes up by itself at every tick, and gives up if
the thread has ended, or has been blocked for longer than the call may take.
"""

import asyncio
import threading
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from typing import TypeVar

from .clock import real_time
from .engine import Call, Engine
from .errors import Cancelled
from .green import Empty, SimpleQueue, take
from .lease import TICK, post
from .threads import Threads

T = TypeVar("T")

POLL_INTERVAL = 0.05  # a thread cannot wait on two objects together, so it polls a `cancel` event


class Patience:
    """Measures for how long the loop thread has been blocked.

    Each look adds at most one tick, so that a pause of the whole process does not count.
    """

    def __init__(self, threads: Threads, wait: float = 0) -> None:
        self._threads = threads
        # A greenlet may never run again, for example if it was started on a thread of a pool that is now idle.
        self._limit = threads.session.config.timeout + (0 if threads.green else wait) + TICK
        self._beats, self._looked_at, self._blocked = threads.beats, real_time(), 0.0

    def exhausted(self) -> bool:
        beats, moment = self._threads.beats, real_time()
        self._blocked = self._blocked + min(moment - self._looked_at, TICK) if beats == self._beats else 0
        self._beats, self._looked_at = beats, moment
        return self._blocked > self._limit


def receive(signal: SimpleQueue[None], timeout: float) -> None:
    """Wait until something is put into the queue, or the timeout has passed."""
    with suppress(Empty):
        take(signal, timeout)


async def receive_async(signal: asyncio.Event, timeout: float) -> None:
    """Wait until the event is set or the timeout has passed, and clear the event."""
    timer = asyncio.get_running_loop().call_later(timeout, signal.set)
    try:
        await signal.wait()
    finally:
        timer.cancel()
    signal.clear()


def _check_cancel(cancel: threading.Event | None) -> None:
    if cancel and cancel.is_set():
        raise Cancelled("the call was cancelled")


def _submit(engine: Engine, call: Call[T], on_done: Callable[[], object]) -> Callable[[], bool]:
    """Start a call. Return a function that reports whether it is done, or raises an error if it is overdue."""
    call.on_done = on_done
    threads = engine.submit(call)
    patience = Patience(threads, call.wait)

    def is_done() -> bool:
        stopped = threads.stopped  # is read first, because the call may end just before the thread does
        if call.done:
            return True
        if stopped:
            raise threads.closed_error()
        if patience.exhausted():
            raise call.overdue("the background thread of the client is blocked")
        return False

    return is_done


def run(engine: Engine, call: Call[T], cancel: threading.Event | None = None) -> T:
    """Run a call on the loop thread. If the caller is interrupted, cancel the call and wait briefly for its end."""
    _check_cancel(cancel)
    done: SimpleQueue[None] = SimpleQueue()
    try:
        is_done = _submit(engine, call, partial(done.put, None))
        while not is_done():
            _check_cancel(cancel)
            receive(done, POLL_INTERVAL if cancel else TICK)
    except BaseException:  # includes KeyboardInterrupt
        if call.cancel():
            receive(done, TICK)
        raise
    return call.result()


async def run_async(engine: Engine, call: Call[T], cancel: threading.Event | None = None) -> T:
    """Like `run`, but for a task."""
    _check_cancel(cancel)
    done = asyncio.Event()
    try:
        is_done = _submit(engine, call, partial(post, asyncio.get_running_loop(), done.set))
        while True:  # always yields to the event loop, so that a series of calls cannot starve other tasks
            await receive_async(done, POLL_INTERVAL if cancel else TICK)
            if is_done():
                break
            _check_cancel(cancel)
    except BaseException as error:
        if call.cancel() and not isinstance(error, GeneratorExit):  # after GeneratorExit, a coroutine must not wait
            await receive_async(done, TICK)
        raise
    return call.result()


def join(threads: Threads) -> None:
    """Wait until the threads of a closing client have ended, unless the loop thread is blocked."""
    patience = Patience(threads)
    while threads.loop_thread.is_alive() and not patience.exhausted():
        threads.loop_thread.join(TICK)


async def join_async(threads: Threads) -> None:
    """Like `join`, but for a task."""
    patience, pause = Patience(threads), 0.001
    while threads.loop_thread.is_alive() and not patience.exhausted():
        await asyncio.sleep(pause)
        pause = min(2 * pause, POLL_INTERVAL)
