// The panel of time: what the log says beside what the holders believed, over the last minutes.
// It is a wide strip that the browser scrolls, and that grows at its right end, which is now.

import { fill, html } from './dom.mjs';
import { knownSince, lanesOf, leadersOf, momentsOf, stateAt, troublesOf } from './lanes.mjs';
import { kept } from './past.mjs';
import { suggestion } from './view.mjs';

const steps = [1, 2, 5, 10, 20, 30, 60, 120, 300].map((s) => 1000 * s); // between the times on the axis
const clock = new Intl.DateTimeFormat('en-GB', { timeStyle: 'medium' });
const pause = 200; // between two drawings
const glides = 30_000; // the longest span that moves by more than a pixel between two drawings
const letter = 7; // about the width of one
const margin = 80; // on the right of now, for texts

const $ = (id) => document.getElementById(id);

const widthOf = (text) => 8 + letter * text.length;

const exact = (at) => `${clock.format(at)}.${`${Math.floor(at) % 1000}`.padStart(3, '0')}`;

const sameEntry = (moments, one) => moments.filter((m) => m === one || (m.index && m.index === one?.index));

class Strip {
  live = true; // the right end is in sight, and stays there
  zero = 0; // the time at the left end of the strip
  from = 0; // the time at the left end of what is in sight
  span = 1000 * $('span').value; // of what is in sight
  scrolled = 0; // where the strip was put last,
  width = 0; // and how much of it was in sight
  chosen = null; // {at, name, entry}: see choose
  drawn = 0; // when
  leases = [];

  constructor(pick) {
    this.pick = pick;
    $('lanes').addEventListener('scroll', () => this.scroll());
    $('lanes').addEventListener('click', (event) => this.click(event));
    $('lanes').addEventListener('keydown', (event) => this.press(event));
    $('lanes').addEventListener('wheel', (event) => this.wheel(event), { passive: false });
    $('span').addEventListener('change', () => this.zoom(0));
    $('to-now').addEventListener('click', () => { this.live = true; $('lanes').focus(); this.redraw(); });
    new ResizeObserver(() => this.redraw()).observe($('lanes'));
  }

  get labels() { return matchMedia('(max-width: 820px)').matches ? 48 : 184; } // as in the style

  get scale() { return Math.max(100, $('lanes').clientWidth - this.labels - margin) / this.span; }

  get now() { return performance.now() + this.state.ahead; }

  x(at) { return (at - this.zero) * this.scale; }

  // ---- Moving ----

  scroll() {
    const { scrollLeft: left, clientWidth: width, scrollWidth: whole } = $('lanes');
    if (Math.abs(left - this.scrolled) < 2 || width !== this.width) return; // that was put, or has another width now
    this.live = left > this.scrolled && left + width >= whole - 2;
    this.scrolled = left;
    this.from = this.zero + left / this.scale;
    this.redraw();
  }

  // put makes the strip as long as the time is, forgets what is too old, and scrolls.
  put() {
    const { now } = this;
    if (now - this.zero > kept + 60_000 || now < this.zero) this.zero = now - kept;
    if (this.live) this.from = now - this.span;
    this.from = Math.max(this.zero, this.from);
    $('past').style.width = `${this.labels + Math.ceil(this.x(now)) + margin}px`;
    $('lanes').scrollLeft = this.x(this.from);
    this.scrolled = $('lanes').scrollLeft;
    this.width = $('lanes').clientWidth;
  }

  // glide moves what is near in each frame, and not only when there is news.
  glide() {
    if (this.gliding || !this.live || this.span > glides || !$('time').open || matchMedia('(prefers-reduced-motion: reduce)').matches) return;
    this.gliding = true;
    requestAnimationFrame(() => {
      this.gliding = false;
      this.put();
      this.glide();
    });
  }

  // zoom goes some steps nearer or farther, and leaves the middle where it is.
  zoom(by) {
    const middle = this.from + this.span / 2;
    $('span').selectedIndex = Math.min($('span').length - 1, Math.max(0, $('span').selectedIndex + by));
    this.span = 1000 * $('span').value;
    this.from = middle - this.span / 2;
    this.live ||= this.from + this.span >= this.now;
    this.redraw();
  }

  // ---- Choosing a moment ----

  wheel(event) {
    if (!event.ctrlKey) return;
    event.preventDefault();
    this.zoom(Math.sign(event.deltaY));
  }

  press(event) {
    const step = { ArrowLeft: -1, ArrowRight: 1 }[event.key];
    const zoom = { '+': -1, '=': -1, '-': 1 }[event.key];
    if (event.ctrlKey || event.altKey || event.metaKey || !(step || zoom)) return;
    event.preventDefault();
    if (zoom) this.zoom(zoom);
    else this.step(step);
  }

  step(by) {
    const moments = momentsOf(this.state, this.leases);
    const at = this.chosen?.at ?? Infinity;
    const found = by < 0 ? moments.findLast((m) => m.at < at) : moments.find((m) => m.at > at);
    if (!found) return;
    this.choose(found.at, found.name, sameEntry(moments, found));
    if (found.at >= this.from && found.at <= this.from + this.span) return;
    this.live = false;
    this.from = found.at - this.span / 2;
    this.redraw();
  }

  // click chooses what happened at the place of the pointer, or was the last to happen before.
  click({ clientX, target }) {
    const left = $('lanes').getBoundingClientRect().left + this.labels;
    if (clientX < left) return;
    const at = this.from + (clientX - left) / this.scale;
    const name = target.closest('[data-lease]')?.dataset.lease;
    const near = 6 / this.scale;
    const moments = momentsOf(this.state, this.leases);
    const found = moments.findLast((m) => m.at <= at + near && (!name || m.name === name));
    this.choose(found?.at > at - near ? found.at : at, name ?? found?.name, sameEntry(moments, found));
  }

  // choose shows a time, and what an entry did then or before.
  choose(at, name, entry) {
    this.chosen = { at, name, entry };
    if (entry[0]?.index) this.pick(entry[0].index);
    this.redraw();
  }

  // ---- Drawing ----

  redraw() {
    this.drawn = 0;
    if (this.state) this.draw(this.state, this.prefix);
  }

  draw(state, prefix) {
    if (state.clusterId !== this.state?.clusterId) Object.assign(this, { chosen: null, live: true, leases: [] });
    Object.assign(this, { state, prefix });
    if (state.ahead === null || !$('time').open) return;
    this.put();
    this.glide();
    const now = performance.now();
    if (now - this.drawn < pause) return;
    this.drawn = now;
    const shown = new Set(this.leases.map((lease) => lease.name));
    const [from, to] = [this.from, this.from + this.span + margin / this.scale];
    const { leases, hidden } = lanesOf(state, { prefix, from, to, least: 3 / this.scale, shown });
    this.leases = leases;
    const leaders = [{ kind: 'forgotten', from: -Infinity, to: knownSince(state), text: 'not known' }, ...leadersOf(state)];
    const troubles = troublesOf(state, { from, to });
    fill($('past'), [
      html('div', { class: 'behind' }, ...this.behind([...troubles.flatMap((row) => row.bars), ...leaders], from, to)),
      html('div', { class: 'labels' }, html('b')),
      html('div', { class: 'future' }, 'now'),
      this.row('axis', '', this.ticks(from, to)),
      this.row('leaders', 'leader', this.bars(leaders, from, to)),
      ...troubles.map(({ label, bars }) => this.row('troubles', label, this.bars(bars, from, to))),
      ...leases.flatMap((lease) => this.lease(lease, from, to)),
    ]);
    $('to-now').hidden = this.live;
    $('more-lanes').textContent = hidden ? `${hidden.toLocaleString('en')} more leases were held in this time. To see others, filter the leases by name.` : '';
    $('no-lanes').hidden = leases.length > 0;
    fill($('no-lanes'), suggestion('Nobody held such a lease in this time. To see one: ', 'hold', prefix));
    this.tell();
  }

  row(kind, label, bars) {
    return html('div', { class: `lane ${kind}` }, html('b', {}, label), html('span', {}, ...bars));
  }

  lease({ name, clients }, from, to) {
    return [
      html('h3', { 'data-key': `lease ${name}`, title: name }, html('span', {}, name)),
      ...clients.map(({ holder, truth, belief }) => html('div', { 'data-key': `${name} ${holder}`, 'data-lease': name, class: 'lane client' },
        html('b', { title: holder }, html('span', { dir: 'auto' }, holder), html('small', {}, 'log'), html('small', {}, 'belief')),
        html('span', {}, ...this.bars(truth, from, to)),
        html('span', {}, ...this.bars(belief, from, to)))),
    ];
  }

  // place returns where to draw what lies between two times. What goes on is drawn beyond now.
  place(bar, from, to) {
    const left = Math.round(this.x(Math.max(bar.from, from - this.span)));
    const right = Math.round(this.x(Math.min(bar.to, to + this.span)));
    return `left: ${left}px; width: ${Math.max(2, right - left)}px`;
  }

  bars(all, from, to) {
    return all.filter((b) => b.to >= from && b.from <= to).map((b) => {
      const text = this.textOf(b);
      return html('i', { 'data-key': `${b.kind} ${b.token ?? b.index ?? b.key}`, 'data-index': b.token ?? b.index, class: b.kind, title: b.text, style: this.place(b, from, to) },
        text && html('span', {}, text));
    });
  }

  // textOf returns the longest text that a bar has room for, if any.
  textOf({ kind, text, short, from, to }) {
    if (kind === 'trouble') return null; // its row has it
    if (kind === 'wrong' || kind === 'overlap') return text; // it stands beside the bar
    return [text, short].find((one) => one && this.fits(one, from, to));
  }

  behind(bands, from, to) {
    return [
      ...bands.filter((b) => b.to >= from && b.from <= to).map((b) => html('i', { class: b.kind, style: this.place(b, from, to) })),
      this.chosen && html('i', { class: 'chosen', style: `left: ${Math.round(this.x(this.chosen.at))}px` }),
    ].filter(Boolean);
  }

  // fits tells whether a text has room in what is in sight of the time between two others.
  fits(text, from, to) {
    const end = Math.min(to, this.now, this.from + this.span + margin / this.scale);
    return (end - Math.max(from, this.from)) * this.scale > widthOf(text);
  }

  // ticks leaves out the times that would be cut off at either end.
  ticks(from, to) {
    const step = steps.find((s) => s * this.scale > widthOf('00:00:00')) ?? steps.at(-1);
    const first = Math.ceil(from / step) * step;
    return Array.from({ length: Math.ceil((to - first) / step) + 1 }, (_, i) => first + i * step)
      .map((at) => html('time', { style: `left: ${Math.round(this.x(at))}px` }, this.fits('00:00:00', at, to) && clock.format(at)));
  }

  tell() {
    $('moment').classList.toggle('pinned', Boolean(this.chosen));
    if (!this.chosen) {
      fill($('moment'), [html('p', { class: 'hint' }, 'Above, who held a lease by the log; below, what the client believed. Press a moment to read what happened, and why.')]);
      return;
    }
    const { at, name, entry } = this.chosen;
    const lease = this.leases.find((l) => l.name === name);
    fill($('moment'), [
      html('p', {}, html('b', { class: 'number' }, exact(at)), ' ', lease ? stateAt(lease, at) : ''),
      ...entry.map((m) => html('p', {}, m.index ? `Entry ${m.index}` : 'Nodes', m.at < at ? `, at ${exact(m.at)}: ` : ': ', m.text)),
    ]);
  }
}

// startTime makes the panel work, and returns its strip to draw. pick(index) is called
// with the entry of a chosen moment.
export function startTime(pick) {
  return new Strip(pick);
}
