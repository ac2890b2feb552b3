"""A lease client. All times are in seconds, and all moments come from time.monotonic."""

from __future__ import annotations

import threading
import time
import uuid
from collections.abc import Callable
from typing import Any

import api

RETRY_PAUSE = 0.05  # keeps a client from flooding a cluster that is electing a leader


class Client:
    """Acquires leases from one cluster."""

    def __init__(self, servers: list[str], holder: str, timeout: float) -> None:
        self.servers = servers  # the nodes, as host:port
        self.holder = holder  # the name under which this client holds leases
        self.timeout = timeout  # limits an acquire or a release with all its retries
        self.first = 0  # index of the server at which the last call succeeded

    def acquire(self, name: str, ttl: float, on_lost: Callable[[str], None]) -> Lease:
        """Acquires a lease and keeps renewing it in the background, or raises api.Error.

        If the lease is lost later, the client calls on_lost once, with the reason.
        """
        request = {"name": name, "holder": self.holder, "ttl_ms": round(ttl * 1000), "request_id": uuid.uuid4().hex}
        # A retry may return the grant that the first attempt made, so the TTL counts from here.
        start = time.monotonic()
        grant, _ = self.call("acquire", request, ttl, start + self.timeout)
        lease = Lease(self, name, grant["token"], ttl, start)
        threading.Thread(target=lease.keep_alive, args=(on_lost,), daemon=True).start()
        return lease

    def call(self, op: str, request: dict[str, Any], ttl: float, deadline: float) -> tuple[dict[str, Any], float]:
        """Sends a request to one node after another, until it succeeds, is refused, or the deadline passes.

        Returns the body of the response, and the time before the successful attempt was sent.
        """
        kind: api.ErrorKind = "Unavailable"
        problem = "no time was left for an attempt"
        i = self.first
        while time.monotonic() < deadline:
            # A paused node never responds, so one attempt must leave time for others.
            sent = time.monotonic()
            timeout = min(ttl / 4, 2.0, deadline - sent)
            try:
                response = api.post(f"http://{self.servers[i]}/v1/{op}", request, timeout)
                if response.status == 307:
                    response = api.post(response.location, request, sent + timeout - time.monotonic())
            except api.NotSent as e:
                problem = str(e)
            except api.NoResponse as e:
                kind, problem = "OutcomeUnknown", str(e)  # no later attempt can rule out that this one took effect
            else:
                if response.status == 200 and fits(op, request, response.body):
                    self.first = i
                    return response.body, sent
                raise_if_refused(response)
                if response.status not in (307, 503):
                    kind = "OutcomeUnknown"
                problem = f"unusable response with status {response.status} {response.body.get('detail', '')}"
            i = (i + 1) % len(self.servers)
            sleep_until(min(time.monotonic() + RETRY_PAUSE, deadline))
        raise api.Error(kind, f"{op} ran out of time: {problem}")


class Lease:
    """One grant of a lease.

        held <-> uncertain -> lost     by the clock; a confirmed renewal leads back to held
        held, uncertain -> lost        by a refused renewal
        held, uncertain -> released    by release

    The renewal thread races with the clock and with release. Every change first computes the state
    under the lock, and none leaves lost or released, so the first end is final.
    """

    def __init__(self, client: Client, name: str, token: int, ttl: float, start: float) -> None:
        self.token = token
        self.client = client
        self.ttl = ttl
        self.request = {"name": name, "holder": client.holder, "token": token}
        self.lock = threading.RLock()  # guards the attributes below
        self.start = start  # a moment before the server last started the TTL; only keep_alive changes it
        self.ended: api.State | None = None  # "lost" or "released"

    def deadline(self) -> float:
        """Leaves a margin, because the server's clock may run faster than the client's."""
        return self.start + 0.95 * self.ttl

    def state(self) -> api.State:
        """Returns what the program may assume about the lease now. It sends no request."""
        with self.lock:
            now = time.monotonic()  # no timer is reliable: the process may just have been paused
            if self.ended is None and now >= self.deadline():
                self.ended = "lost"
            if self.ended is not None:
                return self.ended
            return "held" if now < self.start + self.ttl / 2 else "uncertain"

    def release(self) -> None:
        """Stops the renewals and gives the lease back, or raises api.Error."""
        self.end("released")  # first, because a rival may get the lease before the response arrives
        try:
            self.client.call("release", self.request, self.ttl, time.monotonic() + self.client.timeout)
        except api.Error as e:
            if e.kind != "LeaseLost":  # which means that the grant has already ended
                raise

    def keep_alive(self, on_lost: Callable[[str], None]) -> None:
        """Renews the lease until it has ended, and reports a loss."""
        reason = "no renewal was confirmed before the deadline"
        while True:
            sleep_until(self.start + self.ttl / 3)
            if self.has_ended():
                break
            try:
                _, sent = self.client.call("renew", self.request, self.ttl, self.deadline())
            except api.Error as e:  # the renewal was refused, or the deadline has passed
                reason = e.message
                break
            with self.lock:
                if not self.has_ended():  # a confirmation that comes after the deadline has no effect
                    self.start = sent
        self.end("lost")
        if self.state() == "lost":
            on_lost(reason)

    def has_ended(self) -> bool:
        return self.state() in ("lost", "released")

    def end(self, final: api.State) -> None:
        with self.lock:
            if not self.has_ended():
                self.ended = final


def fits(op: str, request: dict[str, Any], body: dict[str, Any]) -> bool:
    """Reports whether a 200 is the response to this request, and not a page from another server."""
    echoed = {"acquire": ["name", "holder"], "renew": ["name", "holder", "token"], "release": ["name", "token"]}
    token = body.get("token")
    return isinstance(token, int) and token > 0 and all(body.get(field) == request[field] for field in echoed[op])


def raise_if_refused(response: api.Response) -> None:
    body = response.body
    detail = body.get("detail", "")
    if response.status == 400:
        raise api.Error("InvalidArgument", detail)
    if response.status == 409:
        raise api.Error("NotAcquired", detail, body.get("code", ""), body.get("lease", {}).get("holder", ""))
    if response.status == 410:
        raise api.Error("LeaseLost", detail)


def sleep_until(moment: float) -> None:
    time.sleep(max(0.0, moment - time.monotonic()))
