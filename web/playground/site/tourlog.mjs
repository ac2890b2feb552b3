// Says what the steps of docs/tour.md expect of the log, and what the log really contains.

/** @import { RecentEvents } from '../../model/events.mjs' */

/** @typedef {{log: RecentEvents, variables: Map<string, string>}} Facts The variables are those of the terminal. */

/**
 * What one block of commands expects.
 * @typedef {object} Expectation
 * @property {string} [lease]
 * @property {string[]} [holders] Who may hold the lease, before and after the block, for the text to be true.
 *   The last name is the holder after the block.
 * @property {(facts: Facts) => boolean} [isDone] Recognizes the block's effect, however the student has caused it.
 * @property {(facts: Facts) => string} [explain] Adds to the answer of the step's question.
 */

const [nightly, weekly] = ['jobs/nightly', 'jobs/weekly'];
const nobody = '';

/** The events that end a grant, with their causes. */
const endings = new Map([['expired', 'an expiry'], ['released', 'a release'], ['revoked', 'a revoke'], ['reclaimed', 'a reclaim']]);

/** @type {(facts: Facts, lease: string) => import('../../model/events.mjs').Received | undefined} */
const latestChange = ({ log }, lease) => log.about(lease).findLast(({ kind }) => kind === 'granted' || endings.has(kind));

/** @type {(facts: Facts, lease: string, holder: string) => number | undefined} Is undefined unless the holder has the lease. */
function tokenOf(facts, lease, holder) {
  const change = latestChange(facts, lease);
  return change?.kind === 'granted' && change.holder === holder ? change.token : undefined;
}

/** @type {(lease: string, holder: string) => (facts: Facts) => boolean} */
const holds = (lease, holder) => (facts) => tokenOf(facts, lease, holder) !== undefined;

/** @type {(variable: string, holder: string) => (facts: Facts) => boolean} */
const hasToken = (variable, holder) => (facts) => Number(facts.variables.get(variable)) === tokenOf(facts, nightly, holder);

/** @type {(facts: Facts) => boolean} */
const bobWasRefused = ({ log }) => log.about(nightly).some(({ holder, cause }) => holder === 'bob' && cause === 'held');

/** @type {(facts: Facts) => string} */
function explainBobsToken({ log, variables }) {
  const index = Number(variables.get('BOB'));
  const entry = log.about(nightly).filter((event) => event.index === index);
  const ending = entry.find(({ kind }) => endings.has(kind));
  if (!entry.some(({ kind, holder }) => kind === 'granted' && holder === 'bob')) return '';
  if (!ending) return `Entry ${index} gave bob the lease, which was already free.`;
  if (ending.kind !== 'expired') return `Entry ${index} ended the previous grant with ${endings.get(ending.kind)}, and gave the lease to bob, who was waiting.`;
  return `When the TTL had passed, the leader added an expire entry at index ${index}. Bob was waiting, so that entry gave him the lease.`;
}

const aliceHolds = { lease: nightly, holders: ['alice'] };
const bobHolds = { lease: nightly, holders: ['bob'] };

/** @type {Record<string, Expectation[]>} The blocks of each step, by the title of the step. */
export const expectations = {
  'Acquire a lease': [
    { lease: nightly, holders: [nobody, 'alice'], isDone: holds(nightly, 'alice') },
    { ...aliceHolds, isDone: bobWasRefused },
  ],
  'Find the token': [{ ...aliceHolds, isDone: hasToken('ALICE', 'alice') }],
  'Let the lease expire': [{ lease: nightly, holders: [nobody, 'alice', 'bob'], isDone: hasToken('BOB', 'bob'), explain: explainBobsToken }],
  'Write without a token': [bobHolds],
  'Write with a token': [bobHolds],
  'Reject a stale write': [bobHolds],
  'Kill the leader': [bobHolds],
  'Lose the quorum': [bobHolds, bobHolds],
  'Split the network': [
    {},
    { lease: weekly, holders: [nobody, 'bob'], isDone: holds(weekly, 'bob') },
    { lease: weekly, holders: ['bob'] },
  ],
};

/**
 * Returns a sentence about the entry that contradicts an expectation, or '' if the log has no such entry.
 * @param {Expectation} expectation
 * @param {Facts} facts
 */
export function contradiction({ lease = '', holders = [] }, facts) {
  const change = lease && latestChange(facts, lease);
  if (!change) return '';
  const isGrant = change.kind === 'granted';
  if (holders.includes(isGrant ? change.holder ?? '' : nobody)) return '';
  const fact = isGrant ? `granted it to ${change.holder}` : `ended the grant of ${change.holder} with ${endings.get(change.kind)}`;
  return `This step needs ${holders.at(-1)} to hold ${lease}, but log entry ${change.index} ${fact}.`;
}
