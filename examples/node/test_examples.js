// Run with: node --test examples/node/test_*.js
'use strict';

const assert = require('node:assert/strict');
const { execFileSync } = require('node:child_process');
const { once } = require('node:events');
const fs = require('node:fs');
const http = require('node:http');
const path = require('node:path');
const test = require('node:test');
const { Program, program, temporaryFile } = require('./harness');
const { Client, Simulation, Refused, Unavailable, Committed, Unknown } = require('./outrigger');

// ---- The state machine ----

test('results keep sets, maps and big numbers', async (t) => {
  const machine = program(t, `{ state: 0,
    apply: (command, entry) => [new Set([command]), new Map([[1, 2n]]), entry.time_ms] }`);
  await machine.hello();
  assert.deepEqual(await machine.apply('a'), ['[["a"],[[1,"2"]],99]']);
});

test('an error names its command, unless it comes from the machine', async (t) => {
  const source = `{ state: 0, apply(command) {
    if (command === 'bug') this.state.a.b;
    if (command === 'disk') require('fs').writeFileSync('/dev/full', 'x');
  } }`;
  const entries = (last) => ['a', last].map((command, i) => ({ index: 5 + i, time_ms: 1, command }));
  const [buggy, full] = [program(t, source), program(t, source)];
  const { entry, error } = await buggy.ask('apply', { entries: entries('bug') });
  assert.deepEqual([entry, error.slice(0, 9)], [6, 'TypeError']);
  const answered = full.ask('apply', { entries: entries('disk') });
  assert.equal(await Promise.race([answered, full.end()]), 1);
  assert.match(full.stderr, /ENOSPC/);
});

test('hello lists the loaded modules of both kinds, without installed ones', async (t) => {
  const directory = fs.realpathSync(path.dirname(temporaryFile(t)));
  const own = {
    'app/main.mjs': `import { run } from './outrigger.cjs'; import './é %23.mjs';
      import 'installed'; run({ state: 0 });`,
    'app/outrigger.cjs': fs.readFileSync(path.join(__dirname, 'outrigger.js')),
    'app/prices.json': '{}',
    'app/é #.mjs': "import '../shared.cjs';",
    'shared.cjs': "require('./app/prices.json'); require.cache['/\\ud800'] = {};",
  };
  const others = { 'app/unused.mjs': '', 'app/node_modules/installed/index.js': '' };
  for (const [name, text] of Object.entries({ ...own, ...others })) {
    fs.mkdirSync(path.dirname(path.join(directory, name)), { recursive: true });
    fs.writeFileSync(path.join(directory, name), text);
  }
  const machine = new Program(t, path.join(directory, 'app/main.mjs'));
  const { modules } = await machine.hello();
  assert.deepEqual(modules, Object.keys(own).map((name) => path.join(directory, name)));
  assert.equal(await machine.end(), 0);
  assert.equal(machine.stderr, '');
});

/** Writes files into a new directory, and starts the first one. Returns the program and its hello. */
async function startWith(t, files) {
  const directory = fs.realpathSync(path.dirname(temporaryFile(t)));
  for (const [name, text] of Object.entries(files)) {
    fs.mkdirSync(path.dirname(path.join(directory, name)), { recursive: true });
    fs.writeFileSync(path.join(directory, name), text);
  }
  const machine = new Program(t, path.join(directory, Object.keys(files)[0]));
  return { machine, directory, ...await machine.hello() };
}

const RUN = `require(${JSON.stringify(path.join(__dirname, 'outrigger.js'))}).run`;

test('surroundings change with the files of a package, and not with its place', async (t) => {
  const [first, same, other] = await Promise.all(['19', '19', '07'].map((late) => startWith(t, {
    'main.js': `require('@a/tax'); ${RUN}({ state: 0 });`,
    'node_modules/@a/tax/package.json': '{"name": "@a/tax", "version": "1.2"}',
    'node_modules/@a/tax/index.js': '',
    'node_modules/@a/tax/late.js': late,
    'node_modules/unused/index.js': '',
  })));
  assert.deepEqual(Object.keys(first.surroundings).sort(), ['@a/tax', 'node', 'outrigger.js']);
  assert.match(first.surroundings['@a/tax'], /^1\.2 \w{8}$/);
  assert.deepEqual(first.surroundings, same.surroundings);
  assert.notEqual(first.surroundings['@a/tax'], other.surroundings['@a/tax']);
});

test('late module of the own package is listed, and never loaded after an edit', async (t) => {
  for (const root of ['shop', 'node_modules/shop']) {
    const { machine, directory, modules, ...hello } = await startWith(t, {
      [`${root}/bin/main.js`]: `${RUN}({ state: 0, query: () => require('../late') });`,
      [`${root}/package.json`]: '{}',
      [`${root}/late.js`]: 'module.exports = 19;',
    });
    const late = path.join(directory, root, 'late.js');
    assert.deepEqual([hello.package, modules.includes(late)], [{ node: 'bin/main.js' }, true]);
    fs.writeFileSync(late, 'module.exports = 7;');
    machine.child.stdin.write('{"id":2,"op":"query","query":""}\n');
    assert.equal(await machine.end(), 1);
    assert.match(machine.stderr, /late.js has changed/);
  }
});

test('counter adds numbers and refuses other commands', () => {
  const counter = new Simulation(require('./counter'));
  assert.deepEqual([counter.submit('5'), counter.submit(-2)], ['5', '3']);
  for (const bad of ['x', '', '1.5', '9'.repeat(400)]) {
    assert.throws(() => counter.submit(bad), new Refused('not a number'));
  }
  counter.restart();
  assert.equal(counter.query(), '3');
});

test('counter speaks the protocol', async (t) => {
  const counter = new Program(t, 'counter.js');
  const modules = ['counter.js', 'outrigger.js'].map((name) => path.join(__dirname, name));
  const surroundings = { node: process.versions.node };
  assert.deepEqual(await counter.hello(), { max_line_bytes: 16777216, modules, surroundings, compare: 'json', can: ['events', 'timers', 'worked'] });
  assert.deepEqual(await counter.apply('5', 'x', '-1'), ['5', { refused: 'not a number' }, '4']);
  assert.deepEqual(await counter.apply({ base64: '/w==' }), [{ refused: 'not UTF-8 text' }]);
  assert.deepEqual(await counter.apply(), []);
  assert.deepEqual(await counter.ask('query', { query: '' }), { result: '4' });
  assert.deepEqual(await counter.ask('sync'), {});
  assert.equal(await counter.end(), 0);
  assert.equal(counter.stderr, '');
});

test('new process restores the snapshot', async (t) => {
  const file = temporaryFile(t);
  const [old, fresh] = [new Program(t, 'counter.js'), new Program(t, 'counter.js')];
  await old.apply('17');
  assert.deepEqual(await old.ask('snapshot', { file }), { file: true });
  await fresh.apply('1');
  assert.deepEqual(await fresh.ask('restore', { file, applied: { index: 5, term: 1 } }), {});
  assert.deepEqual(await fresh.apply('1'), ['18']);
  assert.deepEqual(await fresh.ask('restore', { state: 3 }), {});
  assert.deepEqual(await fresh.apply('1'), ['4']);
});

test('results are text, bytes or JSON', async (t) => {
  const echo = program(t, `{
    state: null, binary: true, query: (query) => query,
    apply: (command) => eval(String(command)),
  }`);
  for (const [value, result] of [
    ['"a"', 'a'],
    ['Buffer.from([255])', { base64: '/w==' }],
    ['({ refused: 1 })', '{"refused":1}'],
    ['null', 'null'],
    ['undefined', ''],
    ['"😀"[0]', '\ufffd'],
  ]) {
    assert.deepEqual(await echo.apply(value), [result], value);
  }
  const query = { base64: Buffer.alloc(1 << 20, 255).toString('base64') };
  assert.deepEqual(await echo.ask('query', { query }), { result: query });
});

test('long lines and unusual line separators are read', async (t) => {
  const echo = program(t, `{ state: 0, apply: (command) => command, query() {} }`);
  const commands = ['é'.repeat(1 << 20), 'a\u2028b\r\nc'];
  assert.deepEqual(await echo.apply(...commands), commands);
});

test('entry has the same random numbers on every node', async (t) => {
  const dice = `{
    state: 0, query() {},
    apply: (command, entry) => [entry.index, entry.timeMs, entry.random(), entry.random()],
  }`;
  const [one, other] = [program(t, dice), program(t, dice)];
  await one.hello();
  await other.hello();
  const results = await one.apply('', '');
  assert.deepEqual(await other.apply('', ''), results);
  const [[index, timeMs, a, b], [, , c]] = results.map((result) => JSON.parse(result));
  assert.deepEqual([index, timeMs], [5, 99]);
  assert.equal(new Set([a, b, c]).size, 3);
  assert.ok([a, b, c].every((number) => number >= 0 && number < 1));
});

test('snapshot and restore convert the state', async (t) => {
  const words = `{
    words: new Map(),
    snapshot() { return [...this.words]; },
    restore(words) { this.words = new Map(words); },
    apply(word) { this.words.set(word, 1 + (this.words.get(word) ?? 0)); },
    query() { return this.snapshot(); },
  }`;
  const file = temporaryFile(t);
  const [old, fresh] = [program(t, words), program(t, words)];
  assert.deepEqual(await old.apply('a', 'a'), ['', '']);
  await old.ask('snapshot', { file });
  await fresh.ask('restore', { file });
  assert.deepEqual(await fresh.ask('query', { query: '' }), { result: '[["a",2]]' });
});

test('console.log does not disturb the answers', async (t) => {
  const noisy = program(t, `{ state: 0, apply() { console.log('hello'); return 1; }, query() {} }`);
  assert.deepEqual(await noisy.apply(''), ['1']);
  assert.equal(await noisy.end(), 0);
  assert.equal(noisy.stderr, 'hello\n');
});

test('program without queries refuses them', async (t) => {
  const silent = program(t, `{ state: 0, apply() {} }`);
  const { result } = await silent.ask('query', { query: '' });
  assert.deepEqual(result, { refused: 'this program has no queries' });
});

test('errors of the program end it', async (t) => {
  for (const [machine, message] of [
    [`{ state: 0, apply() { throw new Error('broken') } }`, /Error: broken\n +at /],
    [`{ state: 0, async apply() {} }`, /must not be async/],
    [`{ state: 0, *apply() {} }`, /must not be a generator/],
    [`{ state: { words: new WeakMap() } }`, /WeakMap in the state at the key "words".*\n$/],
    [`{ count: 0 }`, /no field "state"/],
  ]) {
    const broken = program(t, machine);
    broken.child.stdin.on('error', () => {}); // It may have ended before the request.
    const entries = [{ index: 1, time_ms: 1, command: '' }];
    broken.child.stdin.write(JSON.stringify({ id: 1, op: 'apply', entries }) + '\n');
    assert.deepEqual(await once(broken.child, 'close'), [1, null]);
    assert.match(broken.stderr, message);
  }
});

/** Commands and queries are code, in which `s` is the state. */
const EVALUATOR = `{
  state: {},
  apply(code) { this.query(code); },
  query(code) { const s = this.state; return eval(code); },
}`;

const look = async (machine, query) => (await machine.ask('query', { query })).result;

async function restore(machine, file) {
  assert.deepEqual(await machine.ask('snapshot', { file }), { file: true });
  await machine.ask('restore', { file });
  return fs.readFileSync(file, 'utf8');
}

test('values are restored exactly', async (t) => {
  const [machine, file] = [program(t, EVALUATOR), temporaryFile(t)];
  const shown = 'util.inspect([s, Object.isFrozen(s.a)], { depth: 9, breakLength: Infinity })';
  for (const value of [
    '-0', 'undefined', '[NaN, -Infinity, 2n ** 70n]', '[1, , 3, ,]', '/(?<b>b)/.exec("ab")', 's',
    'new Map([[2, new Set([3, 1])], [{}, new Date(5)]])', '[Buffer.from([255]), new Uint8Array(2)]',
    'Object.freeze([1])', '{ b: 1, a: -0, ["__proto__"]: {} }', '"😀"[0]',
  ]) {
    assert.deepEqual(await machine.apply(`s.a = ${value}`), ['']);
    const before = await look(machine, shown);
    await restore(machine, file);
    assert.equal(await look(machine, shown), before);
  }
  await machine.apply('s.a = [1, {}]');
  assert.equal(await restore(machine, file), '{"a":[1,{}]}');
  await machine.apply('s.b = s.a[1]');
  await restore(machine, file);
  assert.equal(await look(machine, 's.b === s.a[1]'), 'true');
  await machine.apply('delete s.b; for (let n = 0; n < 20000; n++) s.a = [n, s.a]');
  await restore(machine, file);
  assert.equal(await look(machine, 's.a[1][0]'), '19998');
});

test('refusals do not depend on batches or restores', async (t) => {
  const [together, alone, file] = [program(t, EVALUATOR), program(t, EVALUATOR), temporaryFile(t)];
  const commands = [
    's.n = 1', 's.n++; s.job = new (class Job {})()', 'for (let i = 0; i < 999; i++) s[i] = i', '',
    'for (let i = 0; i < 999; i++) delete s[i]', 's.f = () => 1', 's.a = { get b() {} }', 's.n++',
  ];
  const results = await together.apply(...commands);
  assert.deepEqual([...results.keys()].filter((i) => results[i].refused), [1, 5, 6]);
  assert.match(results[1].refused, /^instance of Job in the state at the key "job"/);
  for (const [i, command] of commands.entries()) {
    assert.deepEqual(await alone.apply(command), [results[i]]);
    await restore(alone, file);
  }
  for (const machine of [together, alone]) assert.equal(await look(machine, 's'), '{"n":2}');
});

test('cache agrees with the state after a command that cannot be saved', async (t) => {
  for (const [cache, names] of [
    ['', ['a', 'b']],
    ['names: null', ['a', 'b']],
    ['names: []', ['a', 'bad', 'b']], // Nothing could build it again: no undo.
    ['names: [], restore(state) { this.state = state; this.names = Object.keys(state); }', ['a', 'b']],
  ]) {
    const machine = program(t, `{
      state: {},
      apply(name) {
        if (!this.names?.length) this.names = Object.keys(this.state);
        this.names.push(name);
        this.state[name] = name === 'bad' ? Symbol() : 1;
        return [this.names, Object.keys(this.state)];
      },
      ${cache}
    }`);
    assert.deepEqual(JSON.parse((await machine.apply('a', 'bad', 'b'))[2]), [names, names]);
  }
});

test('failed query or snapshot does not end the program', async (t) => {
  const machine = program(t, EVALUATOR);
  assert.deepEqual(await look(machine, 'x'), { refused: 'ReferenceError: x is not defined' });
  await machine.apply('s.a = Array(999).fill(0)', 's.f = () => 1');
  const { error } = await machine.ask('snapshot', { file: temporaryFile(t) });
  assert.match(error, /function in the state at the key "f"/);
  assert.equal(await machine.end(), 0);
  assert.ok(machine.stderr.endsWith(`\n${error}\n`));
});

test('a test can import a file that calls run', async (t) => {
  const file = `${temporaryFile(t)}.test.js`;
  fs.writeFileSync(file, `require(${JSON.stringify(require.resolve('./counter'))});
    require('node:test')('imports', () => {});`);
  const env = { ...process.env, NODE_TEST_CONTEXT: undefined };
  const printed = execFileSync(process.execPath, ['--test', file], { env, timeout: 60_000 });
  assert.match(String(printed), /imports/);
});

// ---- The client ----

const SESSION = [201, '{"session":"000000000000000d","ttl_ms":3600000}'];
const DROP = [0];

function problem(status, outcome) {
  return [status, JSON.stringify({ outcome, detail: `it is ${outcome}` })];
}

/**
 * Starts a node that gives these answers, the last one again and again. An answer can be an async
 * function of the request. Returns a client.
 */
async function clientOf(t, answers, timeoutMs = 3_600_000) {
  const requests = [];
  const server = http.createServer(async (request, response) => {
    const body = Buffer.concat(await request.toArray()).toString();
    const route = request.url.split('?')[0].slice(4);
    requests.push([route, request.headers['outrigger-sequence'], body].join(' '));
    const answer = answers.length > 1 ? answers.shift() : answers[0];
    const [status, text, headers = { 'Outrigger-Index': 1 }] = typeof answer === 'function' ? await answer(request, body) : answer;
    if (status === 0) return request.socket.destroy();
    response.writeHead(status, headers).end(text);
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  t.after(() => {
    server.close();
    server.closeAllConnections();
  });
  const client = new Client([`127.0.0.1:${server.address().port}`], timeoutMs);
  return { client, requests, server };
}

test('dropped connection is retried with the same sequence number', async (t) => {
  const { client, requests } = await clientOf(t, [
    SESSION, DROP, problem(503, 'unknown'), [200, '5'], [200, '6'], DROP, [200, '7'],
  ]);
  assert.equal(await client.submit('+5'), '5');
  assert.equal(await client.submit('+1'), '6');
  assert.equal(await client.query('?'), '7');
  assert.deepEqual(requests, [
    'sessions  ', 'submit 1 +5', 'submit 1 +5', 'submit 1 +5', 'submit 2 +1',
    'query  ?', 'query  ?',
  ]);
});

test('client finds a live node', async (t) => {
  const { client } = await clientOf(t, [SESSION, [200, Buffer.from([255])]]);
  const dead = await clientOf(t, [DROP]);
  client.nodes.unshift(...dead.client.nodes);
  assert.deepEqual(await client.submit(Buffer.from('x')), Buffer.from([255]));
});

/** Returns a promise, and the function that fulfils it. */
function gate() {
  let open;
  return [new Promise((resolve) => (open = resolve)), open];
}

const at = (index, text) => [200, text, { 'Outrigger-Index': index }];
const afterIndexOf = (request) => new URL(request.url, 'http://node').searchParams.get('after_index');

test('only the first attempt of a query may be stale', async (t) => {
  const limits = [];
  const { client } = await clientOf(t, [({ url }) => {
    limits.push(new URL(url, 'http://node').searchParams.get('max_stale_ms'));
    return limits.length === 1 ? problem(504, 'refused') : [200, 'new'];
  }]);
  assert.equal(await client.query('q', { maxStaleMs: 0 }), 'new');
  assert.deepEqual(limits, ['0', null]);
  await assert.rejects(client.query('q', { maxStaleMs: '5s' }), TypeError);
});

test('commands share one session, and a slow one holds its window', async (t) => {
  const [slow, release] = gate();
  const sent = new Map();
  const { client, requests } = await clientOf(t, [SESSION, async ({ headers }, body) => {
    sent.set(Number(headers['outrigger-sequence']), Number(headers['outrigger-acked-below']));
    if (body === '0') await slow;
    return [200, body];
  }]);
  const commands = Array.from({ length: 1030 }, (_, i) => String(i));
  const results = commands.map((command) => client.submit(command));
  await Promise.all(results.slice(1, 1024));
  assert.deepEqual([sent.size, ...new Set(sent.values())], [1024, 1]);
  release();
  assert.deepEqual(await Promise.all(results), commands);
  await client.submit('last');
  assert.deepEqual([sent.get(1025), sent.get(1031)], [1025, 1031]);
  assert.equal(requests.filter((request) => request.startsWith('sessions')).length, 1);
});

test('when a session expires, only commands that were not applied move to one new session', async (t) => {
  let sessions = 0;
  let isDropped = false;
  const { client, requests } = await clientOf(t, [({ url, headers }, body) => {
    if (url.includes('sessions')) return [201, JSON.stringify({ session: `s${++sessions}`, ttl_ms: 1e6 })];
    if (body === 'first' || headers['outrigger-session'] !== 's1') return [200, headers['outrigger-session']];
    if (body !== 'dropped' || isDropped) return problem(410, 'unknown');
    isDropped = true;
    return DROP;
  }]);
  await client.submit('first');
  const results = ['dropped', 'a', 'b', 'c'].map((command) => client.submit(command).catch(({ name }) => name));
  assert.deepEqual(await Promise.all(results), ['Unknown', 's2', 's2', 's2']);
  assert.equal(await client.submit('d'), 's2');
  assert.deepEqual(requests.filter((request) => request.endsWith('dropped')), Array(2).fill('submit 2 dropped'));
});

test('query after an index returns the next index', async (t) => {
  const { client } = await clientOf(t, [(request) => at(2 ** 51, afterIndexOf(request)), at(1, 'a')]);
  assert.deepEqual(await client.query('q', { afterIndex: 7 }), { result: '7', index: 2 ** 51 });
  assert.equal(await client.query('q'), 'a');
  await assert.rejects(client.query('q', { afterIndex: -1 }), TypeError);
});

test('watch yields changes, also after failures and at other indexes', async (t) => {
  const answers = [
    at(5, ''), at(5, ''), at(6, ''), DROP, problem(503, 'refused'), at(7, 'a'), problem(424, 'unknown'),
    at(2, 'b'), at(2 ** 51, 'a'), problem(422, 'refused'),
  ];
  const [asked, seen] = [[], []];
  const { client } = await clientOf(t, [(request) => answers[asked.push(Number(afterIndexOf(request))) - 1]]);
  await assert.rejects(async () => {
    for await (const result of client.watch('q')) seen.push(result);
  }, Refused);
  assert.deepEqual(seen, ['', 'a', 'b', 'a']);
  assert.deepEqual(asked, [0, 5, 5, 6, 6, 6, 7, 7, 2, 2 ** 51]);
});

test('watches hold up no other request, and a signal stops them', async (t) => {
  const [[busy, areBusy], [never]] = [gate(), gate()];
  let waiting = 0;
  const { client } = await clientOf(t, [(request) => {
    if (afterIndexOf(request) === null) return [200, 'now'];
    if (++waiting === 128) areBusy();
    return never;
  }]);
  const stops = Array.from({ length: 300 }, () => new AbortController());
  const watches = stops.map(({ signal }) => client.watch('q', { signal }).next());
  await busy;
  assert.equal(await client.query('q'), 'now');
  assert.equal(waiting, 128);
  for (const stop of stops) stop.abort();
  assert.ok((await Promise.all(watches)).every(({ done }) => done));
  await assert.rejects(client.query('q', { signal: stops[0].signal }), { name: 'AbortError' });
});

test('outcome decides the error', async (t) => {
  const cases = [
    [problem(422, 'refused'), Refused, 'it is refused'],
    [problem(503, 'unknown'), Refused, 'it is unknown'], // No earlier attempt was applied.
    [problem(202, 'committed'), Committed, 'it is committed'],
    [problem(409, 'committed'), Committed, 'it is committed'],
    [[204, ''], Committed, 'the result is no longer kept'],
    [problem(410, 'unknown'), Unknown, 'it is unknown'],
    [problem(504, 'unknown'), Unknown, 'it is unknown'],
    [[424, '{"outcome":"unknown","detail":"stuck","index":7}'], Committed, 'stuck'],
    [[502, '<html>'], Unknown, /status 502/],
    [[504, 'null'], Unknown, /status 504/],
    [DROP, Unknown, /^no valid answer from http:/],
  ];
  await Promise.all(cases.map(async ([answer, type, message]) => {
    const { client } = await clientOf(t, [SESSION, answer], 8000);
    await assert.rejects(client.submit('x'), { name: type.name, message });
  }));
});

test('command without a session is not sent', async (t) => {
  const { client, requests } = await clientOf(t, [DROP], 100);
  await assert.rejects(client.submit('x'), (error) => error instanceof Unavailable && error instanceof Refused);
  assert.ok(requests.every((request) => request === 'sessions  '));
  await assert.rejects(client.query('x'), Unknown);
});

test('rejection by a proxy is refused at once', async (t) => {
  for (const status of [401, 413]) {
    const { client, requests } = await clientOf(t, [SESSION, [status, '<html>']]);
    await assert.rejects(client.submit('x'), { name: 'Refused', message: RegExp(`status ${status}`) });
    assert.equal(requests.length, 2);
  }
});

test('error page of a proxy is no refusal of a command', async (t) => {
  for (const status of [302, 404, 410]) {
    const page = [status, '<html>', { Location: '/' }];
    const { client } = await clientOf(t, [page, SESSION, page, [200, '1'], page, [401]]);
    await assert.rejects(client.query(), Refused);
    assert.equal(await client.submit('a'), '1');
    await assert.rejects(client.submit('b'), Unknown);
  }
});

test('page of a proxy is no result', async (t) => {
  for (const page of [[200, '<html>', {}], [200, '{"outcome": "refused"}', {}], [204, '', {}]]) {
    const { client } = await clientOf(t, [SESSION, page, [200, '1'], page, [200, '2'], page, [401]]);
    assert.deepEqual([await client.submit('a'), await client.query()], ['1', '2']);
    await assert.rejects(client.submit('b'), Unknown);
  }
});

test('token reaches another machine in plain text only if the address says so', async (t) => {
  const { server, requests } = await clientOf(t, [[200, '1']]);
  t.mock.method(require('node:dns'), 'lookup', (_name, { all }, done) =>
    (all ? done(null, [{ address: '127.0.0.1', family: 4 }]) : done(null, '127.0.0.1', 4)));
  const ask = (host) => new Client(`${host}:${server.address().port}`, 3_600_000, { token: 't' }).query();
  let now = 0;
  t.mock.method(performance, 'now', () => (now += 3_600_000)); // One attempt is enough.
  await assert.rejects(ask('node.test'), /handshake has failed.* write http:/s);
  assert.deepEqual(requests, []);
  assert.deepEqual([await ask('http://node.test'), await ask('localhost')], ['1', '1']);
});

test('503 is a refusal unless a proxy may have sent the command before', async (t) => {
  for (const [scheme, error] of [['', Refused], ['http://', Unknown]]) {
    const { client } = await clientOf(t, [SESSION, problem(503, 'unknown'), [401]]);
    client.nodes[0] = scheme + client.nodes[0];
    await assert.rejects(client.submit('x'), error);
  }
});

test('reused sequence number is refused and ends the session', async (t) => {
  const { client, requests } = await clientOf(t, [SESSION, problem(409, 'refused'), SESSION, [200, '1']]);
  await assert.rejects(client.submit('a'), Refused);
  assert.equal(await client.submit('b'), '1');
  assert.deepEqual(requests, ['sessions  ', 'submit 1 a', 'sessions  ', 'submit 1 b']);
});

test('rejection of a retry leaves the outcome unknown', async (t) => {
  const { client } = await clientOf(t, [SESSION, DROP, problem(401, 'refused')]);
  await assert.rejects(client.submit('x'), Unknown);
});

test('expired session is replaced unless an attempt may have been applied', async (t) => {
  const expired = problem(410, 'unknown');
  const { client, requests } = await clientOf(t, [
    SESSION, [200, '1'], expired, SESSION, [200, '2'], DROP, expired,
  ]);
  assert.deepEqual([await client.submit('a'), await client.submit('b')], ['1', '2']);
  await assert.rejects(client.submit('c'), Unknown);
  assert.deepEqual(requests.slice(3), ['sessions  ', 'submit 1 b', 'submit 2 c', 'submit 2 c']);
});

test('large command is refused before its body is read', async (t) => {
  const { client, server } = await clientOf(t, [SESSION, [200, '1']]);
  assert.equal(await client.submit('x'.repeat(1 << 20)), '1');
  server.on('checkContinue', (_, response) => response.writeHead(413).end());
  await assert.rejects(client.submit('x'.repeat(1 << 20)), { name: 'Refused', message: /413/ });
  await assert.rejects(client.submit('é'.repeat(1 << 20)), { name: 'Refused', message: /too large/ });
  assert.equal(await client.submit('x'), '1');
});

test('values are sent as JSON, and bytes as they were at the call', async (t) => {
  const { client, requests, server } = await clientOf(t, [SESSION, [200, '1']]);
  let connections = 0;
  server.on('connection', () => connections++);
  assert.deepEqual([await client.submit({ a: [1] }), await client.submit(5)], ['1', '1']);
  await assert.rejects(client.submit({ a: new Map() }), TypeError);
  const bytes = Buffer.from('a');
  await Promise.all([client.submit(bytes), bytes.fill('b')]);
  assert.deepEqual(requests.slice(1), ['submit 1 {"a":[1]}', 'submit 2 5', 'submit 3 a']);
  assert.equal(connections, 1);
});

test('endpoint can be a URL', async (t) => {
  const { client: { nodes }, server } = await clientOf(t, [[200, '1']]);
  const seen = [];
  server.on('request', ({ url, headers }) => seen.push(`${url.split('?')[0]} ${headers.authorization}`));
  await new Client(` http://${nodes}/, `, undefined, { token: 't\n' }).query();
  await new Client([`http://a:b%40@${nodes}/raft/`]).query();
  assert.deepEqual(seen, ['/v1/query Bearer t', '/raft/v1/query Basic YTpiQA==']);
  assert.throws(() => new Client('http://a:secret@localhost:x'), /invalid endpoint "localhost:x"/);
});

test('many clients cause one warning', async (t) => {
  const { client } = await clientOf(t, [({ url }) => (url.includes('sessions') ? SESSION : [200, 'done'])]);
  const { mock } = t.mock.method(process, 'emitWarning', () => {});
  for (let i = 0; i < 100; i++) await new Client(client.nodes).submit('x');
  assert.equal(mock.calls.length, 1);
});
