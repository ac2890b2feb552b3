"""HTTP connections, and the event loop on which they run. This module knows nothing about leases.

Each connection is an httpx transport of its own, and this module keeps the idle ones. So a renewal
never queues behind waiting requests, and the socket of every request is known, which matters after
a fork. An httpx transport also ignores proxy variables, follows no redirect and decompresses nothing.
"""

import asyncio
import concurrent.futures
import importlib
import os
import socket
import threading
import time
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager, suppress
from contextvars import ContextVar
from dataclasses import dataclass
from typing import Any

import httpx

from .config import Config, origin

MAX_IDLE = 32

# The first request would import these modules on the loop thread. A child that is forked during an
# import inherits the lock of that module, and would hang in its own first request.
for _module in ("httpcore", "anyio._backends._asyncio", "sniffio", "encodings.idna"):
    with suppress(ImportError):
        importlib.import_module(_module)


class Failure(Exception):
    """An attempt has produced no usable response. Another attempt may succeed."""


@dataclass
class Incoming:
    """A response whose body has not been read yet."""

    status: int
    headers: httpx.Headers
    chunks: AsyncIterator[bytes]


class Connection:
    """A connection to one server, which serves one request at a time."""

    def __init__(self, config: Config, server: str) -> None:
        self.server = server
        self.http = httpx.AsyncHTTPTransport(config.tls, trust_env=False, limits=httpx.Limits(keepalive_expiry=30))
        self.streams: list[asyncio.Transport] = []  # httpx may reconnect, or try several IP addresses

    def sockets(self) -> list[socket.socket]:
        return [stream.get_extra_info("socket") for stream in self.streams if not stream.is_closing()]

    def shut_down(self) -> None:
        """Disconnect. Closing the socket is not enough if a forked child still has a copy of it."""
        for sock in self.sockets():
            with suppress(OSError):
                sock.shutdown(socket.SHUT_RDWR)

    def close(self) -> None:
        self.shut_down()
        for stream in self.streams:
            if not stream.is_closing():
                stream.abort()


_connection: ContextVar[Connection] = ContextVar("connection")  # the connection that the current task uses


class Loop(asyncio.SelectorEventLoop):
    """The event loop of a client."""

    def time(self) -> float:
        """Return monotonic time that includes suspension of the machine, where the system offers that."""
        return time.clock_gettime(time.CLOCK_BOOTTIME) if hasattr(time, "CLOCK_BOOTTIME") else time.monotonic()

    async def create_connection(self, *arguments: Any, **options: Any) -> Any:
        """Record each new socket, because httpx leaks it if a request is cancelled while it connects."""
        stream, protocol = await super().create_connection(*arguments, **options)
        connection = _connection.get()
        connection.streams = [stream, *(other for other in connection.streams if not other.is_closing())]
        return stream, protocol

    async def getaddrinfo(self, host: Any, port: Any, **options: Any) -> Any:
        """Resolve a name on a daemon thread.

        asyncio would use a thread pool, which delays the exit of the program while a name server is
        silent, and which refuses work as soon as the main thread has ended.
        """
        found: concurrent.futures.Future[Any] = concurrent.futures.Future()
        found.set_running_or_notify_cancel()

        def resolve() -> None:
            try:
                found.set_result(socket.getaddrinfo(host, port, **options))
            except Exception as error:
                found.set_exception(error)

        threading.Thread(target=resolve, name="leasehold-resolver", daemon=True).start()
        return await asyncio.wrap_future(found)


class Transport:
    """The connections of a client. They must be used on a `Loop`."""

    def __init__(self, config: Config) -> None:
        self._config = config
        self._all: set[Connection] = set()
        self._idle: list[Connection] = []

    @asynccontextmanager
    async def open(
        self, url: httpx.URL, headers: dict[str, str], body: bytes | None, on_send: Callable[[], None]
    ) -> AsyncIterator[Incoming]:
        """Send a GET, or a POST if there is a body. The caller must limit the time.

        on_send is called just before the first byte is written. If it was not called, the request
        cannot have had an effect.
        """

        async def trace(event: str, info: dict[str, Any]) -> None:
            if event == "http11.send_request_headers.started":
                # httpx can swallow a cancellation that arrives just as the connection is established.
                if (task := asyncio.current_task()) and task.cancelling():
                    raise asyncio.CancelledError
                on_send()
            elif event.endswith(".failed"):  # httpx is about to close the socket
                connection.shut_down()

        method = "GET" if body is None else "POST"
        request = httpx.Request(method, url, headers=headers, content=body, extensions={"trace": trace})
        connection = self._take(origin(url))
        _connection.set(connection)
        reusable = False
        try:
            response = await connection.http.handle_async_request(request)
            yield Incoming(response.status_code, response.headers, response.aiter_raw())
            reusable = response.is_closed  # the body was read to its end
        except (httpx.TransportError, OSError, UnicodeError) as error:
            raise Failure(self._describe(error)) from None
        finally:
            if reusable:
                self._idle.append(connection)
            else:
                self._close(connection)
        if len(self._idle) > MAX_IDLE:
            self._close(self._idle.pop(0))

    def _take(self, server: str) -> Connection:
        for connection in reversed(self._idle):
            if connection.server == server:
                self._idle.remove(connection)
                return connection
        connection = Connection(self._config, server)
        self._all.add(connection)
        return connection

    def _describe(self, error: BaseException) -> str:
        """Prefer the error of the system, because httpx wraps "connection refused" in vaguer errors."""
        message = str(error) or "the connection broke"
        while cause := error.__cause__ or error.__context__:
            error = cause
            if isinstance(error, OSError) and error.errno:
                message = os.strerror(error.errno) if isinstance(error, ConnectionError) else str(error)
                break
        return message.replace(self._config.key, "<key>") if self._config.key else message

    def _close(self, connection: Connection) -> None:
        self._all.discard(connection)
        connection.close()

    def close(self) -> None:
        """Close all connections."""
        self._idle.clear()
        while self._all:
            self._all.pop().close()

    def disown(self) -> None:
        """Give up the inherited sockets in a forked child, so that they close when the parent dies.

        The descriptors are replaced rather than closed, because socket objects still own their numbers.
        """
        with open(os.devnull, "rb") as nothing:
            for connection in self._all:
                for sock in connection.sockets():
                    os.dup2(nothing.fileno(), sock.fileno(), inheritable=False)
