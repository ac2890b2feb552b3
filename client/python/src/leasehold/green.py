"""Running in a program whose standard library gevent or eventlet has patched.

If `threading` is patched, the client's threads are greenlets, which take turns with the program on one native
thread. Otherwise they are native threads, and only the callers are greenlets. The program may patch before or
after it imports this package, so everything here is decided at the time of use.
"""

import math
import os
import selectors
import sys
from _queue import Empty, SimpleQueue  # is never patched; a patched queue cannot connect two native threads
from typing import Any, TypeVar, cast

from .clock import real_time
from .errors import LeaseholdError

__all__ = ["Empty", "SimpleQueue", "has_green_threads", "new_selector", "take"]

T = TypeVar("T")

MAX_PAUSE = 0.05


def _patcher(gevent_name: str, eventlet_name: str) -> Any:
    """Return the library that has patched a module, or None."""
    gevent, eventlet = sys.modules.get("gevent.monkey"), sys.modules.get("eventlet.patcher")
    if gevent and gevent.is_module_patched(gevent_name):
        return sys.modules["gevent"]
    if eventlet and eventlet.is_monkey_patched(eventlet_name):
        return sys.modules["eventlet"]
    return None


def has_green_threads() -> bool:
    return _patcher("threading", "thread") is not None


def take(items: SimpleQueue[T], timeout: float = math.inf, *, native: bool = False) -> T:
    """Take an item, or raise Empty after the timeout.

    A greenlet polls, because blocking would stop the others. `native` says that the caller has a thread to itself.
    """
    library = _patcher("threading", "thread") or _patcher("socket", "socket") or _patcher("time", "time")
    if native or library is None:
        return items.get(timeout=None if timeout == math.inf else max(timeout, 0))
    until, pause = real_time() + timeout, 0.001
    while items.empty() and (left := until - real_time()) > 0:
        library.sleep(min(pause, left))
        pause = min(2 * pause, MAX_PAUSE)
    return items.get_nowait()


def new_selector() -> selectors.BaseSelector:
    """Return a selector for the event loop of a client."""
    library = _patcher("select", "select")
    if has_green_threads():
        if library is None:
            raise LeaseholdError("gevent or eventlet has patched threading, so it must patch select too")
        return _only_in_this_process(selectors.DefaultSelector(), library)
    if library is None or library.__name__ == "eventlet":
        return selectors.DefaultSelector()
    # The selectors of gevent crash the process if a second native thread uses them.
    poll = library.monkey.get_original("select", "poll")
    return cast(selectors.BaseSelector, type("Native", (selectors.PollSelector,), {"_selector_cls": poll})())


def _only_in_this_process(selector: Any, library: Any) -> selectors.BaseSelector:
    """Unlike a native thread, a greenlet survives a fork. The child must not run the event loop of its parent."""
    pid, select = os.getpid(), selector.select

    def guarded(timeout: float | None) -> object:
        ready = select(timeout)
        while os.getpid() != pid:
            library.sleep(3600)
        return ready

    selector.select = guarded
    return cast(selectors.BaseSelector, selector)
