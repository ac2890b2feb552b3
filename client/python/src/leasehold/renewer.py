"""Renewals.

Each grant has two timers on the event loop: one for its next renewal, and one for its deadline.
Renewal times are rounded down to a grid, so that the timers of many grants fire together. Those
grants form a batch, which shares one renew-many request.

    scheduled --timer--> in a batch --any attempt gets a response--> scheduled

A batch is retried until it has a result or all its grants have ended. Earlier attempts stay in flight
while later ones are sent, and each confirms the grants from the time at which it was sent itself.
A grant that ends while it is in a batch ignores the confirmation and is not scheduled again.
Every confirmation must be followed by `schedule`, because it moves the deadline.
If an interrupt has prevented the release of a grant, the grant leaves this cycle and is lost at its deadline.
"""

import asyncio
import itertools
import math
from collections.abc import Iterator
from functools import partial
from typing import Any

from .cluster import ATTEMPT_TIMEOUT, Cluster, Request, Response
from .errors import LOSS_CODES, field
from .lease import End, Grant, State, post
from .tasks import backoff, discard, first_of, now
from .transport import Failure

HEDGE_AFTER = 0.3  # how long the last known leader may stay silent before the others are asked too
MAX_IN_FLIGHT = 30.0  # how long an attempt stays open, if the deadline is even further away
MAX_BATCH = 512
MAX_BATCH_BYTES = 62 << 10  # a body may have 64 KiB, including the holder
RENEWAL_BYTES = len('{"name":"","token":18446744073709551615},')
UNRELEASED = "an interrupt has ended its use and prevented its release"


class Renewer:
    """Keeps grants alive. Only the background thread uses this class."""

    def __init__(self, cluster: Cluster, holder: str) -> None:
        self._cluster = cluster
        self._holder = holder
        self._timers: dict[Grant, list[asyncio.TimerHandle]] = {}
        self._due: list[Grant] = []
        self._renewing: set[Grant] = set()  # the grants that are due or in a batch

    def add(self, grant: Grant) -> None:
        """Renew a grant until it ends."""
        self.schedule(grant)
        grant.listen(partial(post, asyncio.get_running_loop(), partial(self._cancel_timers, grant)))

    def _cancel_timers(self, grant: Grant) -> None:
        for timer in self._timers.pop(grant, []):
            timer.cancel()

    def schedule(self, grant: Grant) -> None:
        """Set the timers of a grant according to its latest confirmation."""
        self._cancel_timers(grant)
        if grant.ended():
            return
        grid = 2.0 ** math.floor(math.log2(grant.ttl / 20))  # powers of two align different TTLs too
        due = max((grant.confirmed + grant.ttl / 3) // grid * grid, now() + min(grid, 0.5))
        loop = asyncio.get_running_loop()
        self._timers[grant] = [
            loop.call_at(due, self._on_due, grant),
            # asyncio may run a timer slightly early, when the grant would not have ended yet.
            loop.call_at(grant.deadline + 0.001, grant.ended),
        ]

    def _on_due(self, grant: Grant) -> None:
        if grant in self._renewing:  # a change of its value has confirmed it while its batch is being retried
            return
        if not grant.in_use() and not grant.ended():
            grant.renewal_failure = UNRELEASED
            self._cluster.warn(f"the lease {grant.name} (token {grant.token}) is no longer renewed: {UNRELEASED}")
            return
        self._renewing.add(grant)
        if not self._due:
            asyncio.get_running_loop().call_soon(self._send_due)  # after the other timers of this moment
        self._due.append(grant)

    def _send_due(self) -> None:
        due, self._due = self._due, []
        for batch in batches(due):
            self._cluster.tasks.spawn(self._renew(batch))

    async def _renew(self, batch: list[Grant]) -> None:
        answered = asyncio.get_running_loop().create_future()
        members = batch
        attempts: set[asyncio.Task[None]] = set()
        step = min(grant.ttl for grant in batch) / 10  # leaves time for several rounds before the deadline

        async def ask(servers: list[str], patience: float) -> None:
            """Start attempts, and wait until the batch has a result or these attempts have failed."""
            until = now() + patience
            new = [self._cluster.tasks.spawn(self._attempt(server, batch, answered)) for server in servers]
            for task in new:
                attempts.add(task)
                task.add_done_callback(attempts.discard)
            while (new := [task for task in new if not task.done()]) and not answered.done() and now() < until:
                await first_of([answered, *new], until)

        try:
            for round_number in itertools.count():
                batch = [grant for grant in batch if not grant.ended() and grant.in_use()]
                if not batch or answered.done():
                    break
                if round_number == 1:
                    self._report(batch)
                leader, *others = self._cluster.servers()
                await ask([leader], min(HEDGE_AFTER, step))
                if not answered.done():
                    await ask(others, min(ATTEMPT_TIMEOUT, step))
                await first_of([answered], now() + min(backoff(round_number), step))
        finally:
            for task in attempts:
                discard(task)
        for grant in members:
            self._renewing.discard(grant)
            self.schedule(grant)

    def _report(self, failed: list[Grant]) -> None:
        why = failed[0].renewal_failure or "no response"
        self._cluster.warn(f"retrying the renewal of {len(failed)} lease(s), such as {failed[0].name}: {why}")

    async def _attempt(self, server: str, batch: list[Grant], answered: asyncio.Future[None]) -> None:
        renewals = [{"name": grant.name, "token": grant.token} for grant in batch]
        request = Request("/v1/renew-many", {"holder": self._holder, "renewals": renewals}, partial(_fits, batch))
        limit = min(max(grant.deadline for grant in batch) - now(), MAX_IN_FLIGHT)
        try:
            response = await self._cluster.attempt(request, server, partial(self._cluster.exchange, limit=limit))
            if response.status != 200:  # for example an unknown key, which says nothing about the grants
                raise Failure(field(response.body, "detail", response.code))
        except Failure as failure:
            for grant in batch:
                grant.renewal_failure = f"{server}: {failure}"
            return
        if failed := _apply(batch, response):
            self._report(failed)
        if not answered.done():
            answered.set_result(None)


def batches(grants: list[Grant]) -> Iterator[list[Grant]]:
    """Split grants into groups that each fit into one request."""
    batch: list[Grant] = []
    size = 0
    for grant in grants:
        needed = RENEWAL_BYTES + len(grant.name)
        if len(batch) == MAX_BATCH or size + needed > MAX_BATCH_BYTES:
            yield batch
            batch, size = [], 0
        batch.append(grant)
        size += needed
    if batch:
        yield batch


def _fits(batch: list[Grant], body: Any) -> bool:
    results: list[Any] = field(body, "results", [])
    return len(results) == len(batch) and all(
        (field(result, "name", ""), field(result, "token", 0)) == (grant.name, grant.token)
        and (not field(result, "renewed", False) or field(result, "ttl_ms", 0) > 0)
        for grant, result in zip(batch, results, strict=True)
    )


def _apply(batch: list[Grant], response: Response) -> list[Grant]:
    """Apply the results of a batch. Return the grants that are refused for a new reason without being lost."""
    failed = []
    for grant, result in zip(batch, response.body["results"], strict=True):
        code = field(result, "code", "")
        if field(result, "renewed", False):
            grant.confirm(response.sent_at, result["ttl_ms"] / 1000, field(response.body, "index", 0))
        elif code in LOSS_CODES:
            grant.end(End(State.LOST, field(result, "detail", code), code))
        elif (why := field(result, "detail", code)) != grant.renewal_failure:
            grant.renewal_failure = why
            failed.append(grant)
    return failed
