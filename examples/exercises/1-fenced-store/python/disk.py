"""Keeps files in a directory. You do not need to change this module."""

from __future__ import annotations

import os
import tempfile
from pathlib import Path


class Disk:
    def __init__(self, directory: str) -> None:
        self.directory = Path(directory)
        self.directory.mkdir(parents=True, exist_ok=True)

    def load(self, file: str) -> bytes | None:
        """Returns the content of a file, or None if there is no such file."""
        try:
            return (self.directory / file).read_bytes()
        except FileNotFoundError:
            return None

    def save(self, file: str, content: bytes) -> None:
        """Replaces a file atomically and durably.

        A reader, even after a crash, finds either the old or the new content, and finds the new
        content once save has returned. Two calls are two separate steps, and the process can crash
        between them.
        """
        descriptor, unfinished = tempfile.mkstemp(prefix=".unfinished-", dir=self.directory)
        with open(descriptor, "wb") as f:
            f.write(content)
            f.flush()
            os.fsync(descriptor)
        os.replace(unfinished, self.directory / file)
        # The new name is durable only after the directory has been synced too.
        descriptor = os.open(self.directory, os.O_RDONLY)
        try:
            os.fsync(descriptor)
        finally:
            os.close(descriptor)
