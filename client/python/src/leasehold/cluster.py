"""Choosing a cluster, finding its leader, and retrying.

    call      waits for its turn, so that a burst of calls cannot crowd out renewals
    retry     retries at every server, round after round, until a deadline
    attempt   asks one server, and follows one redirect
    exchange  sends one HTTP request, and decides whether to believe the response

Before its first request, the client's servers vote, and the client pins the cluster to which most of
them belong, together with the life of that cluster. It never believes a response from another cluster
or life, because their tokens and grants are unrelated to the pinned ones.

The cluster is final, but a restore from a backup starts a new life. So a response from another life
starts a new vote, which may move the client to that life. The move can happen while a response from
the earlier life is still being processed, which is why each `Response` names its life.
"""

import asyncio
import itertools
import json
from collections import Counter
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager, suppress
from dataclasses import dataclass
from functools import partial
from typing import Any, NamedTuple, TypeVar
from urllib.parse import urljoin, urlsplit

from .config import Config, parse_server
from .errors import OutcomeUnknown, Unavailable, field, refusal
from .holdings import Holdings
from .tasks import Tasks, backoff, discard, first_of, now, timeout_at
from .transport import URL, Failure, Incoming, Transport

T = TypeVar("T")

ATTEMPT_TIMEOUT = 3.0
# A silent server is noticed within the sum of these times, which is less than the 5 s for which the
# next leader keeps a position in the queue.
PROBE_INTERVAL = 2.0
PROBE_TIMEOUT = 2.0
REPORT_INTERVAL = 5.0  # between two reports of trouble that continues
MAX_CONCURRENT_CALLS = 32  # waits, watches and renewals do not count
MAX_BODY = 8 << 20  # more than a page of leases with the largest values
MAX_LEARNED = 8  # servers that are known only from redirects


class Identity(NamedTuple):
    """The cluster of a node and its life. Both fields are empty if the response names no cluster."""

    cluster: str
    life: str

    @classmethod
    def of(cls, headers: dict[str, str]) -> "Identity":
        # Older nodes do not name their life. The first life of a cluster has the ID of the cluster.
        cluster = headers.get("x-leasehold-cluster", "")
        return cls(cluster, cluster and headers.get("x-leasehold-life", cluster))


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
        self.first_sent_at: float | None = None
        self.unanswered = 0  # attempts that were sent and whose outcome is unknown

    def on_send(self) -> None:
        if self.first_sent_at is None:
            self.first_sent_at = now()
        self.unanswered += 1


@dataclass(frozen=True)
class Response:
    """A success, a refusal or a redirect from the pinned cluster."""

    status: int
    body: Any
    sent_at: float  # a time before the request was sent
    life: str
    location: str

    @property
    def code(self) -> str:
        return field(self.body, "code", "")

    def result(self) -> Any:
        """Return the body of a success, or raise the error of a refusal."""
        if self.status != 200:
            raise refusal(self.status, self.body)
        return self.body


class RedirectFailure(Failure):
    """The leader to which a server has redirected has failed."""

    def __init__(self, leader: str, failure: Failure) -> None:
        super().__init__(f"redirected to {leader}: {failure}")
        self.leader = leader


Exchange = Callable[[URL, Request], Awaitable[Response]]
Caller = Callable[[Request], Awaitable[Response]]  # sends a request, and retries it until some deadline


class Cluster:
    """The servers of a client. Only the background thread uses this class."""

    def __init__(
        self,
        config: Config,
        transport: Transport,
        tasks: Tasks,
        warn: Callable[[str], None],
        holdings: Holdings,
    ) -> None:
        self.config = config
        self.identity = Identity("", "")  # empty until a cluster is pinned
        self.tasks = tasks
        self.warn = warn
        self.holdings = holdings
        self._transport = transport
        self._order = list(config.servers)  # the last known leader first, servers that have failed last
        self._foreign: set[str] = set()  # servers that were last seen in another cluster or life
        self._voting: asyncio.Task[None] | None = None
        self._pin_failure = "no server has responded"
        self._turns = asyncio.Semaphore(MAX_CONCURRENT_CALLS)
        self._last_answer = 0.0  # when the cluster last responded to a call
        self._probes: dict[str, asyncio.Task[bool]] = {}

    def servers(self) -> list[str]:
        """Return the servers in the order in which to try them."""
        return list(self._order)

    def is_current(self, response: Response) -> bool:
        """Report whether a response is from the pinned life, so that its tokens and log indexes are comparable."""
        return response.life == self.identity.life

    async def call(self, request: Request, attempt: Callable[[str], Awaitable[Response]] | None = None) -> Response:
        """Wait for a turn, and then send a request until the cluster reports a success or a refusal."""
        begun = now()
        async with self._turns:
            response = await self.retry(request, attempt or partial(self.attempt, request), self.deadline(begun))
        self._last_answer = now()
        return response

    def deadline(self, begun: float) -> float:
        """Calls take turns, so their timeout counts only the time in which none of them got a response."""
        return max(begun, self._last_answer) + self.config.timeout

    async def retry(self, request: Request, attempt: Callable[[str], Awaitable[T]], deadline: float) -> T:
        """Call attempt with each server until it raises no Failure. Log trouble that lasts."""
        failures: dict[str, str] = {}
        report_at = now() + REPORT_INTERVAL

        def trouble() -> str:
            reasons = "; ".join(f"{server}: {why}" for server, why in failures.items())
            return reasons if self.identity.cluster else self._pin_failure

        try:
            async with timeout_at(deadline):
                for round_number in itertools.count():
                    if not self.identity.cluster:
                        await first_of([self._start_vote()])
                    failed_leaders = set()  # a second attempt at a paused leader would cost a waiter its position
                    for server in self.servers() if self.identity.cluster else []:
                        if server in failed_leaders:
                            continue
                        failures.setdefault(server, "no response")
                        try:
                            return await attempt(server)
                        except Failure as failure:
                            failures[server] = str(failure)
                            if isinstance(failure, RedirectFailure):
                                failed_leaders.add(failure.leader)
                    if now() >= report_at and deadline - now() > self.config.timeout:
                        report_at = now() + REPORT_INTERVAL
                        self.warn(f"still retrying {request.path}: {trouble()}")
                    await asyncio.sleep(backoff(round_number))
        except TimeoutError:
            pass
        if request.body is not None and request.unanswered:
            raise OutcomeUnknown(f"{request.path} may or may not have taken effect: {trouble()}")
        raise Unavailable(f"no server could serve {request.path}: {trouble()}")

    async def attempt(self, request: Request, server: str, exchange: Exchange | None = None) -> Response:
        """Ask one server, or the leader to which it redirects. Raise Failure unless the cluster responds."""
        exchange = exchange or self.exchange
        url = URL(server, request.path)
        try:
            response = await exchange(url, request)
            if response.status == 307:
                url = _redirect_target(url, response.location)
                response = await exchange(url, request)
            if response.status == 307:
                raise Failure("redirected twice")
        except Failure as failure:
            self.demote(url.server)
            if url.server != server:
                raise RedirectFailure(url.server, failure) from None
            raise
        self._promote(url.server)
        return response

    async def exchange(self, url: URL, request: Request, limit: float = ATTEMPT_TIMEOUT) -> Response:
        """Send a request once, and wait at most limit seconds for the whole response."""
        sent_at = now()
        async with time_limit(limit), self.open(url, request) as incoming:
            body = await self.read(incoming)
        status, code = incoming.status, field(body, "code", "")
        if status == 200 and not request.fits(body):
            raise Failure("the response has the status 200, but does not fit the request")
        if status not in (200, 307) and not (code and status >= 400):
            raise Failure(f"the response with the status {status} is not from leasehold")
        if status < 500 or status == 503:  # after 500 or 504, the request may still take effect
            request.unanswered -= 1
        if status >= 500 or status == 408:
            raise Failure(field(body, "detail", code))
        return Response(status, body, sent_at, Identity.of(incoming.headers).life, incoming.headers.get("location", ""))

    async def read(self, incoming: Incoming) -> Any:
        """Read a body. Its `detail` becomes part of errors, so the key is removed in case a proxy has echoed it."""
        body = await read_json(incoming)
        if self.config.key and (detail := field(body, "detail", "")):
            body["detail"] = detail.replace(self.config.key, "<key>")
        return body

    @asynccontextmanager
    async def open(self, url: URL, request: Request) -> AsyncIterator[Incoming]:
        """Send a request, and raise Failure unless the response is from the pinned cluster and life."""
        server = url.server
        if server in self._foreign:  # a node of another life would carry the request out
            self._check_identity(server, await self._identify(server, PROBE_TIMEOUT))
        headers = {"X-Leasehold-Cluster": self.identity.cluster, **request.headers}
        if self.config.key:
            headers["X-Leasehold-Key"] = self.config.key
        body = None
        if request.body is not None:
            headers["Content-Type"] = "application/json"
            body = json.dumps(request.body, ensure_ascii=False, separators=(",", ":")).encode()
        async with self._transport.open(url, headers, body, request.on_send) as incoming:
            if incoming.status == 421:  # a node of another cluster has refused the request
                request.unanswered -= 1
                raise Failure("the node belongs to another cluster")
            seen = Identity.of(incoming.headers)
            if not seen.cluster:
                # A node that has not joined a cluster applies nothing. A proxy may have passed the request on.
                if "x-leasehold-node" in incoming.headers:
                    request.unanswered -= 1
                raise Failure(f"the response with the status {incoming.status} names no leasehold cluster")
            self._check_identity(server, seen)
            yield incoming

    def _promote(self, server: str) -> None:
        self._order = [server, *(other for other in self._order if other != server)]
        learned = [other for other in self._order if other not in self.config.servers]
        for forgotten in learned[MAX_LEARNED:]:
            self._order.remove(forgotten)
            self._foreign.discard(forgotten)

    def demote(self, server: str) -> None:
        """Try a server last from now on."""
        self._order.sort(key=lambda other: other == server)

    def _check_identity(self, server: str, seen: Identity) -> None:
        pinned = self.identity
        if seen.cluster != pinned.cluster:
            why = f"the node belongs to the cluster {seen.cluster}, but this client uses {pinned.cluster}"
        elif seen.life != pinned.life:
            why = "the node belongs to another life of the cluster"
            self._start_vote()
        else:
            self._foreign.discard(server)
            return
        if server in self._order:
            self._foreign.add(server)
        raise Failure(why)

    async def _identify(self, server: str, limit: float) -> Identity:
        url = URL(server, "/livez")
        async with time_limit(limit), self._transport.open(url, {}, None, lambda: None) as incoming:
            body = await read_json(incoming)
        identity = Identity.of(incoming.headers)
        if not (identity.cluster.isascii() and identity.cluster.isalnum()):
            raise Failure(field(body, "detail", "the response names no leasehold cluster"))
        return identity

    def _start_vote(self) -> asyncio.Task[None]:
        """Return the vote that is in progress, or a new one. It continues after its callers have given up."""
        if self._voting is None or self._voting.done():
            self._voting = self.tasks.spawn(self._vote())
        return self._voting

    async def _vote(self) -> None:
        """Pin the identity of most servers. Once a cluster is pinned, only the nodes of that cluster count."""
        pinned = self.identity
        limit = min(PROBE_TIMEOUT, self.config.timeout / 2)
        pending = {self.tasks.spawn(self._identify(server, limit)): server for server in self.config.servers}
        votes: dict[str, Identity] = {}
        failures: list[str] = []
        ranking: list[tuple[Identity, int]] = []
        try:
            while pending and not (ranking and 2 * ranking[0][1] > len(self.config.servers)):
                done, _ = await asyncio.wait(pending, return_when="FIRST_COMPLETED")
                for task in done:
                    try:
                        votes[pending[task]] = task.result()
                    except Failure as failure:
                        failures.append(f"{pending[task]}: {failure}")
                    del pending[task]
                ranking = Counter(v for v in votes.values() if pinned.cluster in ("", v.cluster)).most_common(2)
        finally:
            for task in pending:
                discard(task)
        if not ranking:
            self._pin_failure = "; ".join(failures)
        elif len(ranking) > 1 and ranking[0][1] == ranking[1][1]:
            seen = ", ".join(f"{server} is in cluster {i.cluster} (life {i.life})" for server, i in votes.items())
            self._pin_failure = f"the servers disagree about the cluster: {seen}"
        else:
            self.identity = ranking[0][0]
            self._foreign = {server for server, identity in votes.items() if identity != self.identity}
            self._order.sort(key=lambda server: votes.get(server) != self.identity)
            if pinned.cluster and pinned != self.identity:
                self.holdings.saw_restore()

    def next_probe(self, server: str) -> asyncio.Task[bool]:
        """Return a task that reports whether the server responds to its next health check.

        All requests that wait at a server share the task.
        """

        async def probe() -> bool:
            try:
                await asyncio.sleep(PROBE_INTERVAL)
                await self._identify(server, PROBE_TIMEOUT)
            except Failure:
                return False
            finally:
                del self._probes[server]
            return True

        if server not in self._probes:
            self._probes[server] = self.tasks.spawn(probe())
        return self._probes[server]


def _redirect_target(url: URL, location: str) -> URL:
    with suppress(ValueError):
        target = urlsplit(urljoin(url.server + url.target, location))
        server = parse_server(f"{target.scheme}://{target.netloc}")
        if location and server and target.scheme in (urlsplit(url.server).scheme, "https"):
            return URL(server, (target.path or "/") + (target.query and f"?{target.query}"))
    raise Failure("the redirect is invalid, or leads from https to http")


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
