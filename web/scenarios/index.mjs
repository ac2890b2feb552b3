/** @type {import('./guide.mjs').Scenario[]} */
export const scenarios = [];
