"""Reading leases, and following events. The client's own grants learn from each result before the program does."""

import asyncio
import itertools
import math
from collections import deque
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import suppress
from dataclasses import dataclass, fields
from typing import Any, NoReturn
from urllib.parse import urlencode

from .cluster import Attempt, Caller, Cluster, Search
from .config import split_slot
from .errors import Compacted, Failure, field, refusal
from .exchange import Identity, Request, Response, parse_json, rejects_client, time_limit
from .tasks import backoff, now
from .transport import URL

HEARTBEAT_TIMEOUT = 3.0  # a server sends a heartbeat every second
LEADER_TIMEOUT = 5.0  # a server that knows no leader for this long may be cut off from the others
MAX_FRAME = 1 << 20
MAX_ENTRY = 32 << 20  # bytes of all events of one log entry
PAGE_SIZE = 200

CHANGES = frozenset({"granted", "renewed", "released", "expired", "reclaimed", "revoked", "cooling", "reopened"})
KINDS = CHANGES | {"leader", "queued", "abandoned", "written", "refused"}


@dataclass(frozen=True)
class LeaseInfo:
    """A lease as of the log index `index`. It may have changed since. Times are in seconds."""

    name: str
    state: str  # "held", "cooling", "shared" or "free"
    holder: str  # empty unless the lease is held
    token: int  # 0 unless the lease is held
    value: str
    ttl: float
    remaining: float  # what is left of the TTL or of the lock delay
    waiters: int
    index: int
    generation: int = 0  # of a held slot, or of the held slots of a shared lease
    slots_held: int = 0  # of a shared lease


@dataclass(frozen=True)
class Event:
    """One effect of the log entry at `index`. Fields that do not apply to its `kind` are empty or 0."""

    index: int = 0
    term: int = 0
    at: str = ""  # the wall-clock time, in RFC 3339 format
    kind: str = ""
    name: str = ""
    holder: str = ""
    token: int = 0
    request_id: str = ""
    register: str = ""
    node: str = ""
    reason: str = ""
    by: str = ""
    cause: str = ""
    why: str = ""


def _query(**parameters: str | int | None) -> str:
    return urlencode({name: value for name, value in parameters.items() if value not in ("", None)})


def _event(data: Any) -> Event:
    known: dict[str, Any] = {f.name: field(data, f.name, f.default) for f in fields(Event)}
    return Event(**known)


def _lease_info(lease: Any, index: int) -> LeaseInfo:
    return LeaseInfo(
        name=field(lease, "name", ""),
        state=field(lease, "state", ""),
        holder=field(lease, "holder", ""),
        token=field(lease, "token", 0),
        value=field(lease, "value", ""),
        ttl=field(lease, "ttl_ms", 0) / 1000,
        remaining=field(lease, "remaining_ms", 0) / 1000,
        waiters=field(lease, "waiters", 0),
        index=index,
        generation=field(lease, "generation", 0),
        slots_held=field(lease, "slots_held", 0),
    )


async def get(cluster: Cluster, name: str) -> LeaseInfo:
    """Read one lease."""
    return _read(cluster, await cluster.call(_get_request(name)))


def _get_request(name: str) -> Request:
    return Request(f"/v1/leases/{name}", None, lambda body: field(body, "name", "") == name and "state" in body)


def _read(cluster: Cluster, response: Response) -> LeaseInfo:
    lease, index = response.result(), field(response.body, "index", 0)
    if cluster.is_current(response):
        cluster.holdings.saw_lease(lease, index)
    return _lease_info(lease, index)


async def list_leases(cluster: Cluster, prefix: str, deliver: Callable[[LeaseInfo], Awaitable[None]]) -> None:
    """Deliver the leases that are held or cooling, page by page."""
    async for lease, index in read_leases(cluster, prefix, cluster.call):
        await deliver(_lease_info(lease, index))


async def read_leases(cluster: Cluster, prefix: str, call: Caller) -> AsyncIterator[tuple[Any, int]]:
    """Yield each lease of a list as the server has sent it, with the log index of its page."""
    after = ""

    def fits(body: Any) -> bool:
        following = field(body, "next", "")
        advances = following == "" or (following > after and following.isascii() and len(following) <= 255)
        return isinstance(body, dict) and isinstance(body.get("leases"), list) and advances

    while True:
        query = _query(prefix=prefix, after=after, limit=PAGE_SIZE)
        response = await call(Request(f"/v1/leases?{query}", None, fits))
        leases, index = response.result()["leases"], field(response.body, "index", 0)
        last = field(response.body, "next", "")
        if cluster.is_current(response):
            for lease in leases:
                cluster.holdings.saw_lease(lease, index)
            for name in cluster.holdings.names() - {field(lease, "name", "") for lease in leases}:
                if name.startswith(prefix) and name > after and (not last or name <= last):  # the page omits it
                    cluster.holdings.saw_vacancy(name, index)
        for lease in leases:
            yield lease, index
        if not (after := last):
            return


async def observe(cluster: Cluster, name: str, deliver: Callable[[LeaseInfo], Awaitable[None]]) -> None:
    """Deliver the current state, and then each change. Events have no value, so each change is read."""
    request = _get_request(name)
    known: LeaseInfo | None = None
    index, life = 0, ""  # of the latest read

    async def read() -> None:
        nonlocal known, index, life
        response = await Search(cluster, request, math.inf).run()
        before, known = known, _read(cluster, response)
        index, life = known.index, response.life
        if before is None or (known.state, known.token, known.value) != (before.state, before.token, before.value):
            await deliver(known)

    async def on_event(event: Event) -> None:
        changes_slot = split_slot(event.name)[0] == name and event.kind != "renewed"
        if (event.name == name or changes_slot) and event.kind in CHANGES and event.index > index:
            await read()

    for failures in itertools.count():
        await read()
        with suppress(Compacted):
            await Watch(cluster, name, index, on_event, life).run()
        await asyncio.sleep(backoff(failures))


class Watch:
    """Delivers each event once and in order, and moves to another server when a stream fails.

    A stream can resume only between log entries. So the events of an entry are held back until the
    entry is complete, and `_since` is always the index of a complete entry. An index means nothing in another life
    of the cluster, so a restore ends the watch with Compacted.
    """

    def __init__(
        self,
        cluster: Cluster,
        prefix: str,
        since: int | None,
        deliver: Callable[[Event], Awaitable[None]],
        life: str = "",
    ) -> None:
        self._cluster = cluster
        self._prefix = prefix
        self._since = since  # None until the first heartbeat says where "now" is
        self._life = life  # the life to which _since belongs; by default the first stream's life
        self._deliver = deliver
        self._compacted: dict[str, int] = {}  # the round in which each server first lacked the events after _since
        self._search = Search(cluster, Request("/v1/events", None, lambda _: False), math.inf, self._attempt)

    async def run(self) -> None:
        """Run until the watch is cancelled or refused."""
        await self._search.run()

    async def _attempt(self, attempt: Attempt) -> NoReturn:
        server = attempt.url.server
        try:
            await self._follow(server)
        except Compacted:
            # In a later round, every other server has had its turn, and none keeps more events.
            if self._compacted.setdefault(server, self._search.round) < self._search.round or self._restored():
                raise
            raise Failure("the events are no longer kept") from None

    def _restored(self) -> bool:
        return self._life not in ("", self._cluster.link.identity.life)

    def _check_life(self) -> None:
        if self._restored():
            raise Compacted("the cluster was restored from a backup", code="compacted")

    async def _follow(self, server: str) -> NoReturn:
        url = URL(server, f"/v1/events?{_query(prefix=self._prefix, since=self._since)}")
        request = Request(url.target, None, lambda _: False)
        async with time_limit(HEARTBEAT_TIMEOUT) as timer, self._cluster.link.open(url, request) as incoming:
            self._check_life()
            if incoming.status != 200:
                problem = await self._cluster.link.read(server, incoming)
                is_final = self._cluster.servers.is_configured(server) or not rejects_client(incoming.status, problem)
                if incoming.status in (400, 401, 403, 410) and field(problem, "code", "") and is_final:
                    raise refusal(incoming.status, problem)
                raise Failure(field(problem, "detail", f"the response has the status {incoming.status}"))
            self._search.end_others()
            self._life = Identity.of(incoming.headers).life
            frames = FrameReader(incoming.chunks)
            entry: list[Event] = []
            entry_bytes = 0
            leader_at = now()
            while True:
                timer.reschedule(now() + HEARTBEAT_TIMEOUT)
                kind, raw = await frames.next()
                timer.reschedule(None)  # a slow consumer is not a silent server
                self._check_life()
                data = parse_json(raw)
                index = field(data, "index", 0)
                if kind == "compacted":
                    raise Compacted(field(data, "detail", "the events are no longer kept"), code=kind)
                if kind == "heartbeat":
                    if not entry and (since := field(data, "since", -1)) >= 0:
                        self._advance(since)
                    if field(data, "leader", {}):
                        leader_at = now()
                    elif now() - leader_at >= LEADER_TIMEOUT:
                        raise Failure(f"the node has known no leader for {LEADER_TIMEOUT:g} s")
                    else:
                        self._cluster.servers.probe_spares()
                elif kind in KINDS and (not index or self._since is None or (entry and entry[0].index != index)):
                    raise Failure("the stream has an event that is invalid or out of order")
                elif self._since is not None and index > self._since:
                    entry.append(_event(data))
                    entry_bytes += len(raw) + 200  # also count the memory of the object
                    if entry_bytes > MAX_ENTRY:
                        raise Failure("a log entry has too many events")
                    if not field(data, "more", False):
                        for event in entry:
                            self._cluster.holdings.saw_event(event.kind, event.name, event.token, event.why)
                        for event in entry:
                            if event.kind in KINDS:
                                await self._deliver(event)
                        self._advance(index)
                        entry, entry_bytes = [], 0

    def _advance(self, index: int) -> None:
        if self._since is None or index > self._since:
            self._since = index
            self._compacted.clear()


class FrameReader:
    """Splits a stream into server-sent events, each of which is some lines followed by an empty line."""

    def __init__(self, chunks: AsyncIterator[bytes]) -> None:
        self._chunks = chunks
        self._frames: deque[bytes] = deque()
        self._rest = b""

    async def next(self) -> tuple[str, bytes]:
        """Return the name and the data of the next frame."""
        while not self._frames:
            chunk = await anext(self._chunks, None)
            if chunk is None:
                raise Failure("the server has ended the stream")
            *frames, self._rest = (self._rest + chunk).replace(b"\r\n", b"\n").split(b"\n\n")
            if len(self._rest) > MAX_FRAME:
                raise Failure(f"an event is larger than {MAX_FRAME} bytes")
            self._frames.extend(frames)
        lines = [line.partition(b":") for line in self._frames.popleft().split(b"\n")]
        kind = b"".join(value.strip() for name, _, value in lines if name == b"event")
        return kind.decode(errors="replace"), b"\n".join(value for name, _, value in lines if name == b"data")
