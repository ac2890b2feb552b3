"""This is the file that you write. ../README.md has the rules, and api.py has post and the types.

All times are in seconds.
"""

from __future__ import annotations

from collections.abc import Callable

import api


class Client:
    """Acquires leases from one cluster."""

    def __init__(self, servers: list[str], holder: str, timeout: float) -> None:
        self.servers = servers  # the nodes, as host:port
        self.holder = holder  # the name under which this client holds leases
        self.timeout = timeout  # limits an acquire or a release with all its retries

    def acquire(self, name: str, ttl: float, on_lost: Callable[[str], None]) -> Lease:
        """Acquires a lease and keeps renewing it in the background, or raises api.Error.

        If the lease is lost later, the client calls on_lost once, with the reason.
        """
        # TODO (stage acquire): send the acquire with api.post, follow a redirect, and report a refusal.
        # TODO (stage renew): start a daemon thread that renews the lease, and that calls on_lost after a 410.
        # TODO (stage safety): give the lease a deadline, and call on_lost when the deadline passes.
        # TODO (stage failover): retry all three calls at the other nodes.
        raise api.Error("LeaseholdError", "acquire is not written yet")


class Lease:
    """One grant of a lease.

    The program calls its methods while your renewal thread runs, so guard the attributes that
    change with a lock.
    """

    def __init__(self, token: int) -> None:
        self.token = token
        # TODO: add the parameters and attributes that you need.

    def state(self) -> api.State:
        """Returns what the program may assume about the lease now. It sends no request."""
        # TODO (stage acquire): return "released" after release.
        # TODO (stage renew): return "lost" after a 410.
        # TODO (stage safety): compute "held", "uncertain" and "lost" from the clock.
        return "held"

    def release(self) -> None:
        """Stops the renewals and gives the lease back, or raises api.Error.

        The program may call it twice, or after a loss.
        """
        # TODO (stage acquire): send the release.
        raise api.Error("LeaseholdError", "release is not written yet")
