"""HTTP/1.1 connections. This module knows nothing about leases.

It uses h11, which parses HTTP but does no I/O and no logging, so nothing here can block the loop thread.
Each request has a connection to itself, so a renewal never queues behind waiting requests. Every socket is
known from its creation, which matters after a fork. Proxy variables are ignored, and no redirect is followed.
"""

import asyncio
import math
import os
import socket
import ssl
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager, suppress
from dataclasses import dataclass
from functools import lru_cache
from typing import Any, NamedTuple, cast
from urllib.parse import urlsplit

import h11

from .config import Config
from .errors import Failure
from .resolver import Resolver
from .tasks import discard, first_of, now

MAX_IDLE = 32
MAX_IDLE_TIME = 30.0
MAX_UNREAD = 256 << 10  # a connection stops reading while its consumer is this many bytes behind
NEXT_ADDRESS_AFTER = 0.25  # how long one IP address of a host may stay silent before the other is tried too


class URL(NamedTuple):
    server: str  # the scheme, host and port
    target: str  # the path and query


@dataclass
class Incoming:
    """A response whose body has not been read yet. The names of its headers are in lower case."""

    status: int
    headers: dict[str, str]
    chunks: AsyncIterator[bytes]


@lru_cache(64)  # h11 validates every field, but most requests have the same head as an earlier request
def _head(method: str, target: str, fields: tuple[tuple[str, str], ...]) -> h11.Request:
    return h11.Request(method=method, target=target, headers=list(fields))


class Connection(asyncio.Protocol):
    """A connection to one server, which serves one request at a time."""

    def __init__(self, server: str) -> None:
        self.server = server
        self.socket: socket.socket | None = None
        self.sockets: list[socket.socket] = []  # one for each address that was dialed
        self.idle_since = 0.0
        self._http = h11.Connection(h11.CLIENT)
        self._stream: asyncio.Transport | None = None
        self._unread = 0
        self._changed = asyncio.Event()
        self._ended = False
        self._error: Exception | None = None

    async def connect(self, addresses: list[Any], tls: ssl.SSLContext) -> None:
        url, loop = urlsplit(self.server), asyncio.get_running_loop()
        dials: list[asyncio.Task[None]] = []
        try:
            while self.socket is None:
                if addresses:
                    dials.append(asyncio.create_task(self._dial(addresses.pop(0))))
                if not (pending := [dial for dial in dials if not dial.done()]):
                    dials[-1].result()  # raises the error
                await first_of(pending, now() + NEXT_ADDRESS_AFTER if addresses else math.inf)
        finally:
            for dial in dials:
                discard(dial)
        secure: dict[str, Any] = {"ssl": tls, "server_hostname": url.hostname} if url.scheme == "https" else {}
        await loop.create_connection(lambda: self, sock=self.socket, **secure)

    async def _dial(self, address: Any) -> None:
        self.sockets.append(candidate := socket.socket(address[0], socket.SOCK_STREAM, socket.IPPROTO_TCP))
        try:
            candidate.setblocking(False)
            await asyncio.get_running_loop().sock_connect(candidate, address[4])
            self.socket = self.socket or candidate
        finally:
            if self.socket is not candidate:
                candidate.close()

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._stream = cast(asyncio.Transport, transport)

    def data_received(self, data: bytes) -> None:
        assert self._stream is not None
        if self._http.our_state is h11.IDLE:  # the data belongs to no request
            self._stream.abort()
            return
        self._http.receive_data(data)
        self._unread += len(data)
        if self._unread > MAX_UNREAD:
            self._stream.pause_reading()
        self._changed.set()

    def connection_lost(self, error: Exception | None) -> None:
        self._ended, self._error = True, error
        self._changed.set()

    async def request(
        self, target: str, headers: dict[str, str], body: bytes | None, on_send: Callable[[], None]
    ) -> Incoming:
        assert self._stream is not None
        fields = {"Host": urlsplit(self.server).netloc, **headers}
        if body is not None:
            fields["Content-Length"] = str(len(body))
        head = _head("GET" if body is None else "POST", target, tuple(fields.items()))
        data = b"".join(self._http.send(event) or b"" for event in (head, h11.Data(body or b""), h11.EndOfMessage()))
        on_send()
        self._stream.write(data)
        while not isinstance(response := await self._next_event(), h11.Response):
            pass  # an informational response
        received: dict[str, str] = {}
        for raw_name, raw_value in response.headers.raw_items():
            name, value = raw_name.decode().lower(), raw_value.decode("latin-1")
            received[name] = f"{received[name]}, {value}" if name in received else value
        return Incoming(response.status_code, received, self)

    def __aiter__(self) -> AsyncIterator[bytes]:
        return self

    async def __anext__(self) -> bytes:
        """Return the next part of the body."""
        if self._http.their_state is h11.SEND_BODY and isinstance(event := await self._next_event(), h11.Data):
            return bytes(event.data)
        raise StopAsyncIteration

    async def _next_event(self) -> object:
        assert self._stream is not None
        while (event := self._http.next_event()) is h11.NEED_DATA:
            if self._error or (self._ended and self._http.their_state is h11.SEND_RESPONSE):
                raise self._error or ConnectionError("the server has disconnected without a response")
            if self._ended:
                self._http.receive_data(b"")
                continue
            self._resume()
            self._changed.clear()
            await self._changed.wait()
        return event

    def _resume(self) -> None:
        if self._stream and self._unread > MAX_UNREAD and not self._ended:
            self._stream.resume_reading()
        self._unread = 0

    def finish(self) -> bool:
        """Prepare for the next request. Return False if the connection cannot serve one."""
        if not (self._http.our_state is self._http.their_state is h11.DONE) or self._http.trailing_data[0]:
            return False
        self._http.start_next_cycle()
        self._resume()
        self.idle_since = now()
        return True

    def is_fresh(self) -> bool:
        """Report whether an idle connection is still worth using."""
        is_open = self._stream is not None and not self._ended and not self._stream.is_closing()
        return is_open and now() - self.idle_since < MAX_IDLE_TIME

    def close(self) -> None:
        """Disconnect. Closing the socket is not enough if a forked child still has a copy of it."""
        if self.socket:
            with suppress(OSError):
                self.socket.shutdown(socket.SHUT_RDWR)
            if self._stream is None:
                self.socket.close()
            elif not self._ended:
                self._stream.abort()


class Transport:
    """The connections of a client."""

    def __init__(self, config: Config) -> None:
        self.resolver = Resolver()
        self._config = config
        self._all: set[Connection] = set()
        self._idle: list[Connection] = []

    @asynccontextmanager
    async def open(
        self, url: URL, headers: dict[str, str], body: bytes | None, on_send: Callable[[], None]
    ) -> AsyncIterator[Incoming]:
        """Send a GET, or a POST if there is a body. The caller must limit the time.

        on_send is called just before the first byte is written. If it was not called, the request
        cannot have had an effect.
        """
        connection = self._take(url.server)
        try:
            if connection.socket is None:
                await connection.connect(await self.resolver.resolve(url.server), self._config.tls)
            yield await connection.request(url.target, headers, body, on_send)
        except (h11.ProtocolError, OSError, UnicodeError) as error:
            raise Failure(self._describe(error)) from None
        finally:
            if connection.finish():
                self._idle.append(connection)
            else:
                self._close(connection)
            if len(self._idle) > MAX_IDLE:
                self._close(self._idle.pop(0))

    def _take(self, server: str) -> Connection:
        for connection in self._idle[::-1]:
            if connection.server == server:
                self._idle.remove(connection)
                if connection.is_fresh():
                    return connection
                self._close(connection)
        self._all.add(connection := Connection(server))
        return connection

    def close_idle(self, server: str) -> None:
        for connection in [connection for connection in self._idle if connection.server == server]:
            self._idle.remove(connection)
            self._close(connection)

    def _describe(self, error: Exception) -> str:
        if isinstance(error, ConnectionError) and error.errno:  # asyncio says only "Connect call failed"
            return os.strerror(error.errno)
        if isinstance(error, ssl.SSLError) and getattr(error, "reason", "") == "WRONG_VERSION_NUMBER":
            return (
                "the server has no TLS; write http:// before each address, use no CA (LEASEHOLD_CA), "
                "and use no key (LEASEHOLD_KEY) unless you want to send it unencrypted"
            )
        message = str(error) or "the connection broke"
        return message.replace(self._config.key, "<key>") if self._config.key else message

    def _close(self, connection: Connection) -> None:
        self._all.discard(connection)
        connection.close()

    def close(self) -> None:
        """Close all connections."""
        _head.cache_clear()  # the heads contain the key
        self._idle.clear()
        while self._all:
            self._all.pop().close()

    def disown(self) -> None:
        """Give up the inherited sockets in a forked child, so that they close when the parent dies.

        The descriptors are replaced rather than closed, because socket objects still own their numbers.
        """
        with open(os.devnull, "rb") as nothing:
            for inherited in [each for connection in self._all for each in connection.sockets]:
                if (descriptor := inherited.fileno()) >= 0:
                    os.dup2(nothing.fileno(), descriptor, inheritable=False)
