// Sends the request of a curl line to a node in this tab, and prints the response.

import { failure } from '../../web/net/api.mjs';
import { curl as curlLine } from '../../web/net/commands.mjs';
import { nodes, send } from './connection.mjs';
import { indent, nodeAt, parseCurl, parseJSON } from './curl.mjs';

/** @import { App } from '../../web/app.mjs' */
/** @import { Result } from '../../web/net/api.mjs' */
/** @import { Job } from './session.mjs' */

const mostRedirects = 10;

/** The writes that the check of the Raft puzzles can replay. */
const replayable = /^\/v1\/(acquire|renew|release|revoke|timeout|compact)(\?[\w=&./%-]*)?$/;

/**
 * Sends a request, and prints its response.
 * @param {import('./curl.mjs').Request} request
 * @param {Job} job
 * @param {boolean} indents
 * @returns {Promise<Result<unknown>>}
 */
async function exchange({ url, follows, showsHeaders, ...options }, { print, signal }, indents) {
  for (let redirects = 0; ; redirects++) {
    const node = nodeAt(url);
    const response = await send(node, url.pathname + url.search, { ...options, signal });
    const { ok, status, statusText, headers } = response;
    if (showsHeaders) print([`HTTP/1.0 ${status} ${statusText}`, ...[...headers].map((field) => field.join(': ')), '', ''].join('\n'));
    if (follows && status === 307 && redirects < mostRedirects) {
      url = new URL(headers.get('Location') ?? '', url);
      continue;
    }
    if (/^application\/(problem\+)?json/.test(headers.get('Content-Type') ?? '')) {
      const text = await response.text();
      const body = parseJSON(text);
      print(body === undefined || !indents ? text : `${indent(text)}\n`);
      return { ok, status, body: body ?? {}, node };
    }
    const reader = response.body?.pipeThrough(new TextDecoderStream()).getReader();
    for (let part; reader && !(part = await reader.read()).done;) print(part.value);
    return failure(status, statusText, '');
  }
}

/**
 * Runs a curl line. "Your commands" lists it unless it is certain to change nothing.
 * @param {App} app
 * @param {string[]} args
 * @param {Job} job
 */
export async function curl({ api, transcript, tour }, args, job) {
  const request = parseCurl(args);
  const { url, method, body, follows, maxSeconds } = request;
  const [id, path] = [nodeAt(url), url.pathname + url.search];
  const isRead = method === 'GET' || method === 'HEAD';
  const isMalformed = body && parseJSON(body) === undefined;
  const indents = !tour?.isOpen; // The tour's terminal is wide and low, and its text shows JSON as curl prints it.
  const limit = new AbortController(); // AbortSignal.timeout would not stand still with the clocks.
  const timeOut = () => limit.abort(new Error(`The request timed out after ${maxSeconds} s. It may still take effect.`));
  if (maxSeconds > 0) setTimeout(timeOut, 1000 * maxSeconds);
  const signal = AbortSignal.any([job.signal, limit.signal]);
  const outcome = exchange(request, { ...job, signal }, indents);
  if (!isRead && !isMalformed && nodes.get(id)?.state !== 'dead') {
    const result = outcome.catch(() => failure(0, 'no_response', ''));
    if (method === 'POST' && replayable.test(path)) await transcript.addCurl(curlLine(api, id, path, { method: body ? undefined : method, body, follows }), result);
    else await transcript.addAction('# Incomplete: a request from the terminal cannot be replayed.', result);
    if (signal.aborted) transcript.addGap('a request was stopped, but it would continue in a replay');
  }
  await outcome;
}
