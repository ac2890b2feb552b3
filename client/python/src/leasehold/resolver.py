"""DNS lookups. A lookup outlives its callers and is remembered, so a slow name server delays only the first attempt.

Each address of a name is a server of its own, and is written as in `http://name:8001#10.0.0.1`.
"""

import asyncio
import encodings.idna  # noqa: F401 (a child that is forked during a lazy import would inherit that module's lock)
import ipaddress
import math
import socket
import threading
from contextlib import suppress
from functools import partial
from typing import Any
from urllib.parse import urlsplit

from .config import DEFAULT_PORTS
from .errors import Failure
from .lease import post
from .tasks import first_of, now

REFRESH_WAIT = 0.05  # how long a new connection waits for a lookup if an earlier result is known
REFRESH_INTERVAL = 1.0  # between two lookups of a name


class Resolver:
    """The addresses of servers, in the format of `getaddrinfo`. A failed lookup keeps the earlier addresses."""

    def __init__(self) -> None:
        self._addresses: dict[str, list[Any]] = {}
        self._lookups: dict[str, asyncio.Future[str]] = {}  # the result is the error, if there was one

    def expand(self, server: str) -> list[str]:
        """Return the servers for which a name is known to stand. One IPv4 and one IPv6 address are one server."""
        families = {address[4][0]: address[0] for address in self._addresses.get(server, [])}
        is_one_host = len(families) == len(set(families.values()))
        return [server] if is_one_host else [f"{server}#{ip}" for ip in families]

    def knows(self, server: str) -> bool:
        """Report whether a connection to the server needs no lookup."""
        return server.partition("#")[0] in self._addresses

    async def resolve(self, server: str) -> list[Any]:
        """Start or join a lookup, and return the addresses of a server."""
        name, _, ip = server.partition("#")
        url = urlsplit(name)
        look_up = partial(
            socket.getaddrinfo, url.hostname, url.port or DEFAULT_PORTS[url.scheme], 0, socket.SOCK_STREAM
        )
        with suppress(socket.gaierror, UnicodeError):
            self._addresses[name] = look_up(flags=socket.AI_NUMERICHOST)
            return list(self._addresses[name])
        if url.hostname == "localhost":
            look_up = partial(_look_up_loopback, look_up)
        lookup = self._lookups.get(name) or self._start(name, look_up)
        await first_of([lookup], now() + REFRESH_WAIT if self.knows(name) else math.inf)
        if not self.knows(name):
            raise Failure(f"the DNS lookup has failed: {lookup.result()}")
        if found := [address for address in self._addresses[name] if ip in ("", address[4][0])]:
            return found
        raise Failure("the name no longer has this address")

    def _start(self, name: str, look_up: partial[Any]) -> asyncio.Future[str]:
        """Use a daemon thread. asyncio's pool would delay the program's exit, and stops with the main thread."""
        loop = asyncio.get_running_loop()

        def finish(addresses: list[Any], error: str) -> None:
            if addresses:
                self._addresses[name] = addresses
            self._lookups[name].set_result(error)
            loop.call_later(REFRESH_INTERVAL, self._lookups.pop, name)

        def run() -> None:
            try:
                post(loop, partial(finish, look_up(), ""))
            except Exception as error:
                post(loop, partial(finish, [], str(error)))

        threading.Thread(target=run, name="leasehold-resolver", daemon=True).start()
        return self._lookups.setdefault(name, loop.create_future())


def _look_up_loopback(look_up: partial[Any]) -> list[Any]:
    """Look up localhost. If the hosts file lacks that name, a name server may give it to another machine."""
    found = look_up()
    if loopback := [address for address in found if ipaddress.ip_address(address[4][0]).is_loopback]:
        return loopback
    raise Failure(f"localhost resolves to {found[0][4][0]}, which is not a loopback address; use 127.0.0.1")
