"""Holding leases while the body of a function runs.

The body of a coroutine function or a generator function does not run when the function is called. So each
kind of function has a wrapper of the same kind, which acquires the leases when the body begins. A function or a
coroutine can also return such a body, and `_function` and `_coroutine` never let it run without the leases.

Each wrapper tells its keeper in a `finally` that the body has been left (see tenure.py).
"""

import asyncio
import functools
import inspect
import sys
from collections.abc import AsyncGenerator, Callable, Generator
from contextlib import AbstractAsyncContextManager, AbstractContextManager, ExitStack, aclosing
from dataclasses import dataclass
from typing import Any

from .config import body_kind
from .interrupt import cancel_on_loss
from .tenure import Order, Tenure

Function = Callable[..., Any]


def decorate(order: Order, function: Any, awaited: bool) -> Any:
    """Wrap a function. `awaited` says that the wrapper of an ordinary function must be a coroutine function."""
    if isinstance(function, staticmethod | classmethod):
        return type(function)(decorate(order, function.__func__, awaited))
    if not callable(function):
        raise TypeError(f"a lease can decorate only a function, not {type(function).__name__}")
    wrap = {
        "function": _coroutine if awaited else _function,
        "coroutine function": _coroutine,
        "generator function": _generator,
        "generator function for asyncio": _async_generator,
    }[body_kind(function)]
    return functools.wraps(function)(wrap(order, function))


def _begin(order: Order, tenure: Tenure, stack: ExitStack) -> None:
    """Acquire the leases, and hold them until the stack is closed."""
    tenure.acquire(order).enter()
    stack.push(lambda _kind, error, _traceback: tenure.exit(error))


def _function(order: Order, function: Function) -> Function:
    def wrapper(*arguments: Any, **keywords: Any) -> Any:
        tenure, handed_over = Tenure(order.engine), False
        try:
            with ExitStack() as stack:
                _begin(order, tenure, stack)
                result = function(*arguments, **keywords)
                if not inspect.isgenerator(result):
                    return _finished(function, result)
                rest = _hand_over(stack.pop_all(), tenure, result)
                next(rest)  # from now on, closing or dropping the generator releases the leases
                handed_over = True
                return rest
        finally:
            if not handed_over:
                tenure.keeper.left = True

    return wrapper


def _hand_over(stack: ExitStack, tenure: Tenure, body: Generator[Any, Any, Any]) -> Generator[Any, Any, Any]:
    try:
        with stack:
            return (yield from _steps(tenure, body, primed=True))
    finally:
        tenure.keeper.left = True


@dataclass
class _Holding:
    """Holds the leases during a block. It is not a generator, which an event loop might close too early."""

    order: Order
    tenure: Tenure
    enter: Callable[[], None]

    async def __aenter__(self) -> None:
        await self.tenure.acquire_async(self.order)
        self.enter()

    async def __aexit__(self, kind: object, error: BaseException | None, traceback: object) -> None:
        await self.tenure.exit_async(error)


def _coroutine(order: Order, function: Function) -> Function:
    async def wrapper(*arguments: Any, **keywords: Any) -> Any:
        tenure = Tenure(order.engine)
        try:
            async with _Holding(order, tenure, tenure.enter_async):
                result = function(*arguments, **keywords)
                if not inspect.isawaitable(result):
                    return _finished(function, result)
                result = await result
                return _finished(function, result) if _is_body(result) else result
        finally:
            tenure.keeper.left = True

    return wrapper


def _is_body(result: Any) -> bool:
    """Report whether a coroutine has returned the body of a function, rather than a value such as a task."""
    if inspect.isgenerator(result) or inspect.isasyncgen(result):
        return result.__name__ != "<genexpr>"
    return inspect.iscoroutine(result)


def _finished(function: Function, result: Any) -> Any:
    """Return the result of a function. Refuse it if it stands for work that has not been done yet."""
    is_manager = isinstance(result, AbstractContextManager | AbstractAsyncContextManager)
    is_lazy = inspect.isawaitable(result) or inspect.isgenerator(result) or inspect.isasyncgen(result)
    if not is_lazy and not (is_manager and "generator" in body_kind(inspect.unwrap(function))):
        return result
    if inspect.iscoroutine(result):
        result.close()
    elif asyncio.isfuture(result):
        result.cancel()
    raise TypeError(
        f"{getattr(function, '__qualname__', function)} has returned an object of the type {type(result).__name__}, "
        "whose work would run without the lease. Put the decorator directly on the function that does the work."
    )


def _generator(order: Order, function: Function) -> Function:
    def wrapper(*arguments: Any, **keywords: Any) -> Generator[Any, Any, Any]:
        tenure = Tenure(order.engine)
        try:
            with ExitStack() as stack:
                _begin(order, tenure, stack)
                return (yield from _steps(tenure, function(*arguments, **keywords)))
        finally:
            tenure.keeper.left = True

    return wrapper


def _steps(tenure: Tenure, body: Generator[Any, Any, Any], primed: bool = False) -> Generator[Any, Any, Any]:
    """Like `yield from body`, but check the leases before each step. If primed, first yield None."""
    resume: Function = body.send
    try:
        sent = (yield None) if primed else None
        while True:
            tenure.check()
            try:
                item = resume(sent)
            except StopIteration as stop:
                return stop.value
            try:
                resume, sent = body.send, (yield item)
            except GeneratorExit:
                raise
            except BaseException as error:
                resume, sent = body.throw, error
    finally:
        body.close()


def _async_generator(order: Order, function: Function) -> Function:
    """A loss cancels only a step of the generator. Between the steps, the task is running the consumer's code."""

    async def wrapper(*arguments: Any, **keywords: Any) -> AsyncGenerator[Any, Any]:
        body = function(*arguments, **keywords)
        resume: Function = functools.partial(_first_step, body)
        sent = None
        tenure = Tenure(order.engine)
        try:
            async with _Holding(order, tenure, tenure.enter), aclosing(body):
                while True:
                    tenure.check()
                    try:
                        with cancel_on_loss(tenure.grants):
                            item = await resume(sent)
                    except StopAsyncIteration:
                        break
                    try:
                        resume, sent = body.asend, (yield item)
                    except GeneratorExit:
                        raise
                    except BaseException as error:
                        resume, sent = body.athrow, error
        finally:
            tenure.keeper.left = True

    return wrapper


def _first_step(body: AsyncGenerator[Any, Any], sent: None) -> Any:
    """Like `body.asend`, but hide the generator from the event loop, so that only the wrapper closes it.

    An event loop closes all abandoned generators concurrently, so the wrapper could release the leases during
    the cleanup of the body. A generator reports itself to the loop when its first step is created.
    """
    hooks = sys.get_asyncgen_hooks()
    sys.set_asyncgen_hooks(firstiter=None, finalizer=lambda _: None)
    try:
        return body.asend(sent)
    finally:
        sys.set_asyncgen_hooks(*hooks)
