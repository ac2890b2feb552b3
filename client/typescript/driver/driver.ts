// Connects the package to the conformance suite, whose protocol docs/use/write-a-client.md defines. It
// uses only the public interface, and still works when it is copied next to an installed package.

import { once } from "node:events";
import { createInterface } from "node:readline";
import { Client, type Lease, LeaseholdError, NotAcquired } from "leasehold";

interface Command {
  id: number;
  op: string;
  of: number;
  name: string;
  value?: string;
  prefix?: string;
  since?: number;
  ttl_ms?: number;
  wait_ms?: number;
  slots?: number;
  for_ms?: number;
  timeout_ms?: number;
  max_request_wait_ms?: number;
}

/** What later commands need to know about a command. */
interface Call {
  cancel: AbortController;
  lease?: Lease;
  finish?: () => void;
}

const calls = new Map<number, Call>();
let client: Client;

function reply(command: Command, type: string, fields: object = {}): void {
  console.log(JSON.stringify({ id: command.id, type, ...fields }));
}

function leaseOf(command: Command): Lease {
  const lease = calls.get(command.of)?.lease;
  if (!lease) throw new Error(`command ${command.of} has acquired no lease`);
  return lease;
}

async function aborted(signal: AbortSignal): Promise<void> {
  if (!signal.aborted) await once(signal, "abort");
}

async function run(command: Command, call: Call): Promise<void> {
  const { name, value, prefix, since, slots } = command;
  const { signal } = call.cancel;
  const options = { ttlMs: command.ttl_ms, waitMs: command.wait_ms, value, slots, signal };
  switch (command.op) {
    case "open":
      client = new Client({
        timeoutMs: command.timeout_ms,
        maxRequestWaitMs: command.max_request_wait_ms,
      });
      return reply(command, "ready", { slots: true, finds_leader: true });
    case "acquire": {
      const lease = (call.lease = await client.acquire(name, options));
      const { token, holder, generation } = lease;
      reply(command, "acquired", { token, holder, name: lease.name, generation });
      await aborted(lease.signal);
      const { message } = lease.signal.reason as Error;
      if (lease.state === "lost") reply(command, "lost", { message });
      return;
    }
    case "block":
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, command.for_ms ?? 0);
      return reply(command, "state", { state: leaseOf(command).state });
    case "state":
      return reply(command, "state", { state: leaseOf(command).state });
    case "release":
      await leaseOf(command).release();
      return reply(command, "done");
    case "set_value":
      await leaseOf(command).setValue(value ?? "");
      return reply(command, "done");
    case "close":
      await client.close();
      return reply(command, "done");
    case "cancel":
      return calls.get(command.of)?.cancel.abort();
    case "finish":
      return calls.get(command.of)?.finish?.();
    case "elect":
      await client.elect(name, options, async ({ token, holder }, stop) => {
        const finished = new Promise<void>((resolve) => (call.finish = resolve));
        reply(command, "elected", { token, holder });
        await aborted(stop);
        reply(command, "stopping");
        await finished;
      });
      return reply(command, "cancelled");
    case "observe":
      for await (const info of client.observe(name, { signal })) reply(command, "leader", info);
      return;
    case "watch":
      for await (const event of client.watch({ prefix, since, signal })) {
        const { index, kind } = event;
        reply(command, "event", { index, kind, name: "name" in event ? event.name : "" });
      }
      return;
    default:
      throw new Error(`unknown op ${command.op}`);
  }
}

for await (const line of createInterface({ input: process.stdin })) {
  const command = JSON.parse(line) as Command;
  const call = { cancel: new AbortController() };
  calls.set(command.id, call);
  run(command, call).catch((error: unknown) => {
    if (error === call.cancel.signal.reason) return reply(command, "cancelled");
    const known = error instanceof LeaseholdError ? error : undefined;
    reply(command, "error", {
      error: known?.name ?? "LeaseholdError",
      code: known?.code,
      holder: error instanceof NotAcquired ? error.holder : undefined,
      message: error instanceof Error ? error.message : String(error),
    });
  });
}
