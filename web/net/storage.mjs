// The browser's storage. A browser may deny it, above all to a frame. The values then last only until a reload.

/** @type {Map<string, string>} */
const values = new Map();

/**
 * @param {'sessionStorage' | 'localStorage'} name
 * @returns {Pick<Storage, 'getItem' | 'setItem'>}
 */
export function storage(name) {
  try {
    if (globalThis[name]) return globalThis[name];
  } catch {
    // Access is denied.
  }
  return { getItem: (key) => values.get(key) ?? null, setItem: (key, value) => values.set(key, value) };
}
