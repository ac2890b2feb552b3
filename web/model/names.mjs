// The API's rules for the names of leases and registers.

export const nameRule = 'A name consists of at most 255 letters, digits and . _ : @ = + -, in segments that are joined by single slashes.';

/**
 * Reports whether the API accepts a name. Only such a name may become part of a URL.
 * @param {string} name
 */
export const isName = (name) => name.length <= 255 && name.split('/').every((part) => /^[\w.:@=+-]+$/.test(part) && !/^\.\.?$/.test(part));

/**
 * Reports whether a name can start with the text. The server refuses to list any other prefix.
 * @param {string} text
 */
export const isValidPrefix = (text) => isName(text.replace(/~([1-9]\d{0,2})?$/, '')) || isName(`${text}x`);

/**
 * Returns the lease that a slot such as "db~2" belongs to, or '' for any other name.
 * @param {string} name
 */
export const leaseOfSlot = (name) => /^(.+)~\d+$/.exec(name)?.[1] ?? '';

/**
 * Returns a text that sorts like the name, except that slots follow their lease in the order of their numbers.
 * @param {string} name
 */
export const nameOrder = (name) => (name.includes('~') ? name.replace(/~\d+$/, (suffix) => suffix.slice(1).padStart(5)) : name);
