"""Acquiring a lease, waiting in its queue, and cleaning up after a failure.

An `Acquisition` has one request ID, which it keeps through all retries, so that it causes at most
one grant and keeps its position in the queue. It passes through these steps:

    request --> (renew, if the grant may be old) --> keep
        |               |
        |               +-- fails or is cancelled: release the token
        +-- fails or is cancelled: look the request ID up, and release its grant if there is one

A cancellation can race with the grant. Closing the connection gives up the position in the queue,
but never a grant, which is why the lookup is needed. The cleanup never sends the acquire again.
If an outage defeats the cleanup, the next acquire of the name releases the grant.

A reclaim can race with two other grants of the same holder:

* A grant of this same client. That grant ends locally before the reclaim is sent, even if its response is
  still in flight (see holdings.py).
* The grant of a later process. Only the first `Acquisition` of a call reclaims, so that the two processes
  do not keep taking the lease from each other.
"""

import asyncio
import itertools
import math
import secrets
from collections.abc import Sequence
from contextlib import suppress
from typing import Any
from urllib.parse import urlencode

from .cluster import OVERLAP, REPORT_INTERVAL, Attempt, Exchange, Search
from .config import FOREVER, Options, millis, split_slot
from .errors import (
    InvalidArgument,
    LeaseholdError,
    LeaseLost,
    NotAcquired,
    OutcomeUnknown,
    OutcomeUnknownAndUnavailable,
    Unavailable,
    field,
)
from .exchange import ATTEMPT_TIMEOUT, Request, Response
from .holdings import Claim
from .interrupt import cancel_on_loss
from .lease import RECLAIMED, RESTORED, Grant, Keeper
from .session import Session
from .tasks import backoff, discard, first_of, now
from .watch import read_leases

LIMIT_CODES = ("too_many_waiters", "too_many_leases", "quota_exceeded")

# The pauses before each lookup of a failed acquire. Together they outlast the 5 s for which a new leader
# keeps the position of a waiter. A closing client makes the later lookups only while the request is queued
# or the cluster does not respond.
FIRST_LOOKUPS = (0.15, 0.15)
LATER_LOOKUPS = (0.5, 2.0, 3.0)


async def acquire_all(
    session: Session, names: Sequence[str], options: Options, keeper: Keeper | None = None
) -> list[Grant]:
    """Acquire all leases or none. Acquiring in order of name keeps two callers from deadlocking."""
    until = now() + options.wait
    grants: dict[str, Grant] = {}
    try:
        for name in sorted(set(names)):
            with cancel_on_loss(list(grants.values())):
                grants[name] = await acquire(session, name, options, until)
                grants[name].keeper = keeper or Keeper()
        for grant in grants.values():
            grant.check()
    except BaseException as error:
        session.start_release(list(grants.values()))
        if isinstance(error, LeaseholdError):
            await session.release(list(grants.values()))
        raise
    for grant in grants.values():
        grant.has_lock_delay = options.lock_delay_ms > 0
    return [grants[name] for name in names]


async def acquire(session: Session, name: str, options: Options, until: float) -> Grant:
    """Acquire a lease, and wait in its queue until the given time."""
    report_at = now()
    in_doubt = False  # an earlier request of this call may have made a grant
    for failures in itertools.count():
        acquisition = Acquisition(session, name, options, until, options.reclaim and not failures)
        try:
            with session.holdings.claim(name) as claim:
                return await acquisition.run(claim)
        except LeaseholdError as error:
            in_doubt = in_doubt or acquisition.may_have_grant
            # The grant ended before it could be returned, or the wait was not extended in time.
            interrupted = isinstance(error, LeaseLost | Unavailable | OutcomeUnknown) or error.code == "wait_timeout"
            if not ((interrupted and now() < until - 1) or (error.code in LIMIT_CODES and until == FOREVER)):
                # Other errors, such as Unavailable and Denied, describe only the latest request.
                if in_doubt and not isinstance(error, NotAcquired | LeaseLost | InvalidArgument | OutcomeUnknown):
                    kind = OutcomeUnknownAndUnavailable if _found_no_cluster(session, error) else OutcomeUnknown
                    raise kind(f"{name} may have been granted: {error}", code=error.code) from error
                raise
            if now() >= report_at:
                report_at = now() + REPORT_INTERVAL
                session.warn(f"still waiting for {name}: {error}")
        await asyncio.sleep(backoff(failures))
    raise AssertionError("unreachable")


def _found_no_cluster(session: Session, error: BaseException) -> bool:
    found = session.cluster.link.has_found_cluster()
    return isinstance(error, OutcomeUnknownAndUnavailable if found else Unavailable)


class Acquisition:
    """An effort to acquire a lease under one request ID."""

    def __init__(self, session: Session, name: str, options: Options, until: float, reclaim: bool) -> None:
        self._session = session
        self._cluster = session.cluster
        self._name = name
        self._options = options
        self._until = until
        self._reclaim = reclaim
        self._gains = self._cluster.link.wall.look()  # of the wall clock, before the first attempt
        self.may_have_grant = False  # is set when `run` fails
        self._id = secrets.token_hex(16)
        self._lookup = f"/v1/requests/{self._id}?{urlencode({'name': name})}"
        self._body: dict[str, Any] = {
            "name": name,
            "holder": session.holder,
            "request_id": self._id,
            "ttl_ms": options.ttl_ms,
            "value": options.value,
            "lock_delay_ms": options.lock_delay_ms,
        }
        if options.slots:
            self._body["slots"] = options.slots
        self._request = Request("/v1/acquire", self._body, self._fits)

    def _fits(self, body: Any) -> bool:
        return (
            all(field(body, key, 0) > 0 for key in ("token", "generation", "ttl_ms"))
            and all(body.get(key) == self._body[key] for key in ("holder", "request_id"))
            and self._asks_for(field(body, "name", ""))
        )

    def _asks_for(self, name: str) -> bool:
        base, slot = split_slot(name)
        return base == self._name and slot <= self._options.slots and bool(slot) == bool(self._options.slots)

    async def run(self, claim: Claim) -> Grant:
        response = None
        try:
            response = await self._negotiate()
            granted = response.result()
        except BaseException:
            # Even an attempt that got a 503 may have left the request in the queue.
            queued = "wait_ms" in self._body and self._request.first_sent_at is not None and response is None
            if self._request.unanswered or queued:
                self.may_have_grant = True
                self._session.abandon(self._id, self._name)
                self._session.cleanups.spawn(self._withdraw())
            raise
        try:
            return await self._keep(response, claim)
        except BaseException as error:
            self.may_have_grant = not isinstance(error, LeaseLost)
            self._session.abandon(self._id, self._name)
            self._session.cleanups.spawn(self._session.release_token(granted["name"], granted["token"], self._id))
            raise

    async def _negotiate(self) -> Response:
        """Send the acquire, and send it again if a grant of this same holder is in the way.

        A reclaim first asks without waiting, to learn the token of the older grant. It then names that
        token, so that a delayed copy of the request cannot end a newer grant. The grant of an abandoned
        request is found in the same way.
        """
        waits = self._options.wait > 0
        looks_first = self._reclaim or self._name in self._session.abandoned.values()
        if looks_first and self._options.slots:
            await self._settle_slots()
            return await self._send(queue=waits)
        response = await self._send(queue=waits and not looks_first)
        lease: dict[str, Any] = field(response.body, "lease", {})
        token, request_id = field(lease, "token", 0), field(lease, "request_id", "")
        if response.code == "held" and lease.get("holder") == self._session.holder:
            if self._reclaim:
                if self._cluster.is_current(response):
                    self._session.holdings.end(self._name, token, RECLAIMED)
                self._body.update(reclaim=True, reclaim_token=token)
                return await self._send(queue=waits)
            if request_id in self._session.abandoned:
                await self._session.release_token(self._name, token, request_id, self._call)
                return await self._send(queue=waits)
        if lease.get("state") == "shared" and self._name in self._session.abandoned.values():
            await self._settle_slots()
            return await self._send(queue=waits)
        if response.code in ("held", "cooling") and waits and looks_first:
            return await self._send(queue=True)
        return response

    async def _settle_slots(self) -> None:
        """Release the abandoned grants of the lease and its slots, and name the slot that a reclaim replaces.

        A refusal cannot reveal these grants, because an acquire with slots would just get another slot.
        The lowest slot counts even if it is released here. Otherwise the reclaim would end a slot that is in use.
        """
        own: dict[str, int] = {}
        async for lease, _ in read_leases(self._cluster, self._name, self._call):
            name, token, request_id = field(lease, "name", ""), field(lease, "token", 0), field(lease, "request_id", "")
            if lease.get("holder") != self._session.holder or split_slot(name)[0] != self._name:
                continue
            if request_id in self._session.abandoned:
                await self._session.release_token(name, token, request_id, self._call)
            if self._reclaim and self._asks_for(name):
                own[name] = token
        if own:
            lowest = min(own, key=split_slot)
            self._session.holdings.end(lowest, own[lowest], RECLAIMED)
            self._body.update(reclaim=True, reclaim_token=own[lowest])

    async def _call(self, request: Request, exchange: Exchange | None = None) -> Response:
        """Send the acquire or a request that prepares it. All of them outlast an outage for as long as the wait."""
        if not self._options.wait:
            return await self._cluster.call(request)
        deadline = max(self._until, now()) + self._session.config.timeout
        return await Search(self._cluster, request, deadline, exchange).run()

    async def _send(self, queue: bool) -> Response:
        response = await self._call(self._request, self._wait_at if queue else None)
        if self._cluster.is_current(response):
            if response.status == 200:
                self._session.holdings.saw_grant(response.body["name"], response.body["token"])
            elif lease := field(response.body, "lease", dict[str, Any]()):
                self._session.holdings.saw_lease(lease, field(lease, "index", 0))
        return response

    async def _wait_at(self, attempt: Attempt) -> Response:
        """Wait in the queue at one server, for as long as that server passes its health checks.

        A server limits the wait of one HTTP request, but keeps a position until the longest wait of all
        connections with the request ID has ended. So a long wait overlaps its connections:

            older  |------------ limit ------------| closed by the client
            newer                        |-overlap-|---------- limit ---- ...

        A grant is reported on both connections, and the first report counts. If the newer connection
        fails, it is opened again. If the older connection fails, the newer one takes over.
        """
        limit = self._session.config.max_request_wait
        overlap = min(OVERLAP, limit / 2)
        connections: list[asyncio.Task[Response]] = []  # at most two, the older one first
        open_at, close_at = now(), math.inf
        monitor = self._cluster.tasks.spawn(self._cluster.monitor(attempt, self._lookup))

        async def connect() -> Response:
            wait = min(self._until - now(), limit)
            self._body["wait_ms"] = max(millis(wait), 1)  # 0 would not be a wait
            return await self._cluster.link.exchange(attempt.url, self._request, max(wait, 0) + ATTEMPT_TIMEOUT)

        try:
            while True:
                moment = now()
                if moment >= close_at:
                    discard(connections.pop(0))
                    close_at = math.inf
                if moment >= open_at:
                    connections.append(self._cluster.tasks.spawn(connect()))
                    open_at = moment + (limit - overlap) if self._until - moment > limit else math.inf
                    close_at = moment + overlap if len(connections) == 2 else math.inf
                await first_of([monitor, *connections], min(open_at, close_at))
                for connection in [c for c in connections if c.done()]:
                    if len(connections) == 1 or (not connection.exception() and connection.result().status == 200):
                        return connection.result()
                    if connection is connections[-1]:
                        open_at = now() + backoff(4)
                    connections.remove(connection)
                    close_at = math.inf
                if monitor.done():
                    raise monitor.result()
        finally:
            for task in (monitor, *connections):
                discard(task)

    async def _keep(self, response: Response, claim: Claim) -> Grant:
        """Turn a successful response into a grant with a deadline that is safe and useful.

        The TTL of a waited or replayed grant began at an unknown time. Counting from before the first
        attempt is always safe, but may leave little or no time. In that case the grant is renewed.
        A gain of the wall clock counts as elapsed time for that decision.
        """
        granted, life, sent_at = response.body, response.life, self._request.first_sent_at
        assert sent_at is not None
        name, ttl = granted["name"], min(self._options.ttl_ms, granted["ttl_ms"]) / 1000
        generation = granted["generation"]
        wall, gains = self._cluster.link.wall, self._gains
        age = now() - sent_at + (wall.look().total - gains.total)
        if age > ttl / 10 or granted.get("replayed") or granted.get("remaining_ms") == 0:
            renewal = self._session.renewal(name, granted["token"])
            begun = now()
            renewal.patience = lambda: max(min(ttl / 4, ATTEMPT_TIMEOUT), now() - begun)
            response = await Search(self._cluster, renewal, begun + self._session.config.timeout).run()
            granted, sent_at, gains = response.result(), response.sent_at, response.gains
            ttl = min(ttl, granted["ttl_ms"] / 1000)
        clock = asyncio.get_running_loop().time
        grant = Grant(name, granted["token"], ttl, sent_at, gains, field(granted, "index", 0), clock, wall)
        if not life == response.life == self._cluster.link.identity.life:
            grant.end(RESTORED)
        claim.apply(grant)
        grant.request_id, grant.generation = self._id, generation
        self._session.keep(grant)
        return grant

    async def _withdraw(self) -> None:
        """Release the grant of a failed acquire, if the lookups find one."""
        failure = None  # why the request is not settled yet
        for number, pause in enumerate(FIRST_LOOKUPS + LATER_LOOKUPS):
            if number < len(FIRST_LOOKUPS) or isinstance(failure, Unavailable | OutcomeUnknown):
                await asyncio.sleep(pause)
            else:
                with suppress(TimeoutError):
                    async with asyncio.timeout(pause):
                        await self._session.closing.wait()
                        break
            try:
                if await self._release_if_granted():
                    return
                failure = None
            except LeaseholdError as error:
                failure = error
        if failure:
            self._session.warn(f"a failed acquire may have left {self._name} held until its TTL ends: {failure}")
        else:
            self._session.abandoned.pop(self._id, None)

    async def _release_if_granted(self) -> bool:
        """Look the request up, and report whether it is settled. A request makes at most one grant."""
        response = await self._cluster.call(Request(self._lookup, None, lambda body: isinstance(body, list)))
        for known in response.result():
            if field(known, "holder", "") != self._session.holder:
                continue
            if known.get("state") == "queued":
                raise OutcomeUnknown("the request is still in the queue")
            if field(known, "token", 0):
                name = field(known, "name", self._name)
                if self._cluster.is_current(response):
                    self._session.holdings.saw_grant(name, known["token"])
                if known.get("state") == "ended":
                    self._session.abandoned.pop(self._id, None)
                else:
                    await self._session.release_token(name, known["token"], self._id)
                return True
        return False
