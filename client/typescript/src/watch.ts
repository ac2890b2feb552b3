// Follows the events of the cluster. The events of one log entry share an index, and a stream can
// resume only after an index. An entry is therefore delivered only when it is complete.

import { ATTEMPT_TIMEOUT_MS, REPORT_INTERVAL_MS } from "./cluster.js";
import { Compacted, Unavailable } from "./errors.js";
import type { Members } from "./members.js";
import { RESTORED } from "./pin.js";
import { get } from "./read.js";
import { count, type Fields, fields, parseJson, text } from "./response.js";
import type { Session } from "./session.js";
import { splitSlot } from "./slots.js";
import { at, backoff, now, onAbort, Scope, sleep, waitFor } from "./time.js";
import { describe, Failure } from "./transport.js";
import type { LeaseEvent, LeaseInfo } from "./types.js";

/** A node sends a heartbeat every second. */
const HEARTBEAT_TIMEOUT_MS = 3000;
/** A node without a leader may be cut off from the others, and never receive another event. */
const LEADER_TIMEOUT_MS = 5000;
/** These limits, in characters, are far above what a node sends. */
const MAX_LINE = 1 << 20;
const MAX_ENTRY = 16 << 20;

const CHANGES = "granted renewed released expired reclaimed revoked cooling reopened".split(" ");
const KINDS = [...CHANGES, "leader", "queued", "abandoned", "written", "refused"];

/** A Cursor is the position of a watch: the last complete entry, in the log of one life. */
export interface Cursor {
  index?: number | undefined;
  life?: string;
}

/** Yields each event after the cursor once and in order, through any outage. */
export async function* watch(
  session: Session,
  prefix: string,
  cursor: Cursor,
  signal: AbortSignal,
): AsyncGenerator<LeaseEvent, never> {
  const call = session.newEndlessCall(signal, `watch ${JSON.stringify(prefix)}`);
  call.anyNode = true;
  const { finder, pin } = session.cluster;
  let reportAt = now() + REPORT_INTERVAL_MS;
  for (let round = 0; ; round++) {
    using connection = new Scope([signal]);
    void session.track(waitFor(undefined, connection.signal)); // the client is in use
    const query = new URLSearchParams(prefix ? { prefix } : {});
    if (cursor.index !== undefined) query.set("since", String(cursor.index));
    const path = `/v1/events?${query.toString()}`;
    const stream = await session.cluster.retry(call, (server, attempt, expect) =>
      expect(openStream(session, server, path, connection.signal, attempt)),
    );
    if ((cursor.life ??= stream.life) !== stream.life) {
      throw new Compacted("compacted", RESTORED);
    }

    try {
      for await (const entry of readEntries(stream, cursor, finder.members)) {
        [round, reportAt] = [0, now() + REPORT_INTERVAL_MS];
        for (const event of entry) session.holdings.sawEvent(event);
        for (const event of entry) {
          signal.throwIfAborted();
          yield event;
        }
      }
    } catch (error) {
      signal.throwIfAborted();
      if (error instanceof Compacted) throw error;
      const reason = `${stream.server}: ${describe(error)}`;
      if (now() >= reportAt) call.onOutage?.(new Unavailable("unavailable", reason));
    }
    pin.memberAt.delete(stream.server);
    finder.avoid(stream.server);
    void finder.members.probeSpares();
    await sleep(backoff(round), signal);
  }
}

/** Yields the state of a lease, and again whenever its state, token or value has changed. */
export async function* observe(
  session: Session,
  name: string,
  signal: AbortSignal,
): AsyncGenerator<LeaseInfo, never> {
  const read = () => get(session, session.newEndlessCall(signal, `observe ${name}`), name);
  let last = "";
  const isNew = ({ state, token, value }: LeaseInfo) => {
    const previous = last;
    last = `${state} ${token} ${value}`;
    return last !== previous;
  };

  for (let round = 0; ; round++) {
    const { value: first, life } = await read();
    let { index } = first;
    if (isNew(first)) yield first;
    try {
      for await (const event of watch(session, name, { index, life }, signal)) {
        round = 0;
        if (!mayChange(event, name) || event.index <= index) continue;
        const { value: info } = await read(); // events do not contain the value
        index = info.index;
        if (isNew(info)) yield info;
      }
    } catch (error) {
      if (!(error instanceof Compacted)) throw error;
    }
    await sleep(backoff(round), signal);
  }
}

/** Reports whether an event may change a lease, whose state also depends on its slots. */
function mayChange(event: LeaseEvent, name: string): boolean {
  const subject = ("name" in event && event.name) || "";
  const changesSlot = splitSlot(subject).base === name && event.kind !== "renewed";
  return CHANGES.includes(event.kind) && (subject === name || changesSlot);
}

interface Stream {
  server: string;
  life: string;
  body: AsyncIterable<Uint8Array>;
  scope: Scope;
}

async function openStream(
  session: Session,
  server: string,
  path: string,
  signal: AbortSignal,
  attempt: AbortSignal,
): Promise<Stream> {
  const scope = new Scope([signal]); // outlives this function if it succeeds
  using opening = new Scope([attempt], now() + ATTEMPT_TIMEOUT_MS);
  const cancel = onAbort(opening.signal, () => scope.abort(opening.signal.reason));
  try {
    const { response, identity } = await session.cluster.open(server, { path }, scope.signal);
    return { server, life: identity.life, body: response.body, scope };
  } catch (error) {
    scope[Symbol.dispose]();
    if (error instanceof Failure) error.mayHaveArrived = false; // only a read
    throw error;
  } finally {
    cancel();
  }
}

/**
 * Yields the events of each complete entry, and an empty list for a heartbeat of a healthy node.
 * It advances the cursor, and throws when the stream is of no more use.
 */
async function* readEntries(
  stream: Stream,
  cursor: Cursor,
  members: Members,
): AsyncGenerator<LeaseEvent[], never> {
  const startTimer = () => at(now() + HEARTBEAT_TIMEOUT_MS, () => stream.scope.abort());
  let stopTimer = startTimer();
  let leaderSeenAt = now();
  let entry: Fields[] = [];
  let size = 0;
  try {
    for await (const { event, data } of readFrames(stream.body)) {
      const frame = fields(parseJson(data));
      const index = count(frame.index);
      let complete: Fields[] | undefined;

      if (event === "compacted") {
        throw new Compacted("compacted", text(frame.detail) || "the events are no longer kept");
      } else if (event === "heartbeat") {
        if (typeof frame.since !== "number") throw new Error("invalid heartbeat");
        if (entry.length === 0) cursor.index = Math.max(cursor.index ?? 0, count(frame.since));
        if (frame.leader) [leaderSeenAt, complete] = [now(), []];
        else void members.probeSpares();
        if (now() - leaderSeenAt > LEADER_TIMEOUT_MS) throw new Error("the node has no leader");
      } else if (!index) {
        if (KINDS.includes(event)) throw new Error("invalid event");
        continue; // an addition of a later version
      } else if (cursor.index === undefined || (entry[0] && entry[0].index !== index)) {
        throw new Error("an event arrived out of order");
      } else if (index > cursor.index) {
        size += data.length;
        if (size > MAX_ENTRY) throw new Error("an entry is too large");
        entry.push(frame);
        if (frame.more !== true) [cursor.index, complete, entry, size] = [index, entry, [], 0];
      }

      stopTimer(); // the time that the program takes is not the server's silence
      if (complete) yield complete.filter((each) => KINDS.includes(text(each.kind))).map(toEvent);
      stopTimer = startTimer();
    }
    throw new Error("the server has ended the stream");
  } catch (error) {
    throw stream.scope.signal.aborted ? new Error("no heartbeat in time") : error;
  } finally {
    stopTimer();
  }
}

function toEvent(frame: Fields): LeaseEvent {
  const camelCase = (key: string) =>
    key.replace(/_(.)/g, (_, first: string) => first.toUpperCase());
  const entries = Object.entries(frame).filter(([key]) => key !== "more");
  return Object.fromEntries(entries.map(([key, value]) => [camelCase(key), value])) as LeaseEvent;
}

/** Parses server-sent events: "name: value" lines, followed by an empty line. */
async function* readFrames(
  body: AsyncIterable<Uint8Array>,
): AsyncGenerator<{ event: string; data: string }> {
  const decoder = new TextDecoder();
  let [rest, event, data] = ["", "", ""];
  for await (const chunk of body) {
    const lines = (rest + decoder.decode(chunk, { stream: true })).split(/\r?\n/);
    rest = lines.pop() ?? "";
    for (const line of lines) {
      if (line.startsWith("event:")) event = line.slice("event:".length).trim();
      if (line.startsWith("data:")) data += line.slice("data:".length) + "\n";
      if (line !== "") continue;
      if (data) yield { event, data };
      [event, data] = ["", ""];
    }
    if (rest.length + data.length > MAX_LINE) throw new Error("an event is too large");
  }
}
