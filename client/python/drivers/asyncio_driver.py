"""Connects leasehold.AsyncClient to the conformance suite. docs/use/write-a-client.md defines the protocol."""

import asyncio
import json
import sys
import time
from typing import Any

import leasehold


class Command:
    """A command, and what later commands need to know about it. Each command runs in a task of its own."""

    lease: leasehold.AsyncLease

    def __init__(self, client: leasehold.AsyncClient, fields: dict[str, Any], of: "Command | None") -> None:
        self.client = client
        self.fields = fields
        self.finish = asyncio.Semaphore(0)
        self.task = asyncio.create_task(self.run(of or self))

    def reply(self, kind: str, /, **fields: object) -> None:
        print(json.dumps({"id": self.fields["id"], "type": kind, **fields}), flush=True)

    def seconds(self, name: str) -> float:
        return float(self.fields.get(name, 0)) / 1000

    async def run(self, of: "Command") -> None:
        try:
            await self.carry_out(of)
        except asyncio.CancelledError:
            self.reply("cancelled")
            raise
        except leasehold.LeaseholdError as error:
            name = "LeaseholdError" if isinstance(error, leasehold.Closed) else type(error).__name__
            self.reply("error", error=name, message=str(error), code=error.code, holder=getattr(error, "holder", ""))

    async def carry_out(self, of: "Command") -> None:
        client, name, value = self.client, self.fields.get("name", ""), self.fields.get("value", "")
        match self.fields["op"]:
            case "open":
                self.reply("ready", renews_while_blocked=True, slots=True, finds_leader=True)
            case "acquire":
                ttl, wait, slots = self.seconds("ttl_ms"), self.seconds("wait_ms"), self.fields.get("slots", 0)
                lease = self.lease = await client.acquire(name, ttl=ttl, wait=wait, slots=slots)
                self.reply(
                    "acquired", token=lease.token, holder=lease.holder, name=lease.name, generation=lease.generation
                )
                lease.on_lost(lambda error: self.reply("lost", message=str(error)))
            case "state" | "block":
                time.sleep(self.seconds("for_ms"))  # noqa: ASYNC251 (blocking the loop is the purpose)
                self.reply("state", state=of.lease.state)
            case "release":
                await of.lease.release()
                self.reply("done")
            case "set_value":
                await of.lease.set_value(value)
                self.reply("done")
            case "close":
                await client.close()
                self.reply("done")
            case "cancel":
                of.task.cancel()
            case "finish":
                of.finish.release()
            case "elect":
                await client.elect(name, self.lead, ttl=self.seconds("ttl_ms"), value=value)
            case "observe":
                async with client.observe(name) as changes:
                    async for info in changes:
                        self.reply("leader", token=info.token, holder=info.holder, value=info.value)
            case "watch":
                async with client.watch(self.fields.get("prefix", ""), self.fields.get("since", 0)) as events:
                    async for event in events:
                        self.reply("event", index=event.index, kind=event.kind, name=event.name)
            case op:
                raise leasehold.LeaseholdError(f"unknown op {op!r}")

    async def lead(self, lease: leasehold.AsyncLease) -> None:
        self.reply("elected", token=lease.token, holder=lease.holder)
        try:
            await asyncio.Event().wait()
        finally:
            self.reply("stopping")
            await self.finish.acquire()


async def main() -> None:
    commands: dict[int, Command] = {}
    while line := await asyncio.to_thread(sys.stdin.readline):
        fields = json.loads(line)
        if fields["op"] == "open":
            client = leasehold.AsyncClient(
                timeout=fields.get("timeout_ms", 10_000) / 1000,
                max_request_wait=fields.get("max_request_wait_ms", 600_000) / 1000,
            )
        commands[fields["id"]] = Command(client, fields, commands.get(fields.get("of")))
    for command in commands.values():
        command.finish.release()  # asyncio.run cancels the remaining tasks, and waits for their work to end


if __name__ == "__main__":
    asyncio.run(main())
