// The App connects the parts of the web UI. Views read it and call its methods.

import { clusterAt } from './model/cluster.mjs';
import { newHistory } from './model/history.mjs';
import { Player } from './model/player.mjs';
import { formatRoute, parseRoute } from './model/route.mjs';
import { Api } from './net/api.mjs';
import { EventStream } from './net/events.mjs';
import { LeaseClient } from './net/leaseclient.mjs';
import { LeaseFeed } from './net/leases.mjs';
import { Fencing } from './net/fencing.mjs';
import { Poller } from './net/poller.mjs';
import { Transcript } from './net/transcript.mjs';
import { formField, showDialog } from './view/dialogs.mjs';
import { h } from './view/dom.mjs';

/** @import { Route, ViewName } from './model/route.mjs' */
/** @import { Run } from './scenarios/guide.mjs' */

/**
 * @typedef {object} Layout
 * @property {boolean} narrow Whether the cards are in a single column, as on a phone.
 * @property {number} width The width available to the cards, in the pixels of the style sheets.
 * @property {number} height The height available to the cards. It is irrelevant if the layout is narrow.
 */

export class App {
  history = newHistory();

  /** The time of the current frame. */
  now = performance.now();

  /** The live cluster at that time. */
  cluster = clusterAt(this.history, this.now);

  api = new Api(this.history, () => this.current().leader?.id, () => this.askForKey());
  poller = new Poller(this.history, this.api);
  events = new EventStream(this.history, this.api);
  leases = new LeaseFeed(this.api, this.events);
  leaseClient = new LeaseClient(this.api, this.events);
  player = new Player(this.history);
  fencing = new Fencing(this.api, this.events);
  transcript = new Transcript(this.api, () => this.current());
  route = parseRoute(location.hash);

  /** @type {{name: string, token: number} | null} The lease whose token the Cluster view highlights. */
  selectedLease = null;

  /** @type {Layout} */
  layout = { narrow: false, width: 1408, height: 820 };

  /** @type {Run | null} The scenario that is running. */
  run = null;

  /** @type {{text: string, bad: boolean, until: number} | null} */
  toast = null;

  /** @type {(() => import('./view/dom.mjs').Child) | null} Draws a further button in "Your commands". */
  transcriptButton = null;

  /** @type {{isOpen: boolean, toggle: () => void} | null} Only the playground has a tour. */
  tour = null;

  /** Counts the calls of redraw, so that a view can tell whether a cached part is outdated. */
  revision = 0;
  onredraw = () => {};

  /** The selector of the element that receives the focus after the next frame. */
  pendingFocus = '';

  /** When the user last moved the pointer or pressed a key. */
  attendedAt = performance.now();

  /** Whether the tour takes the place of the guided scenarios. */
  get isTouring() { return Boolean(this.tour?.isOpen) && !this.run && !this.cluster.manual; }

  /** Starts the background work. */
  start() {
    this.poller.run();
    this.events.run();
    this.leases.run();
  }

  /** Returns the cluster as it is now. Unlike `cluster`, it is also up to date in a hidden tab. */
  current() {
    return clusterAt(this.history, performance.now());
  }

  /** Requests a frame as soon as possible. Without that, a view is drawn at its own interval. */
  redraw() {
    this.revision++;
    this.onredraw();
  }

  /** @param {string} selector */
  focus(selector) {
    this.pendingFocus = selector;
    this.redraw();
  }

  /**
   * Shows a view. A change of the parameters alone does not add to the browser's history.
   * @param {ViewName} view
   * @param {Route['params']} [params]
   */
  navigate(view, params) {
    window.history[view === this.route.view ? 'replaceState' : 'pushState'](null, '', formatRoute(view, params));
    this.route = parseRoute(location.hash);
    this.redraw();
  }

  /**
   * Reports the outcome of an action. An error stays longer.
   * @param {string} text
   * @param {{bad?: boolean}} options
   */
  notify(text, { bad = false } = {}) {
    this.toast = { text, bad, until: performance.now() + (bad ? 15_000 : 5000) };
    this.redraw();
  }

  askForKey() {
    const refused = this.api.locked && this.api.key;
    showDialog({
      title: 'Enter an API key',
      body: [
        h('p', null, refused ? 'The nodes do not know that key.' : 'A key with the read role is enough to look. Acquiring requires the write role, and all other actions require the admin role.'),
        formField('Key', { name: 'key', type: 'password', required: true, pattern: '\\s*[!-~]+\\s*' }),
        h('p.dim', null, 'This tab keeps the key until you close it.'),
      ],
      confirm: 'Use key',
      submit: ({ key }) => { this.api.key = key.trim(); },
    });
  }
}
