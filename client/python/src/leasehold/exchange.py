"""Sending one HTTP request, and deciding whether to believe the response.

A client pins the cluster to which most of its servers belong, together with the life of that cluster. It never
believes a response from another cluster or life, because their tokens and grants are unrelated to the pinned ones.
Until then, requests list the servers, so that a leader can confirm its cluster. Otherwise the servers vote.
If a confirmation races with a vote, the first to finish pins the cluster. With LEASEHOLD_CLUSTER_ID, the same rules
choose among the lives of that one cluster.

The cluster is final, but a restore from a backup starts a new life. So a response from another life
starts a new vote, which may move the client to that life. The move can happen while a response from
the earlier life is still being processed, which is why each `Response` names its life.
"""

import asyncio
import json
import math
import random
from collections import Counter
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager, suppress
from dataclasses import dataclass
from typing import Any, NamedTuple
from urllib.parse import urlsplit

from .clock import Gains, WallClock
from .config import DEFAULT_PORTS, Config
from .errors import Failure, field, refusal
from .tasks import Tasks, backoff, first_of, now
from .transport import URL, Incoming, Transport

ATTEMPT_TIMEOUT = 3.0
PROBE_TIMEOUT = 2.0
MAX_SILENCE = 2.0  # after which a cancelled request counts as a failure; a hastier caller may be on a slow link
VOTE_GRACE = 1.0  # how long the first vote waits for further addresses of the listed names
MAX_BODY = 8 << 20  # more than a page of leases with the largest values
STATUS, LIVEZ = "/v1/status", "/livez"


class Identity(NamedTuple):
    """The cluster of a node and its life. Both fields are empty if the response names no cluster."""

    cluster: str
    life: str

    @classmethod
    def of(cls, headers: dict[str, str]) -> "Identity":
        # A proxy may drop the life header. The first life of a cluster has the ID of the cluster.
        cluster = headers.get("x-leasehold-cluster", "")
        if not (cluster.isascii() and cluster.isalnum()):
            return cls("", "")
        return cls(cluster, headers.get("x-leasehold-life", cluster))


class Request:
    """A request, together with what its attempts have revealed so far.

    `fits` reports whether the body of a 200 belongs to this request, since proxies and other
    services respond with 200 too.
    """

    def __init__(self, path: str, body: dict[str, Any] | None, fits: Callable[[Any], bool]) -> None:
        self.path = path
        self.body = body
        self.fits = fits
        self.headers: dict[str, str] = {}
        self.patience: Callable[[], float] = lambda: math.inf  # how long a renewal may wait before it is sent again
        self.on_trouble: Callable[[str], None] = lambda why: None
        self.first_sent_at: float | None = None
        self.unanswered = 0  # attempts that were sent, and may have taken effect
        self.early = 0  # unanswered attempts that were sent before the client had found its cluster
        self._admitted = 0  # attempts that were sent, and may at least have reached a queue

    def on_send(self, early: bool) -> None:
        if self.first_sent_at is None:
            self.first_sent_at = now()
        self.early = min(self.early, self.unanswered) + early
        self.unanswered += 1
        self._admitted += 1

    def on_turned_away(self) -> None:
        """Count an attempt as if it had never been sent."""
        self.unanswered -= 1
        self._admitted -= 1
        if not self._admitted:
            self.first_sent_at = None


@dataclass(frozen=True)
class Response:
    """A success, a refusal or a redirect from the pinned cluster."""

    status: int
    body: Any
    sent_at: float  # a time before the request was sent
    gains: Gains  # of the wall clock, at that time
    life: str
    location: str
    term: float

    @property
    def code(self) -> str:
        return field(self.body, "code", "")

    def result(self) -> Any:
        """Return the body of a success, or raise the error of a refusal."""
        if self.status != 200:
            raise refusal(self.status, self.body)
        return self.body


class Unserved(Failure):
    """A proxy or a node of the cluster has responded, but has not served the request."""

    def __init__(self, why: str, status: int = 0) -> None:
        super().__init__(why)
        self.status = status


class Retry(Unserved):
    """The server is the right one, but the request must be sent to it again after a pause."""

    def __init__(self, why: str, pause: float = 0) -> None:
        super().__init__(why)
        self.pause = pause


class Link:
    """The connections to the pinned cluster. Only the background thread uses this class."""

    def __init__(self, config: Config, transport: Transport, tasks: Tasks, on_restore: Callable[[], None]) -> None:
        self.identity = Identity("", "")  # empty until a cluster is pinned
        self.foreign: set[str] = set()  # servers that were last seen in another cluster or life
        self.gateways: set[str] = set()  # servers that have responded as a gateway
        self.heard_at: dict[str, float] = {}  # when each server last responded
        self.member_at: dict[str, float] = {}  # likewise, but only as a member, and unless it has failed since
        self.sent_at = 0.0  # when the latest request began
        self.on_members: Callable[[str, str], None] = lambda server, members: None
        self.resolver = transport.resolver
        self.wall = WallClock()
        self._config = config
        self._transport = transport
        self._tasks = tasks
        self._on_restore = on_restore
        self._candidates: set[Identity] = set()  # those that responses have named before the pin
        self._voting: asyncio.Task[str] | None = None
        self._admitted: set[str] = set()  # servers that were last seen in the cluster of LEASEHOLD_CLUSTER_ID

    async def exchange(self, url: URL, request: Request, limit: float = ATTEMPT_TIMEOUT) -> Response:
        """Send a request once, and wait at most limit seconds for the whole response."""
        sent_at, gains = now(), self.wall.look()
        try:
            async with time_limit(limit), self.open(url, request) as incoming:
                body = await self.read(url.server, incoming)
        except Failure:
            self.close_idle_if_silent(url.server, sent_at)
            raise
        status = incoming.status
        if status == 200 and not request.fits(body):
            raise Failure("the response has the status 200, but does not fit the request")
        if status not in (200, 307) and not (field(body, "code", "") and status >= 400):
            raise Unserved(f"the response with the status {status} is not from leasehold", status)
        if status != 200:
            request.unanswered -= 1
        location, term = incoming.headers.get("location", ""), incoming.headers.get("x-leasehold-term", "")
        life = Identity.of(incoming.headers).life
        return Response(status, body, sent_at, gains, life, location, float(term) if term.isdecimal() else 0)

    def has_found_cluster(self) -> bool:
        """Report whether a cluster is pinned, or has no rival. A cluster without a leader cannot confirm itself."""
        return bool(self.identity.cluster) or (len(self._candidates) == 1 and not self._voting)

    def close_idle_if_silent(self, server: str, since: float) -> None:
        """A load balancer or NAT may have forgotten all connections, so the next attempt must dial."""
        if self.heard_at.get(server, -math.inf) < since:
            self._transport.close_idle(server)

    async def read(self, server: str, incoming: Incoming) -> Any:
        """Read a body. Its `detail` becomes part of errors, so the key is removed in case a proxy has echoed it."""
        body = await read_json(incoming)
        if rejects_client(incoming.status, body):
            self.member_at.pop(server, None)
        if self._config.key and (detail := field(body, "detail", "")):
            body["detail"] = detail.replace(self._config.key, "<key>")
        return body

    @asynccontextmanager
    async def open(self, url: URL, request: Request) -> AsyncIterator[Incoming]:
        """Send a request, and raise Failure unless a node of the pinned cluster and life has served it."""
        server, self.sent_at = url.server, now()
        if self._voting:  # after a tie, no server is trusted with a request
            await self.await_pin()
        await self._admit(server)
        if server in self.foreign:  # a node of another life would carry the request out
            self._check_identity(server, await self.identify(server, PROBE_TIMEOUT))
        headers = dict(request.headers)
        if cluster := self.identity.cluster or self._config.cluster_id:
            headers["X-Leasehold-Cluster"] = cluster
        if not self.identity.cluster and len(self._voters()) > 1:
            headers["X-Leasehold-Servers"] = ",".join(map(_host_and_port, self._config.servers))
        if self._config.key:
            headers["X-Leasehold-Key"] = self._config.key
        body = None
        if request.body is not None:
            headers["Content-Type"] = "application/json"
            body = json.dumps(request.body, ensure_ascii=False, separators=(",", ":")).encode()
        early = not self.has_found_cluster()
        async with self._send(url, headers, body, lambda: request.on_send(early)) as incoming:
            self.heard_at[server] = now()
            if "x-leasehold-gateway" in incoming.headers:
                self.gateways.add(server)
            await self._check_origin(server, request, incoming, lists_servers="X-Leasehold-Servers" in headers)
            request.early -= early  # the cluster itself has responded
            self._report_members(server, incoming)
            if incoming.status >= 500 or incoming.status == 408:
                raise _failure(request, incoming.status, await self.read(server, incoming))
            yield incoming

    @asynccontextmanager
    async def _send(
        self, url: URL, headers: dict[str, str], body: bytes | None = None, on_send: Callable[[], None] = lambda: None
    ) -> AsyncIterator[Incoming]:
        """Send a request, and record in `member_at` whether the result entitles a spare to further requests."""
        server, begun, heard_at = url.server, now(), self.member_at.get(url.server)
        try:
            async with self._transport.open(url, headers, body, on_send) as incoming:
                if self._is_own(incoming) and (url.target != LIVEZ or incoming.status == 200):
                    self.member_at[server] = now()
                else:
                    self.member_at.pop(server, None)
                yield incoming
        except Unserved:
            raise
        except Failure:
            self.member_at.pop(server, None)
            raise
        except asyncio.CancelledError:
            if self.member_at.get(server) == heard_at and now() - begun >= MAX_SILENCE:
                self.member_at.pop(server, None)
            raise

    def _is_own(self, incoming: Incoming) -> bool:
        return bool(self.identity.cluster) and Identity.of(incoming.headers) == self.identity

    async def ask_for_members(self, server: str) -> bool:
        """Report whether a server has named the members. Unlike `open`, this never moves the pin to another life."""
        self.sent_at = now()
        await self._admit(server)
        headers = {"X-Leasehold-Key": self._config.key} if self._config.key and server not in self.foreign else {}
        async with time_limit(PROBE_TIMEOUT), self._send(URL(server, "/v1/cluster"), headers) as incoming:
            await self.read(server, incoming)
        if server not in self.member_at:
            raise Failure("the server has not responded as a member")
        return self._report_members(server, incoming)

    def _report_members(self, server: str, incoming: Incoming) -> bool:
        members = incoming.headers.get("x-leasehold-members")
        if members and self._is_own(incoming) and "x-leasehold-gateway" not in incoming.headers:
            self.on_members(server, members)
            return True
        return False

    async def _check_origin(self, server: str, request: Request, incoming: Incoming, lists_servers: bool) -> None:
        status, seen = incoming.status, Identity.of(incoming.headers)
        if status == 421:
            request.on_turned_away()
            await self.read(server, incoming)  # keeps the connection usable
            self._check_required(server, seen)
            if not lists_servers:
                raise Failure("the node belongs to another cluster")
            await self.await_pin()
            self._check_identity(server, seen)
            raise Retry("the node could not confirm the list of servers")
        if not seen.cluster:
            # A node that has not joined a cluster applies nothing. A proxy may have passed the request on.
            why = f"the response with the status {status} names no leasehold cluster"
            if "x-leasehold-node" not in incoming.headers:
                raise Unserved(why, status)
            request.unanswered -= 1
            raise Failure(why)
        self._check_required(server, seen)
        if not self.identity.cluster:
            self._candidates.add(seen)
            if not lists_servers or incoming.headers.get("x-leasehold-listed") == "true":
                self.identity = seen
            elif status in (307, 503) or request.path == STATUS:  # these only say where to ask next
                return
            await self.await_pin()
        self._check_identity(server, seen)

    async def _admit(self, server: str) -> None:
        """Check a server against LEASEHOLD_CLUSTER_ID first, because a proxy may drop X-Leasehold-Cluster."""
        if self._config.cluster_id and server not in self._admitted:
            await self.identify(server, ATTEMPT_TIMEOUT)

    def _check_required(self, server: str, seen: Identity) -> None:
        """Raise Failure if LEASEHOLD_CLUSTER_ID names another cluster, and record the result."""
        required = self._config.cluster_id
        if not (required and seen.cluster):
            return
        if seen.cluster != required:
            self._admitted.discard(server)
            raise Failure(
                f"the node belongs to cluster {seen.cluster}, but LEASEHOLD_CLUSTER_ID names cluster {required}; "
                "set LEASEHOLD_SERVER to the nodes of that cluster, "
                "or unset LEASEHOLD_CLUSTER_ID to use another cluster on purpose"
            )
        self._admitted.add(server)

    def _check_identity(self, server: str, seen: Identity) -> None:
        pinned = self.identity
        if seen == pinned:
            self.foreign.discard(server)
            return
        self.foreign.add(server)
        if seen.cluster != pinned.cluster:
            raise Failure(f"the node belongs to the cluster {seen.cluster}, but this client uses {pinned.cluster}")
        self._start_vote()
        raise Failure("the node belongs to another life of the cluster")

    async def is_unready(self, server: str) -> bool:
        """Report whether a node is cut off or is catching up, so that its state may be outdated."""
        url = URL(server, "/readyz")
        async with time_limit(PROBE_TIMEOUT), self._transport.open(url, {}, None, lambda: None) as incoming:
            await read_json(incoming)
        return incoming.status == 503

    async def identify(self, server: str, limit: float) -> Identity:
        """Return the identity of a server, without sending the key. A refusal, such as tls_required, counts too."""
        async with time_limit(limit), self._send(URL(server, LIVEZ), {}) as incoming:
            body = await read_json(incoming)
        identity = Identity.of(incoming.headers)
        if not identity.cluster:
            raise Failure(field(body, "detail", "the response names no leasehold cluster"))
        self._check_required(server, identity)
        return identity

    def _voters(self) -> list[str]:
        return [server for name in self._config.servers for server in self.resolver.expand(name)]

    async def await_pin(self) -> None:
        """Hold a vote, unless a cluster is pinned."""
        if not self.identity.cluster:
            why = await asyncio.shield(self._start_vote())
            if not self.identity.cluster:
                raise Failure(why)

    def _start_vote(self) -> asyncio.Task[str]:
        """Return the vote that is in progress, or a new one. It continues after its callers have given up."""
        if self._voting is None or self._voting.done():
            self._voting = self._tasks.spawn(self._vote())
        return self._voting

    async def _vote(self) -> str:
        """Pin the identity of most servers, or return why not. Once a cluster is pinned, only its nodes count."""
        limit = min(PROBE_TIMEOUT, self._config.timeout / 2)
        grace = limit if self.identity.cluster else min(VOTE_GRACE, limit / 2)  # a move to another life is not hurried
        unknown = [name for name in self._config.servers if not self.resolver.knows(name)]
        with suppress(TimeoutError):
            async with asyncio.timeout(grace):  # each address of a name has a vote
                await asyncio.gather(*(self.resolver.resolve(name) for name in unknown), return_exceptions=True)
        votes: dict[str, Identity] = {}
        failures: list[str] = []
        ranking: list[tuple[Identity, int]] = []

        async def ask(server: str) -> None:
            try:
                votes[server] = await self.identify(server, limit)
            except Failure as failure:
                failures.append(f"{server}: {failure}")

        pending = [self._tasks.spawn(ask(server)) for server in self._voters()]
        end = math.inf
        while pending and now() < end:
            await first_of(pending, end)
            pending = [task for task in pending if not task.done()]
            ranking = Counter(v for v in votes.values() if self.identity.cluster in ("", v.cluster)).most_common(2)
            lead = ranking[0][1] - sum(count for _, count in ranking[1:]) if ranking else 0
            if lead > len(pending):
                break
            if lead and {server.partition("#")[0] for server in votes} >= set(self._config.servers):
                end = min(end, now() + grace)
        if not ranking:
            return "; ".join(failures)
        if len(ranking) > 1 and ranking[0][1] == ranking[1][1]:
            await asyncio.sleep(backoff(4))  # every attempt would otherwise start the next vote immediately
            seen = ", ".join(f"{server} is in cluster {i.cluster} (life {i.life})" for server, i in votes.items())
            return f"the servers disagree about the cluster: {seen}"
        pinned, self.identity = self.identity, ranking[0][0]
        self.foreign = {server for server, identity in votes.items() if identity != self.identity}
        if pinned.cluster and pinned != self.identity:
            self._on_restore()
        return ""


def rejects_client(status: int, problem: Any) -> bool:
    """Report whether a server has refused the key or the lack of TLS.

    At a spare, that is only a failure, because a configured server may be a proxy that adds the key or TLS.
    """
    return status == 401 or field(problem, "code", "") == "tls_required"


def _failure(request: Request, status: int, problem: Any) -> Unserved:
    """Return the failure for a response that says that the node could not serve the request."""
    if not (code := field(problem, "code", "")):
        return Unserved(f"the response with the status {status} is not from leasehold")
    why = field(problem, "detail", code)
    if (status, code) == (503, "overloaded"):
        request.on_turned_away()
        return Retry(why, (field(problem, "retry_after_ms", 0) or 1000) / 1000 * random.uniform(0.5, 1.5))
    if status in (408, 503):  # after 500 or 504, the request may still take effect
        request.unanswered -= 1
    return Unserved(why)


def _host_and_port(server: str) -> str:
    url = urlsplit(server)
    return url.netloc if url.port else f"{url.netloc}:{DEFAULT_PORTS[url.scheme]}"


@asynccontextmanager
async def time_limit(limit: float) -> AsyncIterator[asyncio.Timeout]:
    """Raise Failure if the block takes longer than limit seconds."""
    try:
        async with asyncio.timeout(limit) as timer:
            yield timer
    except TimeoutError:
        raise Failure(f"no response within {limit:.3g} s") from None


async def read_json(incoming: Incoming) -> Any:
    """Read a body of limited size. Return None if it is not JSON."""
    data = bytearray()
    async for chunk in incoming.chunks:
        data += chunk
        if len(data) > MAX_BODY:
            raise Failure(f"the response is larger than {MAX_BODY} bytes")
    return parse_json(data)


def parse_json(data: bytes | bytearray) -> Any:
    """Decode JSON. Return None if the data is invalid."""
    try:
        return json.loads(data)
    except (ValueError, RecursionError):
        return None
