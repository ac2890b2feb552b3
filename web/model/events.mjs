// Decodes the stream of GET /v1/events, and keeps a bounded number of recent events.

/** @import { LeaseEvent } from './wire.mjs' */

/**
 * An event as the browser received it. `arrivedAt` is on the browser's monotonic clock. An event is
 * `late` if it was committed before its connection was opened, so it is older than its arrival.
 * `seq` counts the received events, and so orders the events of one entry.
 * @typedef {LeaseEvent & {arrivedAt: number, late: boolean, seq: number}} Received
 */

/**
 * In a heartbeat, `index` is what the node has applied, and `since` is what the stream has covered.
 * @typedef {{type: 'entry', events: LeaseEvent[]}
 *   | {type: 'heartbeat', index: number, since: number, cluster_id?: string}
 *   | {type: 'compacted'}} Message
 */

/**
 * Returns a function that takes the next chunk of one connection, and returns the messages that it
 * completes. The events of a log entry are held back until the last of them has arrived.
 * @returns {(chunk: string) => Message[]}
 */
export function newDecoder() {
  let rest = '';
  /** @type {LeaseEvent[]} */
  let events = [];
  return (chunk) => {
    const frames = (rest + chunk).split('\n\n');
    rest = frames.pop() ?? '';
    return frames.flatMap(/** @returns {Message[]} */ (frame) => {
      const lines = frame.split('\n');
      const field = (/** @type {string} */ name) => lines.find((line) => line.startsWith(name))?.slice(name.length);
      const [type, data] = [field('event: '), field('data: ')];
      if (!data) return [];
      if (type === 'heartbeat' || type === 'compacted') return [{ ...JSON.parse(data), type }];
      events.push(JSON.parse(data));
      if (events.at(-1)?.more) return [];
      const entry = events;
      events = [];
      return [{ type: 'entry', events: entry }];
    });
  };
}

/** Each class of events has its own limit, so that a flood of one class cannot evict the others. */
export const eventLimits = { renewed: 2000, written: 1000, refused: 1000, leader: 200, other: 4000 };

/** @param {LeaseEvent} event */
const classOf = ({ kind }) => (kind === 'renewed' || kind === 'written' || kind === 'refused' || kind === 'leader' ? kind : 'other');

export class RecentEvents {
  /** @type {Map<keyof typeof eventLimits, Received[]>} */
  #classes = new Map();

  /** @type {Received[] | null} */
  #merged = null;

  /** @param {Received[]} events */
  add(events) {
    for (const event of events) {
      const name = classOf(event);
      const kept = this.#classes.get(name) ?? [];
      kept.push(event);
      // Trimming in batches keeps the cost of an event constant.
      this.#classes.set(name, kept.length < 2 * eventLimits[name] ? kept : kept.slice(-eventLimits[name]));
    }
    this.#merged = null;
  }

  clear() {
    this.#classes.clear();
    this.#merged = null;
  }

  /**
   * Returns the events, oldest first. The array is never modified afterwards.
   * @returns {readonly Received[]}
   */
  all() {
    this.#merged ??= [...this.#classes].flatMap(([name, kept]) => kept.slice(-eventLimits[name])).sort((a, b) => a.seq - b.seq);
    return this.#merged;
  }

  /**
   * Returns the events of one lease except its renewals, oldest first.
   * @param {string} name
   */
  about(name) {
    const events = [this.#classes.get('other') ?? [], this.#classes.get('refused') ?? []].flatMap((kept) => kept.filter((event) => event.name === name));
    return events.sort((a, b) => a.seq - b.seq);
  }
}
