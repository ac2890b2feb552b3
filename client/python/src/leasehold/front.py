"""The parts of the synchronous and the asyncio interface that never wait, and are therefore shared."""

import inspect
import os
import ssl
from collections.abc import Callable, Iterable, Sequence
from functools import partial
from typing import Any

from . import config
from .config import Duration
from .engine import Engine, Threads
from .errors import InvalidArgument, LeaseLost
from .lease import RELEASED, Grant, State
from .tasks import backoff

MIN_TERM = 1.0  # shorter terms of an election are followed by a growing pause


class BaseClient:
    """The configuration of a client."""

    def __init__(
        self,
        servers: str | Iterable[str] | None = None,
        *,
        holder: str | None = None,
        key: str | None = None,
        ca: str | os.PathLike[str] | None = None,
        ssl_context: ssl.SSLContext | None = None,
        timeout: Duration = 10,
        max_request_wait: Duration = 600,
    ) -> None:
        """Create a client. It contacts no server and starts no thread before its first call.

        servers: addresses such as "10.0.0.1:8001" or "https://n1.example:8001", in a list or
            separated by commas. The default is $LEASEHOLD_SERVER, or else the local demo cluster.
        holder: the name under which the client holds leases. The default is unique to the client.
        key: the API key. The default is $LEASEHOLD_KEY.
        ca: the file of the CA certificate that verifies the nodes. The default is $LEASEHOLD_CA.
        ssl_context: replaces `ca`. With either of them, "host:port" means https.
        timeout: the limit for a call with all its retries, not counting a wait in the queue or for
            its turn among many concurrent calls.
        max_request_wait: how long one HTTP request may wait in the queue, from 4 s to 10 min. Set it
            below the idle timeout of a proxy. A longer wait uses several requests and keeps its position.
        """
        self._engine = Engine(config.configure(servers, holder, key, ca, ssl_context, timeout, max_request_wait))

    @property
    def holder(self) -> str:
        """The name under which this client holds leases."""
        return self._engine.holder

    def __repr__(self) -> str:
        return f"<{type(self).__name__} holder={self.holder!r} servers={','.join(self._engine.config.servers)}>"


class BaseLease:
    """The state of a lease. Any thread may read it."""

    def __init__(self, engine: Engine, threads: Threads, grant: Grant) -> None:
        self._engine = engine
        self._threads = threads
        self._grant = grant

    @property
    def name(self) -> str:
        return self._grant.name

    @property
    def holder(self) -> str:
        return self._threads.session.holder

    @property
    def token(self) -> int:
        """The fencing token. Send it with every write to the resource that the lease protects."""
        return self._grant.token

    @property
    def cluster_id(self) -> str:
        """The cluster that made the token. Tokens of different clusters are not comparable."""
        return self._threads.session.cluster.identity.cluster

    @property
    def state(self) -> State:
        """The state at this moment, according to the clock."""
        return self._grant.state()

    def check(self) -> None:
        """Raise LeaseLost if the lease is lost or released. Call this before each step of the work."""
        self._grant.check()

    def _on_lost(self, callback: Callable[[LeaseLost], object], run: Callable[[Callable[[], object]], None]) -> None:
        config.function("callback", callback)
        if inspect.iscoroutinefunction(callback):
            raise InvalidArgument("callback must not be a coroutine function")
        grant = self._grant

        def notify() -> None:
            if (end := grant.ended()) and end.state is State.LOST:
                run(lambda: callback(grant.error(end)))

        if (end := grant.ended()) and end.state is State.LOST:
            callback(grant.error(end))
        else:
            grant.listen(notify)

    def __repr__(self) -> str:
        return f"<{type(self).__name__} {self.name} token={self.token} {self.state}>"


def begin_release(leases: Sequence[BaseLease]) -> list[Grant]:
    """Mark leases as released, and then start their release. Return the grants that this process may release.

    This is not a `Call`, because it must also work while the client is closing.
    """
    grants = [lease._grant for lease in leases if not lease._grant.inherited]
    for grant in grants:
        grant.end(RELEASED)
    threads = leases[0]._threads
    threads.post(partial(threads.session.start_release, grants))
    return grants


class Campaign:
    """The rules of an election that do not depend on how the program waits."""

    def __init__(self, lead: Any) -> None:
        config.function("lead", lead)
        self._short_terms = 0
        self._grant: Grant | None = None
        self._begun = 0.0

    def begin_term(self, lease: BaseLease) -> None:
        self._grant, self._begun = lease._grant, lease._grant.clock()

    def survives(self, error: LeaseLost) -> bool:
        """Report whether the error only ends the term, rather than being about another lease."""
        grant = self._grant
        if grant is None:  # the lease was lost before its term began
            return True
        return not grant.inherited and (error.name, error.token) == (grant.name, grant.token)

    def pause(self) -> float:
        """Return the pause before the next campaign, so that very short terms do not overload the cluster."""
        long_term = self._grant and self._grant.clock() - self._begun >= MIN_TERM
        self._short_terms = 0 if long_term else self._short_terms + 1
        self._grant = None
        return backoff(self._short_terms)
