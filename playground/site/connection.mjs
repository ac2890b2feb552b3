// The page's side of the machine: it starts and stops the nodes, and sends HTTP requests to them.
//
// The machine performs the orders in the order in which they were sent, and a node receives connections from
// the moment of its start. So the page knows the state of each node without waiting for a confirmation.

import { setStopped } from './clock.mjs';

/**
 * @template {Record<string, (...args: any[]) => unknown>} Receiver
 * @typedef {<Name extends keyof Receiver>(...message: [Name, ...Parameters<Receiver[Name]>]) => void} Sender
 */

/** @typedef {typeof reports} Reports */
/** @typedef {{address: string, state: 'running' | 'paused' | 'dead', boot: number}} Node */
/** @typedef {'INT' | 'TERM' | 'KILL' | 'STOP' | 'CONT'} Signal */

/**
 * What a command reports while it runs.
 * @typedef {object} Observer
 * @property {(fd: number, text: string) => void} write
 * @property {(path: string, body: string) => void} send Called before each request other than a GET.
 * @property {(status: number) => void} receive Called after such a request, unless its node was down. The status 0 means no response.
 */

/** @type {Map<string, Node>} The nodes have the addresses of a local cluster, but only inside the machine. */
export const nodes = new Map([1, 2, 3, 4, 5].map((i) => [`n${i}`, { address: `127.0.0.1:800${i}`, state: 'dead', boot: 0 }]));

/** Returns the IDs of the nodes that are in a state. */
export const nodesThatAre = (/** @type {Node['state']} */ state) => [...nodes.keys()].filter((id) => nodes.get(id)?.state === state);

/** @type {(bytes: number) => void} */
let onprogress;

/** @type {PromiseWithResolvers<void>} */
const loaded = Promise.withResolvers();

/** @type {Map<number, (chunks: Uint8Array[], ended: boolean) => void>} */
const readers = new Map();
let lastNumber = 0;

/** @type {Map<number, Observer & {end: (code: number) => void}>} By process ID. */
const commands = new Map();

const reports = {
  /** @type {(pid: number, method: keyof Observer, args: unknown[]) => void} */
  observed: (pid, method, args) => Reflect.get(commands.get(pid) ?? {}, method)?.(...args),
  /** @type {(pid: number, code: number) => void} */
  ended(pid, code) {
    commands.get(pid)?.end(code);
    commands.delete(pid);
  },
  progress: (/** @type {number} */ bytes) => onprogress(bytes),
  loaded: (/** @type {string} */ failure) => (failure ? loaded.reject(new Error(failure)) : loaded.resolve()),
  /** @type {(connection: number, chunks: Uint8Array[], ended: boolean) => void} */
  received: (connection, chunks, ended) => readers.get(connection)?.(chunks, ended),
  /** @param {number} boot */
  exited(boot) {
    for (const node of nodes.values()) if (node.boot === boot) node.state = 'dead';
  },
};

const machine = new Worker(new URL('machine.mjs', import.meta.url), { type: 'module' });
machine.onmessage = ({ data: [report, ...args] }) => Reflect.get(reports, report)(...args);
machine.onerror = (event) => loaded.reject(new Error(event.message || 'a script could not be loaded'));

/** @type {Sender<typeof import('./machine.mjs').orders>} */
const order = (...message) => machine.postMessage(message);

/** Stops the clocks of the page and of the machine, or lets them continue. */
export function setClocksStopped(/** @type {boolean} */ stopped) {
  order('setStopped', stopped);
  setStopped(stopped);
}

/**
 * Downloads and compiles the program.
 * @param {typeof onprogress} progress
 */
export function load(progress) {
  onprogress = progress;
  progress(0);
  order('load');
  return loaded.promise;
}

/**
 * Starts a node from its disk, unless it runs or is paused.
 * @param {string} id
 * @param {boolean} manual
 * @param {string[]} cut The peers from which the node is cut off.
 */
export function startNode(id, manual, cut = []) {
  const node = nodes.get(id);
  if (node?.state !== 'dead') return;
  node.state = 'running';
  node.boot = ++lastNumber;
  const members = [...nodes].map(([member, { address }]) => `${member}=${address}`);
  order('start', node.address, { ID: id, CLUSTER: members.join(), LAB_MANUAL: String(manual), LAB_CUT: cut.join() }, node.boot);
}

/**
 * @param {string} id
 * @param {'kill' | 'pause' | 'resume'} action
 */
export function signalNode(id, action) {
  const node = nodes.get(id);
  if (!node || node.state === 'dead') return;
  node.state = /** @type {const} */ ({ kill: 'dead', pause: 'paused', resume: 'running' })[action];
  order('signal', node.address, action);
}

/**
 * Starts the command line of leasehold, and returns its exit code.
 * @param {number} pid
 * @param {string[]} args
 * @param {Observer} observer
 * @returns {Promise<number>}
 */
export function startCommand(pid, args, observer) {
  order('startCommand', pid, args, { LEASEHOLD_SERVER: [...nodes.values()].map(({ address }) => address).join() });
  return new Promise((end) => { commands.set(pid, { ...observer, end }); });
}

/** @type {(pid: number, signal: Signal) => boolean} Returns whether the command exists. */
export function signalCommand(pid, signal) {
  order('signalCommand', pid, signal);
  return commands.has(pid);
}

/**
 * Works like fetch, but never follows a redirect. It speaks HTTP/1.0, in which a body has no chunks, and
 * ends with its connection.
 * @param {string} id
 * @param {string} path
 * @param {Pick<RequestInit, 'method' | 'headers' | 'body' | 'signal'>} options The body must be a string.
 * @returns {Promise<Response>}
 */
export async function send(id, path, { method = 'GET', headers, body, signal } = {}) {
  signal?.throwIfAborted();
  const { address, state } = nodes.get(id) ?? { address: '', state: 'dead' };
  if (state === 'dead') throw new TypeError(`The connection was refused, because ${id || 'every node'} is down.`);
  const encoder = new TextEncoder();
  const fields = new Headers(headers);
  fields.delete('Connection');
  fields.set('Host', address);
  fields.set('Content-Length', String(encoder.encode(String(body ?? '')).length));
  const request = [`${method} ${path} HTTP/1.0`, ...[...fields].map((field) => field.join(': ')), '', body ?? ''].join('\r\n');
  const connection = ++lastNumber;
  order('connect', connection, address, encoder.encode(request));
  return receive(connection, signal);
}

/**
 * @param {number} connection
 * @param {AbortSignal | null | undefined} signal
 * @returns {Promise<Response>}
 */
function receive(connection, signal) {
  /** @type {PromiseWithResolvers<Response>} */
  const response = Promise.withResolvers();
  /** @type {ReadableStreamDefaultController<Uint8Array>} */
  let body;
  const stream = new ReadableStream({ start: (controller) => { body = controller; }, cancel: close });

  function close() {
    signal?.removeEventListener('abort', abort);
    readers.delete(connection);
    order('disconnect', connection);
  }

  function abort() {
    close();
    response.reject(signal?.reason);
    body.error(signal?.reason);
  }

  /** @type {string | null} The bytes so far, with one character for each byte, until the header is complete. */
  let head = '';

  /** @param {Uint8Array} chunk */
  function add(chunk) {
    if (head === null) return body.enqueue(chunk);
    head += new TextDecoder('latin1').decode(chunk);
    const end = head.indexOf('\r\n\r\n');
    if (end < 0) return;
    body.enqueue(chunk.subarray(chunk.length - (head.length - end - 4)));
    response.resolve(responseOf(head.slice(0, end), stream));
    head = null;
  }

  signal?.addEventListener('abort', abort);
  readers.set(connection, (chunks, ended) => {
    chunks.forEach(add);
    if (!ended) return;
    close();
    response.reject(new TypeError('The connection was closed without a response.'));
    body.close();
  });
  return response.promise;
}

/**
 * @param {string} head
 * @param {ReadableStream<Uint8Array>} body
 */
function responseOf(head, body) {
  const [first, ...lines] = head.replace(/[^\r\n -~]/g, '?').split('\r\n');
  const [, code, ...words] = first.split(' ');
  const status = Number(code);
  const headers = lines.map((line) => /** @type {[string, string]} */ (line.split(/: ?(.*)/, 2)));
  return new Response(status === 204 || status === 304 ? null : body, { status, statusText: words.join(' '), headers });
}
