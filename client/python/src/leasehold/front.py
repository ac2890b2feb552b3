"""The parts of the synchronous and the asyncio interface that never wait, and are therefore shared."""

import os
import ssl
import threading
from collections.abc import Callable, Iterable
from functools import partial
from typing import Generic, TypeVar

from . import config
from .config import FOREVER, AcquireOptions, Duration, Options
from .engine import Call, Engine
from .errors import LeaseLost, OutcomeUnknown
from .lease import State
from .session import Session
from .tasks import backoff
from .tenure import Order, Tenure

T = TypeVar("T")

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
            One node is enough to find the leader, but list all nodes in case that node is down.
            Without this argument, the client uses only the cluster that $LEASEHOLD_CLUSTER_ID names, if it is set.
        holder: the name under which the client holds leases. The default is unique to the client.
        key: the API key. The default is $LEASEHOLD_KEY. It needs TLS, except for servers on loopback.
            To send it unencrypted to other servers, write them with "http://", and set no CA.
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

    def _order(self, names: Iterable[str], options: AcquireOptions, cancel: threading.Event | None = None) -> Order:
        return Order(self._engine, config.lease_names(names), Options(**options), config.event(cancel))

    def __repr__(self) -> str:
        return f"<{type(self).__name__} holder={self.holder!r} servers={','.join(self._engine.config.servers)}>"


class BaseLease:
    """The state of a lease. Any thread may read it."""

    def __init__(self, tenure: Tenure) -> None:
        self._tenure = tenure
        self._threads = tenure.threads
        (self._grant,) = tenure.grants

    @property
    def name(self) -> str:
        return self._grant.name

    @property
    def holder(self) -> str:
        return self._threads.session.holder

    @property
    def token(self) -> int:
        """The fencing token. Send it with every read and write, as docs/use/fencing.md describes."""
        return self._grant.token

    @property
    def slot(self) -> int:
        """The number of the slot, or 0 if the lease is exclusive."""
        return config.split_slot(self._grant.name)[1]

    @property
    def generation(self) -> int:
        """The number that replaces the token for a resource that readers and writers have in common.

        All simultaneous holders of slots have the same generation. For an exclusive lease, it is the token.
        """
        return self._grant.generation

    @property
    def cluster_id(self) -> str:
        """The cluster that made the token. Tokens of different clusters are not comparable."""
        return self._threads.session.cluster.link.identity.cluster

    @property
    def state(self) -> State:
        """The state at this moment, according to the clock."""
        return self._grant.state()

    @property
    def remaining(self) -> float:
        """The seconds until the lease is lost unless it is renewed, or 0 if it has ended. Use it as a timeout."""
        return self._grant.remaining

    def check(self) -> None:
        """Raise LeaseLost if the lease is lost or released. Call this before each step of the work."""
        self._grant.check()

    def _change(self, value: str) -> Call[None]:
        config.text("value", value, 4096)
        self.check()
        return Call(partial(Session.set_value, grant=self._grant, value=value), overdue=OutcomeUnknown)

    def _time_limit(self, timeout: Duration | None) -> float:
        return FOREVER if timeout is None or timeout == FOREVER else config.seconds("timeout", timeout)

    def _on_lost(self, callback: Callable[[LeaseLost], object], run: Callable[[Callable[[], object]], None]) -> None:
        config.function("callback", callback)
        grant = self._grant

        def notify() -> None:
            if (end := grant.ended()) and end.state is State.LOST:
                run(partial(callback, grant.error(end)))

        if (end := grant.ended()) and end.state is State.LOST:
            callback(grant.error(end))
        else:
            grant.listen(notify)
            self._threads.watchdog.watch(grant)

    def __repr__(self) -> str:
        return f"<{type(self).__name__} {self.name} token={self.token} {self.state}>"


class BaseBlock(Generic[T]):
    """The result of `lease` or `lease_all`. It acquires nothing until it is entered."""

    def __init__(self, order: Order, present: Callable[[list[Tenure]], T]) -> None:
        self._order = order
        self._present = present
        self._tenure = Tenure(order.engine)
        self._unused = [self._tenure]  # pop is atomic, so only one thread can enter

    def _take_tenure(self) -> Tenure:
        try:
            return self._unused.pop()
        except IndexError:
            raise RuntimeError("this block has already been entered; call lease or lease_all again") from None

    def _leases(self) -> T:
        return self._present([self._tenure.view(grant) for grant in self._tenure.grants])


class Campaign:
    """The rules of an election that do not depend on how the program waits."""

    def __init__(self) -> None:
        self._short_terms = 0
        self._lease: BaseLease | None = None
        self._begun = 0.0

    def begin_term(self, lease: BaseLease) -> None:
        self._lease, self._begun = lease, lease._grant.clock()

    def survives(self, error: BaseException) -> bool:
        """Report whether an error ends only the term, and not the election.

        Work can react to a loss with any error, so the state of the lease decides, and not the type of the error.
        """
        lease = self._lease
        if lease is None:  # the term has not begun
            return isinstance(error, LeaseLost)
        if lease._grant.inherited:
            return False
        if isinstance(error, LeaseLost) and lease._grant.is_subject_of(error):
            return True
        if lease.state is not State.LOST:
            return False
        lease._threads.warn(f"lead has failed after the loss of {lease.name} (token {lease.token}): {error!r}", error)
        return True

    def pause(self) -> float:
        """Return the pause before the next campaign, so that very short terms do not overload the cluster."""
        long_term = self._lease and self._lease._grant.clock() - self._begun >= MIN_TERM
        self._short_terms = 0 if long_term else self._short_terms + 1
        self._lease = None
        return backoff(self._short_terms)
