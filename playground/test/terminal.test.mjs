// Tests the parsers of the playground's terminal.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { indent, parseCurl } from '../site/curl.mjs';
import { commandsOf, maxLength } from '../site/shell.mjs';

const wordsOf = (text, variables = {}) => [...commandsOf(text, new Map(Object.entries(variables)))].map(({ words }) => words);
const curl = (line) => parseCurl(wordsOf(line)[0]);

test('words are split as a shell splits them', () => {
  assert.deepEqual(wordsOf(`$ a 'b c'"d \\" \\n"e\\ f '' # it's a comment`), [['a', 'b cd " \\ne f', '']]);
  assert.deepEqual(wordsOf('a \\\n  b; c#d\n\n"e\nf"'), [['a', 'b'], ['c#d'], ['e\nf']]);
  assert.deepEqual([...commandsOf('a &\nb', new Map())].map(({ background }) => background), [true, false]);
});

test('the value of a variable stays text', () => {
  assert.deepEqual(wordsOf('a "x=$A&y=${A}" \'$A\' "\\$A" $A', { A: '$B;\'' }), [['a', 'x=$B;\'&y=$B;\'', '$A', '$A', '$B;\'']]);
});

test('other syntax of a shell is refused with its reason', () => {
  for (const [text, reason] of [
    ['a | jq .token', /no pipes/], ['a > b', /no files/], ['a && b', /line of its own/], ['A=$(a)', /Type the value/], ['a "$(b)"', /Type the value/],
    ['a `b`', /Type the value/], ['a \'b', /not closed/], ['a “b”', /typographic/], ['a $A', /A is not set/], ['\u200ba', /invisible/],
    ['a'.repeat(maxLength + 1), /longer than/], ['a "$L$L"', /longer than/], ['a $L $L', /longer than/],
  ]) assert.throws(() => wordsOf(text, { L: 'x'.repeat(maxLength * 0.6) }), reason, text.slice(0, 20));
});

test('the output of a command can go to a variable or to jq', () => {
  const [saving, piped, plain] = commandsOf(`A=$(get $B | awk '$1 == "token" { print $2 }') # note\nb | jq '.' # note\nc`, new Map([['B', 'x']]));
  assert.deepEqual([saving.words, saving.saves], [['get', 'x'], { name: 'A', field: 'token' }]);
  assert.deepEqual([piped.words, piped.indents, plain.indents], [['b'], true, false]);
});

test('the refusal of pasted text names the character to change', () => {
  for (const [flags, reason] of [
    ['^\n -d {}', /A \^ continues/], ['`\n -d {}', /A ` continues/], ['\\ -d {}', /space follows/], ['-s\\ \n-d {}', /space follows/],
    ["-d $'{}'", /Remove the \$ before/], ['–d {}', /dash – with -/], ['-d ‘{}’', /quote ‘ with/], ["-d '{“a”:1}'", /quote “/],
    [`-d '{\\"a\\":1}'`, /Remove the \\ before/], ['-X post', /-X POST/],
  ]) assert.throws(() => curl(`127.0.0.1:8001 ${flags}`), reason, flags);
  assert.equal(curl(`127.0.0.1:8001 -d '{"a":"“b”"}'`).body, '{"a":"“b”"}');
});

test('curl accepts its flags in each of their forms', () => {
  for (const line of [
    '-sSL -i -X PUT -H "A: b" -d {} -m 2.5 localhost:8002/v1/x?y=1',
    'http://127.0.0.1:8002/v1/x?y=1 --noproxy * --location --include --request PUT --header A:b --json {} --max-time 2.5',
    '--url 127.0.0.1:8002/v1/x?y=1 --compressed -vLm 2.5 -X PUT -H A:b --data-binary {} | jq .',
    '-LiXPUT -HA:b -m.9 -m2.5 -sd{} 127.0.0.1:8002/v1/x?y=1',
  ]) {
    const { url, headers, ...rest } = curl(line);
    assert.deepEqual([url.port + url.pathname + url.search, [...headers], rest], ['8002/v1/x?y=1', [['a', 'b']], { method: 'PUT', body: '{}', follows: true, showsHeaders: true, maxSeconds: 2.5 }], line);
  }
  assert.equal(curl('-m .5 127.0.0.1:8001').maxSeconds, 0.5);
  assert.deepEqual(['', '-d ""'].map((flags) => curl(`${flags} 127.0.0.1:8001`).method), ['GET', 'POST']);
});

test('curl refuses every address but those of the nodes, and what it cannot send', () => {
  for (const address of ['127.0.0.1:8100', '127.0.0.1', 'https://127.0.0.1:8001', '127.0.0.1:8001@example.test', 'file:///a', '[']) {
    assert.throws(() => curl(address), /only the nodes in this tab/, address);
  }
  for (const [flags, reason] of [
    ['-o a', /does not have the flag -o/], ['-sk', /does not have the flag -sk/], ['-d', /needs a value/], ['-d @a', /no files/], ['a', /exactly one address/],
    ['-X "GET /"', /needs a method/], ['-H "A: b\nC: d"', /needs a header/],
    ['--max-time 5s', /number of seconds/], ['-m -1', /number of seconds/], ['-m 9999999', /below a million/],
  ]) assert.throws(() => curl(`127.0.0.1:8001 ${flags}`), reason, flags);
});

test('indenting keeps strings and large numbers', () => {
  const json = JSON.stringify({ a: ['{, \\":', [], {}], b: { c: null } });
  assert.equal(indent(`${json}\n`), JSON.stringify(JSON.parse(json), null, 2));
  assert.equal(indent('[9007199254740993]'), '[\n  9007199254740993\n]');
});
