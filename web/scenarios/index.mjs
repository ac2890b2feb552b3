import { crash } from './crash.mjs';
import { splitVote, staleCandidate } from './elections.mjs';
import { freeze } from './freeze.mjs';
import { figure7, figure8, snapshot } from './logs.mjs';
import { split } from './split.mjs';

/** The scenarios for a first visit. */
export const scenarios = [crash, split, freeze];

/** The cases of the Raft paper. */
export const cases = [splitVote, staleCandidate, figure7, figure8, snapshot];
