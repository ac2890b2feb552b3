"""Finding the leader, and retrying. docs/use/write-a-client.md describes the rules.

A `Search` sends one request to one server after another, round after round, until its deadline. Each attempt is a
task that follows one redirect. While the newest attempt is late, a supervisor task probes the other servers, and
starts further attempts. A probe may be lost or misleading, so a renewal that stays late is also sent to every
server, in waves. Every request of this client is idempotent. These races are possible:

* Several attempts get a response. The first response wins, and the other attempts count as `unanswered`.
* The caller gives up just as an attempt succeeds. So a success counts as `unanswered` too.
* A cancelled attempt is about to send. The search waits for the end of its attempts, so that the count is final.
* An attempt of an earlier wave may be slow or dead. It stays open, but does not keep a later wave from its server.
"""

import asyncio
import itertools
import math
import random
from collections.abc import Awaitable, Callable
from contextlib import suppress
from dataclasses import dataclass
from urllib.parse import urljoin, urlsplit

from .config import Config, parse_server
from .errors import Failure, OutcomeUnknown, OutcomeUnknownAndUnavailable, Unavailable, field
from .exchange import (
    ATTEMPT_TIMEOUT,
    LIVEZ,
    PROBE_TIMEOUT,
    STATUS,
    Link,
    Request,
    Response,
    Retry,
    Unserved,
    rejects_client,
)
from .holdings import Holdings
from .servers import Servers
from .tasks import Tasks, backoff, discard, first_of, now, timeout_at
from .transport import URL, Transport

LATE_AFTER = 0.3
MIN_PROBE_PAUSE, MAX_PROBE_PAUSE = 0.1, 1.0
CHECK_INTERVAL = 2.0  # with PROBE_TIMEOUT, less than the 5 s for which the next leader keeps a position in the queue
MIN_CHECK_INTERVAL = 0.1
QUEUED_WITHIN = 2.0  # how long a slow leader may take to queue a request
OVERLAP = 5.0  # how long a waiting request stays open after it was sent again
UNREACHABLE_AFTER = 5.0  # of silence from a server that is not configured
REPORT_INTERVAL = 5.0  # between two reports of trouble that continues
MAX_CONCURRENT_CALLS = 32  # waits, watches and renewals do not count


@dataclass
class Attempt:
    """One copy of a request."""

    url: URL  # where it waits now
    since: float  # from when a response is expected; in the future during a pause or a healthy wait
    send_again: Callable[[str, Failure | None], None]  # starts another attempt at a server, unless that has failed
    doubted: bool = False  # it was sent again, and stays open only to keep the position in the queue


@dataclass
class Waiter:
    """An attempt that waits in a queue. Its checks end when `verdict` is set or cancelled."""

    attempt: Attempt
    lookup: str
    sent_at: float
    verdict: asyncio.Future[Failure | None]  # None is a doubt
    term: float = 0  # the first one that a check has shown


Exchange = Callable[[Attempt], Awaitable[Response]]
Caller = Callable[[Request], Awaitable[Response]]  # sends a request, and retries it until some deadline


class Cluster:
    """The servers of a client, and what all its calls know about them. Only the background thread uses this class."""

    def __init__(
        self, config: Config, transport: Transport, tasks: Tasks, warn: Callable[[str], None], holdings: Holdings
    ) -> None:
        self.config = config
        self.tasks = tasks
        self.warn = warn
        self.holdings = holdings
        self.link = Link(config, transport, tasks, holdings.saw_restore)
        self.servers = Servers(config.servers, self.link, tasks, lambda: bool(self.searches or holdings.grants))
        self.searches = 0  # number of running searches; a watch counts as a search
        self.named_leader = ""  # by the latest probe
        self.probe_answered = asyncio.Event()  # is set for an instant, which wakes all late calls
        self._probing: set[str] = set()
        self._turns = asyncio.Semaphore(MAX_CONCURRENT_CALLS)
        self._release_turns = asyncio.Semaphore(MAX_CONCURRENT_CALLS)  # under overload, other calls keep their turns
        self._last_answer = 0.0  # when the cluster last responded to a call
        self._probe_number = itertools.count()
        self._next_probe_at = 0.0
        self._waiters: dict[str, list[Waiter]] = {}  # by server, in the order of their next lookups

    def is_current(self, response: Response) -> bool:
        """Report whether a response is from the pinned life, so that its tokens and log indexes are comparable."""
        return response.life == self.link.identity.life

    async def call(self, request: Request, exchange: Exchange | None = None) -> Response:
        """Wait for a turn, so that a burst of calls cannot crowd out renewals, and then search."""
        begun = now()
        async with self._release_turns if request.path == "/v1/release" else self._turns:
            response = await Search(self, request, self.deadline(begun), exchange).run()
        self._last_answer = now()
        return response

    def deadline(self, begun: float) -> float:
        """Calls take turns, so their timeout counts only the time in which none of them got a response."""
        return max(begun, self._last_answer) + self.config.timeout

    def probe(self, late: str) -> None:
        """Ask the next server other than the late one who leads, unless a call has just done that."""
        others = [server for server in self.servers.in_use() if server != late and server not in self._probing]
        if others and now() >= self._next_probe_at:
            self._next_probe_at = now() + MIN_PROBE_PAUSE
            server = others[next(self._probe_number) % len(others)]
            self._probing.add(server)
            self.tasks.spawn(self._ask_for_leader(server))

    async def _ask_for_leader(self, server: str) -> None:
        with suppress(Failure):
            status = (await self._get(server, STATUS, PROBE_TIMEOUT)).body
            address = field(field(status, "leader", dict[str, str]()), "address", "")
            named = parse_server(f"{urlsplit(server).scheme}://{address}")
            if named and not self.servers.is_configured(named) and named not in self.servers.in_use():
                named = server  # the server redirects the request, or is a load balancer
            if leader := server if field(status, "role", "") == "leader" else named:
                self.named_leader = leader
                self.probe_answered.set()
                self.probe_answered.clear()
        self._probing.remove(server)

    async def monitor(self, attempt: Attempt, lookup: str) -> Failure:
        """Return when a waiting attempt must end. All waiters at a server share its health checks.

        A check may take another connection than the wait, to another node. So each check looks one request up.
        If the check fails, that request is not queued, or the term has risen, the attempt is doubted and sent again.
        The doubt may be needless, so the attempt stays open for a while, and its response still counts.
        """
        server = attempt.url.server
        attempt.since, attempt.doubted = now() + LATE_AFTER, False
        if server not in self._waiters:
            self.tasks.spawn(self._check_regularly(server))
        waiter = Waiter(attempt, lookup, now(), asyncio.Future())
        self._waiters.setdefault(server, []).append(waiter)
        failure = await waiter.verdict
        is_new = now() - waiter.sent_at < QUEUED_WITHIN  # quick failures must not accumulate connections
        if failure and (is_new or server in self.link.foreign):
            return failure
        attempt.doubted = True
        attempt.send_again(server, failure)
        await asyncio.sleep(OVERLAP)
        return failure or Failure("the request may no longer be in the queue")

    async def _check_regularly(self, server: str) -> None:
        next_at = math.inf
        while waiters := [waiter for waiter in self._waiters[server] if not waiter.verdict.done()]:
            self._waiters[server] = waiters
            pause = min(next_at, *(waiter.attempt.since for waiter in waiters)) - now()
            if pause > 0.001:
                await asyncio.sleep(min(pause, LATE_AFTER))  # a waiter may join meanwhile
                continue
            next_at = now() + CHECK_INTERVAL / len(waiters)
            waiters.append(waiters.pop(0))
            await asyncio.gather(self._check(server, waiters[-1]), asyncio.sleep(MIN_CHECK_INTERVAL))
        del self._waiters[server]

    async def _check(self, server: str, subject: Waiter) -> None:
        """Look one request up. Any response from a node of the cluster passes."""
        begun, failure, term, missing = now(), None, 0.0, False
        limit = PROBE_TIMEOUT if self.link.identity.cluster else ATTEMPT_TIMEOUT  # it may have to wait for the vote
        try:
            with suppress(Retry):
                try:
                    response = await self._get(server, f"{subject.lookup}&consistency=stale", limit)
                except Failure as error:
                    # A proxy may block lookups, and a gateway keeps a wait while its nodes are silent.
                    if not isinstance(error, Unserved) and server not in self.link.gateways:
                        raise
                    response = await self._get(server, LIVEZ, limit)
                if response.status == 200 and isinstance(response.body, list):
                    queued = any(field(known, "state", "") == "queued" for known in response.body)
                    term, missing = response.term, not queued and begun - subject.sent_at >= QUEUED_WITHIN
                    missing = missing and not await self.link.is_unready(server)
        except Failure as error:
            failure = Failure(f"the health check has failed: {error}")
        for waiter in self._waiters[server]:
            too_new = waiter.sent_at > begun and waiter.attempt.since > now()
            if waiter.verdict.done() or too_new:
                continue
            waiter.term = waiter.term or term
            if failure or term > waiter.term or (missing and waiter is subject):
                waiter.verdict.set_result(failure)
            else:
                waiter.attempt.since = begun + CHECK_INTERVAL

    async def _get(self, server: str, path: str, limit: float) -> Response:
        return await self.link.exchange(URL(server, path), Request(path, None, lambda _: True), limit)


class Search:
    """Sends a request until the cluster reports a success or a refusal. `exchange` replaces the plain sending."""

    def __init__(self, cluster: Cluster, request: Request, deadline: float, exchange: Exchange | None = None) -> None:
        self.round = 0
        self._cluster = cluster
        self._servers = cluster.servers
        self._request = request
        self._deadline = deadline
        self._exchange = exchange or (lambda attempt: cluster.link.exchange(attempt.url, request))
        self._open: dict[asyncio.Task[Response], Attempt] = {}  # the oldest first
        self._ended: asyncio.Queue[asyncio.Task[Response]] = asyncio.Queue()
        self._helpers: list[asyncio.Task[None]] = []  # the tasks that start further attempts
        self._tried: set[str] = set()  # in this round
        self._earlier: set[asyncio.Task[Response]] = set()  # the attempts from before this wave
        self._deferring: set[str] = set()  # servers that have redirected to where this wave already waits
        self._failures: dict[str, str] = {}
        self._report_at = now() + REPORT_INTERVAL

    async def run(self) -> Response:
        self._cluster.searches += 1
        try:
            with suppress(TimeoutError):
                async with timeout_at(self._deadline):
                    while True:
                        self._tried.clear()
                        while untried := [server for server in self._servers.in_use() if server not in self._tried]:
                            if response := await self._race(untried[0]):
                                return response
                        await asyncio.sleep(min(backoff(self.round), self._request.patience()))
                        self.round += 1
        finally:
            self._cluster.searches -= 1
            self.end_others()
            if self._open:
                await asyncio.wait(self._open)
        if self._request.body is not None and self._request.unanswered:
            kind = OutcomeUnknown if self._request.unanswered > self._request.early else OutcomeUnknownAndUnavailable
            raise kind(f"{self._request.path} may or may not have taken effect: {self._trouble()}")
        raise Unavailable(f"no server could serve {self._request.path}: {self._trouble()}")

    async def _race(self, first: str) -> Response | None:
        """Return the first response of an attempt or of those that join it, or None if all fail or are doubted."""
        self._start(first)
        late_after = min(LATE_AFTER, (self._deadline - now()) / 4, self._request.patience())
        loop, spawn = asyncio.get_running_loop(), self._cluster.tasks.spawn
        self._late = loop.call_later(late_after, lambda: self._helpers.append(spawn(self._supervise(late_after))))
        if self._request.patience() < math.inf:
            self._helpers.append(spawn(self._repeat()))
        while not all(attempt.doubted for attempt in self._open.values()):
            task = await self._ended.get()
            server = self._open.pop(task).url.server
            try:
                if not task.cancelled():
                    response = task.result()
                    self._servers.promote(server)
                    return response
            except Failure as failure:
                self._servers.demote(server)
                self._servers.probe_spares(self._request.patience())
                self._note(server, str(failure))
        self._end_helpers()
        return None

    def end_others(self) -> None:
        """End all attempts except the current task. An attempt calls this before it consumes a stream."""
        self._end_helpers()
        for task in self._open:
            if task is not asyncio.current_task():
                discard(task)

    def _end_helpers(self) -> None:
        self._late.cancel()
        while self._helpers:
            discard(self._helpers.pop())

    def _start(self, server: str, failure: Failure | None = None) -> None:
        attempt = Attempt(URL(server, self._request.path), now(), self._start)
        task = self._cluster.tasks.spawn(self._attempt(attempt, failure))
        task.add_done_callback(self._ended.put_nowait)
        self._open[task] = attempt

    async def _attempt(self, attempt: Attempt, failure: Failure | None) -> Response:
        if failure:
            raise failure  # on behalf of an attempt that stays open, so that the search moves to the next server
        first, response = attempt.url.server, await self._visit(attempt)
        if response.status == 307:
            url = _redirect_target(attempt.url, response.location)
            if not self._servers.is_configured(url.server):  # a stranger would lead the request to its own leader
                await self._cluster.link.await_pin()
                if not self._cluster.is_current(response):
                    raise Failure("the node belongs to another cluster or life")
            if url.server != attempt.url.server and self._waits_at(url.server):
                self._deferring.add(attempt.url.server)
                raise Failure(f"redirected to {url.server}, which has not responded")
            self._failures[attempt.url.server] = f"redirected to {url.server}"
            attempt.url, attempt.since = url, now()
            response = await self._visit(attempt)
        if response.status == 307:
            raise Failure("redirected twice")
        is_spare = not any(map(self._servers.is_configured, (first, attempt.url.server)))
        if is_spare and rejects_client(response.status, response.body):
            raise Failure(field(response.body, "detail", response.code))
        return response

    async def _visit(self, attempt: Attempt) -> Response:
        """Ask one server, and stay with it while it is overloaded."""
        resolver, name = self._cluster.link.resolver, attempt.url.server
        self._tried.add(name)
        if not resolver.knows(name):
            self._failures[name] = "the DNS lookup has not finished"
            self._request.on_trouble(f"{name}: {self._failures[name]}")
            await resolver.resolve(name)
            self._request.on_trouble(f"{name}: no response")
            self._failures.pop(name, None)
        server = resolver.expand(name)[0] if self._servers.is_configured(name) else name
        attempt.url = URL(server, attempt.url.target)
        self._tried.add(server)
        self._failures.setdefault(server, "no response")
        while True:
            try:
                return await self._exchange(attempt)
            except Retry as retry:
                self._servers.promote(server)
                self._note(server, str(retry))
                attempt.since = now() + min(retry.pause, self._request.patience())
                await asyncio.sleep(attempt.since - now())

    async def _supervise(self, late_after: float) -> None:
        """Start further attempts while the newest attempt is late."""
        cluster = self._cluster
        while running := [task for task in self._open if not (task.done() or self._open[task].doubted)]:
            attempt = self._open[running[-1]]
            server, since = attempt.url.server, attempt.since
            if now() < since + late_after:
                await first_of(running, since + late_after)
                continue
            cluster.link.close_idle_if_silent(server, since)
            silence = now() - cluster.link.heard_at.get(server, -math.inf)
            self._servers.probe_spares(self._request.patience())
            if silence > UNREACHABLE_AFTER and not self._servers.is_configured(server):  # it may be behind a balancer
                self._join(*self._servers.in_use())
            else:
                cluster.probe(server)
            waited = now() - self._open[running[0]].since
            pause = min(max(waited / 4, MIN_PROBE_PAUSE), MAX_PROBE_PAUSE)
            with suppress(TimeoutError):
                async with asyncio.timeout(pause):
                    while await cluster.probe_answered.wait():
                        self._join(cluster.named_leader)

    async def _repeat(self) -> None:
        """Send a late renewal to every server, in waves. During a wave, a server that fails is asked again."""
        jitter = random.uniform(0.4, 0.7)
        while True:
            delay = min(self._request.patience(), ATTEMPT_TIMEOUT) * jitter
            due = min(attempt.since for attempt in self._open.values()) + delay  # overload postpones it
            if now() < due - 0.001:
                await asyncio.sleep(due - now())
                continue
            for attempt in self._open.values():
                self._cluster.link.close_idle_if_silent(attempt.url.server, attempt.since)
            self._earlier, self._deferring = set(self._open), set()
            with suppress(TimeoutError):
                async with asyncio.timeout(self._request.patience()):
                    for failures in itertools.count():
                        self._servers.probe_spares(self._request.patience())
                        for server in self._servers.in_use():
                            if server not in self._deferring:
                                self._join(server)
                        await asyncio.sleep(backoff(failures))

    def _join(self, *servers: str) -> None:
        """Send the request to the first of the servers at which it does not wait yet."""
        if free := [server for server in servers if not self._waits_at(server)]:
            self._start(free[0])

    def _waits_at(self, server: str) -> bool:
        servers = [server, *self._cluster.link.resolver.expand(server)]
        attempts = [self._open[task] for task in self._open.keys() - self._earlier]
        return any(attempt.url.server in servers and not attempt.doubted for attempt in attempts)

    def _note(self, server: str, why: str) -> None:
        """Remember why a server has not served the request, and log trouble that lasts."""
        self._failures[server] = why
        self._request.on_trouble(f"{server}: {why}")
        if now() >= self._report_at and self._deadline - now() > self._cluster.config.timeout:
            self._report_at = now() + REPORT_INTERVAL
            self._cluster.warn(f"still retrying {self._request.path}: {self._trouble()}")

    def _trouble(self) -> str:
        return "; ".join(f"{server}: {why}" for server, why in self._failures.items())


def _redirect_target(url: URL, location: str) -> URL:
    with suppress(ValueError):
        target = urlsplit(urljoin(url.server.partition("#")[0] + url.target, location))
        server = parse_server(f"{target.scheme}://{target.netloc}")
        if location and server and target.scheme in (urlsplit(url.server).scheme, "https"):
            return URL(server, (target.path or "/") + (target.query and f"?{target.query}"))
    raise Failure("the redirect is invalid, or leads from https to http")
