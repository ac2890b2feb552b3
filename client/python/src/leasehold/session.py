"""The state of one client in one process: its grants, their release, and closing.

A session has three sets of tasks, which `close` ends in this order:

    calls     run for a caller. They are cancelled first, and may start cleanups as they end.
    cleanups  release grants. They continue if their caller is cancelled, and `close` waits for them.
    helpers   are renewals, probes and single connections. They are cancelled last.

Releasing a grant whose `with` block is still running would let the next holder overlap with that work.
So `close` only marks such a grant as lost, and the block releases it as it ends.
"""

import asyncio
from collections.abc import Callable, Sequence
from contextlib import suppress
from functools import partial
from typing import Any

from .cluster import Attempt, Caller, Cluster
from .config import Config, split_slot
from .errors import LOSS_CODES, LeaseholdError, OutcomeUnknown, field
from .exchange import Request, Response, Retry
from .holdings import Holdings
from .interrupt import cancel_on_loss
from .lease import CLOSED, INTERRUPTED, RELEASED, TICK, End, Grant, State, post
from .renewer import Renewer
from .tasks import Tasks, backoff, first_of, now
from .transport import Transport

MAX_ABANDONED = 1000  # the grant of a forgotten request expires by itself


class Session:
    """Only the loop thread changes this class, except for `blocks`. `warn` logs a message without blocking."""

    def __init__(self, config: Config, holder: str, transport: Transport, warn: Callable[[str], None]) -> None:
        self.config = config
        self.holder = holder
        self.transport = transport
        self.warn = warn
        self.calls, self.cleanups, self.helpers = Tasks(), Tasks(), Tasks()
        self.holdings = Holdings()
        self.grants = self.holdings.grants
        self.cluster = Cluster(config, transport, self.helpers, warn, self.holdings)
        self.closing = asyncio.Event()
        self.abandoned: dict[str, str] = {}  # the names of requests that may have a grant that nobody uses, by ID
        self.blocks: dict[Grant, int | None] = {}  # each block adds its thread; `start_release` removes it
        self._block_ended = asyncio.Event()
        self._closed = False
        self._renewer = Renewer(self.cluster, holder, self.renewal)

    def keep(self, grant: Grant) -> None:
        """Renew a new grant from now on. Raise LeaseLost if it has already ended."""
        grant.check()
        self.holdings.add(grant)
        self._renewer.add(grant)
        grant.listen(partial(post, asyncio.get_running_loop(), partial(self._on_end, grant)))

    def abandon(self, request_id: str, name: str) -> None:
        """Remember a request, so that the next acquire of its name releases its grant instead of waiting for it."""
        self.abandoned[request_id] = split_slot(name)[0]
        if len(self.abandoned) > MAX_ABANDONED:
            del self.abandoned[next(iter(self.abandoned))]

    def _on_end(self, grant: Grant) -> None:
        self._renewer.remove(grant)
        if (end := grant.ended()) and end.state is State.LOST:
            self.holdings.forget(grant)
            if not grant.in_use():
                self.blocks.pop(grant, None)
            self.warn(str(grant.error(end)))

    def renewal(self, grant_name: str, token: int, **changes: Any) -> Request:
        """Return a request that renews one grant."""
        identity = {"name": grant_name, "holder": self.holder, "token": token}
        return Request(
            "/v1/renew",
            identity | changes,
            lambda body: field(body, "ttl_ms", 0) > 0 and all(body.get(k) == v for k, v in identity.items()),
        )

    async def set_value(self, grant: Grant, value: str) -> None:
        """Change the value of a grant.

        Each attempt names the latest renewal that the client knows, and the server refuses it if
        there has been a later one. So a delayed copy cannot bring this value back after the next change.
        """
        request = self.renewal(grant.name, grant.token, value=value)
        latest = 0

        async def exchange(attempt: Attempt) -> Response:
            nonlocal latest
            request.headers["X-Leasehold-Unrenewed-Since"] = str(max(latest, grant.index))
            response = await self.cluster.link.exchange(attempt.url, request)
            if response.code == "renewed":
                latest = field(response.body, "index", 0)
                raise Retry("another renewal was applied first", backoff(0))
            return response

        with cancel_on_loss([grant]):
            async with grant.changing:
                grant.check()
                response = await self.cluster.call(request, exchange)
        why = field(response.body, "detail", response.code)
        if response.status == 200:
            ttl, index = response.body["ttl_ms"] / 1000, field(response.body, "index", 0)
            grant.confirm(response.sent_at, response.gains, ttl, index)
            self._renewer.schedule(grant)
        elif response.code in LOSS_CODES:
            grant.end(End(State.LOST, why, response.code))
        elif request.unanswered:
            raise OutcomeUnknown(f"an earlier attempt may have set the value, but a retry was refused: {why}")
        grant.check()
        response.result()

    def start_release(self, grants: Sequence[Grant]) -> None:
        """End grants locally, and release them in the background. Each is released only once."""
        for grant in grants:
            grant.end(RELEASED)
            self.holdings.forget(grant)
            self.blocks.pop(grant, None)
            self._block_ended.set()
            if grant.releasing is None and not self._closed:
                grant.releasing = self.cleanups.spawn(self._release(grant))

    async def release(self, grants: Sequence[Grant]) -> None:
        """Release grants, and wait for that. After a loss the cluster is often unreachable, so it is not awaited."""
        self.start_release(grants)
        if tasks := [grant.releasing for grant in grants if grant.releasing and grant.state() is State.RELEASED]:
            await asyncio.wait(tasks)

    async def _release(self, grant: Grant) -> None:
        if (end := grant.ended()) and end.code:  # the server has already ended the grant
            return
        if grant.has_lock_delay and grant.keeper.lost:  # a release would skip the delay, so the grant must expire
            return
        refused = await self.release_token(grant.name, grant.token, grant.request_id)
        # An expiry after the local deadline came after the work had ended, so it did no harm.
        if refused and not (field(refused.body, "how", "") == "expired" and now() >= grant.deadline):
            grant.lost_before_release(field(refused.body, "detail", refused.code), refused.code)

    async def release_token(
        self, name: str, token: int, request_id: str, call: Caller | None = None
    ) -> Response | None:
        """Release a grant, and log a failure. Return the refusal if something else has ended the grant."""
        request = Request(
            "/v1/release",
            {"name": name, "holder": self.holder, "token": token},
            lambda body: (field(body, "name", ""), field(body, "token", 0)) == (name, token),
        )
        try:
            response = await (call or self.cluster.call)(request)
            if response.code in LOSS_CODES:
                self.abandoned.pop(request_id, None)
                # If an earlier attempt may have arrived, that attempt may be what ended the grant.
                return None if request.unanswered else response
            response.result()
            self.abandoned.pop(request_id, None)
        except LeaseholdError as error:
            self.abandon(request_id, name)
            self.warn(f"could not release {name} (token {token}), so it will end by its TTL: {error}")
        return None

    def _in_block(self, grant: Grant) -> bool:
        return grant in self.blocks and (grant.in_use() or grant.ended() is RELEASED)

    async def close(self) -> None:
        """End all calls, release all grants, and close all connections."""
        self.closing.set()
        self.calls.cancel()
        await self.calls.wait()
        grants = list(self.grants.values())
        for grant in grants:
            grant.end(INTERRUPTED if self._in_block(grant) else CLOSED)
        self.start_release([grant for grant in grants if not self._in_block(grant)])
        until = now() + self.config.timeout
        while any(map(self._in_block, self.blocks.copy())) and now() < until:
            self._block_ended.clear()
            with suppress(TimeoutError):
                async with asyncio.timeout_at(min(until, now() + TICK)):  # an interrupt may end a block silently
                    await self._block_ended.wait()
        begun, cleaned = now(), self.helpers.spawn(self.cleanups.wait())
        while not cleaned.done() and now() < (deadline := self.cluster.deadline(begun)):
            await first_of([cleaned], deadline + 0.1)  # the delay lets a release log its own timeout
        await self.abort()

    async def abort(self) -> None:
        """End all tasks and close all connections, without releasing anything."""
        self._closed = True
        for tasks in (self.calls, self.cleanups, self.helpers):
            tasks.cancel()
            await tasks.wait()
        self.transport.close()
