// The fragment of the URL selects the view and its parameters, as in "#leases&prefix=jobs/".

/** @typedef {'cluster' | 'leases' | 'fencing' | 'events' | 'reference'} ViewName */
/** @typedef {{view: ViewName, params: Record<string, string | undefined>}} Route */

/** @type {ViewName[]} */
const views = ['cluster', 'leases', 'fencing', 'events', 'reference'];

/**
 * @param {string} hash
 * @returns {Route}
 */
export function parseRoute(hash) {
  const query = new URLSearchParams(hash.replace(/^#/, ''));
  const params = Object.fromEntries([...query].filter(([, value]) => value));
  const view = views.find((name) => query.has(name)) ?? 'cluster';
  return { view, params };
}

/**
 * @param {ViewName} view
 * @param {Route['params']} params
 */
export function formatRoute(view, params = {}) {
  const pairs = Object.entries(params).filter(([, value]) => value);
  return [`#${view}`, ...pairs.map(([name, value = '']) => `${name}=${encodeURIComponent(value).replaceAll('%2F', '/')}`)].join('&');
}
