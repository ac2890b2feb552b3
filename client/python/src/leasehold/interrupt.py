"""Cancelling a task when its lease is lost.

The hard part is to tell afterwards whose cancellation has ended the block. A task counts the requests to
cancel it, and `asyncio.timeout` relies on that count. But before Python 3.13, a `TaskGroup` whose child
has failed leaves a request in the count, although nobody is cancelling the task. So there are three cases:

* The count has risen after the loss. The cancellation also comes from outside, and passes.
* The count has not changed between the start of the block and the loss. The cancellation is ours.
* The count has risen before the loss, so the exception decides. A real request from outside has either
  taken the place of our exception, or was being handled when ours was raised, and is then its context.
"""

import asyncio
import weakref
from collections.abc import Sequence
from contextlib import ExitStack
from functools import partial

from .errors import LeaseLost
from .lease import Grant, interruption, post


class cancel_on_loss:
    """A context manager that cancels the current task if a grant is lost, and raises LeaseLost instead.

    It has its own timer on the task's event loop, so it needs no other thread to notice a deadline. All its
    methods run on that loop. The grants refer to it only weakly, so they do not keep an abandoned task alive.
    """

    def __init__(self, grants: Sequence[Grant]) -> None:
        task = asyncio.current_task()
        assert task is not None
        self._task = task
        self._grants = grants
        self._inside = False
        self._listeners = ExitStack()
        self._timer: asyncio.TimerHandle | None = None
        self._loss: LeaseLost | None = None
        self._requests_at_start = self._requests_at_loss = task.cancelling()

    def __enter__(self) -> None:
        self._inside = True
        for grant in self._grants:
            self._listeners.enter_context(grant.listening(partial(self._wake, weakref.ref(self))))
        self._set_timer()

    @staticmethod
    def _wake(reference: "weakref.ref[cancel_on_loss]") -> None:
        if guard := reference():
            post(guard._task.get_loop(), guard._look)

    def _set_timer(self) -> None:
        if self._timer:
            self._timer.cancel()
        if self._grants:
            pause = min(grant.next_look() for grant in self._grants)
            self._timer = self._task.get_loop().call_later(pause, self._look)

    def _look(self) -> None:
        if not self._inside or self._loss:
            return
        if loss := interruption(self._grants):
            self._loss, self._requests_at_loss = loss, self._task.cancelling()
            self._task.cancel(str(loss))
        else:
            self._set_timer()

    def __exit__(self, kind: object, error: BaseException | None, traceback: object) -> None:
        self._inside = False
        self._listeners.close()
        if self._timer:
            self._timer.cancel()
        if self._loss:
            requests = self._task.uncancel()
            if isinstance(error, asyncio.CancelledError) and self._is_ours(error, requests):
                raise self._loss from None

    def _is_ours(self, error: BaseException | None, requests: int) -> bool:
        if requests > self._requests_at_loss:
            return False
        if requests <= self._requests_at_start:
            return True
        while isinstance(error, asyncio.CancelledError):
            if error.args != (str(self._loss),):
                return False
            error = error.__context__
        return True
