// Runs one node or one command as a WebAssembly instance, which has its own heap and goroutines.
//
// An instance executes only while one of its tasks calls it: a timer of Go's runtime, or a change of its
// sockets. The call returns when all goroutines are blocked.
//
//   running   Its tasks run in order.
//   paused    Its tasks wait. Its sockets stay open, and it still receives connections.
//   dead      Its tasks and timers are dropped, and its sockets are closed. This state is final.
//
// Only messages of the page pause or kill an instance, so that never happens during a call.

import { isStopped } from './clock.mjs';
import { Socket } from './socket.mjs';

/**
 * The class of wasm_exec.js.
 * @typedef {{env: Record<string, string>, exit: (code: number) => void, importObject: WebAssembly.Imports, run: (instance: WebAssembly.Instance) => Promise<void>}} Go
 */

// Busy instances yield after this many milliseconds, so that timers and the page's messages get through.
const slice = 10;
// Waking the thread is expensive, so timers that are at least this long fire together.
const timerGrid = 20;
// Above this many waiting connections, an instance forgets those whose clients have left.
const longBacklog = 128;

/** @type {Map<string, Instance>} The instances that are not dead, by address. */
export const listeners = new Map();

/** @type {Instance | null} The instance that is executing. */
let current = null;

/** @type {Set<Instance>} */
const runnable = new Set();
let isScheduled = false;

const later = new MessageChannel();
later.port1.onmessage = runInstances;

function runInstances() {
  if (isStopped()) return startTimer(runInstances); // The timer fires when the clock continues.
  const end = performance.now() + slice;
  for (const instance of runnable) {
    if (performance.now() > end) return later.port2.postMessage(null);
    runnable.delete(instance);
    current = instance;
    instance.runTasks();
    current = null;
  }
  isScheduled = false;
}

// Go's runtime calls these two functions, whose timers must stop with their instance.
const [startTimer, stopTimer] = [setTimeout, clearTimeout];
Object.assign(globalThis, {
  setTimeout: (/** @type {() => void} */ task, /** @type {number} */ ms) => current?.setTimeout(task, ms),
  clearTimeout: (/** @type {number} */ timer) => current?.clearTimeout(timer),
});

export class Instance {
  /** @type {'running' | 'paused' | 'dead'} */
  #state = 'running';

  /** @type {(() => void)[]} */
  #tasks = [];

  /** @type {Set<number>} */
  #timers = new Set();

  /** @type {Map<number, Socket>} The open sockets, by the numbers under which the node knows them. */
  #sockets = new Map();
  #lastSocket = 0;

  /** @type {number[]} The sockets that the node has not accepted yet. */
  #backlog = [];

  /** @type {Set<number>} The sockets that have changed since the node last asked. */
  #changed = new Set();

  #memory = new WebAssembly.Memory({ initial: 0 });

  /** Makes the node ask for the changed sockets. The node replaces this function before it first accepts a connection. */
  wake = () => this.#changed.clear();

  /** @type {{args: string[], notify: (method: keyof import('./connection.mjs').Observer, ...values: unknown[]) => void} | null} Set only for a command. */
  command = null;

  /** A command replaces this function when it starts, so that it can clean up. */
  onsignal = (/** @type {number} */ number) => this.exit(128 + number);

  /**
   * @param {string} address
   * @param {Map<string | number, string>} disk
   * @param {(code: number) => void} onexit Called if the program exits or fails by itself.
   */
  constructor(address, disk, onexit) {
    this.address = address;
    this.disk = disk;
    this.onexit = onexit;
    listeners.set(address, this);
  }

  /**
   * @param {WebAssembly.Module} program
   * @param {Record<string, string>} env
   */
  async start(program, env) {
    /** @type {Go} */
    const go = new (Reflect.get(globalThis, 'Go'))();
    go.env = env;
    go.exit = (code) => this.exit(code);
    const instance = await WebAssembly.instantiate(program, { ...go.importObject, machine: this.#systemCalls() });
    this.#memory = /** @type {WebAssembly.Memory} */ (instance.exports.mem);
    this.#post(() => {
      Reflect.set(globalThis, 'startingInstance', this);
      go.run(instance).catch((error) => this.fail(error));
      Reflect.deleteProperty(globalThis, 'startingInstance');
    });
  }

  /** @param {() => void} task */
  #post(task) {
    if (this.#state === 'dead') return;
    this.#tasks.push(task);
    runnable.add(this);
    if (!isScheduled) queueMicrotask(runInstances);
    isScheduled = true;
  }

  runTasks() {
    try {
      while (this.#state === 'running' && this.#tasks.length > 0) this.#tasks.shift()?.();
    } catch (error) {
      this.fail(error);
    }
  }

  pause() { this.#state = 'paused'; }

  resume() {
    this.#state = 'running';
    this.#post(() => {});
  }

  kill() {
    this.#state = 'dead';
    listeners.delete(this.address);
    this.#timers.forEach((timer) => stopTimer(timer));
    this.#sockets.forEach((socket) => socket.close());
  }

  /** @param {unknown} cause */
  fail(cause) {
    if (this.#state === 'dead') return;
    console.error(this.address, cause);
    this.exit(1);
  }

  /** @param {number} code */
  exit(code) {
    if (this.#state === 'dead') return;
    this.kill();
    this.onexit(code);
  }

  /** As on Unix, a paused command receives the signal when it resumes. */
  signal(/** @type {number} */ number) { this.#post(() => this.onsignal(number)); }

  /**
   * @param {() => void} task
   * @param {number} ms
   */
  setTimeout(task, ms) {
    const delay = ms < timerGrid ? ms : ms + timerGrid - (performance.now() + ms) % timerGrid;
    const timer = startTimer(() => this.#post(() => this.#timers.delete(timer) && task()), delay);
    this.#timers.add(timer);
    return timer;
  }

  /** @param {number} timer */
  clearTimeout(timer) {
    this.#timers.delete(timer);
    stopTimer(timer);
  }

  /** Connects to this instance, and returns the client's end. */
  connect() {
    if (this.#backlog.length > longBacklog) {
      this.#backlog.filter((number) => this.#sockets.get(number)?.hungUp).forEach((number) => this.#close(number));
      this.#backlog = this.#backlog.filter((number) => this.#sockets.has(number));
    }
    const [near, far] = Socket.pair();
    this.#backlog.push(this.#add(far));
    far.onchange?.();
    return near;
  }

  /**
   * Returns the number of a new socket.
   * @param {Socket} socket
   */
  #add(socket) {
    const number = ++this.#lastSocket;
    this.#sockets.set(number, socket);
    socket.onchange = () => {
      if (this.#changed.size === 0) this.#post(() => this.wake());
      this.#changed.add(number);
    };
    return number;
  }

  /** @param {number} number */
  #close(number) {
    this.#sockets.get(number)?.close();
    this.#sockets.delete(number);
  }

  /** Returns the functions that ../node/network_js.go imports. */
  #systemCalls() {
    /** @type {(pointer: number, size: number) => Uint8Array} */
    const bytes = (pointer, size) => new Uint8Array(this.#memory.buffer, pointer >>> 0, size);
    /** @type {Record<string, (...args: number[]) => unknown>} */
    const calls = {
      dial: (pointer, size) => {
        const socket = listeners.get(String.fromCharCode(...bytes(pointer, size)))?.connect();
        return socket ? this.#add(socket) : 0;
      },
      accept: () => this.#backlog.shift() ?? 0,
      read: (number, pointer, size) => this.#sockets.get(number)?.read(bytes(pointer, size)),
      write: (number, pointer, size) => this.#sockets.get(number)?.write(bytes(pointer, size).slice()),
      hungUp: (number) => this.#sockets.get(number)?.hungUp ?? true,
      close: (number) => this.#close(number),
      nextChanged: () => {
        const [number = 0] = this.#changed;
        this.#changed.delete(number);
        return number;
      },
    };
    return calls;
  }
}
