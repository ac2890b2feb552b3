// The panel of one register: a resource to try fencing with.

import { fill, html } from './dom.mjs';

const verdicts = {
  accepted: ({ token }) => (token ? 'accepted: no higher token had been seen' : 'accepted: it came without a token, so nothing was checked'),
  stale_token: () => 'refused: a higher token had been seen',
  not_live: ({ lease }) => `refused: the token was no live one of ${lease}`,
};

// folded returns the writes with one line for those that repeat each other, the latest first.
function folded(writes) {
  const lines = [];
  for (const write of writes) {
    if (['token', 'verdict', 'lease'].every((field) => lines[0]?.[field] === write[field])) lines[0].times++;
    else lines.unshift({ ...write, times: 1 });
  }
  return lines;
}

// contents draws a register. It remembers only a few writes, so its latest refusal comes from the story.
function contents(read, refusal) {
  if (read.writes.length === 0) return [html('p', { class: 'empty' }, 'Nobody has written to it yet.')];
  return [
    html('p', {}, 'Value: ', html('b', {}, read.value || '(empty)'), `. Highest token: ${read.highest_token}.`),
    html('ol', { class: 'writes', tabindex: 0 }, ...folded(read.writes).map((w) => html('li', { 'data-key': `${w.index}` },
      html('span', {}, w.token ? `token ${w.token}` : 'no token'),
      html('span', { class: w.verdict === 'accepted' ? '' : 'bad' }, verdicts[w.verdict]?.(w) ?? w.verdict,
        w.times > 1 && html('small', {}, ` ${w.times} times`))))),
    refusal?.index < read.writes[0].index && html('p', { class: 'bad' }, `Refused before these ${read.writes.length} writes, at entry ${refusal.index}: ${refusal.why}`),
  ].filter(Boolean);
}

// askRegister leaves it to the leader to judge a name, but for one that would not arrive as it is:
// browsers make r of a/../r, however the dots are encoded.
export async function askRegister(feed, name, options) {
  const segments = name.split('/');
  if (segments.some((one) => ['', '.', '..'].includes(one))) {
    return { ok: false, body: { detail: 'A name is segments joined by single slashes, none of them empty, “.” or “..”. Nothing was sent.' } };
  }
  return feed.askLeader(`/v1/registers/${segments.map(encodeURIComponent).join('/')}`, options);
}

// startRegisters makes the panel work. While it is open it reads the register every 2 s.
export function startRegisters(feed) {
  const $ = (id) => document.getElementById(id);
  const { name } = $('write').elements;
  let chosen = false; // by the user; until then it is the register that was written to for the first time last
  let shown = ''; // the register that all below the form is about

  function followName() {
    if (shown === name.value) return;
    shown = name.value;
    for (const id of ['written', 'unread', 'register']) fill($(id), []);
  }

  async function read() {
    const known = [...feed.state().registers];
    if (!chosen) name.value = known.at(-1) ?? name.value;
    followName();
    const asked = name.value;
    if (!$('registers').open || !asked || document.hidden) return;
    fill($('known'), known.sort().map((one) => html('option', { value: one })));
    const answer = await askRegister(feed, asked).catch(() => ({ body: { detail: 'The leader did not answer.' } }));
    if (asked !== name.value) return;
    const refusal = feed.state().story.findLast((line) => line.register === asked && line.kind === 'refused');
    if (answer.ok) fill($('register'), contents(answer.body, refusal));
    const lack = $('register').hasChildNodes() ? 'Below is what was read last' : 'Not read';
    $('unread').textContent = answer.ok ? '' : `${lack}: ${answer.body.detail}`;
  }

  $('write').addEventListener('submit', async (event) => {
    event.preventDefault();
    chosen = true;
    followName();
    const { name: asked, value, token } = Object.fromEntries(new FormData(event.target));
    const answer = await askRegister(feed, asked, { method: 'PUT', body: { value, ...(token && { token: Number(token) }) } })
      .catch(() => ({ body: { detail: 'The connection broke. Below stands whether it was written.' } }));
    const outcome = answer.ok ? 'Written.' : answer.body.detail;
    $('written').textContent = asked === name.value ? outcome : `${asked}: ${outcome}`;
    $('written').className = answer.ok ? '' : 'bad';
    read();
  });
  $('write').addEventListener('input', () => { chosen = true; });
  name.addEventListener('input', followName);
  name.addEventListener('change', read);
  $('registers').addEventListener('toggle', read);
  setInterval(read, 2000);
}
