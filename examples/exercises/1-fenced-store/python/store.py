"""The part of the fenced store that you write."""

from __future__ import annotations

from disk import Disk


class StaleToken(Exception):
    """Raised by Store.put to reject a write. It becomes the status 412."""


class Store:
    """Keeps named values. Its methods are called concurrently, from several threads."""

    def __init__(self, disk: Disk) -> None:
        """Is called once when the program starts. The disk may contain the files of an earlier run."""
        self.disk = disk
        # TODO: Add the fields that you need.

    def put(self, name: str, token: int, value: bytes) -> None:
        """Stores the value, or raises StaleToken and changes nothing."""
        # TODO: This store accepts every write. Make it follow the rules in ../README.md.
        self.disk.save(name, value)

    def get(self, name: str) -> bytes | None:
        """Returns the value of the last accepted write, or None if there was none."""
        return self.disk.load(name)
