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

A refusal may concern only the size of the request, its path or one of its names. So the grants of a refused batch
are also renewed alone, while the batch is retried, because another server may accept it. These races are possible:

* A grant is confirmed alone first. It leaves the batch, but an attempt in flight may confirm it again.
* The batch gets its result first. Its single renewals are cancelled.
* A grant fails alone too. It stays in the batch, and gives up its turn, so that it cannot starve the others.

A gain of the wall clock (see clock.py) brings the renewals forward, and a jump also the deadlines, so all grants
are scheduled again after it.
The renewer looks for a gain in every `WAKE_PERIOD`. In between, the first thread that notices a gain wakes the
renewer. Further gains wait for the next period, so that a racing clock cannot cause a storm of renewals.
A grant that is in a batch during a gain stays there. If the confirmed attempt was sent before the gain, the
grant remains uncertain, and is due again after the shortest pause.
"""

import asyncio
import math
import random
from collections.abc import Callable, Iterator
from contextlib import suppress
from functools import partial
from typing import Any

from .cluster import LATE_AFTER, Attempt, Cluster, Search
from .errors import LOSS_CODES, Failure, LeaseholdError, OutcomeUnknown, Unavailable, field, refusal
from .exchange import ATTEMPT_TIMEOUT, Request, Response, Unserved
from .lease import End, Grant, State, post
from .tasks import now

MAX_IN_FLIGHT = 30.0  # how long an attempt stays open, if the deadline is even further away
MIN_REPEAT_AFTER = 0.02  # one grant that is about to end must not make its batch spin
WAKE_PERIOD = 0.25
MAX_BATCH = 512
MAX_BATCH_BYTES = 62 << 10  # a body may have 64 KiB, including the holder
MAX_SINGLE_RENEWALS = 24  # at a time; below transport.MAX_IDLE, so that they and the batches reuse connections
REFUSALS = frozenset(range(400, 500)) - {401, 408, 421, 429}  # those four say nothing about the batch
RENEWAL_BYTES = len('{"name":"","token":18446744073709551615},')
UNRELEASED = "an interrupt has ended its use and prevented its release"


def _grid(grant: Grant) -> float:
    return 2.0 ** math.floor(math.log2(grant.ttl / 20))  # powers of two align different TTLs too


def _due(grant: Grant) -> float:
    """Return when the next renewal of a grant is due."""
    return (grant.confirmed - grant.gained() + grant.ttl / 3) // _grid(grant) * _grid(grant)


class Renewer:
    """Keeps grants alive. Only the background thread uses this class."""

    def __init__(self, cluster: Cluster, holder: str, renewal: Callable[[str, int], Request]) -> None:
        self._cluster = cluster
        self._holder = holder
        self._renewal = renewal
        self._turns = asyncio.Semaphore(MAX_SINGLE_RENEWALS)
        self._timers: dict[Grant, list[asyncio.TimerHandle]] = {}
        self._due: list[Grant] = []
        self._renewing: set[Grant] = set()  # the grants that are due or in a batch
        self._gain = 0.0  # the total gain of the wall clock that all timers take into account
        self._follower: asyncio.Task[None] | None = None

    def add(self, grant: Grant) -> None:
        """Renew a grant until it ends. The caller must then call `remove`."""
        self.schedule(grant)
        if self._follower is None or self._follower.done():
            self._follower = self._cluster.tasks.spawn(self._follow_wall_clock())

    async def _follow_wall_clock(self) -> None:
        while self._timers:
            self._catch_up()
            self._cluster.link.wall.listeners = [partial(post, asyncio.get_running_loop(), self._catch_up)]
            await asyncio.sleep(WAKE_PERIOD)

    def _catch_up(self) -> None:
        earlier, self._gain = self._gain, self._cluster.link.wall.look().total
        if self._gain > earlier:
            for grant in [grant for grant in self._timers if grant.in_use()]:
                self.schedule(grant, pause=0)
                if grant in self._timers and _due(grant) <= now():  # the next gain could cancel a timer before it runs
                    self._on_due(grant)

    def remove(self, grant: Grant) -> None:
        """Cancel the timers of a grant."""
        for timer in self._timers.pop(grant, []):
            timer.cancel()

    def schedule(self, grant: Grant, pause: float = 0.5) -> None:
        """Set the timers of a grant according to its latest confirmation. An overdue grant waits for at most pause."""
        self.remove(grant)
        if grant.ended():
            return
        due = max(_due(grant), now() + min(_grid(grant), pause))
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

    async def _renew(self, grants: list[Grant]) -> None:
        batch, refused = grants.copy(), asyncio.Event()

        def on_trouble(why: str) -> None:
            for grant in batch:
                grant.renewal_failure = why

        request = Request("/v1/renew-many", None, lambda _: False)  # each attempt has a body of its own
        request.on_trouble = on_trouble
        request.patience = partial(_patience, batch)
        report = asyncio.get_running_loop().call_later(min(request.patience(), ATTEMPT_TIMEOUT), self._report, batch)
        deadline = max(grant.deadline for grant in batch)
        split = self._cluster.tasks.spawn(self._split(batch, refused))
        with suppress(Unavailable):
            await Search(self._cluster, request, deadline, partial(self._attempt, batch, refused)).run()
        split.cancel()
        report.cancel()
        self._renewing.difference_update(batch)
        batch.clear()  # a single renewal may finish before its cancellation arrives
        for grant in grants:
            self.schedule(grant)

    async def _split(self, batch: list[Grant], refused: asyncio.Event) -> None:
        """Renew each grant alone after a refusal. The pause bounds the load if the grants are refused alone too."""
        while await refused.wait():
            held = [grant for grant in batch if not grant.ended()]
            # One grant goes first, because the refusal may come from a stranger while the cluster is unavailable.
            # The choice is random, because a proxy's refusal of one name looks the same.
            if held and await self._renew_alone(random.choice(held), batch):
                async with asyncio.TaskGroup() as group:
                    for grant in batch:
                        group.create_task(self._renew_alone(grant, batch))
                await asyncio.sleep(2 * _patience(batch))
            refused.clear()

    async def _renew_alone(self, grant: Grant, batch: list[Grant]) -> bool:
        """Try each server once, and report whether the cluster has responded."""
        request = self._renewal(grant.name, grant.token)
        request.patience = partial(_patience, [grant])

        async def exchange(attempt: Attempt) -> Response:
            if search.round > 0 or grant.ended() or not grant.in_use():
                raise Unavailable("the grant is not renewed alone")
            response = await self._cluster.link.exchange(attempt.url, request, MAX_IN_FLIGHT)
            if response.status in (401, 429):  # another node may accept it
                raise Failure(response.code)
            if response.status not in (200, 307):  # a search would prefer a server whose response is returned
                raise refusal(response.status, response.body)
            return response

        try:
            async with self._turns:
                search = Search(self._cluster, request, grant.deadline, exchange)
                response = await search.run()
        except (Unavailable, OutcomeUnknown):
            return False
        except LeaseholdError as error:
            if error.code in LOSS_CODES:
                grant.end(End(State.LOST, str(error), error.code))
            return True
        if grant in batch:
            ttl, index = response.body["ttl_ms"] / 1000, field(response.body, "index", 0)
            grant.confirm(response.sent_at, response.gains, ttl, index)
            batch.remove(grant)
            self._renewing.remove(grant)
            self.schedule(grant)
        return True

    def _report(self, failed: list[Grant]) -> None:
        if not failed:
            return
        why = failed[0].renewal_failure or "no response"
        self._cluster.warn(f"retrying the renewal of {len(failed)} lease(s), such as {failed[0].name}: {why}")

    async def _attempt(self, members: list[Grant], refused: asyncio.Event, attempt: Attempt) -> Response:
        batch = [grant for grant in members if not grant.ended() and grant.in_use()]
        if not batch:
            raise Unavailable("no grant is left to renew")
        renewals = [{"name": grant.name, "token": grant.token} for grant in batch]
        request = Request("/v1/renew-many", {"holder": self._holder, "renewals": renewals}, partial(_fits, batch))
        limit = min(max(grant.deadline for grant in batch) - now(), MAX_IN_FLIGHT)
        try:
            response = await self._cluster.link.exchange(attempt.url, request, limit)
            if response.status not in (200, 307):  # for example an unknown key, which says nothing about the grants
                raise Unserved(field(response.body, "detail", response.code), response.status)
        except Unserved as failure:
            if failure.status in REFUSALS:
                refused.set()
            raise
        if response.status == 200:
            self._report(_apply(batch, response))
        return response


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


def _patience(batch: list[Grant]) -> float:
    """Return a third of the time until the next deadline. The lower limits bound the number of repetitions."""
    held = [grant for grant in batch if not grant.ended()]
    pauses = [max((grant.deadline - now()) / 3, min(grant.ttl / 50, LATE_AFTER)) for grant in held]
    return max(min(pauses, default=0), MIN_REPEAT_AFTER)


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
            grant.confirm(response.sent_at, response.gains, result["ttl_ms"] / 1000, field(response.body, "index", 0))
        elif code in LOSS_CODES:
            grant.end(End(State.LOST, field(result, "detail", code), code))
        elif (why := field(result, "detail", code)) != grant.renewal_failure:
            grant.renewal_failure = why
            failed.append(grant)
    return failed
