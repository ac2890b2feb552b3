"""Validation of the configuration and of arguments, so that mistakes fail before anything is sent."""

import functools
import inspect
import ipaddress
import math
import os
import re
import ssl
import threading
from collections.abc import Iterable
from dataclasses import dataclass, field
from datetime import timedelta
from typing import Any, Final, TypedDict
from urllib.parse import urlsplit

from .errors import InvalidArgument

FOREVER: Final = math.inf
"""A wait without limit. It continues through outages and while the queue is full."""
SHARED = 1024
"""The value of `slots` for a reader. A writer passes no `slots`."""

DEFAULT_SERVERS = "127.0.0.1:8001,127.0.0.1:8002,127.0.0.1:8003"
DEFAULT_PORTS = {"http": 80, "https": 443}
MAX_SECONDS = 10 * 365 * 24 * 3600

Duration = float | timedelta


class AcquireOptions(TypedDict, total=False):
    """The keyword arguments of every call that acquires a lease. Times are seconds or `timedelta`."""

    ttl: Duration
    """How long the grant lasts if this process stops renewing it. The default is 10 s."""
    wait: Duration
    """How long to wait in the queue, or `FOREVER`. The default is not to wait."""
    value: str
    """Text of at most 4,096 bytes that is published with the lease, such as an address."""
    lock_delay: Duration
    """How long nobody gets the lease after this grant has expired or was revoked."""
    reclaim: bool
    """Replace a live grant of the same holder. This is for a restarted process with a fixed `holder`.

    Each call reclaims at most once, so `elect` does not reclaim again in later rounds.
    """
    slots: int
    """Acquire one of this many slots, so that up to this many clients hold the lease at a time.

    A reader uses `SHARED`. A call without `slots` is granted only when no slot is in use. The lease has the
    name of its slot, such as "db~2", and `reclaim` replaces the holder's lowest slot.
    """


class Options:
    """Validated `AcquireOptions`."""

    def __init__(
        self,
        *,
        ttl: Duration = 10,
        wait: Duration = 0,
        value: str = "",
        lock_delay: Duration = 0,
        reclaim: bool = False,
        slots: int = 0,
        **unknown: object,
    ) -> None:
        if unknown:
            known = ", ".join(AcquireOptions.__annotations__)
            raise TypeError(f"unknown option {next(iter(unknown))!r}: the options of a lease are {known}")
        self.ttl_ms = millis(seconds("ttl", ttl, least=0.025))  # the margin would consume a shorter TTL
        self.wait = FOREVER if wait == FOREVER else seconds("wait", wait)
        self.value = text("value", value, 4096)
        self.lock_delay_ms = millis(seconds("lock_delay", lock_delay))
        if not isinstance(reclaim, bool):
            raise InvalidArgument(f"reclaim must be True or False, not {type(reclaim).__name__}")
        self.reclaim = reclaim
        if type(slots) is not int or not 0 <= slots <= SHARED:
            raise InvalidArgument(f"slots must be a whole number from 1 to {SHARED}, not {slots!r}")
        self.slots = slots


@dataclass(frozen=True)
class Config:
    """The validated arguments of a client."""

    servers: tuple[str, ...]  # base URLs
    cluster_id: str  # the only cluster that the client may use, or empty
    holder: str | None
    key: str = field(repr=False)
    tls: ssl.SSLContext
    timeout: float
    max_request_wait: float


def configure(
    servers: str | Iterable[str] | None = None,
    holder: str | None = None,
    key: str | None = None,
    ca: str | os.PathLike[str] | None = None,
    ssl_context: ssl.SSLContext | None = None,
    timeout: Duration = 10,
    max_request_wait: Duration = 600,
) -> Config:
    """Validate the arguments of a client, and take the missing arguments from the environment."""
    if ssl_context is not None and (ca is not None or not isinstance(ssl_context, ssl.SSLContext)):
        raise InvalidArgument("ssl_context must be an ssl.SSLContext, and cannot be combined with ca")
    if ssl_context is None and ca is None:
        ca = os.environ.get("LEASEHOLD_CA") or None
    cluster_id = ""
    if servers is None:
        servers = os.environ.get("LEASEHOLD_SERVER") or _default_servers()
        cluster_id = _variable("LEASEHOLD_CLUSTER_ID")
    key = _key(os.environ.get("LEASEHOLD_KEY", "") if key is None else key)
    urls = _server_urls(servers, has_ca=ca is not None or ssl_context is not None, has_key=key != "")
    if holder is not None and not (text("holder", holder, 255) and holder.isprintable()):
        raise InvalidArgument("holder must be printable text, and must not be empty")
    return Config(
        servers=urls,
        cluster_id=cluster_id,
        holder=holder,
        key=key,
        tls=ssl_context or _tls_context(ca, urls),
        timeout=seconds("timeout", timeout, least=0.001),
        max_request_wait=seconds("max_request_wait", max_request_wait, least=4, most=600),
    )


def _variable(name: str) -> str:
    return os.environ.get(name, "").removeprefix("\ufeff").strip()


def _default_servers() -> str:
    if _variable("LEASEHOLD_BASE_PORT") not in ("", "8000"):
        raise InvalidArgument(
            "LEASEHOLD_BASE_PORT is not 8000, so the default servers may belong to another cluster; "
            "set LEASEHOLD_SERVER to the nodes of your cluster"
        )
    return DEFAULT_SERVERS


_SERVER = re.compile(r"(?:(https?)://)?(\[[0-9a-f:.]+\]|[\w.-]+)(?::([0-9]{1,5}))?/?", re.ASCII)


def _server_urls(servers: str | Iterable[str], *, has_ca: bool, has_key: bool) -> tuple[str, ...]:
    items = list(servers) if isinstance(servers, Iterable) and not isinstance(servers, str) else [servers]
    if not items or not all(isinstance(item, str) for item in items):
        raise InvalidArgument("servers must be a string or a list of strings, and must not be empty")
    urls = []
    for address in ",".join(items).split(","):
        url = parse_server(address.strip(), "https" if has_ca else "http")
        if url is None:
            shown = _redacted(re.sub(r"(?s)^.*@|[?#].*", "", address))  # never show a password
            raise InvalidArgument(f"invalid server {shown!r}: use host:port, http://host:port or https://host:port")
        if has_key and url.startswith("http:") and not _is_loopback(url):
            problem = f"the API key would be sent to {url.removeprefix('http://')} without TLS"
            if has_ca:
                raise InvalidArgument(
                    f"{problem}; if that server has no TLS, use no key and no CA (LEASEHOLD_KEY, LEASEHOLD_CA), "
                    "and otherwise remove http:// before each address"
                )
            if "://" not in address:
                raise InvalidArgument(
                    f"{problem}; use no key (LEASEHOLD_KEY) if that server needs none, set ca or LEASEHOLD_CA if it "
                    "has TLS, or write http:// before each address to send the key unencrypted"
                )
        urls.append(url)
    return tuple(dict.fromkeys(urls))


def _is_loopback(url: str) -> bool:
    host = urlsplit(url).hostname or ""
    try:
        return ipaddress.ip_address(host).is_loopback
    except ValueError:
        return host == "localhost"


def _redacted(message: str) -> str:
    """Hide the random part of an API key that was given in the place of another argument."""
    return re.sub(r"\.[A-Z2-7]{26,}\b", ".[redacted]", message)


def parse_server(address: str, default_scheme: str = "http") -> str | None:
    """Return the base URL for an address, or None if the address is invalid."""
    match = _SERVER.fullmatch(address.lower())
    if not match or not (match[1] or match[3]) or not 0 < int(match[3] or 1) < 65536:
        return None
    scheme, host = match[1] or default_scheme, match[2]
    try:
        if host.startswith("["):
            ipaddress.IPv6Address(host[1:-1])
        elif re.fullmatch(r"\d+(\.\d+){3}", host):
            ipaddress.IPv4Address(host)
    except ValueError:
        return None
    port = int(match[3] or DEFAULT_PORTS[scheme])
    return f"{scheme}://{host}" if port == DEFAULT_PORTS[scheme] else f"{scheme}://{host}:{port}"


def _key(key: str) -> str:
    if isinstance(key, str):
        key = key.removeprefix("\ufeff").strip()  # the key may be the contents of a file
        if re.fullmatch(r"[!-~]*", key):
            return key
    raise InvalidArgument("the API key must be a string of printable ASCII characters without spaces")


def _tls_context(ca: str | os.PathLike[str] | None, urls: tuple[str, ...]) -> ssl.SSLContext:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    if ca is not None:
        try:
            context.load_verify_locations(ca)
        except (OSError, TypeError, ValueError) as error:
            raise InvalidArgument(_redacted(f"cannot read the CA certificate {ca!r}: {error}")) from None
    elif any(url.startswith("https:") for url in urls):
        context.load_default_certs()
    return context


def seconds(what: str, value: Duration, least: float = 0, most: float = MAX_SECONDS) -> float:
    """Validate a duration, and return it in seconds."""
    number = value.total_seconds() if isinstance(value, timedelta) else value
    if isinstance(number, bool) or not isinstance(number, int | float):
        raise InvalidArgument(f"{what} must be a number of seconds or a timedelta, not {type(value).__name__}")
    if not least <= number <= most:  # NaN fails every comparison
        raise InvalidArgument(f"{what} must be from {least} to {most} seconds, not {number}")
    return float(number)


def millis(duration: float) -> int:
    """Round seconds up to whole milliseconds, ignoring the error of floating-point arithmetic."""
    return math.ceil(round(duration * 1000, 3))


def text(what: str, value: str, max_bytes: int) -> str:
    """Validate text that is sent to a server."""
    if not isinstance(value, str):
        raise InvalidArgument(f"{what} must be a string, not {type(value).__name__}")
    try:
        size = len(value.encode())
    except UnicodeEncodeError:
        raise InvalidArgument(f"{what} is not valid Unicode: it contains a lone surrogate") from None
    if size > max_bytes:
        raise InvalidArgument(f"{what} has {size} bytes, but may have at most {max_bytes}")
    return value


def lease_name(name: str) -> str:
    """Validate the name of a lease. A valid name can be part of a URL without escaping."""
    for segment in text("name", name, 255).split("/"):
        if segment in (".", "..") or not re.fullmatch(r"[A-Za-z0-9._:@=+-]+", segment):
            raise InvalidArgument(
                f"invalid name {name!r}: use segments of A-Z a-z 0-9 . _ : @ = + - that are joined by single "
                "slashes, and no segment . or .."
            )
    return name


def split_slot(name: str) -> tuple[str, int]:
    """Return the lease and the number of a slot. For any other name, return that name and 0."""
    match = re.fullmatch(r"(.+)~([1-9][0-9]{0,3})", name)
    return (match[1], int(match[2])) if match and int(match[2]) <= SHARED else (name, 0)


def lease_or_slot(name: str) -> str:
    """Validate the name of a lease or of a slot."""
    lease_name(split_slot(text("name", name, 255))[0])
    return name


def lease_names(names: Iterable[str]) -> list[str]:
    """Validate the names for `lease_all`."""
    if isinstance(names, str) or not isinstance(names, Iterable) or not (valid := list(map(lease_name, names))):
        raise InvalidArgument("names must be a list of at least one name")
    return valid


def log_index(since: int | None) -> int | None:
    """Validate the start of a watch."""
    if since is not None and (type(since) is not int or not 0 <= since < 2**64):
        raise InvalidArgument(f"since must be a log index or None, not {since!r}")
    return since


def event(cancel: threading.Event | None) -> threading.Event | None:
    """Validate the `cancel` argument of a synchronous call."""
    if cancel is not None and not hasattr(cancel, "is_set"):
        raise InvalidArgument(f"cancel must be a threading.Event, not {type(cancel).__name__}")
    return cancel


def function(what: str, value: Any, *kinds: str) -> None:
    """Validate a callback, which must be an ordinary function or have one of the other kinds."""
    if not callable(value):
        raise InvalidArgument(f"{what} must be a function, not {type(value).__name__}")
    if (kind := body_kind(value)) not in ("function", *kinds):
        raise InvalidArgument(f"{what} must not be a {kind}, because its body would never run")


def body_kind(value: Any) -> str:
    """Return the kind of a function, of a method, of a partial or of an object with `__call__`."""
    while isinstance(value, functools.partial):
        value = value.func
    for candidate in (value, type(value).__call__):
        if inspect.iscoroutinefunction(candidate):
            return "coroutine function"
        if inspect.isgeneratorfunction(candidate):
            return "generator function"
        if inspect.isasyncgenfunction(candidate):
            return "generator function for asyncio"
    return "function"
