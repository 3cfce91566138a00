// What becomes of an exception in a command: in its answer, and in the log.

const assert = require('node:assert/strict');
const { spawn } = require('node:child_process');
const { createInterface } = require('node:readline');
const { test } = require('node:test');
const { App, Refused, Sandbox } = require('outrigger');
const { Project, until } = require('./project.js');

const { Tracebacks, tracebackOf } = require(
  require.resolve('outrigger').replace(/index.js$/, 'tracebacks.js'),
);

test('program blames its machine only where a command runs once', () => {
  const app = new App('test', { migrations: { 1: 'CREATE TABLE t (v)' } });
  const { program } = app.command('load', (_tx, { name }) => require(name));
  const kindOf = (level, name) => {
    let end;
    const pipe = { send: (line) => (end = JSON.parse(line)) };
    program.run({ kind: 'command', name: 'load', args: { name }, time_ms: 0, level }, pipe, String);
    assert.ok(end.error);
    return end.kind;
  };
  assert.deepEqual(
    [kindOf(14, 'nowhere'), kindOf(14, 7), kindOf(8, 'nowhere')],
    ['machine', undefined, undefined],
  );
});

test('timer that fires before a failing command keeps its effect in a sandbox', (t) => {
  const app = new App('test', { migrations: { 1: 'CREATE TABLE t (v)' } });
  const mail = app.effect('mail', () => {});
  const remind = app.timer('remind', (tx) => tx.effect(mail));
  const plan = app.command('plan', (tx) => tx.after(0, remind));
  const fail = app.command('fail', (tx) => {
    tx.sql('INSERT INTO t VALUES (1)');
    throw new RangeError('a bug');
  });
  const box = new Sandbox(app);
  t.after(() => box.close());

  box.call(plan);
  assert.equal(box.effects().length, 0);
  assert.throws(() => box.call(fail), RangeError);
  assert.equal(box.effects(mail).length, 1);
  assert.deepEqual(box.sql('SELECT v FROM t'), []);
});

test('exceptions from one place are logged once a minute', () => {
  const [logged, times] = [[], [0, 1, 59_999, 60_000, 60_000]];
  const tracebacks = new Tracebacks(
    (it) => logged.push(it.replace(/\n +at .*/g, '')),
    () => times.shift(),
  );
  for (const key of 'abcd') tracebacks.log(new Error(key));
  tracebacks.log(new Error('elsewhere'));
  assert.deepEqual(logged, [
    'Error: a',
    'Error: d\n(and 2 more like it since the last one in this log)',
    'Error: elsewhere',
  ]);
});

test('traceback has the frames and causes of the program, and not those that call it', async (t) => {
  const project = new Project(t);
  project.install('.');
  const effect = { id: '1-0', name: 'hook', time_ms: 0, data: {} };
  const requests = [
    { op: 'run', kind: 'command', name: 'book', args: {} },
    { op: 'perform', effect },
    { op: 'begin', effect },
  ];
  project.write({
    requests: requests.map((it) => `${JSON.stringify(it)}\n`).join(''),
    'main.js': `const app = new (require('outrigger').App)('test', { migrations: {} });
      function fail() { throw new Error('outer', { cause: new RangeError('inner') }); }
      app.command('book', () => fail());
      app.effect('hook', async () => fail(await null));
      app.run();`,
  });
  const answers = (await project.sh('cat requests | node main.js 2>log')).trim().split('\n');
  const frames = '(\n    at .*main\\.js.*){2}';
  assert.equal(answers.length, 3);
  for (const it of answers)
    assert.match(
      JSON.parse(it).traceback,
      RegExp(`^Error: outer${frames}\nCaused by: RangeError: inner${frames}$`),
    );
});

test('function fails if its async helper does, and not for a harmless promise', async (t) => {
  const project = new Project(t);
  project.install('.');
  const failing = [
    'check()',
    '[1, 2].forEach(check)',
    'Promise.all([1, 2].map(check))',
    '(async () => { await null; await check(); })()',
    '(async () => { await null; tx.sql("DELETE FROM t"); })().catch(() => {})',
  ];
  const harmless = [
    '(async () => { await null; })()',
    'check().catch(() => {})',
    'new Promise(() => {})',
  ];
  const requests = [
    ...failing.map((code) => ({ kind: 'command', code, fails: true })),
    ...['query', 'timer', 'step'].map((kind) => ({ kind, code: failing[3], fails: true })),
    ...harmless.map((code) => ({ kind: 'command', code, fails: false })),
    { kind: 'command', code: 'check()', level: 8, fails: false },
  ].map(({ kind, code, level = 15, fails }, id) => {
    const name = kind === 'query' ? 'look' : 'act';
    return { op: 'run', id, kind, name, args: { code }, level, fails };
  });
  project.write({
    requests: requests.map((request) => `${JSON.stringify(request)}\n`).join(''),
    'main.js': `const { App, Refused } = require('outrigger');
      const app = new App('test', { migrations: {} });
      const check = async () => { throw new Refused('not enough'); };
      app.command('act', (tx, { code }) => void eval(code));
      app.query('look', (tx, { code }) => void eval(code));
      app.run();`,
  });

  const lines = (await project.sh('cat requests | node main.js 2>log')).trim().split('\n');
  assert.equal(lines.length, requests.length);
  for (const { id, error = '' } of lines.map((line) => JSON.parse(line))) {
    const advice = /remove their async and await.* has failed: .*(not enough|has ended)/;
    assert.match(error, requests[id].fails ? advice : /^$/, requests[id].args.code);
  }
});

test('command whose async helper has failed writes nothing in a sandbox', (t) => {
  const app = new App('test', { migrations: { 1: 'CREATE TABLE t (v)' } });
  const check = async () => {
    throw new Refused('not enough');
  };
  const helpers = {
    refusing: () => [helpers.logging(), check(), helpers.logging()],
    half: (tx) => ['t', 'nowhere'].forEach(async (table) => tx.sql(`DELETE FROM ${table}`)),
    logging: async () => await new Promise(() => {}),
    caught: () => check().catch(() => {}),
    passedOn: () => (async () => check())().catch(() => {}),
  };
  const pay = app.command('pay', (tx, { helper }) => {
    tx.sql('INSERT INTO t VALUES (?)', helper);
    helpers[helper](tx);
  });
  const box = new Sandbox(app);
  t.after(() => box.close());

  for (const helper of ['logging', 'caught', 'passedOn']) box.call(pay, { helper });
  assert.throws(() => box.call(pay, { helper: 'refusing' }), /TypeError: pay cannot .*not enough/);
  assert.throws(() => box.call(pay, { helper: 'half' }), /pay cannot await .*no such table/);
  assert.deepEqual(box.sql('SELECT v FROM t'), [['logging'], ['caught'], ['passedOn']]);
});

test('what outlives its function is logged, and reaches no other function', async (t) => {
  const project = new Project(t);
  project.install('.');
  project.write({
    'main.js': `const app = new (require('outrigger').App)('test', { migrations: {} });
      const { once } = require('node:events');
      const late = (then) => void once(process, 'SIGUSR2').then(then);
      app.command('command', () => late(() => { throw new Error('late in command'); }));
      app.query('query', () => late(() => { throw new Error('late in query'); }));
      app.timer('timer', (tx) => late(() => tx.sql('DELETE FROM t')));
      app.command('callback', (tx) => void setTimeout(() => tx.sql('DELETE FROM t')));
      app.workflow('workflow', function* () { Promise.reject(new Error('late in workflow')); });
      app.command('returned', () => Promise.reject(new Error('late in returned')));
      app.command('sound', () => 7);
      app.run();`,
  });
  const child = spawn(process.execPath, ['main.js'], { cwd: project.root });
  t.after(() => child.kill());
  let log = '';
  child.stderr.on('data', (it) => (log += it));
  const lines = createInterface(child.stdout)[Symbol.asyncIterator]();
  async function run(kind, name) {
    const request = { op: 'run', kind, name, args: {}, level: 14, workflow: { waits: [] } };
    child.stdin.write(`${JSON.stringify(request)}\n`);
    return JSON.parse((await lines.next()).value);
  }
  for (const name of ['command', 'query', 'timer', 'callback', 'workflow', 'returned']) {
    const kind = ['callback', 'returned'].includes(name) ? 'command' : name;
    assert.ok((name === 'returned' ? 'error' : 'value') in (await run(kind, name)), name);
    if (name === kind && kind !== 'workflow') child.kill('SIGUSR2');
    const stack = RegExp(`(late in ${name}|${name} has ended.*)(\n    at .*)*main\\.js:\\d`);
    await until(`the stack of ${name}`, () => stack.test(log));
    assert.deepEqual(await run('command', 'sound'), { id: 0, value: 7 });
  }
});

test('traceback names the source of a compiled module, until that module changes', async (t) => {
  const project = new Project(t);
  project.install('.');
  // The third line of the module comes from line 21 of the source.
  const map = JSON.stringify({ version: 3, sources: ['../app.ts'], mappings: ';;AAoBA' });
  const module = (link) => `import { App } from 'outrigger'; import fs from 'node:fs';
    const app = new App('test', { migrations: {} });
    app.command('book', () => null.seat);
    if (process.argv[2]) fs.appendFileSync(process.argv[1], '\\n');
    app.run();\n//# sourceMappingURL=${link}\n`;
  project.write({
    request: `${JSON.stringify({ op: 'run', kind: 'command', name: 'book', args: {} })}\n`,
    'dist/inline.mjs': module(`data:application/json;base64,${btoa(map)}`),
    'dist/linked.mjs': module('linked.map'),
    'dist/linked.map': map,
    'dist/missing.mjs': module('missing.map'),
  });
  for (const [words, place] of [
    ['inline.mjs', '/app.ts:21:1'],
    ['linked.mjs', '/app.ts:21:1'],
    ['missing.mjs', '/dist/missing.mjs:3:'],
    ['inline.mjs edit', '/dist/inline.mjs:3:'],
  ]) {
    const { traceback } = JSON.parse(await project.sh(`node dist/${words} <request`));
    assert.ok(traceback.includes(project.root + place), traceback);
  }
});

test('odd exception has a traceback of limited size', () => {
  const errors = Array.from({ length: 2000 }, () => new Error('\ud800'.repeat(9999)));
  for (const [at, it] of errors.entries()) it.cause = errors.at(at - 1);
  const text = tracebackOf(errors[0]);
  assert.ok(text.length < 17_000 && text.isWellFormed());
  assert.equal(tracebackOf({ code: 7 }), '{ code: 7 }');
  const declined = Object.assign(new Error('no'), { status: 402 });
  assert.match(tracebackOf(declined), /^Error: no \{ status: 402 \}\n {4}at /);
  const odd = Object.defineProperty(new Error('a'), 'cause', { get: () => assert.fail('getter') });
  assert.match(tracebackOf(odd), /cannot be described/);
  assert.match(tracebackOf(new AggregateError([new Error('a'), 'b'])), /by: Error: a.*by: 'b'/s);
});

for (const [name, thrown] of Object.entries({
  'message that throws': "mute(new Error('a'), 'message')",
  'name that throws': "mute(new Error('a'), 'name')",
  'stack that throws': "mute(new Error('a'), 'stack')",
  'code that throws': "mute(new Error('a'), 'code')",
  'toString that throws': "Object.assign(new Error('a'), { toString: fail })",
  'cause without a text': "new Error('a', { cause: mute(new Error('b'), 'message') })",
  'inspect that throws': "{ [Symbol.for('nodejs.util.inspect.custom')]: fail, toString: fail }",
  'refusal whose message throws': "mute(new Refused('a'), 'message')",
  'refusal whose message is a number': 'Object.assign(new Refused(), { message: 7 })',
})) {
  test(`each request gets its answer after an odd exception: ${name}`, async (t) => {
    const project = new Project(t);
    project.install('.');
    const effect = (name) => ({ id: '1-0', name, time_ms: 0, data: {} });
    const requests = [
      ...['command', 'query', 'workflow'].map((kind) => ({ op: 'run', kind, name: kind })),
      ...['perform', 'begin'].flatMap((op) =>
        ['effect', 'unfit'].map((name) => ({ op, effect: effect(name) })),
      ),
      { op: 'inspect', kind: 'effect', name: 'unfit' },
    ].map((request, id) => ({ ...request, id, level: 14, args: {}, workflow: { waits: [] } }));
    project.write({
      requests: requests.map((request) => `${JSON.stringify(request)}\n`).join(''),
      'main.js': `const { App, Refused } = require('outrigger');
        const app = new App('test', { migrations: {} });
        const fail = () => { throw new Error('in the getter'); };
        const mute = (error, key) => Object.defineProperty(error, key, { get: fail });
        const odd = () => { throw ${thrown}; };
        app.command('command', odd);
        app.query('query', odd);
        app.workflow('workflow', function* () { odd(); });
        app.effect('effect', async () => odd());
        app.effect('unfit', { args: odd }, () => {});
        app.run();`,
    });

    const lines = (await project.sh('cat requests | node main.js 2>log')).trim().split('\n');
    assert.equal(new Set(lines.map((line) => JSON.parse(line).id)).size, requests.length);
    for (const line of lines) {
      assert.match(line, name.startsWith('refusal') ? /"refused"|"error"/ : /"error"/);
      assert.doesNotMatch(line, /in the getter/);
    }
  });
}

test('only a query that has not read the time is timeless', () => {
  const app = new App('test', { migrations: {} });
  const refuse = (reason) => {
    throw new Refused(`${reason}`);
  };
  const cases = [
    ['query', () => 7, true],
    ['query', () => refuse('no'), true],
    ['query', (db) => +db.now, undefined],
    ['query', (db) => refuse(db.now), undefined],
    ['query', (db) => db.missing(), undefined],
    ['command', () => 7, undefined],
  ];
  for (const [at, [kind, run, expected]] of cases.entries()) {
    const { program, name } = app[kind](`f${at}`, run);
    let end;
    program.run(
      { kind, name, args: {}, time_ms: 0 },
      { send: (it) => (end = JSON.parse(it)) },
      String,
    );
    assert.equal(end.timeless, expected, `${run}`);
  }
});
