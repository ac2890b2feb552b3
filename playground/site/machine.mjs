// The worker that stands in for the operating system of the nodes. It does what the page orders, and
// keeps the disks. A worker keeps its pace in a hidden tab, where the timers of the page slow down.

import { setStopped } from './clock.mjs';
import { Instance, listeners } from './instance.mjs';

/** @import { Socket } from './socket.mjs' */

/** @type {WebAssembly.Module} */
let program;

/** @type {Map<string, Map<string | number, string>>} By address. */
const disks = new Map();

/** @type {Map<number, Socket>} The connections of the page. */
const sockets = new Map();

/** @type {import('./connection.mjs').Sender<import('./connection.mjs').Reports>} */
const report = (...message) => postMessage(message);

/**
 * Returns the program as a stream, and reports the progress of its download.
 * @param {string} file
 */
async function download(file) {
  const response = await fetch(file);
  if (!response.ok || !response.body) throw new Error(`the web host responded to ${file} with ${response.status}`);
  let received = 0;
  return response.body.pipeThrough(new TransformStream({
    transform(chunk, output) {
      received += chunk.length;
      report('progress', received);
      output.enqueue(chunk);
    },
  })).pipeThrough(new DecompressionStream('gzip'));
}

export const orders = {
  setStopped,

  async load() {
    try {
      const runtime = './wasm_exec.js'; // The build copies this file from Go.
      const [stream] = await Promise.all([download('node.bin'), import(runtime)]);
      program = await WebAssembly.compileStreaming(new Response(stream, { headers: { 'Content-Type': 'application/wasm' } }));
      Reflect.set(globalThis, 'fetch', undefined); // Go would use it for any HTTP client without a dialer.
      report('loaded', '');
    } catch (error) {
      report('loaded', /** @type {Error} */ (error).message);
    }
  },

  /** @type {(address: string, env: Record<string, string>, boot: number) => void} */
  start(address, env, boot) {
    const disk = disks.get(address) ?? new Map();
    disks.set(address, disk);
    const instance = new Instance(address, disk, () => report('exited', boot));
    instance.start(program, env).catch((error) => instance.fail(error));
  },

  /** @type {(pid: number, args: string[], env: Record<string, string>) => void} */
  startCommand(pid, args, env) {
    const instance = new Instance(`command ${pid}`, new Map(), (code) => report('ended', pid, code));
    instance.command = { args, notify: (method, ...values) => report('observed', pid, method, values) };
    instance.start(program, env).catch((error) => instance.fail(error));
  },

  /** @type {(pid: number, signal: import('./connection.mjs').Signal) => void} */
  signalCommand(pid, signal) {
    const instance = listeners.get(`command ${pid}`);
    if (signal === 'STOP') instance?.pause();
    else if (signal === 'CONT') instance?.resume();
    else if (signal === 'KILL') instance?.exit(137);
    else instance?.signal(signal === 'INT' ? 2 : 15);
  },

  /** @type {(address: string, action: 'kill' | 'pause' | 'resume') => void} */
  signal: (address, action) => listeners.get(address)?.[action](),

  /** @type {(connection: number, address: string, request: Uint8Array) => void} */
  connect(connection, address, request) {
    const socket = listeners.get(address)?.connect();
    if (!socket) return report('received', connection, [], true);
    sockets.set(connection, socket);
    socket.onchange = () => report('received', connection, socket.chunks.splice(0), socket.hungUp);
    socket.write(request);
  },

  /** @param {number} connection */
  disconnect(connection) {
    sockets.get(connection)?.close();
    sockets.delete(connection);
  },
};

onmessage = ({ data: [order, ...args] }) => Reflect.get(orders, order)(...args);
