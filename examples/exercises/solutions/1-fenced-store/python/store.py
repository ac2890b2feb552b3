"""A fenced store."""

from __future__ import annotations

import threading

from disk import Disk


class StaleToken(Exception):
    """Raised by Store.put to reject a write. It becomes the status 412."""


class Store:
    """Keeps each value in one file, after a line with the token that wrote it.

    One atomic save therefore changes both, and a restart needs no recovery.
    """

    def __init__(self, disk: Disk) -> None:
        self.disk = disk
        self.lock = threading.Lock()  # held from the check of a token to the end of its write

    def put(self, name: str, token: int, value: bytes) -> None:
        """Stores the value, or raises StaleToken and changes nothing."""
        with self.lock:
            content = self.disk.load(name) or b"0\n"
            highest = content.partition(b"\n")[0]
            if token < int(highest):
                raise StaleToken
            self.disk.save(name, b"%d\n" % token + value)

    def get(self, name: str) -> bytes | None:
        """Returns the value of the last accepted write. It needs no lock, because save is atomic."""
        content = self.disk.load(name)
        return None if content is None else content.partition(b"\n")[2]
