// Runs the real command line of leasehold, and lists its effects in "Your commands". The requests that a command sends
// decide how it is listed, so that only the command line interprets the arguments.

import { failure, success } from '../../web/net/api.mjs';
import { quote } from '../../web/net/commands.mjs';
import { signalCommand, startCommand } from './connection.mjs';
import { nodeAt, parseJSON, urlOf } from './curl.mjs';

/** @import { App } from '../../web/app.mjs' */
/** @import { Job } from './session.mjs' */

/** The exit codes above this one mean that a signal has ended the command. */
const exitBySignal = 128;

/**
 * Refuses a server outside this tab. The command could not reach that server, but would retry until its timeout.
 * @param {string[]} args
 */
function checkServers(args) {
  args.forEach((arg, i) => {
    const servers = /^--?server$/.test(args[i - 1]) ? arg : /^--?server=(.*)/.exec(arg)?.[1];
    for (const server of servers?.split(',') ?? []) nodeAt(urlOf(server.trim()));
  });
}

/**
 * Reports whether the check of the Raft puzzles replays a request, as parseFault in its source code decides.
 * @param {string} path
 * @param {string} body It is empty if the request heals faults.
 */
function isReplayable(path, body) {
  if (!path.startsWith('/v1/faults')) return false;
  const fault = parseJSON(body);
  return !fault || (['cut', 'entry_limit'].includes(fault.fault) && !fault.peers?.includes('clients'));
}

/**
 * Runs a command, and returns its exit code.
 * @param {App} app
 * @param {string[]} args
 * @param {Job} job
 */
export async function leasehold({ transcript }, args, { pid, print, printError, signal }) {
  checkServers(args);
  let isListed = false;
  const statuses = new Set();

  /** A fault command has an effect if one node has applied it, even if another node has refused it. */
  const outcomeOf = (/** @type {number} */ code) => {
    if (statuses.has(0) || code > exitBySignal) return failure(0, 'no_response', '');
    return statuses.has(200) ? success : failure(400, 'refused', '');
  };

  const exit = startCommand(pid, args, {
    write(fd, text) {
      if (fd === 1) return print(text);
      printError(text.replace('not implemented on js', 'the playground has no files and no standard input'));
    },
    receive: (status) => statuses.add(status),
    send(path, body) {
      if (isListed) return;
      isListed = true;
      if (isReplayable(path, body)) transcript.addAction(`bin/leasehold ${args.map(quote).join(' ')}`, exit.then(outcomeOf));
      // Even a request that the cluster refuses can add an entry to the log.
      else transcript.addAction('# Incomplete: the check cannot replay a leasehold command. Send requests with curl.', Promise.resolve(success));
    },
  });
  signal.addEventListener('abort', () => {
    signalCommand(pid, 'INT');
    signalCommand(pid, 'CONT'); // A paused command could not handle the first signal.
  });
  return exit;
}
