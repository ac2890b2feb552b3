"""Which servers a client uses, and in which order. docs/use/write-a-client.md states the rule.

An address that is not configured is a spare: a member that a node has announced, or the target of an earlier redirect.
It may be unreachable from here, require TLS, or belong to a stranger by now. So it gets only probes without the key,
and only while a server fails or is late. It is in use from a successful probe until it fails, refuses the key, or is
left idle. `Link` records every response and failure. These races are possible:

* A probe is lost. The next probe does not wait for its timeout, so several may be in flight.
* A member leaves during its probe. The result is ignored, because the address is no longer in the order.
* A response arrives just after a failure. The spare is in use again, until its next request fails.
* A list of members is outdated. The next list corrects it.
"""

import asyncio
import math
from collections.abc import Callable
from contextlib import suppress
from urllib.parse import urlsplit

from .config import parse_server
from .errors import Failure
from .exchange import Link
from .tasks import Tasks, now

SPARE_PAUSE = 1.0  # between two probes of a spare, unless a lease is close to its deadline
SPARE_LIFETIME = 2.0  # how long an idle spare stays in use, so that a probe does not count in the next outage
SPARE_TIMEOUT = 5.0  # of a probe, which needs a new connection and must pass wherever a request would
MAX_SPARES = 16
MAX_QUIET = 5.0  # the longest time without a request while the client holds a lease or watches


class Servers:
    """The configured servers and the spares. Only the background thread uses this class."""

    def __init__(self, configured: tuple[str, ...], link: Link, tasks: Tasks, is_active: Callable[[], bool]) -> None:
        self._configured = configured
        self._link = link
        self._tasks = tasks
        self._is_active = is_active
        self._order = list(configured)  # the last known leader first, servers that have failed last
        self._served_last = ""  # this server is never idle
        self._announced = ""  # the latest list of members
        self._probes: dict[str, tuple[float, asyncio.Task[None]]] = {}  # the latest for each spare, with its start
        self._polling: asyncio.Task[None] | None = None
        link.on_members = self._learn_members

    def is_configured(self, server: str) -> bool:
        return _name(server) in self._configured

    def in_use(self) -> list[str]:
        """Return the servers in the order in which to try them. Each address keeps its position while it exists."""
        expand = self._link.resolver.expand
        current = [server for known in self._order for server in expand(_name(known))]
        kept = [server for known in self._order for server in expand(known) if server in current]
        self._order = list(dict.fromkeys(kept + current))
        return sorted(filter(self._uses, self._order), key=lambda server: server in self._link.foreign)

    def _spares(self) -> list[str]:
        return [server for server in self._order if not self.is_configured(server)]

    def _uses(self, server: str) -> bool:
        if self.is_configured(server):
            return True
        heard_at = self._link.member_at.get(server)
        return heard_at is not None and (server == self._served_last or now() - heard_at < SPARE_LIFETIME)

    def promote(self, server: str) -> None:
        """Try a server that has served a request first from now on."""
        self._served_last = server
        self._order = list(dict.fromkeys([server, *self._order]))
        for forgotten in self._spares()[MAX_SPARES:]:
            self._order.remove(forgotten)

    def demote(self, server: str) -> None:
        """Try a server that has failed last from now on."""
        if server == self._served_last:
            self._served_last = ""
        self._order.sort(key=lambda other: other == server)

    def probe_spares(self, patience: float = math.inf) -> None:
        """Start the probes that are due. `patience` is how long the request that needs a spare can wait."""
        self._probes = {server: probe for server, probe in self._probes.items() if server in self._order}
        for server in self._spares():
            heard_at = self._link.member_at.get(server)
            is_idle = heard_at is None or (server != self._served_last and now() - heard_at >= SPARE_PAUSE)
            begun, _ = self._probes.get(server, (-math.inf, None))
            if is_idle and now() - begun >= min(SPARE_PAUSE, patience):
                self._probes[server] = now(), self._tasks.spawn(self._probe(server))

    async def _probe(self, server: str) -> None:
        with suppress(Failure):
            await self._link.identify(server, SPARE_TIMEOUT)

    def _learn_members(self, source: str, announced: str) -> None:
        self._polling = self._polling or self._tasks.spawn(self._poll_members())
        if announced == self._announced:
            return
        self._announced, scheme = announced, urlsplit(source).scheme
        members = [server for address in announced.split(",") if (server := parse_server(address, scheme))]
        self._order = [server for server in self._order if self.is_configured(server) or _name(server) in members]
        self._order += [server for server in members if server not in map(_name, self._order)]

    async def _poll_members(self) -> None:
        while True:
            sent_at = self._link.sent_at
            await asyncio.sleep(sent_at + MAX_QUIET - now())
            if self._link.sent_at > sent_at:
                continue
            if not self._is_active():
                break
            tried: set[str] = set()
            if not await self._ask_in_turn(tried) and self._probes:
                await asyncio.wait([task for _, task in self._probes.values()], timeout=SPARE_PAUSE)
                await self._ask_in_turn(tried)
        self._polling = None

    async def _ask_in_turn(self, tried: set[str]) -> bool:
        """Report whether one of the untried servers has named the members."""
        while untried := [server for server in self.in_use() if server not in tried]:
            tried.add(server := untried[0])
            try:
                if await self._link.ask_for_members(server):
                    self._served_last = server
                    return True
            except Failure:
                self.demote(server)
                self.probe_spares()
        return False


def _name(server: str) -> str:
    """Return a server without the IP address that the resolver may have added."""
    return server.partition("#")[0]
