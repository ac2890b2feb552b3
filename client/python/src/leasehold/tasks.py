"""Helpers for the code that runs on the background thread."""

import asyncio
import math
import random
from collections.abc import Coroutine, Iterable
from typing import Any, TypeVar

T = TypeVar("T")


def now() -> float:
    """Return the time of the running event loop, which tests replace with a fake clock."""
    return asyncio.get_running_loop().time()


def backoff(failures: int) -> float:
    """Return a pause of 20 to 500 ms. The jitter keeps clients from retrying in step."""
    return random.uniform(0.02, min(0.04 * 2 ** min(failures, 4), 0.5))


def timeout_at(deadline: float) -> asyncio.Timeout:
    """Like `asyncio.timeout_at`, but the deadline may be infinite."""
    return asyncio.timeout_at(None if deadline == math.inf else deadline)


async def first_of(futures: Iterable[asyncio.Future[Any]], until: float = math.inf) -> None:
    """Wait until one of the futures is done, or until a point in time. No future is cancelled."""
    await asyncio.wait(futures, timeout=None if until == math.inf else until - now(), return_when="FIRST_COMPLETED")


class Tasks:
    """A set of running tasks. The event loop itself keeps only weak references to tasks."""

    def __init__(self) -> None:
        self._running: set[asyncio.Task[Any]] = set()

    def spawn(self, work: Coroutine[Any, Any, T]) -> asyncio.Task[T]:
        task = asyncio.create_task(work)
        self._running.add(task)
        task.add_done_callback(self._running.discard)
        return task

    def cancel(self) -> None:
        for task in self._running:
            task.cancel()

    async def wait(self) -> None:
        """Wait until all tasks have ended, including tasks that are spawned in the meantime."""
        while self._running:
            await asyncio.wait(self._running)


def discard(task: asyncio.Future[Any]) -> None:
    """Cancel a task whose result is no longer needed, and keep asyncio from logging its error."""
    task.cancel()
    task.add_done_callback(lambda done: done.cancelled() or done.exception())
