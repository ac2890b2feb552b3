// The Events view: the committed events and the milestones of the nodes in one list, newest first.

import { describe, filterJournal, journal, plainText } from '../../model/journal.mjs';
import { boundOf, milestones } from '../../model/milestones.mjs';
import { clip, count } from '../../model/words.mjs';
import { button, searchField, segments, toggle, userText } from '../controls.mjs';
import { h } from '../dom.mjs';
import { dash, shortName, timeOfDay } from '../leases/parts.mjs';
import { termClass } from '../shapes.mjs';
import { VirtualTable } from '../table.mjs';

/** @import { App } from '../../app.mjs' */
/** @import { Line, Part, Topic } from '../../model/journal.mjs' */
/** @import { Election } from '../../model/milestones.mjs' */

/** @type {[Topic, string][]} */
const topics = [['all', 'All'], ['leases', 'Leases'], ['raft', 'Raft'], ['faults', 'Faults']];

const titles = ['Time', 'Index', 'Term', 'Event', 'Details'].map((title) => h('span', { role: 'columnheader' }, title));
const refreshPeriod = 200;

/** Returns the wall time at which the monotonic clock was zero. It moves when the computer sleeps. */
function clockOrigin() {
  const origin = Date.now() - performance.now();
  return Math.abs(origin - performance.timeOrigin) < 100 ? performance.timeOrigin : origin;
}

/**
 * Returns the time that a node has recorded for a line. If no node has, it says which bound is known.
 * @param {Line} line
 * @param {number} origin
 */
export function timeOf(line, origin) {
  if ('event' in line) return timeOfDay(Date.parse(line.event.at), { millis: true });
  if ('gap' in line || line.t === -Infinity) return 'unknown';
  const bound = boundOf(line.milestone);
  if (!bound) return timeOfDay(origin + line.t, { millis: true });
  return `${bound} ${timeOfDay(origin + line.t + (bound === 'by' ? 999 : 0))}`;
}

export class EventsView {
  interval = 250;

  #table = new VirtualTable('events');
  #paused = false;
  #renewals = true;

  /** @type {Topic} */
  #topic = 'all';

  /** @type {{lines: Line[], at: number, origin: number, life: string}} */
  #journal = { lines: [], at: -Infinity, origin: 0, life: '' };

  /** @type {{source: Line[], key: string, lines: Line[]} | null} */
  #filtered = null;

  /** @param {App} app */
  constructor(app) {
    this.app = app;
  }

  get #text() { return this.app.route.params.filter ?? ''; }

  /** @param {number} frame */
  draw(frame) {
    const { app } = this;
    // A link to certain events must show them, whatever the user has paused or hidden on an earlier visit.
    if (frame === 0 && this.#text) [this.#paused, this.#topic] = [false, 'all'];
    this.#table.rowHeight = app.layout.narrow ? 80 : 43;
    // New lines would push away the ones that the user has scrolled to.
    const scrolled = !this.#table.isAtTop;
    if (this.#journal.life !== app.history.life) this.#refresh();
    else if (!this.#paused && !scrolled && app.now - this.#journal.at > refreshPeriod) this.#refresh();
    const lines = this.#lines();
    return h('section.card.table-card', { 'aria-label': 'Events' },
      this.#tools(),
      this.#table.draw({ 'aria-label': 'Events' }, titles, lines, (line) => this.#row(line)),
      lines.length === 0 && h('div.table-note', null,
        h('b', null, this.#journal.lines.length > 0 ? 'No event matches' : 'No events yet'), h('p', null, this.#whyEmpty())),
      h('div.foot', null,
        h('span', null, 'Events with an index are committed and identical on every node. The others come from the traces of individual nodes.'),
        h('b.push', null, this.#status(scrolled))));
  }

  #refresh() {
    const { events, history, now } = this.app;
    const origin = clockOrigin();
    this.#journal = { lines: journal(events.recent.all(), milestones(history, now), events.gaps, origin), at: now, origin, life: history.life };
  }

  #lines() {
    const filter = { text: this.#text, topic: this.#topic, renewals: this.#renewals };
    const [source, key] = [this.#journal.lines, JSON.stringify(filter)];
    if (this.#filtered?.source !== source || this.#filtered.key !== key) {
      if (this.#filtered?.key !== key) this.#table.reveal(0);
      this.#filtered = { source, key, lines: filterJournal(source, filter) };
    }
    return this.#filtered.lines;
  }

  #whyEmpty() {
    const { lines } = this.#journal;
    const hidden = filterJournal(lines, { text: this.#text, topic: 'all', renewals: true }).length;
    if (hidden > 0) return `The selected filters hide ${count(hidden, 'event')}.`;
    if (this.#paused) return 'The list is paused. Select Resume to include newer events.';
    if (!this.app.events.node) return 'The web UI is waiting for a node to send its events.';
    return lines.length > 0 ? `The web UI has searched the latest ${count(lines.length, 'event')}.` : 'Events appear here as the nodes commit them.';
  }

  /** @param {boolean} scrolled */
  #status(scrolled) {
    if (this.#paused) return 'Paused';
    if (scrolled) return 'Scroll to the top for new events';
    return this.app.events.node ? '' : 'Not connected';
  }

  #tools() {
    const togglePause = () => {
      this.#paused = !this.#paused;
      if (!this.#paused) this.#table.reveal(0);
    };
    return h('div.row.tools', null,
      searchField('Filter by lease, holder or node', this.#text, (filter) => this.app.navigate('events', { filter })),
      segments('Kind of event', topics, this.#topic, (topic) => { this.#topic = topic; }),
      toggle('Show renewals', this.#renewals, (on) => { this.#renewals = on; }, 'push'),
      button(this.#paused ? 'Resume' : 'Pause', togglePause, { icon: this.#paused ? 'play' : 'pause' }));
  }

  /** @param {Line} line */
  #row(line) {
    const { title, parts, bad } = describe(line);
    const event = 'event' in line ? line.event : null;
    const term = event?.term ?? ('milestone' in line && 'term' in line.milestone ? line.milestone.term : 0);
    const { election } = line;
    const replayLabel = this.app.layout.narrow ? 'Replay' : 'Replay election';
    const role = 'cell';
    return {
      props: { key: event?.seq ?? `${title} ${plainText(parts)}` },
      cells: [
        h('span.dim.num', { role }, timeOf(line, this.#journal.origin)),
        h('span.num.index', { role }, event ? h('b', null, event.index) : dash),
        h('span', { role }, term ? h('span.chip', { class: termClass(term) }, `term ${term}`) : dash),
        h('b.kind', { role, class: bad && 'bad' }, title),
        h('span.row.sentence', { role },
          h('span.clip', { title: plainText(parts) }, parts.map(drawPart)),
          election?.replayable && button(replayLabel, () => this.#replay(election), { icon: 'replay', class: 'small push' })),
      ],
    };
  }

  /** @param {Election} election */
  #replay({ term }) {
    const { app } = this;
    // The list may have been paused for longer than the history keeps the messages.
    const election = milestones(app.history, performance.now()).filter((one) => one.kind === 'elected').find((one) => one.term === term);
    if (!election?.replayable) return app.notify('The web UI no longer has the messages of that election.');
    app.player.replayElection(election);
    app.navigate('cluster');
    return app.focus('.play');
  }
}

/** @param {Part} part */
function drawPart(part) {
  if (typeof part === 'string') return part;
  return 'name' in part ? h('b', null, shortName(part.name)) : userText(clip(part.text, 300));
}
