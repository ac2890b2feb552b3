// Starts the web UI, and draws a frame whenever one is due.

import { App } from './app.mjs';
import { host } from './model/host.mjs';
import { parseRoute } from './model/route.mjs';
import { ClusterView } from './view/cluster/view.mjs';
import { iconButton } from './view/controls.mjs';
import { h, interactions, render } from './view/dom.mjs';
import { EventsView } from './view/events/view.mjs';
import { fencingView } from './view/fencing/view.mjs';
import { header, headline, notices, restoreTheme } from './view/header.mjs';
import { startMeasuring } from './view/measure.mjs';
import { referenceView } from './view/reference.mjs';
import { LeasesView } from './view/leases/view.mjs';

/** @import { Cluster } from './model/cluster.mjs' */
/** @import { ViewName } from './model/route.mjs' */
/** @import { Child } from './view/dom.mjs' */

/**
 * @typedef {object} View
 * @property {(frame: number) => Child} draw Returns the cards. The frames count from 0 whenever the view opens.
 * @property {number} interval The milliseconds between two frames.
 * @property {(event: KeyboardEvent) => void} [onKey] Handles a key that was pressed outside a form.
 * @property {() => Cluster} [shown] Returns the cluster that the last frame showed, if not the live one.
 */

// The design is drawn for this window. A larger window scales it up, as on a projector.
const [designWidth, designHeight] = [1440, 900];
const minZoom = 0.62;
const headerHeight = 56;
// A frame is requested this many milliseconds before it is due, because the browser waits for the display.
const frameLead = 10;
// The presses of a double click or a double tap are at most this many milliseconds and pixels apart.
const [repeatPeriod, repeatDistance] = [500, 24];

export const app = new App();
const root = /** @type {HTMLElement} */ (document.getElementById('app'));

/** @type {Record<ViewName, View>} */
const views = {
  cluster: new ClusterView(app),
  reference: { draw: () => referenceView(app), interval: 500 },
  leases: new LeasesView(app),
  events: new EventsView(app),
  fencing: fencingView(app),
};

function resize() {
  // On a phone that is held sideways, the tour takes nearly half of the width (see playground.css).
  const narrow = innerWidth < designWidth * minZoom || (Boolean(app.tour?.isOpen) && innerHeight < 500);
  // The real height of the notices depends on the zoom through line wrapping, so using it could oscillate.
  const noticeCount = root.querySelectorAll('.notices p').length;
  const noticesHeight = noticeCount && 17 + 19 * noticeCount;
  document.body.classList.toggle('narrow-layout', narrow);
  // The playground reserves room for its own parts as padding.
  const { paddingTop, paddingRight, paddingBottom } = getComputedStyle(document.body);
  const [otherWidth, otherHeight] = [parseFloat(paddingRight), noticesHeight + parseFloat(paddingTop) + parseFloat(paddingBottom)];
  const zoom = narrow ? 1 : Math.max(minZoom, Math.min(innerWidth / (designWidth + otherWidth), innerHeight / (designHeight + otherHeight)));
  const width = Math.floor(Math.max(320, Math.min(document.documentElement.clientWidth / zoom - otherWidth, 1920))) - (narrow ? 24 : 32);
  const height = Math.floor(Math.max(innerHeight / zoom - otherHeight, designHeight)) - headerHeight - 24;
  app.layout = { narrow, width, height };
  document.documentElement.style.setProperty('--zoom', String(zoom));
  document.body.style.setProperty('--width', `${width}px`);
  document.body.style.setProperty('--height', `${height}px`);
  app.redraw();
}

/** The view that was drawn last, and the number of its frame. */
let drawn = { view: '', frame: 0 };

/** The title that was set last. It differs from document.title if the browser translates the page. */
let drawnTitle = '';

function draw() {
  drawn = { view: app.route.view, frame: drawn.view === app.route.view ? drawn.frame + 1 : 0 };
  app.now = performance.now();
  app.cluster = app.current();
  app.transcript.follow();
  if (app.toast && app.toast.until < app.now) app.toast = null;
  const view = views[app.route.view];
  const cards = view.draw(drawn.frame);
  render(root, [
    header(app, view.shown?.() ?? app.cluster),
    notices(app),
    h('main', { key: app.route.view, class: `view-${app.route.view}`, tabindex: -1 }, cards),
    h('div.toasts', { role: 'status' }, app.toast && h('p.row.toast', { class: app.toast.bad && 'bad' },
      h('span', null, app.toast.text), iconButton('close', 'Dismiss', () => { app.toast = null; }))),
  ]);
  const title = `${headline(app.cluster, { refusal: app.poller.refusal })[0].text} · leasehold`;
  if (title !== drawnTitle) document.title = drawnTitle = title;
  // A frame that takes the focus would scroll the page around it.
  const mayFocus = window.top === window || document.hasFocus();
  if (app.pendingFocus && mayFocus) /** @type {HTMLElement | null} */ (root.querySelector(app.pendingFocus))?.focus();
  app.pendingFocus = '';
}

// Either a frame has been requested, or the timer runs. Even a frame that draws nothing would cost processor time.
let [isRequested, timer] = [false, 0];

function requestFrame() {
  if (!isRequested) requestAnimationFrame(frame);
  isRequested = true;
  clearTimeout(timer);
}

function frame() {
  isRequested = false;
  try {
    draw();
  } finally {
    const due = app.now + views[app.route.view].interval;
    if (!isRequested) timer = setTimeout(requestFrame, due - frameLead - performance.now());
  }
}

/** @param {KeyboardEvent} event */
function onKey(event) {
  const inForm = event.target instanceof Element && event.target.closest('input, textarea, select, dialog');
  if (inForm || event.defaultPrevented || event.ctrlKey || event.metaKey || event.altKey) return;
  if (event.key === '?') {
    app.navigate('reference');
  } else if (event.key === '/') {
    event.preventDefault();
    if (!root.querySelector('.search input')) app.navigate('leases');
    app.focus('.search input');
  } else {
    views[app.route.view].onKey?.(event);
    app.redraw();
  }
}

/** The last click that has counted, and the element that it hit. */
let clicked = { at: -Infinity, x: 0, y: 0, element: /** @type {Element | null} */ (null) };

/**
 * Reports whether an event repeats that click. Of a longer series, one click counts in each repeatPeriod.
 * @param {MouseEvent} event
 */
function isRepeated({ type, detail, timeStamp, x, y }) {
  const isSoon = timeStamp - clicked.at < repeatPeriod;
  // The browser does not count clicks in a pointerdown event.
  if (type === 'pointerdown') return isSoon && Math.hypot(x - clicked.x, y - clicked.y) < repeatDistance;
  return detail === 2 || (detail > 2 && isSoon);
}

/**
 * Makes a double click count as one click. The first click may have given a button a new meaning, or put another
 * element under the pointer, which then receives nothing. A button with the attribute data-repeats may be repeated.
 * @param {MouseEvent} event
 */
function ignoreRepeatedClick(event) {
  const target = /** @type {Element} */ (event.target);
  const element = target.closest('button, [role=slider]') ?? target;
  if (!isRepeated(event)) {
    if (event.type === 'click') clicked = { at: event.timeStamp, x: event.x, y: event.y, element };
    return;
  }
  // Pressing a button would take the focus from where the first click has put it.
  const selectsOrDrags = event.type !== 'click' && !element.matches('button');
  if (element === clicked.element && (selectsOrDrags || element.matches('[data-repeats]'))) return;
  event.stopPropagation();
  // Canceling a pointerdown event would suppress the mousedown event, which has the exact count.
  if (event.type !== 'pointerdown') event.preventDefault();
}

restoreTheme();
new ResizeObserver(resize).observe(document.documentElement);
addEventListener('resize', resize);
addEventListener('keydown', onKey);
for (const type of /** @type {const} */ (['pointerdown', 'mousedown', 'click'])) addEventListener(type, ignoreRepeatedClick, { capture: true });
for (const type of ['pointermove', 'pointerdown', 'keydown']) addEventListener(type, () => { app.attendedAt = performance.now(); });
// An error must not outlast the next attempt, which may succeed without a message.
addEventListener('submit', () => { if (app.toast?.bad) app.toast = null; }, { capture: true });
addEventListener('pagehide', () => app.run?.end());
// Unlike hashchange, this event also occurs if the query changes together with the fragment.
addEventListener('popstate', () => {
  app.route = parseRoute(location.hash);
  app.redraw();
});
interactions.addEventListener('change', () => app.redraw());
setTimeout(() => {
  startMeasuring();
  app.onredraw = requestFrame;
  resize();
});
// In a frame, another site could trick the user into clicking. The playground starts the App itself.
if (window.top === window && !host.isPlayground) app.start();
