"""Connects leasehold.Client to the conformance suite. docs/use/write-a-client.md defines the protocol."""

import json
import os
import sys
import threading
import time
from typing import Any

import leasehold

output = threading.Lock()


class Command:
    """A command, and what later commands need to know about it. Each command runs on a thread of its own."""

    lease: leasehold.Lease

    def __init__(self, client: leasehold.Client, fields: dict[str, Any]) -> None:
        self.client = client
        self.fields = fields
        self.cancel = threading.Event()
        self.finish = threading.Semaphore(0)
        self.stream: leasehold.Stream[Any] | None = None

    def reply(self, kind: str, /, **fields: object) -> None:
        line = json.dumps({"id": self.fields["id"], "type": kind, **fields}) + "\n"
        with output:  # sys.stdout is not safe for daemon threads while the program exits
            os.write(1, line.encode())

    def seconds(self, name: str) -> float:
        return float(self.fields.get(name, 0)) / 1000

    def run(self, of: "Command") -> None:
        try:
            self.carry_out(of)
        except leasehold.Cancelled:
            self.reply("cancelled")
        except leasehold.LeaseholdError as error:
            name = "LeaseholdError" if isinstance(error, leasehold.Closed) else type(error).__name__
            self.reply("error", error=name, message=str(error), code=error.code, holder=getattr(error, "holder", ""))

    def carry_out(self, of: "Command") -> None:
        client, name, value = self.client, self.fields.get("name", ""), self.fields.get("value", "")
        match self.fields["op"]:
            case "open":
                self.reply("ready", renews_while_blocked=True, slots=True, finds_leader=True)
            case "acquire":
                ttl, wait, slots = self.seconds("ttl_ms"), self.seconds("wait_ms"), self.fields.get("slots", 0)
                lease = self.lease = client.acquire(name, ttl=ttl, wait=wait, slots=slots, cancel=self.cancel)
                self.reply(
                    "acquired", token=lease.token, holder=lease.holder, name=lease.name, generation=lease.generation
                )
                lease.on_lost(lambda error: self.reply("lost", message=str(error)))
            case "state" | "block":
                time.sleep(self.seconds("for_ms"))
                self.reply("state", state=of.lease.state)
            case "release":
                of.lease.release()
                self.reply("done")
            case "set_value":
                of.lease.set_value(value)
                self.reply("done")
            case "close":
                client.close()
                self.reply("done")
            case "cancel":
                of.cancel.set()
                if of.stream:
                    of.stream.close()
            case "finish":
                of.finish.release()
            case "elect":
                client.elect(name, self.lead, ttl=self.seconds("ttl_ms"), value=value, cancel=self.cancel)
                self.reply("cancelled")
            case "observe":
                for info in self.follow(client.observe(name)):
                    self.reply("leader", token=info.token, holder=info.holder, value=info.value)
                self.reply("cancelled")
            case "watch":
                for event in self.follow(client.watch(self.fields.get("prefix", ""), self.fields.get("since", 0))):
                    self.reply("event", index=event.index, kind=event.kind, name=event.name)
                self.reply("cancelled")
            case op:
                raise leasehold.LeaseholdError(f"unknown op {op!r}")

    def follow(self, stream: leasehold.Stream[Any]) -> leasehold.Stream[Any]:
        self.stream = stream
        if self.cancel.is_set():  # the cancellation came before the stream existed
            stream.close()
        return stream

    def lead(self, lease: leasehold.Lease) -> None:
        self.reply("elected", token=lease.token, holder=lease.holder)
        lease.wait_lost(cancel=self.cancel)
        self.reply("stopping")
        self.finish.acquire()


def main() -> None:
    commands: dict[int, Command] = {}
    for line in sys.stdin:
        fields = json.loads(line)
        if fields["op"] == "open":
            client = leasehold.Client(
                timeout=fields.get("timeout_ms", 10_000) / 1000,
                max_request_wait=fields.get("max_request_wait_ms", 600_000) / 1000,
            )
        command = commands[fields["id"]] = Command(client, fields)
        of = commands.get(fields.get("of"), command)
        if fields["op"] == "block":
            command.run(of)
        else:
            threading.Thread(target=command.run, args=[of], daemon=True).start()


if __name__ == "__main__":
    main()
