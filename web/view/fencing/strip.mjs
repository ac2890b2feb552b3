// The card with the latest committed entries about the lease and the register.

import { versionAt } from '../../model/log.mjs';
import { cardHead } from '../controls.mjs';
import { h } from '../dom.mjs';
import { commitMark, drawing, fittedText, logCell, pill, text, textWidth } from '../shapes.mjs';
import { isolate } from './holders.mjs';

/** @import { App } from '../../app.mjs' */
/** @import { Story } from '../../model/fencing.mjs' */
/** @import { Timed } from '../../model/watch.mjs' */

/** @typedef {{index: number, term: number, kind: string, caption: string, grants: boolean, bad: boolean}} Cell */

/** @type {Record<string, string | undefined>} The command behind the first event of an entry. */
const commands = {
  leader: 'lead', granted: 'acquire', queued: 'acquire', renewed: 'renew', released: 'release', expired: 'expire', reclaimed: 'acquire',
  revoked: 'revoke', abandoned: 'abandon', reopened: 'reopen',
};

/**
 * @param {App} app
 * @param {Story} story
 */
export function logStrip(app, story) {
  const width = app.layout.width - (app.layout.narrow ? 24 : 32);
  const capacity = Math.max(3, Math.floor((width + 6) / (app.layout.narrow ? 82 : 92)));
  const pitch = (width + 4) / capacity;
  const entries = story.actors.length + story.writes.length > 0 ? latestEntries(story, capacity) : [];
  const cells = entries.map((events) => cellOf(app, events, story)).filter(({ term }) => term > 0);
  const skips = cells.some(({ index }, i) => i > 0 && index !== cells[i - 1].index + 1);
  const explanation = 'A token is the index of the entry that granted the lease, so a later holder always has a higher token.';
  const summary = cells.map(({ index, kind, caption }) => `Entry ${index}: ${kind}, ${caption}.`).join(' ');
  return h('section.card.strip', { 'aria-label': 'The leader’s log' },
    cardHead('The leader’s log', h('span.wide', null, explanation, skips && ' Some entries are omitted.')),
    h('p.narrow.dim', null, explanation),
    cells.length === 0
      ? h('p.dim.nothing', null, 'The entries about the lease and the register will appear here.')
      : drawing(width, 100, [
        cells.map((cell, i) => drawCell(cell, i * pitch, pitch - 6)),
        commitMark(cells.length * pitch - 3, 27, 46),
      ], { role: 'img', 'aria-label': summary }));
}

/**
 * Returns the events of the latest entries. The entries that made the tokens in use stay when they would scroll away.
 * @param {Story} story
 * @param {number} capacity
 */
function latestEntries({ events, grants, incident }, capacity) {
  const indexes = new Set([incident?.grant, grants.at(-1)].flatMap((grant) => grant?.start?.index ?? []));
  if (incident?.write) indexes.add(incident.write.index);
  for (let i = events.length - 1; i >= 0 && indexes.size < capacity; i--) indexes.add(events[i].index);
  return [...indexes].sort((a, b) => a - b).map((index) => events.filter((event) => event.index === index));
}

/**
 * @param {App} app
 * @param {Timed[]} events The events of one entry.
 * @param {Story} story
 * @returns {Cell}
 */
function cellOf({ history, cluster }, events, { writes }) {
  const [first] = events;
  const { index } = first;
  const log = history.nodes.get(cluster.leader?.id ?? '')?.log;
  const version = versionAt(log, index, Infinity);
  const stored = version?.confirmed ? version : undefined;
  const grant = events.find(({ kind }) => kind === 'granted');
  const write = writes.findLast((other) => other.index === index);
  const name = (/** @type {number} */ length) => isolate(write ? write.actor?.holder ?? 'unknown' : first.holder ?? first.node ?? '', length);
  let caption = name(11);
  if (grant && grant !== first && first.holder) caption = `${name(5)} → ${isolate(grant.holder ?? '', 5)}`;
  else if (grant) caption = isolate(grant.holder ?? '', 11);
  else if (first.kind === 'queued') caption = `${name(6)} waits`;
  else if (first.kind === 'refused') caption = write && !write.actor ? 'rejected' : `${name(5)}: ${write ? 'rejected' : 'refused'}`;
  else if (write?.stale) caption = `${name(6)}: stale`;
  const kind = stored?.kind ?? (write ? 'write' : commands[first.kind] ?? '');
  return { index, term: first.term || (stored?.term ?? 0), kind, caption, grants: Boolean(grant), bad: first.kind === 'refused' || Boolean(write?.stale) };
}

/**
 * @param {Cell} cell
 * @param {number} x
 * @param {number} width
 */
function drawCell({ index, term, kind, caption, grants, bad }, x, width) {
  const middle = x + width / 2;
  const label = textWidth(`token ${index}`) < width ? `token ${index}` : String(index);
  return h('g', { key: index },
    grants ? pill(middle, 11, width, label) : text(middle, 12, index, 'middle semibold fill-ink-2', 14),
    logCell({ x, y: 27, width, height: 46 }, { term, kind, highlighted: grants }),
    fittedText(middle, 89, caption, `middle ${bad ? 'bold fill-bad' : grants ? 'semibold' : 'fill-ink-2'}`, 13, width + 3));
}
