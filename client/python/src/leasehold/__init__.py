"""A client for the leasehold lease server.

    with leasehold.Client() as client, client.lease("jobs/nightly", wait=60) as lease:
        lease.check()
        write(row, token=lease.token)

There is one implementation, in asyncio, which runs on a background thread. To learn how it works,
read the modules in this order:

    lease      the deadline and the states of a grant
    renewer    renewals
    holdings   the other ways in which the client learns of a loss
    acquire    acquiring, waiting in the queue, and cleaning up after a failure
    cluster    finding the leader, and retrying
    exchange   one request, and the choice of a cluster
    transport  HTTP connections; resolver has the DNS lookups
    watch      reads and events
    session    releasing, changing a value, and closing
    threads    the background threads; green adapts them to gevent and eventlet
    engine     calls from the program's threads, and fork; waiting has the caller's side
    tenure     blocks, and how long a lease is renewed; see also interrupt and decorator
    sync, aio  the two public interfaces; front has what they share

Only the names that this module exports are public.
"""

from .aio import AsyncClient, AsyncLease, AsyncStream
from .config import FOREVER, SHARED, AcquireOptions
from .errors import (
    Cancelled,
    Closed,
    Compacted,
    Denied,
    InvalidArgument,
    LeaseholdError,
    LeaseLost,
    NotAcquired,
    OutcomeUnknown,
    Unavailable,
)
from .lease import State
from .sync import Client, Lease, Stream
from .watch import Event, LeaseInfo

__all__ = [
    "FOREVER",
    "SHARED",
    "AcquireOptions",
    "AsyncClient",
    "AsyncLease",
    "AsyncStream",
    "Cancelled",
    "Client",
    "Closed",
    "Compacted",
    "Denied",
    "Event",
    "InvalidArgument",
    "Lease",
    "LeaseInfo",
    "LeaseLost",
    "LeaseholdError",
    "NotAcquired",
    "OutcomeUnknown",
    "State",
    "Stream",
    "Unavailable",
]
