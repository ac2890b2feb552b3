"""The program's side of holding leases: acquiring them, using them in a block, and releasing them.

    new --acquire--> held --enter--> in a block --exit--> released
                       +-------------release----------------^

Grants are renewed until the program releases them, leaves their block or closes the client. Whether the program
still refers to a lease says nothing about its work. These races are possible:

* A signal handler raises an exception that leaves a block before the release is sent. The `Keeper` of the grants
  still shows that the block has been left, so the grants expire. A `with` statement shows this as `exit_method`
  describes. Other code sets `left` in a `finally`, because an assignment, unlike a call, cannot be interrupted.
* A block begins as the client closes. The block registers first and then checks its grants, while `close`
  ends the grants first and then looks for blocks. So either the block never runs, or `close` waits for it.
"""

import dis
import sys
import threading
import weakref
from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from typing import Any, Self, TypeVar, cast

from .acquire import acquire_all
from .config import Options
from .engine import Call, Engine
from .errors import Closed, LeaseLost, OutcomeUnknown
from .interrupt import cancel_on_loss
from .lease import INTERRUPTED, RELEASED, Grant, Keeper, State, interruption
from .session import Session
from .threads import Threads, in_event_loop, may_wait
from .waiting import join, run, run_async

F = TypeVar("F", bound=Callable[..., Any])

WITH_INSTRUCTIONS = ("BEFORE_WITH", "BEFORE_ASYNC_WITH", "LOAD_SPECIAL")  # Python 3.14 has only the last one


def exit_method(method: F) -> F:
    """Decorate `__exit__` or `__aexit__`, so that the keeper can tell when the `with` statement has ended.

    An exception can interrupt the method before its first line, and a notebook keeps the traceback and
    thereby `self`. But the statement looks the method up just before it begins, and drops the result on
    every way out. So each lookup returns a new object, to which the keeper refers weakly.
    Other code that looks the method up may drop the result while the work continues, so it does not count.
    """

    class Lookup:
        def __get__(self, instance: Any, owner: object = None) -> Any:
            if instance is None:  # ExitStack looks the method up in the class
                return method
            bound, caller = partial(method, instance), sys._getframe(1)
            if dis.opname[caller.f_code.co_code[caller.f_lasti]] in WITH_INSTRUCTIONS:
                instance._tenure.statement = weakref.ref(bound)
            return bound

    return cast(F, Lookup())


@dataclass(frozen=True)
class Order:
    """The validated arguments of a call that acquires leases."""

    engine: Engine
    names: Sequence[str]
    options: Options
    cancel: threading.Event | None = None


class Tenure:
    """Grants that the program holds, and releases together."""

    threads: Threads  # is known once there are grants

    def __init__(self, engine: Engine) -> None:
        self.engine = engine
        self.grants: list[Grant] = []
        self.keeper = Keeper()
        self.statement: Callable[[], Any] = lambda: None  # a weak reference, which `exit_method` sets
        self._guard: cancel_on_loss | None = None

    def view(self, grant: Grant) -> "Tenure":
        """Return a tenure of one of the grants, which the program can release on its own."""
        view = Tenure(self.engine)
        view.threads, view.grants = self.threads, [grant]
        return view

    def _acquisition(self, order: Order) -> Call[list[Grant]]:
        work = partial(acquire_all, names=order.names, options=order.options, keeper=self.keeper)
        return Call(work, undo=Session.start_release, wait=order.options.wait, overdue=OutcomeUnknown)

    def acquire(self, order: Order) -> Self:
        call = self._acquisition(order)
        grants = run(self.engine, call, order.cancel)
        assert call.threads is not None
        self.threads, self.grants = call.threads, grants
        return self

    async def acquire_async(self, order: Order) -> Self:
        call = self._acquisition(order)
        grants = await run_async(self.engine, call, order.cancel)
        assert call.threads is not None
        self.threads, self.grants = call.threads, grants
        return self

    def start_release(self) -> list[Grant]:
        """End the grants, and start their release. Return the grants whose release is worth waiting for.

        This is not a `Call`, because it must also work while the client is closing. After a loss, the cluster
        is often unreachable or the loop thread is blocked, and the news of the loss must not wait for either.
        """
        grants = [grant for grant in self.grants if not grant.inherited]
        for grant in grants:
            grant.end(RELEASED)
            if grant in (blocks := self.threads.session.blocks):
                blocks[grant] = None  # `close` still waits for the release, and this thread may now wait for `close`
        if grants:
            self.threads.post(partial(self.threads.session.start_release, grants))
        return [grant for grant in grants if grant.state() is State.RELEASED]

    def abandon(self) -> None:
        """Give the grants up, because an exception keeps the program from receiving them."""
        self.keeper.left = True  # the exception may have come before `grants` was assigned
        self.start_release()

    def release(self) -> None:
        try:
            grants = self.start_release()
        except BaseException:  # from a signal handler; a second attempt saves the next holder from waiting for the TTL
            self.start_release()
            raise
        if grants and may_wait():
            with suppress(Closed, OutcomeUnknown):
                run(self.engine, Call(partial(Session.release, grants=grants), overdue=self._unreleased))

    async def release_async(self) -> None:
        # The garbage collector may be closing the coroutine after its event loop has ended.
        if (grants := self.start_release()) and in_event_loop():
            with suppress(Closed, OutcomeUnknown):
                await run_async(self.engine, Call(partial(Session.release, grants=grants), overdue=self._unreleased))

    def _unreleased(self, why: str) -> OutcomeUnknown:
        self.threads.warn(f"could not release {self.grants[0].name}, so it will end by its TTL: {why}")
        return OutcomeUnknown(why)

    def check(self) -> None:
        for grant in self.grants:
            grant.check()

    def enter(self) -> None:
        """Begin a block. Raise LeaseLost if a grant has ended since it was acquired."""
        blocks = self.threads.session.blocks
        if any(grant in blocks and not grant.ended() for grant in self.grants):
            raise RuntimeError("a with block is already using this lease, and will release it")
        try:
            if self.statement():
                self.keeper.statement = self.statement
            blocks.update(dict.fromkeys(self.grants, threading.get_ident()))
            self.check()
        except BaseException:
            self.start_release()
            raise

    def enter_async(self) -> None:
        """Begin a block that a loss cancels."""
        guard = cancel_on_loss(self.grants)
        self.enter()
        self._guard = guard
        guard.__enter__()

    def exit(self, error: BaseException | None) -> None:
        """End a block, which has raised `error`. Raise LeaseLost if that describes its end better."""
        try:
            self.release()
        finally:
            self.keeper.left = True
        if self.engine.closed:  # the program must not exit before the release is sent
            close(self.engine)
        self._raise_loss(error)

    async def exit_async(self, error: BaseException | None) -> None:
        guard, self._guard = self._guard, None
        try:
            if guard:
                guard.__exit__(None, error, None)
        finally:
            self.keeper.left = True
            await self.release_async()
        self._raise_loss(error)

    def _raise_loss(self, error: BaseException | None) -> None:
        def is_own_loss(error: BaseException) -> bool:
            return isinstance(error, LeaseLost) and any(grant.is_subject_of(error) for grant in self.grants)

        if error is None and (loss := interruption(self.grants)):
            raise loss
        if isinstance(error, BaseExceptionGroup) and error.split(is_own_loss)[1] is None:
            while isinstance(error, BaseExceptionGroup):  # the tasks of a TaskGroup have noticed the loss first
                error = error.exceptions[0]
            raise error


def close(engine: Engine) -> None:
    """Close a client, and wait for that unless the current thread is inside one of its blocks."""
    if threads := engine.close():
        here = threading.get_ident()
        own = [grant for grant, thread in threads.session.blocks.copy().items() if thread == here and grant.in_use()]
        for grant in own:  # the caller or its signal handler is inside these blocks, so it cannot wait for them
            grant.end(INTERRUPTED)
        if not own and may_wait():
            join(threads)
