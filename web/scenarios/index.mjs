import { crash } from './crash.mjs';
import { freeze } from './freeze.mjs';
import { split } from './split.mjs';

/** @type {import('./guide.mjs').Scenario[]} */
export const scenarios = [crash, split, freeze];
