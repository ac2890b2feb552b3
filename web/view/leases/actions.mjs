// The actions on leases: acquire, renew, release and revoke.

import { readerSlots } from '../../model/leases.mjs';
import { longestDelay } from '../../model/player.mjs';
import { capitalize, count, failureText } from '../../model/words.mjs';
import { sleep } from '../../net/api.mjs';
import { curl } from '../../net/commands.mjs';
import { longestWait, maxWaits } from '../../net/leaseclient.mjs';
import { manualTTL } from '../../net/manual.mjs';
import { responseText } from '../../net/transcript.mjs';
import { userText } from '../controls.mjs';
import { formField, showDialog } from '../dialogs.mjs';
import { h } from '../dom.mjs';
import { inSentence } from './parts.mjs';

/** @import { App } from '../../app.mjs' */
/** @import { LeaseState } from '../../model/leases.mjs' */
/** @import { Problem } from '../../model/wire.mjs' */
/** @import { Granted } from '../../net/leaseclient.mjs' */

/** @typedef {(lease: {name: string, token: number}) => void} OnAcquired It is also called for a request that was queued. */

/** @param {string | undefined} seconds */
const toMillis = (seconds) => Math.round(Number(seconds ?? 0) * 1000);

/** @type {Record<string, string | undefined>} The API takes these fields in milliseconds, and the forms take them in seconds. */
const durationNames = { ttl_ms: 'The TTL', wait_ms: 'The time to wait', lock_delay_ms: 'The lock delay' };

/**
 * Puts a refused acquire in the terms of the form. Only the nodes know the bounds of the TTL.
 * @param {Problem} problem
 */
function refusalText({ code, detail, field = '' }) {
  const bounds = /from (\d+) to (\d+)/.exec(detail)?.slice(1).map((ms) => Number(ms) / 1000);
  if (durationNames[field]) return `${durationNames[field]} ${bounds ? `must be from ${bounds.join(' to ')} seconds` : 'is out of range'}.`;
  // The dialog has its own field for wait_ms, and cannot repeat a request ID.
  return failureText({ code, detail: detail.replace(/ with wait_ms .*|; retry to learn .*/, '') });
}

/**
 * The fields that every acquire needs.
 * @param {string} name
 * @param {string} holder
 */
export const acquireFields = (name, holder) => [
  formField('Lease name', { name: 'name', value: name, required: true, maxlength: 255 }),
  formField('Holder', { name: 'holder', value: holder, required: true, maxlength: 255 }),
  formField('Time to live (TTL)', { name: 'ttl', type: 'number', value: '60', required: true, min: 0.001, step: 0.001 }, 'seconds'),
];

/**
 * Sends the acquire that a form describes. It resolves once the request is granted or queued, or to
 * an error message.
 * @param {App} app
 * @param {Record<string, string>} fields
 * @param {OnAcquired} onAcquired
 * @returns {Promise<string | void>}
 */
export async function acquire(app, fields, onAcquired) {
  const [name, holder, patience] = [fields.name.trim(), fields.holder.trim(), toMillis(fields.wait)];
  if (fields.shared && fields.slots) return 'Enter a number of slots, or choose Shared, but not both.';
  const slots = fields.shared ? readerSlots : Number(fields.slots) || undefined;
  const request = { name, holder, ttl_ms: toMillis(fields.ttl), value: fields.value, lock_delay_ms: toMillis(fields.delay), slots };
  const taken = app.events.node ? app.leases.table.find(name) : undefined;
  const mayGetSlot = slots && taken?.state === 'shared'; // Only the leader can tell, and its refusal names the cause.
  if (taken && patience === 0 && !mayGetSlot) {
    const obstacle = taken.state === 'cooling' ? 'closed by a lock delay' : taken.state === 'held' ? `held by ${inSentence(taken.holder)}` : 'shared';
    return `${inSentence(name)} is ${obstacle}. Choose another name, or enter a time to wait under “More options”.`;
  }
  if (patience > 0 && app.leaseClient.waits.size >= maxWaits) {
    return `This tab already waits for ${count(maxWaits, 'lease')}, and browsers limit its connections. Stop one of the waits first.`;
  }
  const announce = (/** @type {Granted} */ grant) => app.notify(`${inSentence(holder)} acquired ${inSentence(grant.name)} with token ${grant.token}.`);

  return new Promise((resolve) => {
    let queued = false;
    const onQueued = () => {
      if (!queued) onAcquired({ name, token: app.leases.table.tokenOf(name) });
      queued = true;
      resolve();
    };
    const outcome = patience > 0 ? app.leaseClient.acquireOrWait(request, patience, onQueued) : app.leaseClient.acquire(request);
    const listed = { ...request, value: request.value || undefined, lock_delay_ms: request.lock_delay_ms || undefined, wait_ms: patience || undefined };
    app.transcript.addRequest(app.api.leader(), 'acquire', listed, outcome).then((result) => {
      if (result?.ok) {
        if (queued) announce(result.body);
        else onAcquired({ name: result.body.name, token: result.body.token });
        app.redraw();
        return resolve();
      }
      const message = result ? refusalText(result.body) : `${inSentence(holder)} stopped waiting for ${inSentence(name)}.`;
      if (queued) app.notify(message, { bad: Boolean(result) });
      return resolve(message);
    });
  });
}

const sampleNames = ['jobs/nightly', 'db/primary', 'cache/warm', 'jobs/backup'];
const sampleHolders = ['alice', 'bob', 'carol', 'dave', 'erin', 'frank'];

/**
 * A browser refuses a form with a hidden invalid field, and does not say why.
 * @param {Event} event
 */
function keepInvalidVisible({ target }) {
  if (target instanceof HTMLDetailsElement && target.querySelector(':invalid')) target.open = true;
}

/**
 * Shows the Acquire dialog. With the name of a lease that is taken, it proposes to wait.
 * @param {App} app
 * @param {OnAcquired} onAcquired
 * @param {string} [name]
 */
export function askToAcquire(app, onAcquired, name) {
  const { table } = app.leases;
  const busy = new Set([...table.leases.values()].flatMap((lease) => [lease.holder, ...lease.queue.map(({ holder }) => holder)]));
  const isTaken = Boolean(name && table.find(name));
  const seconds = { type: 'number', min: 0, step: 0.001 };
  return showDialog({
    title: 'Acquire a lease',
    body: [
      acquireFields(name ?? sampleNames.find((sample) => !table.find(sample)) ?? '', sampleHolders.find((sample) => !busy.has(sample)) ?? 'grace'),
      h('details.more', { open: isTaken, ontoggle: keepInvalidVisible },
        h('summary', null, 'More options'),
        h('div.field-pair', null,
          formField('If it is held, wait up to', { name: 'wait', value: isTaken ? '120' : '0', max: longestWait / 1000, ...seconds }, 'seconds'),
          formField('Lock delay', { name: 'delay', value: '0', max: 60, ...seconds }, 'seconds')),
        h('div.field-pair', null,
          formField('Slots (optional)', { name: 'slots', type: 'number', min: 1, max: readerSlots }, 'holders'),
          h('div.form-field', null, h('div.choices', null, h('label.field', null, h('input', { type: 'checkbox', name: 'shared' }), 'Shared, as a reader')))),
        formField('Value (optional)', { name: 'value', maxlength: 4096 })),
      h('p.dim', null, 'The lease expires after its TTL unless you renew it in the Leases view.'),
    ],
    confirm: 'Acquire',
    submit: (fields) => acquire(app, fields, onAcquired),
  });
}

/**
 * Shows the dialog that sends an acquire to one node, whatever its role. It closes without waiting for the response.
 * @param {App} app
 * @param {string} id
 */
export function askToAcquireAt(app, id) {
  const { api, leaseClient, transcript } = app;
  const requestOf = (/** @type {Record<string, string>} */ { name = '', holder = '' }) => ({ name: name.trim(), holder: holder.trim(), ttl_ms: manualTTL });
  const unused = sampleHolders.find((sample) => !transcript.lines.some((line) => line.includes(`"${sample}"`)));
  return showDialog({
    title: `Send an acquire to ${id}`,
    body: [
      h('p', null, `Only ${id} receives the request, even if another node leads. The lease lasts for a day. You can continue while the client waits for the response.`),
      acquireFields('demo/db', unused ?? 'grace').slice(0, 2),
    ],
    command: (fields) => curl(api, id, '/v1/acquire', { body: requestOf(fields) }),
    confirm: 'Send',
    submit(fields) {
      if (transcript.inFlight > maxWaits) return 'Browsers limit their connections, so wait until one of your requests has its response.';
      const request = requestOf(fields);
      transcript.addRequest(id, 'acquire', request, leaseClient.acquire(request, id)).then(async (result) => {
        // The view trails the clock. A grant must not seem to come before its entry has been replicated.
        if (result.ok) await sleep(longestDelay);
        app.notify(`${inSentence(request.holder)} got ${responseText(result)} from ${id}. ${result.ok ? '' : capitalize(result.body.detail.replace(/\.?$/, '.'))}`, { bad: !result.ok });
      });
      return '';
    },
  });
}

/** @type {(app: App, route: string, body: object) => Promise<import('../../net/api.mjs').Result<unknown>>} */
const sendToLeader = ({ api, transcript }, route, body) => transcript.addRequest(api.leader(), route, body, api.requestLeader(`/v1/${route}`, { body }));

/**
 * Renews or releases a lease as its holder.
 * @param {App} app
 * @param {'renew' | 'release'} action
 * @param {LeaseState} lease
 */
export async function actAsHolder(app, action, { name, holder, token }) {
  const result = await sendToLeader(app, action, { name, holder, token });
  if (result.ok) app.notify(`${inSentence(holder)} ${action === 'renew' ? 'renewed' : 'released'} ${inSentence(name)}.`);
  else app.notify(failureText(result.body), { bad: true });
}

/**
 * Shows the Revoke dialog. It names the token, so it cannot end a grant that is made while it is open.
 * Only a recreated or restored cluster can issue that token again.
 * @param {App} app
 * @param {LeaseState} lease
 */
export function askToRevoke(app, { name, holder, token }) {
  const { life } = app.history;
  return showDialog({
    title: 'Revoke a lease',
    body: [
      h('p', null, 'This ends the grant of ', h('b', null, userText(name)), ' to ', h('b', null, userText(holder)), ` (token ${token}). `,
        'The holder finds out at its next renewal, and may keep working until then.'),
      formField('Reason, which the holder will see', { name: 'reason', required: true, maxlength: 255 }),
    ],
    confirm: 'Revoke',
    danger: true,
    submit: async ({ reason }) => {
      if (app.history.life !== life) return 'The cluster has been recreated or restored since this dialog was opened, so nothing was revoked.';
      const result = await sendToLeader(app, 'revoke', { name, token, reason });
      return result.ok ? app.notify(`Token ${token} of ${inSentence(name)} was revoked.`) : failureText(result.body);
    },
  });
}
