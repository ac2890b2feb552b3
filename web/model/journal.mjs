// Merges the committed events with the milestones of the nodes, and puts both into words.

import { host } from './host.mjs';
import { leaseOfSlot } from './names.mjs';
import { duration, list } from './words.mjs';

/** @import { Received } from './events.mjs' */
/** @import { Election, Milestone } from './milestones.mjs' */

/** @typedef {{after: number, upTo: number, arrivedAt: number}} Gap */
/** @typedef {'all' | 'leases' | 'raft' | 'faults'} Topic */

/**
 * One line of the journal. The event of a new leader is combined with its election, if that is known.
 * @typedef {{t: number, event: Received, election?: Election}
 *   | {t: number, milestone: Milestone, election?: Election}
 *   | {t: number, gap: Gap, election?: undefined}} Line
 */

/** @typedef {string | {name: string} | {text: string}} Part Both objects hold a user's text. A name is emphasized. */
/** @typedef {{title: string, parts: Part[], bad?: boolean}} Description */

// If an event seems to have taken longer than this to arrive, the leader's wall clock is not trusted.
const maxTransit = 2000;

/**
 * Returns the lines, newest first. Events keep the order of the log, whatever their timestamps say.
 * @param {readonly Received[]} events
 * @param {Milestone[]} milestones
 * @param {Gap[]} gaps
 * @param {number} origin The wall time at which the browser's monotonic clock was zero.
 * @returns {Line[]}
 */
export function journal(events, milestones, gaps, origin) {
  const elections = new Map(milestones.flatMap((milestone) => (milestone.kind === 'elected' ? [[milestone.term, milestone]] : [])));
  /** @type {Line[]} */
  const lines = [];
  let t = Infinity;
  let nextGap = gaps.length - 1;
  for (const event of events.toReversed()) {
    for (; gaps[nextGap]?.after >= event.index; nextGap--) {
      t = Math.min(t, gaps[nextGap].arrivedAt);
      lines.push({ t, gap: gaps[nextGap] });
    }
    const stamped = Date.parse(event.at) - origin;
    const plausible = stamped <= event.arrivedAt && (event.late || stamped > event.arrivedAt - maxTransit);
    t = Math.min(t, plausible ? stamped : event.arrivedAt);
    lines.push({ t, event, election: event.kind === 'leader' ? elections.get(event.term) : undefined });
  }
  for (const gap of gaps.slice(0, nextGap + 1).reverse()) lines.push({ t: Math.min(t, gap.arrivedAt), gap });
  const combined = new Set(lines.map((line) => line.election));
  for (const milestone of milestones.toReversed()) {
    const election = milestone.kind === 'elected' ? milestone : undefined;
    if (!election || !combined.has(election)) lines.push({ t: milestone.t, milestone, election });
  }
  return lines.sort((a, b) => b.t - a.t);
}

/**
 * @param {Line} line
 * @returns {Topic}
 */
function topicOf(line) {
  if ('event' in line) return line.event.kind === 'leader' ? 'raft' : 'leases';
  if ('gap' in line) return 'leases';
  return ['elected', 'stepped-down', 'snapshot'].includes(line.milestone.kind) ? 'raft' : 'faults';
}

/** @param {Part[]} parts */
export const plainText = (parts) => parts.map((part) => (typeof part === 'string' ? part : Object.values(part)[0])).join('');

/**
 * Returns the word of a filter that matches only the events of one lease. No name contains a quotation mark.
 * @param {string} name
 */
export const leaseFilter = (name) => `"${name}"`;

/**
 * Keeps the lines that match every word of the text. A line matches the words that it contains, and the
 * leaseFilter of its lease. A gap may hide any event, so it matches all words.
 * @param {Line[]} lines
 * @param {{text: string, topic: Topic, renewals: boolean}} filter
 */
export function filterJournal(lines, { text, topic, renewals }) {
  const words = text.split(/\s+/).filter(Boolean);
  return lines.filter((line) => {
    if ((topic !== 'all' && topicOf(line) !== topic) || (!renewals && 'event' in line && line.event.kind === 'renewed')) return false;
    if (words.length === 0 || 'gap' in line) return true;
    const { title, parts } = describe(line);
    const content = `${title} ${plainText(parts)}`.toLowerCase();
    const name = 'event' in line && line.event.name;
    const exact = name ? [name, leaseOfSlot(name) || name].map(leaseFilter) : [];
    return words.every((word) => (/^".+"$/.test(word) ? exact.includes(word) : content.includes(word.toLowerCase())));
  });
}

/**
 * @param {Line} line
 * @returns {Description}
 */
export function describe(line) {
  if ('milestone' in line) return describeMilestone(line.milestone);
  if ('event' in line) return describeEvent(line.event, line.election);
  const { after, upTo } = line.gap;
  return { title: 'Gap', parts: [`The web UI missed entries ${after + 1} to ${upTo}, and the node no longer has their events.`], bad: true };
}

/** @param {Election | undefined} election */
function votes(election) {
  if (!election?.voters.length) return '';
  return ` with ${election.voters.length === 1 ? 'a vote' : 'votes'} from ${list(election.voters.toSorted())}`;
}

/**
 * @param {Received} event
 * @param {Election} [election]
 * @returns {Description}
 */
function describeEvent(event, election) {
  const [holder, lease] = [{ name: event.holder ?? '' }, { name: event.name ?? event.register ?? '' }];
  const { token } = event;
  const say = (/** @type {string} */ title, /** @type {Part[]} */ ...parts) => ({ title, parts });
  switch (event.kind) {
    case 'leader': return say('New leader', { name: event.node ?? '' }, ` won term ${event.term}${votes(election)}. Every TTL restarted.`);
    case 'granted': return say('Granted', holder, ' acquired ', lease, ` with token ${token}${event.place ? ' after waiting in the queue' : ''}.`);
    case 'renewed': return say('Renewed', holder, ' renewed ', lease, '.');
    case 'released': return say('Released', holder, ' released ', lease, `, which ended token ${token}.`);
    case 'expired': return say('Expired', holder, ' did not renew ', lease, ` in time, which ended token ${token}.`);
    case 'reclaimed': return say('Reclaimed', holder, ' reclaimed ', lease, `, which ended the older token ${token}.`);
    case 'revoked': return say('Revoked', 'An operator took ', lease, ' from ', holder, ` (token ${token}): `, { text: event.reason ?? '' });
    case 'queued': return say('Queued', holder, ' joined the queue for ', lease, '.');
    case 'abandoned': return say('Left the queue', holder, ' stopped waiting for ', lease, '.');
    case 'cooling': return say('Cooling', lease, ` is closed by a lock delay of ${duration(event.lock_delay_ms ?? 0)}.`);
    case 'reopened': return say('Reopened', 'The lock delay of ', lease, ' has ended.');
    case 'written': return say('Written', 'The register ', lease, ` accepted a write ${token ? `with token ${token}` : 'without a token'}.`);
    case 'refused': {
      const request = event.register ? ['A write to the register '] : ['A request ', ...(event.holder ? ['from ', holder, ' '] : []), 'for '];
      return say('Refused', ...request, lease, ' was refused: ', { text: event.why }, '.');
    }
    default: return say(event.kind, lease, ': ', { text: event.why }); // from a node of a newer release
  }
}

/**
 * @param {Milestone} milestone
 * @returns {Description}
 */
function describeMilestone(milestone) {
  switch (milestone.kind) {
    case 'elected':
      return { title: 'Elected', parts: [{ name: milestone.node }, ` won term ${milestone.term}${votes(milestone)}.`] };
    case 'stepped-down': {
      const why = milestone.alone ? ' could not reach a majority and became a follower.' : ' is no longer the leader.';
      return { title: 'Stepped down', parts: [{ name: milestone.node }, why] };
    }
    case 'snapshot': {
      const { node, sender, index, term } = milestone;
      return { title: 'Snapshot', parts: [{ name: node }, ` ${sender ? `installed a snapshot from ${sender}` : 'took a snapshot'} up to index ${index}, term ${term}.`] };
    }
    case 'silent': return describeOutage(milestone);
    case 'returned': {
      const node = { name: milestone.node };
      if (milestone.restarted) return { title: 'Restarted', parts: [node, ' is running again.'] };
      return { title: milestone.state === 'paused' ? 'Resumed' : 'Reachable', parts: [node, ' responds again.'] };
    }
    case 'network': {
      const { cutOff, facts } = milestone;
      if (facts.length === 0) return { title: 'Healed', parts: ['No link between the nodes is cut.'] };
      return { title: cutOff.length > 0 ? 'Partition' : 'Links cut', parts: [facts.map(({ sentence }) => sentence).join(' ')], bad: true };
    }
    case 'fault': case 'fault-ended': {
      const { node, fault } = milestone.span;
      if (fault.fault === 'entry_limit') {
        const entries = `entries up to index ${fault.index}${fault.peers?.length ? ` to ${list(fault.peers)}` : ''}`;
        if (milestone.kind === 'fault-ended') return { title: 'Limit ended', parts: ['The limit of ', { name: node }, `, ${entries}, has ended.`] };
        return { title: 'Limit', parts: [{ name: node }, ` may send only ${entries}.`] };
      }
      const links = fault.peers?.length ? ` (links to ${list(fault.peers)})` : '';
      const subject = ['The fault ', { name: fault.fault }, ' on ', { name: node }, links];
      if (milestone.kind === 'fault-ended') return { title: 'Fault ended', parts: [...subject, ' has ended.'] };
      return { title: 'Fault', parts: [...subject, ` was injected for ${duration(fault.duration_ms)}.`], bad: true };
    }
  }
}

/**
 * @param {Extract<Milestone, {kind: 'silent'}>} outage
 * @returns {Description}
 */
function describeOutage({ t, node, state, commanded, wasLeader }) {
  const withSignal = (/** @type {string} */ name) => (host.isPlayground ? '' : ` with ${name}`);
  const [title, what] = {
    down: ['Down', commanded ? `was killed${withSignal('SIGKILL')}` : 'is no longer running'],
    paused: ['Paused', commanded ? `was paused${withSignal('SIGSTOP')}` : 'is paused'],
    stopped: ['Stopped', 'was stopped'],
    unreachable: ['Unreachable', 'stopped responding to the web UI'],
  }[state];
  const when = t === -Infinity ? ' No node has a record of its last message.' : commanded ? '' : ' The time shows its last sign of life.';
  return { title, parts: [{ name: node }, `${wasLeader ? ', the leader,' : ''} ${what}.${when}`], bad: true };
}
