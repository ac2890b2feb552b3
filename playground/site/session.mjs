// Runs the commands of the terminal, and keeps its variables and its jobs. It is not a shell: it passes each
// command to leasehold.mjs, request.mjs or verbs.mjs, or says why it cannot.
//
// The commands of one input run in order. A refusal skips the remaining commands, but an exit code does not.

import { clip } from '../../web/model/words.mjs';
import { sleep } from '../../web/net/api.mjs';
import { signalCommand } from './connection.mjs';
import { indent, parseJSON } from './curl.mjs';
import { leasehold } from './leasehold.mjs';
import { curl } from './request.mjs';
import { commandsOf } from './shell.mjs';
import { clusterUsage, Invocation } from './verbs.mjs';

/** @import { App } from '../../web/app.mjs' */
/** @import { Signal } from './connection.mjs' */
/** @import { Script } from './script.mjs' */
/** @import { Command } from './shell.mjs' */

/** @typedef {{pid: number, print: (text: string) => void, printError: (text: string) => void, signal: AbortSignal}} Job */
/** @typedef {{print: (kind: 'output' | 'bad', text: string, pid?: number) => void, clear: () => void, draw: () => void}} Screen */

/** @typedef {'finished' | 'stopped' | 'failed'} Ending An input has finished if all its commands have run, whatever their exit codes. */

/** The next command waits for this many milliseconds, so that it does not overtake a command in the background. */
const headStart = 500;

const stopped = new Error('The command was stopped. A request that it has sent may still take effect.');

/** @type {Record<string, Signal>} */
const signals = { 2: 'INT', 9: 'KILL', 15: 'TERM', INT: 'INT', KILL: 'KILL', TERM: 'TERM', STOP: 'STOP', CONT: 'CONT' };

const help = `${clusterUsage}

curl [-sSLiN] [-X METHOD] [-H HEADER] [-d BODY] [--max-time SECONDS] 127.0.0.1:8001/PATH
The nodes have the ports 8001 to 8005, and the path / lists their routes.

bin/leasehold --help
bin/leasehold acquire --holder alice --ttl 1h jobs/a
bin/leasehold register put --token 4 notes 'by alice'

Also: make status, make cluster, NAME=VALUE, $NAME, $?, $!, kill [-STOP | -CONT] PID, echo, sleep SECONDS, clear, and ; or & after a command.
The arrow keys recall earlier lines, and Ctrl+C stops a command.
`;

/** @type {[RegExp, string][]} Why a line cannot run. */
const refusals = [
  [/^make (exercise|submission)( |$)/, 'The check needs a clone of leasehold. Click “Save” in “Your commands”, and check the file there or hand it in.'],
  [/^(make (labs?|demo)|(lab|demo)\.sh)( |$)/, 'The labs and the demo need a local cluster. Click “Run it on your computer”, or take the tour here.'],
  [/^(export |\w+=)/, 'This terminal has no environment variables. Use a flag, or put NAME=VALUE on a line of its own.'],
  [/^\.?(binleasehold|scriptscluster\.sh)( |$)/, 'Replace each \\ in the path with /, as in “bin/leasehold”.'],
  [/^(curl|leasehold)( |$)/i, 'Write the name of the program in lower case, as “curl” or “bin/leasehold”.'],
];

export class Session {
  /** @type {Map<string, string>} */
  variables = new Map([['?', '0']]);

  /** @type {Map<number, AbortController>} The commands in the background, by their process IDs. */
  #background = new Map();
  #lastPid = 100;

  /** @type {AbortController | null} Set while an input runs. */
  #foreground = null;

  /**
   * @param {App} app
   * @param {Script} script
   * @param {Screen} screen
   */
  constructor(app, script, screen) {
    this.app = app;
    this.script = script;
    this.screen = screen;
  }

  get isBusy() { return this.#foreground !== null; }
  get hasJobs() { return this.isBusy || this.#background.size > 0; }

  /** Stops the running input. If there is none, it stops the commands in the background. */
  interrupt() {
    if (this.#foreground) this.#foreground.abort(stopped);
    else this.stopAll();
  }

  stopAll() {
    for (const job of [this.#foreground, ...this.#background.values()]) job?.abort(stopped);
  }

  /**
   * Runs an input.
   * @param {string} text
   * @returns {Promise<Ending>}
   */
  async run(text) {
    this.#foreground = new AbortController();
    const { signal } = this.#foreground;
    this.screen.draw();
    try {
      for (const command of commandsOf(text, this.variables)) {
        signal.throwIfAborted();
        const pid = ++this.#lastPid;
        const code = await (command.background ? this.#detach(command, pid) : this.#execute(command, pid, signal)) ?? 0;
        this.variables.set('?', String(code));
      }
      return signal.aborted ? 'stopped' : 'finished';
    } catch (error) {
      this.variables.set('?', '1');
      this.#report(/** @type {Error} */ (error));
      if (/[^\\][\n;]/.test(text)) this.screen.print('bad', 'Any later commands were not run.\n');
      return signal.aborted ? 'stopped' : 'failed';
    } finally {
      this.#foreground = null;
      this.screen.draw();
    }
  }

  #report = (/** @type {Error} */ error) => this.screen.print('bad', `${error.message}\n`);

  /** @type {(command: Command, pid: number) => Promise<void>} */
  #detach(command, pid) {
    const job = new AbortController();
    this.#background.set(pid, job);
    this.variables.set('!', String(pid));
    const ended = this.#execute(command, pid, job.signal).catch(this.#report).then(() => {
      this.#background.delete(pid);
      this.screen.draw();
    });
    return Promise.race([ended, sleep(headStart)]);
  }

  /** @type {(command: Command, pid: number, signal: AbortSignal) => Promise<number | void>} */
  async #execute({ words, indents, saves }, pid, signal) {
    let captured = '';
    const print = (/** @type {string} */ text) => {
      if (saves) captured += text;
      else this.screen.print('output', indents && parseJSON(text) ? `${indent(text)}\n` : text, pid);
    };
    const code = await this.#dispatch(words, { pid, signal, print, printError: (text) => this.screen.print('bad', text) });
    if (saves) {
      const value = new RegExp(`^${saves.field} +(\\S+)`, 'm').exec(captured)?.[1];
      if (!value) throw new Error(`${captured}${saves.name} was not set, because the output has no field “${saves.field}”. Check whether the earlier commands have succeeded.`);
      this.variables.set(saves.name, value);
    }
    return code;
  }

  /** @type {(words: string[], job: Job) => Promise<number | void>} Only leasehold has an exit code. */
  async #dispatch([program, ...args], job) {
    const invocation = new Invocation(this.app, this.script, job);
    const line = [program.replace(/^(\.\/)?(bin\/|scripts\/)?|\.exe$/g, ''), ...args].join(' ');
    const [, name, value] = /^([A-Za-z_]\w*)=([^]*)/.exec(program) ?? [];
    if (name && args.length === 0) this.variables.set(name, value);
    else if (/^curl( |$)/.test(line)) await curl(this.app, args, job).then(() => invocation.settle());
    else if (/^cluster\.sh( |$)/.test(line)) await invocation.cluster(args);
    else if (/^leasehold cluster( |$)/.test(line)) await invocation.cluster(args.slice(1));
    else if (/^leasehold( |$)/.test(line)) return leasehold(this.app, args, job).finally(() => invocation.settle());
    else if (/^kill [-%\d]/.test(line)) this.#kill(args);
    else if (/^make (status|(build )?wipe)$/.test(line)) await invocation.cluster(args.slice(-1));
    else if (/^make cluster( NODES=5)?$/.test(line)) await invocation.cluster(['start']);
    else if (/^sleep \d{1,4}(\.\d+)?$/.test(line)) await invocation.sleep(Number(args[0]));
    else if (program === 'echo') job.print(`${args.join(' ')}\n`);
    else if (line === 'help') job.print(help);
    else if (line === 'clear') this.screen.clear();
    else if (/^(status|kill|start|restart|pause|resume|partition|isolate|heal|timeout|compact|limit)$/.test(program)) await invocation.cluster([program, ...args]);
    else {
      const reason = refusals.find(([pattern]) => pattern.test(line))?.[1];
      throw new Error(reason ?? `The playground cannot run “${clip([program, ...args].join(' '), 40)}”. Type “help” to see what it can run.`);
    }
  }

  /** @param {string[]} args */
  #kill(args) {
    const [flag, ...pids] = args[0]?.startsWith('-') ? args : ['-TERM', ...args];
    const signal = signals[flag.toUpperCase().replace(/^-(SIG)?/, '')];
    if (!signal) throw new Error('This kill has only -STOP, -CONT, -INT, -TERM and -KILL.');
    if (pids.length === 0) throw new Error('kill needs a process ID, such as $! for the latest command in the background.');
    for (const pid of pids) {
      const job = this.#background.get(Number(pid));
      if (!job) throw new Error(`No running command has the process ID ${clip(pid, 20)}. Use $! for the latest command in the background, or scripts/cluster.sh for a node.`);
      if (signalCommand(Number(pid), signal)) continue;
      if (signal === 'STOP' || signal === 'CONT') throw new Error('This terminal can pause only a leasehold command.');
      job.abort(stopped);
    }
  }
}
