"""The grants of a client, and what the client knows about their end.

A refused renewal is not the only sign of a loss. A read, an event or the response to another acquire can
show it sooner. A name has at most one live grant, and a token is the log index of its grant, so every
sign says the same thing: the grants of this name have ended, up to some token. Two races are possible:

* The sign is older than the grant. Its token is then lower, and it has no effect.
* The sign overtakes the response that carries the grant. So each acquire in flight has a `Claim`, which
  remembers the sign with the highest token.

A lease and its slots exclude each other, so a grant of either kind also ends the older grants of the other
kind. In such a sign, the name `NAME~` stands for all slots.
"""

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

from .config import split_slot
from .errors import field
from .lease import RESTORED, End, Grant, State


def _kind(name: str) -> str:
    """Return `NAME~` for a slot, and the name itself for an exclusive lease."""
    base, slot = split_slot(name)
    return f"{base}~" if slot else name


class Claim:
    """What an acquire in flight has learned about its lease and each slot: up to which token grants have ended."""

    def __init__(self) -> None:
        self.ends: dict[str, tuple[int, End]] = {}

    def apply(self, grant: Grant) -> None:
        """End a new grant if a sign has overtaken it."""
        for name in (grant.name, _kind(grant.name)):
            if (known := self.ends.get(name)) and known[0] >= grant.token:
                grant.end(known[1])


class Holdings:
    """Only the loop thread changes this class."""

    def __init__(self) -> None:
        self.grants: dict[str, Grant] = {}  # by name; neither lost, nor is their release in flight
        self._kinds: dict[str, set[Grant]] = {}  # the same grants, by `_kind`
        self._claims: dict[str, set[Claim]] = {}

    def add(self, grant: Grant) -> None:
        self.grants[grant.name] = grant
        self._kinds.setdefault(_kind(grant.name), set()).add(grant)

    def forget(self, grant: Grant) -> None:
        if self.grants.get(grant.name) is grant:
            del self.grants[grant.name]
        if grants := self._kinds.get(kind := _kind(grant.name)):
            grants.discard(grant)
            if not grants:
                del self._kinds[kind]

    def names(self) -> set[str]:
        """Return the names that the client holds or is acquiring."""
        return self.grants.keys() | self._claims.keys()

    @contextmanager
    def claim(self, name: str) -> Iterator[Claim]:
        claims = self._claims.setdefault(name, set())
        claims.add(claim := Claim())
        try:
            yield claim
        finally:
            claims.remove(claim)
            if not claims:
                del self._claims[name]

    def end(self, name: str, token: int, end: End) -> None:
        """End the grants of a name, up to and including a token."""
        for claim in self._claims.get(name.partition("~")[0], ()):
            if token > claim.ends.get(name, (0,))[0]:
                claim.ends[name] = token, end
        for grant in [self.grants.get(name), *self._kinds.get(name, ())]:
            if grant and grant.token <= token:
                grant.end(end)

    def saw_grant(self, name: str, token: int) -> None:
        base, slot = split_slot(name)
        end = End(State.LOST, f"the lease was granted again, with token {token}", "lease_lost")
        for rival in (name, base if slot else f"{base}~"):
            self.end(rival, token - 1, end)

    def saw_vacancy(self, name: str, index: int) -> None:
        self.end(name, index, End(State.LOST, f"nobody held the lease at the log index {index}", "lease_lost"))

    def saw_lease(self, lease: Any, index: int) -> None:
        """Learn from a lease in a response, which shows the state at a log index."""
        name, state = field(lease, "name", ""), field(lease, "state", "")
        if state == "held":
            self.saw_grant(name, field(lease, "token", 0))
        elif state in ("free", "cooling", "shared"):
            self.saw_vacancy(name, index)
            if state != "shared":
                self.saw_vacancy(f"{name}~", index)

    def saw_event(self, kind: str, name: str, token: int, why: str) -> None:
        if kind in ("granted", "renewed"):
            self.saw_grant(name, token)
        elif kind in ("released", "expired", "revoked", "reclaimed"):
            self.end(name, token, End(State.LOST, why or f"its grant has ended ({kind})", "lease_lost"))

    def saw_restore(self) -> None:
        while self.grants:
            self.grants.popitem()[1].end(RESTORED)
        for claims in self._claims.values():  # the log indexes of the earlier life no longer mean anything
            for claim in claims:
                claim.ends.clear()
