// The browser's storage. A browser may deny it, above all to a frame, and it may be full. A value that cannot
// be stored lasts only until a reload.

/** @type {Map<string, string>} */
const unstored = new Map();

/**
 * @param {'sessionStorage' | 'localStorage'} name
 * @returns {Pick<Storage, 'getItem' | 'setItem'>}
 */
export const storage = (name) => ({
  getItem(key) {
    try {
      return unstored.get(key) ?? globalThis[name].getItem(key);
    } catch {
      return null;
    }
  },
  setItem(key, value) {
    try {
      globalThis[name].setItem(key, value);
      unstored.delete(key);
    } catch {
      unstored.set(key, value);
    }
  },
});
