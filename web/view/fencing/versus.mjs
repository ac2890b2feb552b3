// The card that puts the belief of one holder beside the truth of the committed log.

import { hasEnded, timeLeft, wasLost } from '../../model/fencing.mjs';
import { capitalize, duration } from '../../model/words.mjs';
import { cardHead, ttlBar, userText } from '../controls.mjs';
import { h } from '../dom.mjs';
import { icon } from '../shapes.mjs';
import { nameOf, pronouns, toneOf } from './holders.mjs';

/** @import { Actor, Grant, Moment, Story } from '../../model/fencing.mjs' */
/** @import { Watch } from '../../model/watch.mjs' */
/** @import { Child } from '../dom.mjs' */

/**
 * @typedef {object} Claim
 * @property {string} headline
 * @property {string} detail
 * @property {Actor} [actor]
 * @property {number} [token]
 * @property {string} [subtitle]
 * @property {'equal' | 'unequal' | 'help'} [relation] How a belief compares with the truth.
 */

const holds = '“I hold the lease.”';

// After a client has learned of its loss, the card stays with that client for this long.
const lingering = 8000;

/**
 * Formats an age that changes with every frame. Milliseconds would only flicker.
 * @param {number} ms
 */
export const seconds = (ms) => (ms < 9950 ? `${(Math.max(0, ms) / 1000).toFixed(1)} s` : duration(ms)).replace(' ', '\u00a0');

/**
 * @param {Story} story
 * @param {Watch} watch
 * @param {number} since The start of the time axis.
 * @param {boolean} hasLeader Only a leader runs the timer of a lease.
 * @param {{head: Child, foot: Child}} controls
 */
export function versusCard(story, watch, since, hasLeader, controls) {
  const belief = beliefOf(story, since);
  const { relation } = belief;
  const label = relation && { equal: 'The belief is true', unequal: 'The belief is false', help: 'The belief is unknown' }[relation];
  return h('section.card.versus', { 'aria-label': 'Belief and truth' },
    h('div.belief', null,
      cardHead('Belief', belief.subtitle ?? 'What a client thinks', controls.head),
      claim(belief, 'ghost'),
      h('div.row.last', { key: 'clients' }, controls.foot),
      relation && h('span.relation', { class: relation, role: 'img', 'aria-label': label, title: label }, icon(relation))),
    h('div.truth', null,
      cardHead('Truth', 'What the committed log says'),
      claim(truthOf(story, watch)),
      watch.subject.lease && timer(story, watch, hasLeader)));
}

/**
 * @param {Claim} content
 * @param {string} [classes]
 */
const claim = ({ headline, detail, actor, token }, classes = '') => [
  h('h3.clip', null, headline),
  h('div.row.evidence', null,
    actor && token ? h('span.big-token', { class: `${toneOf(actor)} ${classes}` }, 'token', h('b', { class: token > 999 && 'long' }, token)) : null,
    h('p', null, detail)),
];

/**
 * @param {Story} story
 * @param {Watch} watch
 * @param {boolean} hasLeader
 */
function timer(story, watch, hasLeader) {
  const { left, ttl } = hasLeader ? timeLeft(story, watch) : { left: NaN, ttl: NaN };
  return h('div.row.last.timer', null,
    h('b.clip', null, userText(watch.subject.lease)),
    ttlBar(left / ttl),
    !hasLeader && h('span.dim', null, 'no leader'),
    !Number.isNaN(left) && h('span.num', null, h('b', null, seconds(left)), h('span.dim', null, ` of ${duration(ttl)}`)));
}

/**
 * Describes the most interesting belief: a wrong one, a frozen one, or else the holder's.
 * @param {Story} story
 * @param {number} since
 * @returns {Claim}
 */
function beliefOf(story, since) {
  const { actors, incident, live, t } = story;
  const clients = actors.filter(({ moment }) => moment && moment.state !== 'stopped');
  const victim = incident?.grant.actor;
  const actor = clients.find((client) => client.moment?.state === 'holding' && client !== live?.actor && client === victim)
    ?? clients.find(({ moment }) => moment?.frozen)
    ?? clients.find((client) => client === victim && t - (incident?.believedUntil ?? 0) < lingering)
    ?? clients.find((client) => client === live?.actor)
    ?? clients[0];
  if (actor?.moment) return clientBelief(actor, actor.moment, story);
  const isOnAxis = incident && Math.max(incident.grant.to, incident.believedUntil) >= since;
  if (isOnAxis && !victim?.diary && victim !== live?.actor) return provenBelief(incident.grant, story);
  if (live && !live.actor.diary) return provenBelief(live, story);
  return {
    headline: 'No client is running.',
    detail: 'Add two clients, then freeze the one that holds the lease. They run in this tab and send real requests to your cluster.',
  };
}

/**
 * @param {Actor} actor
 * @param {Moment} moment
 * @param {Story} story
 * @returns {Claim}
 */
function clientBelief(actor, { state, frozen, token, confirmedAt, note }, story) {
  const { t, live } = story;
  const { subject, possessive } = pronouns(actor);
  const [she, her] = [capitalize(subject), capitalize(possessive)];
  const [ttl, age] = [actor.diary?.ttl ?? 0, t - confirmedAt];
  const subtitle = `What ${nameOf(actor)} thinks`;
  if (state !== 'holding') {
    const activity = state === 'waiting' ? `${she} is waiting for the lease.` : `${she} will ask for the lease shortly.`;
    const headline = note ? '“I have lost the lease.”' : state === 'waiting' ? '“I am waiting.”' : '“I have no lease.”';
    const isHolder = live?.actor === actor;
    const outlook = isHolder && live.token === token ? `${she} must assume that the lease has ended, but the log shows no end.` : activity;
    const detail = frozen ? `${she} is frozen, so ${subject} cannot notice when the cluster grants the lease.` : `${note} ${outlook}`;
    return { subtitle, headline, detail, relation: isHolder ? 'unequal' : 'equal' };
  }
  /** @type {Claim} */
  const belief = { subtitle, headline: holds, detail: '', actor, token, relation: hasEnded(story, token) ? 'unequal' : 'equal' };
  if (frozen) return { ...belief, detail: `${she} is frozen, so ${possessive} belief cannot change. ${her} last renewal was ${seconds(age)} ago.` };
  if (age <= ttl) return { ...belief, detail: `The cluster confirmed ${possessive} lease ${seconds(age)} ago. ${she} tries to renew it every second.` };
  return {
    ...belief,
    subtitle: actor.spans.some(({ kind }) => kind === 'frozen') ? `${subtitle} when ${subject} wakes up` : subtitle,
    detail: `${she} has not looked at the clock, so ${subject} carries on. But ${possessive} last confirmed renewal was ${seconds(age)} ago, and the TTL is ${duration(ttl)}.`,
  };
}

/**
 * Describes the belief of a holder outside the web UI, as far as the log proves it.
 * @param {Grant} grant
 * @param {Story} story
 * @returns {Claim}
 */
function provenBelief(grant, { t }) {
  const { actor, token, usedAt, lateUses: [late] } = grant;
  const name = nameOf(actor);
  const base = { subtitle: `What the log proves about ${name}`, actor, token };
  if (late) {
    const use = late.register ? 'wrote with' : 'tried to use';
    const detail = `In entry ${late.index}, ${name} still ${use} this token, ${seconds(late.t - grant.to)} after the lease had ended.`;
    return { ...base, headline: holds, detail, relation: 'unequal' };
  }
  if (wasLost(grant)) {
    const detail = `The log last shows ${name} ${seconds(t - usedAt)} ago. A paused holder would still believe in this token.`;
    return { ...base, headline: 'The log cannot tell.', detail, relation: 'help' };
  }
  return { ...base, headline: holds, detail: `The log shows ${name} with this token ${seconds(t - usedAt)} ago.`, relation: 'equal' };
}

/**
 * Says how a grant ended, as the middle of a sentence about its last entry.
 * @param {Grant} grant
 */
const ending = ({ end, actor }) => `${end?.kind === 'reclaimed' ? 'ended' : end?.kind} ${nameOf(actor)}’s lease`;

/**
 * @param {Story} story
 * @param {Watch} watch
 * @returns {Claim}
 */
function truthOf({ live, grants, t }, { subject, leaseRead }) {
  const last = grants.at(-1);
  if (!subject.lease) return { headline: 'No lease to watch yet.', detail: 'A lease appears here as soon as any client writes to a register with its token.' };
  if (!last && !leaseRead) return { headline: 'Not known yet.', detail: 'The web UI is waiting for a node to report the lease.' };
  if (!live) {
    const detail = last?.end ? `Entry ${last.end.index} ${ending(last)} ${seconds(t - last.to)} ago.` : 'The next holder will receive a new token.';
    return { headline: 'Nobody holds the lease.', detail };
  }
  const { actor, token, start } = live;
  const previous = grants.find((grant) => grant.end?.index === token);
  const [name, age] = [nameOf(actor), seconds(t - live.from)];
  const detail = previous
    ? `Entry ${token} ${ending(previous)} ${age} ago and granted it to ${name}${start?.place ? ', who was first in the queue' : ''}.`
    : `Entry ${token} granted the lease to ${name}${start ? ` ${age} ago` : ''}. The index of that entry is the token.`;
  return { headline: `${nameOf(actor, 10)} holds the lease.`, detail, actor, token };
}
