"""Keeps files in a directory. You do not need to change this module."""

from __future__ import annotations

import contextlib
import os
import socket
import sys
import tempfile
import threading
from pathlib import Path
from types import FrameType


class Disk:
    def __init__(self, directory: str) -> None:
        self.directory = Path(directory)
        self.directory.mkdir(parents=True, exist_ok=True)

    def load(self, file: str) -> bytes | None:
        """Returns the content of a file, or None if there is no such file."""
        pause_point(f"before it loads {file}")
        try:
            return (self.directory / file).read_bytes()
        except FileNotFoundError:
            return None
        finally:
            pause_point(f"after it has loaded {file}")

    def save(self, file: str, content: bytes) -> None:
        """Replaces a file atomically and durably.

        A reader, even after a crash, finds either the old or the new content, and finds the new
        content once save has returned. Two calls are two separate steps, and the process can crash
        between them.

        While save runs, the directory also contains a temporary file whose name begins with ".unfinished-".
        """
        pause_point(f"before it saves {file}")
        descriptor, unfinished = tempfile.mkstemp(prefix=".unfinished-", dir=self.directory)
        try:
            with open(descriptor, "wb") as f:
                f.write(content)
                f.flush()
                os.fsync(descriptor)
            os.replace(unfinished, self.directory / file)
        except Exception:
            os.remove(unfinished)
            raise
        # The new name is durable only after the directory has been synced too.
        descriptor = os.open(self.directory, os.O_RDONLY)
        try:
            os.fsync(descriptor)
        finally:
            os.close(descriptor)
        pause_point(f"after it has saved {file}")

    def remove_unfinished(self) -> None:
        """Deletes the temporary files that a crash during save has left, also in subdirectories.

        main calls it before it creates the Store, when no save can be running.
        """
        for path in self.directory.rglob(".unfinished-*"):
            if path.is_file():
                path.unlink()


def pause_point(where: str) -> None:
    """Lets the check pause a request, as a slow disk could. Without the check, it does nothing."""
    with contextlib.suppress(KeyError, OSError, ValueError):
        host, port = Path(os.environ["PAUSE_FILE"]).read_text().split(":")
        with socket.create_connection((host, int(port))) as check:
            check.sendall(f"{where}\n".encode())
            check.recv(1)  # returns when the check disconnects


def pause_after_unlock(frame: FrameType, event: str, function: object) -> None:
    """Adds a pause point wherever store.py releases a lock. Python calls it around every function call."""
    if event == "c_return" and frame.f_globals.get("__name__") == "store":
        name = getattr(function, "__qualname__", "").lower()
        if name.endswith(("lock.release", "lock.__exit__")):
            pause_point("after it has released a lock")


def start_thread(*_: object) -> None:
    """Installs pause_after_unlock only for a request that may be paused, because it slows every call."""
    sys.setprofile(pause_after_unlock if os.path.exists(os.environ["PAUSE_FILE"]) else None)


if "PAUSE_FILE" in os.environ:
    threading.setprofile(start_thread)
