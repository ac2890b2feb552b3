// Makes elements, and changes those that stand in the document into them.

const svgNamespace = 'http://www.w3.org/2000/svg';

const make = (element) => (tag, attributes = {}, ...children) => {
  const made = element(tag);
  for (const [name, value] of Object.entries(attributes)) {
    if (value === undefined || value === null || value === false) continue;
    if (name === 'style') made.style.cssText = value; // an attribute would need a weaker policy
    else made.setAttribute(name, value === true ? '' : value);
  }
  made.append(...children.flat().filter((child) => child !== null && child !== undefined && child !== false));
  return made;
};

export const html = make((tag) => document.createElement(tag));
export const svg = make((tag) => document.createElementNS(svgNamespace, tag));

// The properties dataset and attributes make objects for each element, whose collection holds up the page.
const keyOf = (node) => node?.getAttribute?.('data-key');

// fill makes the children of an element equal to new ones. What is equal already stays, and
// with it the focus and the selection. Children with a data-key are found by it. Those that are wanted
// no more go first, so that the others need not move: an element that moves loses the focus.
export function fill(parent, children) {
  const wanted = new Set(children.map(keyOf));
  const keyed = new Map();
  for (let child = parent.firstElementChild; child; child = child.nextElementSibling) if (keyOf(child)) keyed.set(keyOf(child), child);
  for (const [key, child] of keyed) if (!wanted.has(key)) remove(child);
  let at = parent.firstChild;
  for (const child of children) {
    const key = keyOf(child);
    const old = key ? keyed.get(key) : keyOf(at) ? null : at;
    if (old && old.nodeName === child.nodeName) {
      if (old === at) at = at.nextSibling;
      else parent.insertBefore(old, at);
      become(old, child);
    } else {
      parent.insertBefore(child, at);
    }
  }
  while (at) {
    const next = at.nextSibling;
    remove(at);
    at = next;
  }
}

// remove takes away a child. If it had the focus, what is around it gets that: from nowhere the
// Tab key would begin again at the top of the page.
function remove(child) {
  const around = child.contains(document.activeElement) && child.parentElement.closest('[tabindex], details');
  child.remove();
  if (around) (around.matches('details') ? around.firstElementChild : around).focus({ preventScroll: true });
}

function become(old, made) {
  if (old.isEqualNode(made)) return;
  if (old.nodeType === Node.TEXT_NODE) {
    old.data = made.data;
    return;
  }
  for (const name of old.getAttributeNames()) if (!made.hasAttribute(name)) old.removeAttribute(name);
  for (const name of made.getAttributeNames()) {
    const value = made.getAttribute(name);
    if (old.getAttribute(name) === value) continue;
    if (name === 'style') old.style.cssText = value;
    else old.setAttribute(name, value);
  }
  fill(old, [...made.childNodes]);
}
