// The Cluster view. It shows the moment that the player has chosen, live or in the past.

import { currentBallot, standingBallot } from '../../model/ballot.mjs';
import { clusterAt } from '../../model/cluster.mjs';
import { liveFlights, recordedFlights } from '../../model/flights.mjs';
import { replicationOf } from '../../model/replication.mjs';
import { cellFinder } from '../../model/table.mjs';
import { h } from '../dom.mjs';
import { guideBar, welcome } from '../guide.mjs';
import { leaseCard } from '../leases/card.mjs';
import { logsCard } from './logs.mjs';
import { menuWidth, nodeMenu } from './menu.mjs';
import { nodesCard } from './nodes.mjs';
import { arrange } from './places.mjs';
import { timelineCard } from './timeline.mjs';
import { transcriptCard } from './transcript.mjs';

/** @import { App } from '../../app.mjs' */
/** @import { Cluster } from '../../model/cluster.mjs' */
/** @import { Child } from '../dom.mjs' */
/** @import { Logs } from './logs.mjs' */
/** @import { Arrangement } from './places.mjs' */

const [shortInterval, longInterval] = [28, 200];
// The user attends for this many milliseconds after the last input. Reading a scenario takes longer.
const [attentionSpan, readingSpan] = [5000, 30_000];

// In this many milliseconds, a node covers half of the way to a new place.
const glideTime = 70;

const reducedMotion = matchMedia('(prefers-reduced-motion: reduce)');

/** Returns a function that draws again only when one of the keys has changed. */
function cache() {
  /** @type {{keys: unknown[], drawn: Child} | undefined} */
  let last;
  return (/** @type {unknown[]} */ keys, /** @type {() => Child} */ draw) => {
    if (!last || keys.some((key, i) => key !== last?.keys[i])) last = { keys, drawn: draw() };
    return last.drawn;
  };
}

/**
 * Computes the sizes of the cards. More than five nodes make the view taller than the window.
 * @param {App['layout']} layout
 * @param {number} nodes
 * @param {{first: boolean, scripted: boolean, touring: boolean}} state A scripted guide needs room for a question.
 * The playground's tour replaces the guide, and its terminal takes the spare height.
 */
function sizesOf({ narrow, width, height }, nodes, { first, scripted, touring }) {
  const rows = Math.max(nodes, 3);
  if (narrow) return { map: [Math.min(width, 440), nodes > 3 ? 376 : 350], logs: [width - 24, rows * 42], time: [width - 24, 61 + rows * 27], rows: '' };
  const more = Math.max(0, nodes - 5);
  const spare = touring ? 0 : Math.min(160, height - 820) / 2;
  const welcoming = nodes <= 3 ? [164, 262, 156, 202] : [138, 288, 156, 202];
  const [guide, logs, list, time] = first ? welcoming : scripted || touring ? [142, 298, 146, 198] : [68, 318, 146, 252];
  const [logsHeight, timeHeight] = [logs + spare + more * 34, time + spare + more * 22];
  return {
    map: [520, logsHeight + 12 + list - 36],
    logs: [width - 564, logsHeight - 108],
    time: [width - 32, timeHeight - 56],
    rows: `${touring ? '' : `minmax(${guide}px, auto)`} ${logsHeight}px ${list}px ${timeHeight}px`,
  };
}

function scrollToReplay() {
  document.querySelector('.time')?.scrollIntoView(false);
  const [guide, map] = ['.guide', '.map'].map((selector) => document.querySelector(selector)?.getBoundingClientRect());
  scrollBy(0, Math.min(0, (map?.top ?? 0) - Math.max(0, guide?.bottom ?? 0))); // the guide may stick to the top
}

export class ClusterView {
  /** The node whose menu is open, or ''. */
  #open = '';

  /** @type {Logs['cell']} */
  #cell = null;

  /** The life of the cluster that has been greeted and no longer is. */
  #greeted = '';

  /** @type {Arrangement['places']} Where the nodes were in the last frame. */
  #places = new Map();
  #placedAt = 0;

  /** @type {import('../../model/recording.mjs').Recording | null} The replay of the last frame. */
  #recording = null;

  #cache = { logs: cache(), leases: cache(), lanes: cache() };

  /** @param {App} app */
  constructor(app) {
    this.app = app;
    this.cluster = app.cluster;
  }

  /** Only moving messages need many frames, and heartbeats need them only while the user attends. */
  get interval() {
    const { player, cluster, run, now, attendedAt } = this.app;
    if (player.playing) return shortInterval;
    if (!player.live || !cluster.lab || reducedMotion.matches) return longInterval;
    if (now - attendedAt < (run ? readingSpan : attentionSpan)) return shortInterval;
    // The view trails the clock, so the messages up to its next frame are known.
    const flights = [0, longInterval].flatMap((ahead) => liveFlights(player.shown, { ...this.cluster, t: player.t + ahead }));
    return flights.some(({ glyph, lost }) => glyph !== 'heartbeat' && !lost) ? shortInterval : longInterval;
  }

  shown() {
    return this.app.player.live ? this.app.cluster : this.cluster;
  }

  /** @param {KeyboardEvent} event */
  onKey(event) {
    const { player, cluster } = this.app;
    const onControl = event.target instanceof Element && event.target.closest('button, a');
    if (event.key === 'Escape') player.goLive();
    else if (!cluster.lab) return;
    else if (event.key === ' ' && !onControl) player.toggle();
    else if (event.key === 'ArrowLeft' || event.key === 'ArrowRight') player.step(event.key === 'ArrowLeft' ? -1 : 1);
    else return;
    event.preventDefault();
  }

  /** @param {number} frame */
  draw(frame) {
    const { app } = this;
    const { player, layout } = app;
    player.advance(app.now);
    // Without a trace there is nothing to wait for, so the view shows the latest status.
    const cluster = player.live && !app.cluster.lab ? app.cluster : clusterAt(player.shown, player.t);
    this.cluster = cluster;
    const touring = app.isTouring;
    const first = this.#isFirstVisit() && !touring;
    const sizes = sizesOf(layout, cluster.nodes.length, { first, scripted: Boolean(app.run?.scenario.manual), touring });
    // While messages move, the other cards are drawn less often.
    const moment = [app.revision, player.recording ? player.t : Math.floor(app.now / 150)];
    const map = this.#nodes(cluster, sizes.map, first);
    const guide = first ? welcome(app) : !touring && guideBar(app);
    const free = app.cluster.manual && !app.run;
    const timeWidth = sizes.time[0] - (free && !layout.narrow ? 532 : 0);
    // Building all cards in one frame would block the page for too long, so they appear one by one.
    if (frame < 2) app.redraw();
    this.#revealReplay();
    return h('div.cluster-grid', { class: `${free ? 'free' : ''} ${touring ? 'touring' : ''} ${player.recording ? 'replay' : ''}`, style: { 'grid-template-rows': sizes.rows || undefined } },
      layout.narrow && !first && !app.run ? [map, guide] : [guide, map],
      frame > 0 && this.#cache.logs(moment, () => this.#logs(cluster, sizes.logs, first)),
      frame > 1 && this.#cache.leases(moment, () => leaseCard(app, {
        cluster, live: player.live, first, selected: app.selectedLease?.name ?? '',
        select: (lease) => { [app.selectedLease, this.#cell] = [lease, null]; },
      })),
      frame > 1 && free && transcriptCard(app),
      frame > 1 && timelineCard(app, timeWidth, sizes.time[1], this.#cache.lanes));
  }

  /** On a phone, a replay puts the timeline directly below the nodes. If both do not fit on the screen, the nodes come first. */
  #revealReplay() {
    const { player: { recording }, layout } = this.app;
    if (layout.narrow && recording && recording !== this.#recording) queueMicrotask(scrollToReplay);
    this.#recording = recording;
  }

  /** An empty, healthy cluster shows the welcome, until anything happens to it. */
  #isFirstVisit() {
    const { cluster: { leader, nodes, faults }, history, run, player, transcript } = this.app;
    const status = leader?.status;
    if (this.#greeted === history.life) return false;
    const troubled = faults.length > 0 || nodes.some(({ presence }) => presence !== 'up' && presence !== 'unknown');
    if (run || transcript.isPlaying || !player.live || status?.leases || (status && troubled && status.uptime_ms > 3000)) this.#greeted = history.life;
    return this.#greeted !== history.life && Boolean(status);
  }

  /**
   * @param {Cluster} cluster
   * @param {number[]} size
   * @param {boolean} first
   */
  #nodes(cluster, [width, height], first) {
    const { app } = this;
    const { player } = app;
    const arrangement = this.#glide(arrange(cluster, width, height));
    const node = player.live ? app.cluster.nodes.find(({ id }) => id === this.#open) : undefined;
    const place = node && arrangement.places.get(node.id);
    if (!place) this.#open = '';
    const choose = (/** @type {string} */ id) => {
      this.#open = id;
      app.focus('[role=menu]'); // not its first item, or a repeated Enter would crash the node
    };
    const close = (/** @type {boolean} */ refocus) => {
      if (refocus) app.focus(`.node[data-node="${CSS.escape(this.#open)}"]`);
      this.#open = '';
    };
    const corner = place && (app.layout.narrow
      ? { x: Math.max(8, Math.min(width - menuWidth - 8, place.x - menuWidth / 2)), y: place.y + arrangement.radius + 20 }
      : { x: place.x + arrangement.radius + 27, y: place.y - 52 });
    const moving = player.live && reducedMotion.matches ? [] : liveFlights(player.shown, cluster);
    const flights = player.recording ? recordedFlights(player.recording, cluster) : moving;
    const diagram = {
      cluster, flights, arrangement, width, height, narrow: app.layout.narrow, first, guided: Boolean(app.run), open: this.#open, choose: player.live ? choose : null,
    };
    return nodesCard(diagram, node && corner && nodeMenu(app, node, corner, close));
  }

  /**
   * Moves each node a part of the way to its place, so that the eye can follow a split.
   * @param {Arrangement} arrangement
   */
  #glide(arrangement) {
    const remaining = 0.5 ** ((this.app.now - this.#placedAt) / glideTime);
    this.#placedAt = this.app.now;
    for (const [id, place] of arrangement.places) {
      const old = this.#places.get(id);
      if (!old || reducedMotion.matches || Math.hypot(place.x - old.x, place.y - old.y) < 1) continue;
      arrangement.places.set(id, { ...place, x: place.x + (old.x - place.x) * remaining, y: place.y + (old.y - place.y) * remaining });
      this.app.redraw();
    }
    this.#places = arrangement.places;
    return arrangement;
  }

  /**
   * @param {Cluster} cluster
   * @param {number[]} size
   * @param {boolean} first
   */
  #logs(cluster, [width, height], first) {
    const { app } = this;
    const { player } = app;
    const token = app.selectedLease && player.live && app.leases.table.tokenOf(app.selectedLease.name);
    if (app.selectedLease && token) app.selectedLease.token = token;
    const { shown: history, recording } = player;
    const replication = replicationOf(history, cluster, recording?.messages);
    // In a replay, a rejection is a step about the consistency check.
    const rejecting = replication?.exchanges.filter(({ result }) => recording && result === 'rejected').map(({ node }) => node) ?? [];
    const { card, indexes } = logsCard({
      history, cluster, replication, width, height, first, narrow: app.layout.narrow,
      ballot: recording ? currentBallot(recording.ballots, cluster, recording.election) : standingBallot(history, cluster),
      scripted: Boolean(app.run?.scenario.manual),
      parts: app.run?.parts ?? '',
      detailed: [this.#cell?.node ?? [], app.run?.followers ?? [], rejecting].flat(),
      cellOf: cellFinder([history, app.history], cluster, cluster.t),
      lease: app.selectedLease,
      cell: this.#cell,
      select: (cell) => { this.#cell = cell; },
    });
    app.poller.wanted = indexes;
    return card;
  }
}
