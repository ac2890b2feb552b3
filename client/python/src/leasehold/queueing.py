"""Waiting in the queue of a lease.

A copy is one HTTP request of a waiting acquire. It is silent whether it waits in the queue, at a frozen node or on
a dead connection, and no other connection can tell which. So the client looks the request up, and sends it again
if there is doubt. It does the same before a copy reaches the server's limit on the wait. Closing the last
connection of a request gives up its position, so the copies overlap:

    older  |---------------------| closed by the client
    newer              |-overlap-|--------------------- ...

These races are possible:

* Several copies get a response, or one fails. As in every `Search`, the first response wins. If the newer copy
  fails, the older one is the newest again and is still outdated, so another copy is opened.
* A lookup overtakes a copy. It says nothing about a copy that was sent after it began, and at worst costs a copy.
* A lookup shows a grant. That only opens another copy, whose response has the grant.
"""

import asyncio
import math
from collections.abc import Callable
from contextlib import suppress

from .cluster import LATE_AFTER, Attempt, Cluster, Search
from .config import millis
from .errors import Unavailable, field
from .exchange import ATTEMPT_TIMEOUT, Request, Response
from .tasks import backoff, discard, now, timeout_at

OVERLAP = 5.0
MAX_COPIES = 3  # the oldest one gives way, because it is the most likely to be at a former leader
LOOKUP_INTERVAL = 2.0  # for one waiter; well below the 5 s for which the next leader keeps a position
LOOKUP_SPACING = 0.1  # for all waiters of a client
LOOKUP_PATIENCE = 1.5  # a late lookup is repeated like a renewal, because a load balancer may have chosen a frozen node
LOOKUP_TIMEOUT = 5.0


class Waiters:
    """The waits of a client. They take turns at their lookups, and all of them learn from each lookup."""

    def __init__(self) -> None:
        self.all: list[Wait] = []
        self.turn = asyncio.Lock()
        self.next_turn_at = 0.0


class Wait(Search):
    """Sends an acquire that waits until a given time. `lookup` makes a request that looks it up."""

    def __init__(
        self, cluster: Cluster, waiters: Waiters, request: Request, until: float, lookup: Callable[[], Request]
    ) -> None:
        super().__init__(cluster, request, max(until, now()) + cluster.config.timeout, self._send_copy)
        self._waiters = waiters
        self._until = until
        self._lookup = lookup
        self._limit = cluster.config.max_request_wait
        self._term: str | None = None  # of the leader that is known to have the newest copy
        self._outdated_before = -math.inf  # a copy from before this time must be replaced
        self._changed = asyncio.Event()

    async def _send_copy(self, attempt: Attempt) -> Response:
        assert self._request.body is not None
        wait = min(self._until - now(), self._limit)
        self._request.body["wait_ms"] = max(millis(wait), 1)  # 0 would not be a wait
        return await self._cluster.link.exchange(attempt.url, self._request, max(wait, 0) + ATTEMPT_TIMEOUT)

    def _newest(self) -> Attempt:
        return next(reversed(self._open.values()))

    async def _supervise(self) -> None:
        """A copy is never late, so lookups take the place of probes."""
        self._term = None
        self._waiters.all.append(self)
        try:
            await asyncio.gather(self._replace_copies(), self._look_up_regularly())
        finally:
            self._waiters.all.remove(self)

    async def _replace_copies(self) -> None:
        """Open a copy if the newest one is outdated or will run out, and close the older ones after the overlap."""
        overlap = min(OVERLAP, self._limit / 2)
        pause_until = 0.0
        while running := self._running():
            since = self._open[running[-1]].since
            open_at = since + self._limit - overlap if self._until - since > self._limit else math.inf
            open_at = max(pause_until, since if since < self._outdated_before else open_at)
            close_at = since + overlap if len(running) > 1 else math.inf
            if now() >= close_at or len(running) > MAX_COPIES:
                discard(running[0])
                await asyncio.wait(running[:1])
            elif now() >= open_at:
                self._start(self._cluster.servers()[0]).add_done_callback(lambda _: self._changed.set())
                pause_until = now() + backoff(4)
            else:
                self._changed.clear()
                with suppress(TimeoutError):
                    async with timeout_at(min(open_at, close_at)):
                        await self._changed.wait()

    async def _look_up_regularly(self) -> None:
        while self._open:
            if (pause := self._newest().since + LATE_AFTER - now()) < 0.001:
                async with self._waiters.turn:
                    await asyncio.sleep(self._waiters.next_turn_at - now())
                    self._waiters.next_turn_at = now() + LOOKUP_SPACING
                    pause = await self._look_up()
            await asyncio.sleep(pause)

    async def _look_up(self) -> float:
        """Look the request up, outdate the copies that are in doubt, and return the pause before the next lookup."""
        # Start where the latest redirect has led. A start at a load balancer would move the waiters back to it.
        copies = sorted((wait._newest() for wait in self._waiters.all if wait._open), key=lambda copy: copy.since)
        learned = [copy for copy in copies if not self._cluster.is_configured(copy.url.server)]
        first = (learned or copies)[-1].url.server if copies else ""
        request, begun = self._lookup(), now()
        request.patience = lambda: LOOKUP_PATIENCE
        try:
            response = await Search(self._cluster, request, begun + LOOKUP_TIMEOUT).run(first)
        except Unavailable as error:
            self._note(first, str(error))
            return LOOKUP_SPACING
        # If a repetition has overtaken a silent attempt, the connections of the copies may be dead too.
        overtaken = request.unanswered > 1 and response.sent_at > begun + LATE_AFTER
        for wait in self._waiters.all:
            if wait._open and wait._newest().since < begun and (wait._has_moved(response) or overtaken):
                wait._outdate(begun)
                self._waiters.next_turn_at = now() + LATE_AFTER  # the new copies must first get their redirects
        if self._outdated_before == begun:
            return LATE_AFTER
        if response.status == 200 and not any(field(known, "state", "") == "queued" for known in response.body):
            self._outdate(begun)
        return LOOKUP_INTERVAL

    def _has_moved(self, lookup: Response) -> bool:
        """Record the leader's term, and report whether the newest copy may be elsewhere than at that leader."""
        copy, term = self._newest(), self._term
        if lookup.status == 200:
            self._term = lookup.term
            if term is None and now() - copy.since <= 2 * LATE_AFTER:  # too soon for an election
                term = lookup.term
        return copy.url.server != lookup.server or term != self._term

    def _outdate(self, before: float) -> None:
        self._outdated_before = before
        self._changed.set()
