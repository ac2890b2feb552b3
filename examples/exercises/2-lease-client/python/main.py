"""Connects the client in client.py to the check, which sends it one JSON command per line.

docs/use/write-a-client.md defines the protocol. You do not need to read or change this file.
"""

from __future__ import annotations

import json
import os
import secrets
import sys
import threading
import traceback
from typing import Any, TextIO

from api import Error
from client import Client, Lease


class Driver:
    """Carries out one command at a time. The client may report a loss from any thread."""

    def __init__(self, out: TextIO) -> None:
        self.holder = "alice-" + secrets.token_hex(3)
        self.client: Client | None = None
        self.leases: dict[int, Lease] = {}
        self.lock = threading.Lock()  # guards out
        self.out = out

    def handle(self, command: dict[str, Any]) -> None:
        replied = threading.Event()
        try:
            reply = self.execute(command, replied)
        except Error as e:
            reply = {"type": "error", "error": e.kind, "message": e.message, "code": e.code, "holder": e.holder}
        self.write(command["id"], reply)
        replied.set()

    def execute(self, command: dict[str, Any], replied: threading.Event) -> dict[str, Any]:
        op, lease = command["op"], self.leases.get(command.get("of", 0))
        if op == "open":
            servers = os.environ["LEASEHOLD_SERVER"].split(",")
            self.client = Client(servers, self.holder, command.get("timeout_ms", 10_000) / 1000)
            return {"type": "ready"}
        if op == "acquire" and self.client is not None:

            def report(reason: str) -> None:
                replied.wait()  # a loss must not overtake the reply to its acquire
                self.write(command["id"], {"type": "lost", "message": str(reason)})

            def on_lost(reason: str) -> None:
                threading.Thread(target=report, args=(reason,), daemon=True).start()

            lease = self.client.acquire(command["name"], command["ttl_ms"] / 1000, on_lost)
            self.leases[command["id"]] = lease
            return {"type": "acquired", "token": lease.token, "holder": self.holder}
        if op == "state" and lease is not None:
            return {"type": "state", "state": lease.state()}
        if op == "release" and lease is not None:
            lease.release()
            return {"type": "done"}
        if op == "close":
            for lease in self.leases.values():
                lease.release()
            return {"type": "done"}
        raise Error("LeaseholdError", f"the driver cannot carry out the command {op!r}")

    def write(self, command_id: int, reply: dict[str, Any]) -> None:
        with self.lock:
            print(json.dumps({"id": command_id, **reply}), file=self.out, flush=True)


def crash(failure: threading.ExceptHookArgs) -> None:
    """Ends the program after an exception in any thread, which would otherwise go unnoticed."""
    traceback.print_exception(failure.exc_type, failure.exc_value, failure.exc_traceback)
    os._exit(1)


def main() -> None:
    driver = Driver(sys.stdout)
    sys.stdout = sys.stderr  # keeps the client's debugging output apart from the replies
    threading.excepthook = crash
    for line in sys.stdin:
        driver.handle(json.loads(line))


if __name__ == "__main__":
    main()
