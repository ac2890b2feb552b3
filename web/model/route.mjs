// The fragment of the URL selects the view and its parameters, as in "#leases&prefix=jobs/".

/** @typedef {'cluster' | 'leases' | 'fencing' | 'events' | 'reference'} ViewName */
/** @typedef {{view: ViewName, params: Record<string, string | undefined>}} Route */

/** @type {ViewName[]} */
const views = ['cluster', 'leases', 'fencing', 'events', 'reference'];

/**
 * Released versions linked to panels, as in "#open=log". These views now show their contents.
 * @type {Map<string, ViewName>}
 */
const panels = new Map([['leases', 'leases'], ['workers', 'fencing'], ['registers', 'fencing'], ['story', 'events']]);

/**
 * @param {string} hash
 * @returns {Route}
 */
export function parseRoute(hash) {
  const query = new URLSearchParams(hash.replace(/^#/, ''));
  const params = Object.fromEntries([...query].filter(([name, value]) => value && name !== 'open'));
  const named = views.find((view) => query.has(view));
  if (named) return { view: named, params };
  const panel = query.get('open')?.split(',')[0] ?? (params.prefix ? 'leases' : '');
  // With a prefix, the panel "time" showed who held a lease and who believed so.
  if (panel === 'time' && params.prefix) return { view: 'fencing', params: { lease: params.prefix } };
  return { view: panels.get(panel) ?? 'cluster', params };
}

/**
 * @param {ViewName} view
 * @param {Route['params']} params
 */
export function formatRoute(view, params = {}) {
  const pairs = Object.entries(params).filter(([, value]) => value);
  return [`#${view}`, ...pairs.map(([name, value = '']) => `${name}=${encodeURIComponent(value).replaceAll('%2F', '/')}`)].join('&');
}
