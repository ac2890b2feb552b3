// Views are functions that return trees of plain objects, and render() makes the DOM match such a
// tree. Strings always become text nodes, so a lease name can never be interpreted as markup.

/**
 * @typedef {object} VNode
 * @property {string} tag
 * @property {Props} props
 * @property {(VNode | string)[]} children
 */

/**
 * Attributes, with these exceptions: `key` identifies a child among its siblings, `onclick` and the
 * like are listeners, `style` is an object of CSS properties, and `value` and `checked` set the
 * state of a form control. False, null and undefined omit an attribute, unless it starts with `aria-`.
 * @typedef {Record<string, unknown>} Props
 */

/** @typedef {VNode | string | number | false | null | undefined} Leaf */
/** @typedef {Leaf | Children} Child */
/** @typedef {{[index: number]: Child, length: number, flat: unknown}} Children An array, nested to any depth. */

/** @typedef {{vnode: VNode | string, node: Node, children: Mounted[]}} Mounted */

const svgNamespace = 'http://www.w3.org/2000/svg';

/**
 * Describes an element. The selector may add classes to the tag, as in 'div.card.wide'.
 * @param {string} selector
 * @param {Props | null} [props]
 * @param {Child[]} children
 * @returns {VNode}
 */
export function h(selector, props, ...children) {
  const [tag, ...classes] = selector.split('.');
  if (classes.length > 0) props = { ...props, class: [...classes, props?.class || ''].join(' ').trim() };
  return { tag, props: props ?? {}, children: flatten(children, []) };
}

/**
 * @param {Child} child
 * @param {(VNode | string)[]} into
 */
function flatten(child, into) {
  if (Array.isArray(child)) child.forEach((one) => flatten(one, into));
  else if (typeof child === 'number') into.push(String(child));
  else if (child) into.push(/** @type {VNode | string} */ (child));
  return into;
}

/** @type {WeakMap<Element, Mounted[]>} */
const roots = new WeakMap();

/** @type {WeakMap<EventTarget, Props>} */
const currentProps = new WeakMap();

/** Emits a 'change' event after each listener has run, so that listeners need not request a redraw. */
export const interactions = new EventTarget();

/** @param {Event} event */
function dispatch(event) {
  const listener = event.currentTarget && currentProps.get(event.currentTarget)?.[`on${event.type}`];
  if (typeof listener === 'function') listener(event);
  interactions.dispatchEvent(new Event('change'));
}

/**
 * Makes the children of an element match a description. Elements that stay keep their focus.
 * @param {Element} parent
 * @param {Child} children
 */
export function render(parent, children) {
  roots.set(parent, patchChildren(parent, roots.get(parent) ?? [], flatten(children, [])));
}

/** @param {VNode | string} vnode */
const identity = (vnode) => (typeof vnode === 'string' ? '' : `${vnode.tag} ${vnode.props.key ?? ''}`);

/**
 * Returns the children that a translation of the page has not replaced, rewritten or copied.
 * @param {Element} parent
 * @param {Mounted[]} children
 */
function intactChildren(parent, children) {
  const nodes = children.map(({ node }) => node);
  const isInPlace = parent.firstChild === nodes[0] && nodes.every((node, i) => node.nextSibling === (nodes[i + 1] ?? null));
  // Unlike an element that a browser extension adds, a translator's copy has text and the class of its original.
  const foreign = isInPlace ? [] : [...parent.children].filter((child) => !nodes.includes(child) && child.textContent);
  const isCopied = (/** @type {Element} */ original) => foreign.some((child) => child.localName === original.localName
    && child.getAttribute('class') === original.getAttribute('class'));
  return children.filter(({ vnode, node }) => (isInPlace || parent.contains(node))
    && (typeof vnode === 'string' ? node.nodeValue === vnode : !isCopied(/** @type {Element} */ (node))));
}

/**
 * Children are matched by tag and key, and in order where those are equal.
 *
 * A child that a translator has touched is never updated. Such children keep their translation until one of them or
 * the list of children changes. All of them are then created again, because a translator moves words between them.
 * @param {Element} parent
 * @param {Mounted[]} old
 * @param {(VNode | string)[]} vnodes
 */
function patchChildren(parent, old, vnodes) {
  if (old.length === vnodes.length && vnodes.every((vnode, i) => vnode === old[i].vnode)) return old; // This avoids reading the DOM.
  const intact = old.length > 0 ? intactChildren(parent, old) : old;
  const isTranslated = intact.length < old.length || old.some(({ node }) => node.parentNode !== parent);
  const isOutdated = isTranslated && old.some((child, i) => !intact.includes(child) && JSON.stringify(child.vnode) !== JSON.stringify(vnodes[i]));
  if (!isOutdated && old.length === vnodes.length && vnodes.every((vnode, i) => identity(vnode) === identity(old[i].vnode))) {
    vnodes.forEach((vnode, i) => patch(old[i], vnode));
    return old;
  }
  const focused = isTranslated && document.activeElement;
  const unused = Map.groupBy(intact, (mounted) => identity(mounted.vnode));
  const next = vnodes.map((vnode) => patch(unused.get(identity(vnode))?.shift() ?? create(parent, vnode), vnode));
  // Removing first means that the others need not move. An element that moves loses the focus.
  const kept = new Set(next.map(({ node }) => node));
  // Without a translation, any other node belongs to somebody else, such as a browser extension.
  const previous = isTranslated ? [...parent.childNodes] : old.map(({ node }) => node);
  for (const node of previous) if (!kept.has(node)) remove(parent, node);
  let position = parent.firstChild;
  for (const { node } of next) {
    if (node === position) position = node.nextSibling;
    else parent.insertBefore(node, position);
  }
  // A control that the translator had moved has just moved back.
  if (focused instanceof HTMLElement && focused !== document.activeElement) focused.focus({ preventScroll: true });
  return next;
}

/**
 * If the focus is lost, the Tab key starts again at the top, so the focus moves to an ancestor.
 * @param {Element} parent
 * @param {Node} node
 */
function remove(parent, node) {
  const heir = node.contains(document.activeElement) ? parent.closest('[tabindex]') : null;
  parent.removeChild(node);
  if (heir instanceof HTMLElement || heir instanceof SVGElement) heir.focus({ preventScroll: true });
}

/**
 * @param {Element} parent
 * @param {VNode | string} vnode
 * @returns {Mounted}
 */
function create(parent, vnode) {
  if (typeof vnode === 'string') return { vnode, node: document.createTextNode(vnode), children: [] };
  const isSVG = vnode.tag === 'svg' || parent.namespaceURI === svgNamespace;
  const node = isSVG ? document.createElementNS(svgNamespace, vnode.tag) : document.createElement(vnode.tag);
  return { vnode: { tag: vnode.tag, props: {}, children: [] }, node, children: [] };
}

/**
 * @param {Mounted} mounted
 * @param {VNode | string} vnode
 */
function patch(mounted, vnode) {
  const old = mounted.vnode;
  if (old === vnode) return mounted;
  mounted.vnode = vnode;
  if (typeof vnode === 'string' || typeof old === 'string') {
    mounted.node.nodeValue = String(vnode);
    return mounted;
  }
  const element = /** @type {HTMLElement} */ (mounted.node);
  mounted.children = patchChildren(element, mounted.children, vnode.children);
  for (const name in old.props) if (!(name in vnode.props)) setProp(element, name, undefined, old.props[name]);
  for (const name in vnode.props) {
    if (name.startsWith('on')) currentProps.set(element, vnode.props);
    if (vnode.props[name] !== old.props[name]) setProp(element, name, vnode.props[name], old.props[name]);
  }
  return mounted;
}

/**
 * @param {HTMLElement} element
 * @param {string} name
 * @param {unknown} value
 * @param {unknown} old
 */
function setProp(element, name, value, old) {
  if (name === 'key') return;
  if (name.startsWith('on')) {
    if (!value) element.removeEventListener(name.slice(2), dispatch);
    else if (!old) element.addEventListener(name.slice(2), dispatch);
  } else if (name === 'style') {
    // The content security policy forbids the style attribute, but not the CSS object model.
    const [next, previous] = /** @type {Record<string, string | undefined>[]} */ ([value ?? {}, old ?? {}]);
    for (const property in { ...previous, ...next }) {
      if (next[property] !== previous[property]) element.style.setProperty(property, next[property] ?? null);
    }
  } else if ((name === 'value' || name === 'checked') && name in element) {
    if (Reflect.get(element, name) !== value) Reflect.set(element, name, value ?? '');
  } else if (value === undefined || value === null || (value === false && !name.startsWith('aria-'))) {
    element.removeAttribute(name);
  } else {
    element.setAttribute(name, value === true && !name.startsWith('aria-') ? '' : String(value));
  }
}
