"""The types and the HTTP code that your client uses. Read this file, but do not change it."""

from __future__ import annotations

import contextlib
import http.client
import json
import socket
import threading
import time
from dataclasses import dataclass
from typing import Any, Literal
from urllib.parse import urlsplit

# The program may work under a lease that is held, and may finish its work while it is uncertain.
State = Literal["held", "uncertain", "lost", "released"]

# The README says when to report each kind.
ErrorKind = Literal["NotAcquired", "InvalidArgument", "LeaseLost", "Unavailable", "OutcomeUnknown", "LeaseholdError"]


class Error(Exception):
    """The error that acquire and release raise. NotAcquired also needs a code and a holder."""

    def __init__(self, kind: ErrorKind, message: str, code: str = "", holder: str = "") -> None:
        super().__init__(f"{kind}: {message}")
        self.kind = kind
        self.message = message
        self.code = code
        self.holder = holder


class NotSent(Exception):
    """No connection was made, so the request cannot have taken effect."""


class NoResponse(Exception):
    """The connection broke or the time ran out. The request may or may not have taken effect."""


@dataclass(frozen=True)
class Response:
    status: int
    location: str  # the URL in the Location header of a 307
    body: dict[str, Any]  # empty if the body is not a JSON object


def post(url: str, request: dict[str, Any], timeout: float) -> Response:
    """Sends one request to a URL such as http://127.0.0.1:8001/v1/acquire.

    Within timeout seconds, it returns a response with any status, or raises NotSent or NoResponse.
    It does not follow redirects and does not retry.
    """
    if timeout <= 0:
        raise NotSent("no time is left")
    parts = urlsplit(url)
    if parts.scheme != "http":
        raise NotSent(f"{url!r} is not an http:// URL")
    end = time.monotonic() + timeout
    connection = http.client.HTTPConnection(parts.netloc, timeout=timeout)
    try:
        connection.connect()
    except OSError as e:
        raise NotSent(f"connect to {parts.netloc}: {e}") from e
    # The socket's own timeout limits each read, but not their sum.
    timer = threading.Timer(end - time.monotonic(), _interrupt, [connection.sock])
    timer.daemon = True
    timer.start()
    try:
        connection.request("POST", parts.path, json.dumps(request).encode(), {"Content-Type": "application/json"})
        with connection.getresponse() as response:
            return Response(response.status, response.getheader("Location", ""), _decode(response.read(1 << 20)))
    except (OSError, http.client.HTTPException) as e:
        raise NoResponse(f"no response from {url}: {e}") from e
    finally:
        timer.cancel()
        connection.close()


def _interrupt(sock: socket.socket) -> None:
    with contextlib.suppress(OSError):  # the request may just have ended
        sock.shutdown(socket.SHUT_RDWR)


def _decode(body: bytes) -> dict[str, Any]:
    try:
        value = json.loads(body)
    except ValueError:
        return {}
    return value if isinstance(value, dict) else {}
