// What earlier releases have stored, and nodes of release 0.1.22. It talks to the package as a node does.

const assert = require('node:assert/strict');
const { test } = require('node:test');
const { App, Sandbox } = require('outrigger');
const { Project } = require('./project.js');
const z = require('./schemas.js');

const HELLO = { op: 'hello', edition: 2027 };
const OLDER_HELLO = { op: 'hello' };
const newApp = (options) => new App('test', { migrations: {}, ...options });

/** Returns the lines of the program for one run. */
function run({ program, kind, name }, request) {
  const lines = [];
  const pipe = { send: (it) => lines.push(JSON.parse(it)), receive: () => '{"rows": []}' };
  program.run({ kind, name, args: {}, time_ms: 0, level: 14, ...request }, pipe, String);
  return lines;
}

/** Returns the answers of a process whose App has these options. */
async function converse(t, options, requests) {
  const project = new Project(t);
  project.install('.');
  project.write({
    requests: requests.map((it, id) => `${JSON.stringify({ id, ...it })}\n`).join(''),
    'main.js': `const app = new (require('outrigger').App)('test', ${JSON.stringify({ migrations: {}, ...options })});
      app.command('seven', () => 7);
      app.run();`,
  });
  const lines = (await project.sh('node main.js <requests')).trim().split('\n');
  return lines.map((it) => JSON.parse(it)).sort((a, b) => a.id - b.id);
}

test('hello has the edition, and says whether the App has only assumed it', async (t) => {
  for (const [options, request, assumes] of [
    [{}, HELLO, true],
    [{ times: 'sqlite' }, HELLO, true],
    [{ edition: 2027 }, HELLO, undefined],
    [{ edition: 2027 }, OLDER_HELLO, undefined],
  ]) {
    const [{ tables }] = await converse(t, options, [request]);
    assert.deepEqual(
      [tables.edition, tables.assumes_edition, tables.lacks_models, tables.flaws],
      [2027, assumes, true, undefined],
    );
  }
});

test('App that does not name the edition refuses to start under an older node', async (t) => {
  const [{ error, tables }] = await converse(t, {}, [OLDER_HELLO]);
  assert.match(error, /edition: 2027 by the steps of .*editions\.md, or upgrade the node/);
  assert.equal(tables, undefined);
});

test('older node gets no run at a level whose rules the package lacks', async (t) => {
  const runs = [9, 13, 14].map((level) => ({ op: 'run', kind: 'command', name: 'seven', level }));
  const [, first, last, present] = await converse(t, { edition: 2027 }, [OLDER_HELLO, ...runs]);
  assert.match(first.error, /needs level 14, but the cluster has level 9: upgrade all nodes/);
  assert.match(last.error, /has level 13/);
  assert.equal(present.value, 7);
});

test('version that asks for the older times starts, but has a flaw', async (t) => {
  const [{ tables }] = await converse(t, { times: 'rfc3339' }, [HELLO]);
  assert.match(tables.flaws[0], /Replace it with edition: 2027, and convert the stored times/);
  assert.throws(() => new Sandbox(newApp({ times: 'rfc3339' })), { message: tables.flaws[0] });
});

test('only an old entry writes a time in the older form', () => {
  const written = (options, level) => {
    const stamp = newApp(options).command('stamp', (tx) => tx.sql('SELECT ?', tx.now));
    const [{ ask, error }] = run(stamp, { level });
    return error ?? ask.values[0];
  };
  for (const options of [{}, { times: 'rfc3339' }, { edition: 2027 }]) {
    for (const level of [undefined, 8])
      assert.equal(written(options, level), '1970-01-01 00:00:00.000000Z');
    assert.equal(written(options, 14), '1970-01-01 00:00:00');
  }
  assert.equal(written({ times: 'sqlite' }, 8), '1970-01-01 00:00:00');
});

test('old entry gets the values and the errors that it got then', () => {
  const app = newApp();
  const take = app.command('take', { args: z.object({ n: z.bigint }) }, () => 7);
  const bill = app.effect('bill', { key: () => 'a', result: z.object({ n: z.bigint }) }, () => {});
  const pay = app.command('pay', (tx) => tx.effect(bill));
  let result;
  app.outcome('billed', bill, (_tx, outcome) => (result = outcome.result));
  const billed = { program: bill.program, kind: 'outcome', name: 'billed' };

  assert.equal(run(take, { args: { n: 5 } })[0].value, 7);
  assert.equal(run(take, { args: { n: 5 }, level: 8 })[0].kind, 'InvalidArguments');
  assert.match(run(pay, { level: 8 })[0].error, /the key of bill needs level 13/);
  for (const [level, n] of [
    [14, 5n],
    [8, 5],
  ]) {
    run(billed, { work: '1-0', outcome: { result: '{"n": 5}' }, level });
    assert.deepEqual(result, { n });
  }
});

test('workflow that began without the edition keeps its rules for values', () => {
  const app = newApp({ edition: 2027 });
  const bill = app.effect('bill', { args: z.object({ order: z.number }) }, () => {});
  const add = app.timer('add', () => {});
  const plan = app.command('plan', (tx) => tx.after(1, add, { v: 5n }));
  const main = app.workflow('main', function* (flow) {
    yield* flow.effect(bill, { order: 7, note: 'unread' });
    yield* flow.call(add, { v: 5n });
  });
  const wake = (edition, waits) =>
    run(main, { workflow: { id: 'w', started_ms: 1, waits, edition } })[0];

  // The id of an effect is made of these arguments.
  const [older, newer] = [undefined, 2027].map((it) => wake(it, []).value.wait.steps);
  assert.deepEqual([older[0].args, newer[0].args], [{ order: 7, note: 'unread' }, { order: 7 }]);

  assert.deepEqual(wake(undefined, [{ ended_ms: 2, steps: older }]).value.wait.steps[0].args, {
    v: 5,
  });
  assert.match(wake(2027, [{ ended_ms: 2, steps: newer }]).error, /is a small bigint/);
  assert.deepEqual(run(plan, { kind: 'step', without_edition: true })[0].ask.args, { v: 5 });
  assert.match(run(plan, { kind: 'step' })[0].error, /is a small bigint/);
});
