"""The errors of the client, and the table that maps a server's refusal to an error."""

from typing import Any, TypeVar

T = TypeVar("T")


class LeaseholdError(Exception):
    """The base of all errors. `code` is the server's error code, or empty if no server refused."""

    def __init__(self, message: str, *, code: str = "") -> None:
        super().__init__(message)
        self.code = code


class NotAcquired(LeaseholdError):
    """The lease is taken: `code` is "held", "cooling" or "wait_timeout".

    `holder` is the current holder, if there is one. `retry_after` is the number of seconds after
    which the lease may be free.
    """

    def __init__(self, message: str, *, code: str = "", holder: str = "", retry_after: float = 0) -> None:
        super().__init__(message, code=code)
        self.holder = holder
        self.retry_after = retry_after


class LeaseLost(LeaseholdError):
    """The grant of `name` with `token` has ended, so the work that it protected must stop."""

    def __init__(self, message: str, *, code: str = "", name: str = "", token: int = 0) -> None:
        super().__init__(message, code=code)
        self.name = name
        self.token = token


class Unavailable(LeaseholdError):
    """No server could serve the request. No attempt took effect, unless the error is an OutcomeUnknown too."""


class OutcomeUnknown(LeaseholdError):
    """A request was sent, and may or may not have taken effect.

    If it was sent before the client had reached its cluster, the error is an Unavailable too. To tell the two
    apart, handle OutcomeUnknown first.

    If an acquire has made a grant, the client releases that grant in the background or, if the outage lasts, in
    its next acquire of that name. `close` waits for that release for up to `timeout`.
    """


class OutcomeUnknownAndUnavailable(OutcomeUnknown, Unavailable):
    """Programs expect Unavailable if a new client finds no cluster, but its first request may have arrived."""


OutcomeUnknownAndUnavailable.__name__ = "OutcomeUnknown"  # which programs report; pickle uses __qualname__


class InvalidArgument(LeaseholdError, ValueError):
    """An argument or the configuration is invalid."""


class Denied(LeaseholdError):
    """The API key is missing, unknown or not sufficient."""


class Compacted(LeaseholdError):
    """The events to watch are no longer kept. List the leases, and watch from their index."""


class Cancelled(LeaseholdError):
    """The `cancel` event of a synchronous call was set."""


class Closed(LeaseholdError):
    """The client is closed."""

    def __init__(self, message: str = "the client is closed") -> None:
        super().__init__(message)


class Failure(Exception):
    """An attempt has produced no usable response. Another attempt may succeed, so the program never sees this."""


LOSS_CODES = ("lease_lost", "not_holder", "request_ended")


def refusal(status: int, problem: Any) -> LeaseholdError:
    """Return the error for a response in which a server has refused a request."""
    code = field(problem, "code", "")
    message = field(problem, "detail", code)
    if code in ("held", "cooling", "wait_timeout"):
        holder = field(problem.get("lease"), "holder", "")
        return NotAcquired(message, code=code, holder=holder, retry_after=field(problem, "retry_after_ms", 0) / 1000)
    if code in LOSS_CODES:
        name = field(problem.get("lease"), "name", "")
        return LeaseLost(message, code=code, name=name, token=field(problem, "token", 0))
    if code == "compacted":
        return Compacted(message, code=code)
    kind = {400: InvalidArgument, 401: Denied, 403: Denied, 413: InvalidArgument}.get(status, LeaseholdError)
    return kind(message, code=code)


def field(document: Any, name: str, default: T) -> T:
    """Return a field of a JSON object, or the default if the field is absent or has another type."""
    value = document.get(name) if isinstance(document, dict) else None
    if type(value) is not type(default) or (isinstance(value, int) and not 0 <= value < 2**64):
        return default
    return value
