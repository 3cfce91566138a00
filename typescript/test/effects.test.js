// Effects that share a process. The test speaks as the node does.

const assert = require('node:assert/strict');
const { spawn } = require('node:child_process');
const { once } = require('node:events');
const { join } = require('node:path');
const { createInterface } = require('node:readline');
const { test } = require('node:test');
const { App } = require('outrigger');
const { Project } = require('./project.js');

const PROGRAM = `const { App, NoWorkflow, Refused, RetryLater } = require('outrigger');
  const { AsyncLocalStorage } = require('node:async_hooks');
  const { once } = require('node:events');
  const app = new App('test', { migrations: {} });
  const waiting = [];
  const released = () => new Promise((resolve) => waiting.push(resolve));
  const args = (it) => { if (!it.n) throw new Error('no n'); return it; };
  app.effect('wait', { atOnce: 500, args }, (_, { n }) => released().then(() => n));
  app.effect('release', { perSecond: 0.5 }, () => waiting.splice(0).reverse().map((it) => it()).length);
  app.effect('obey', { timeout: { seconds: 2 } }, async ({ signal }) => {
    await once(signal, 'abort');
    throw signal.reason;
  });
  app.effect('ignore', { atOnce: 1 }, ({ signal }) => released().then(() => signal.aborted));
  app.effect('forget', { atOnce: 1 }, () => {
    Promise.reject(new Error('forgotten'));
    return new Promise((resolve) => setImmediate(resolve));
  });
  app.effect('refuse', { atOnce: 1 }, () => { throw new Refused('no'); });
  app.effect('alone', { tries: 1 }, (it) => [Object.keys(it), it.signal.aborted]);
  app.effect('date', () => new Date());
  app.effect('any', () => Promise.any([new Error('bug'), new Refused('no')].map((it) => Promise.reject(it))));
  app.effect('none', () => Promise.any([new Refused('no'), new Refused('nor')].map((it) => Promise.reject(it))));
  app.effect('mixed', () => Promise.any([new Refused('no'), new NoWorkflow('gone')].map((it) => Promise.reject(it))));
  app.effect('later', (_, { delay }) => { throw new RetryLater(delay, 'busy'); });
  const tenant = new AsyncLocalStorage();
  tenant.enterWith('program');
  app.effect('enter', async () => {
    const before = tenant.getStore();
    tenant.enterWith('attempt');
    await new Promise((resolve) => setImmediate(resolve));
    return [before, tenant.getStore()];
  });
  app.run();`;
const OPTIONS = { timeout: 60_000 };

function start(t) {
  const project = new Project(t);
  project.install('.');
  project.write({ 'main.js': PROGRAM });
  const child = spawn(process.execPath, ['main.js'], { cwd: project.root });
  t.after(() => child.kill());
  const lines = createInterface(child.stdout)[Symbol.asyncIterator]();
  const send = (request) => child.stdin.write(`${JSON.stringify(request)}\n`);
  return {
    child,
    project,
    send,
    begin: (id, name, data = {}, timeout_ms = 2 ** 40) =>
      send({
        op: 'begin',
        id,
        effect: { id: `${id}`, name, time_ms: 0, data },
        attempt: 1,
        timeout_ms,
      }),
    answer: async () => JSON.parse((await lines.next()).value),
  };
}

test('only effects with a pace are listed, and the others run as before', OPTIONS, async (t) => {
  const { send, answer } = start(t);
  send({ op: 'hello', edition: 2027 });
  const { effects } = (await answer()).tables;
  assert.deepEqual(
    [effects.wait, effects.release, effects.obey, effects.alone],
    [{ at_once: 500 }, { per_second: 0.5 }, { timeout_ms: 2000 }, undefined],
  );
  send({ op: 'perform', effect: { id: '1', name: 'alone', time_ms: 0, data: {} }, attempt: 1 });
  assert.equal((await answer()).result, '[["id","attempt","time"],false]');
});

test('500 effects wait at once, beside effects that fail', OPTIONS, async (t) => {
  const { child, begin, answer } = start(t);
  const ids = Array.from({ length: 500 }, (_, at) => at + 1);
  for (const n of ids) begin(n, 'wait', { n });
  for (const [name, expected] of [
    ['forget', { result: 'null' }],
    ['refuse', { result: { refused: 'no' } }],
    [
      'missing',
      {
        error:
          "this version has no effect missing. Its variable can have any name, but keep app.effect('missing', …)",
        kind: 'unfit',
      },
    ],
    ['wait', { error: 'the arguments of wait are invalid: no n', kind: 'unfit' }],
  ]) {
    begin(0, name);
    const { traceback, ...rest } = await answer();
    assert.deepEqual(rest, { id: 0, ...expected });
    assert.equal(traceback?.includes(expected.error), expected.error && true);
  }
  assert.match(`${await once(child.stderr, 'data')}`, /forgotten/);
  begin(0, 'release');
  const answers = [];
  while (answers.length <= ids.length) answers.push(await answer());
  assert.deepEqual(
    answers.filter(({ id }) => id),
    ids.reverse().map((id) => ({ id, result: `${id}` })),
  );
});

test('timeout aborts the signal, and the answer waits for the end', OPTIONS, async (t) => {
  const { begin, answer } = start(t);
  begin(1, 'ignore', {}, 1);
  begin(2, 'obey', {}, 1);
  const { id, error } = await answer();
  assert.deepEqual([id, error], [2, 'TimeoutError: obey has reached its timeout of 1 ms']);
  begin(3, 'release');
  assert.deepEqual(
    [await answer(), await answer()].sort((a, b) => a.id - b.id),
    [
      { id: 1, result: 'true' },
      { id: 3, result: '1' },
    ],
  );
});

const request = (op, name, more) => ({
  op,
  effect: { id: '1', name, time_ms: 0, data: {} },
  attempt: 1,
  level: 14,
  ...more,
});

test('stop file aborts the signal of its own attempt', OPTIONS, async (t) => {
  const { project, send, answer } = start(t);
  for (const op of ['perform', 'begin']) {
    const stopFile = (name) => ({ stop_file: join(project.root, name) });
    send(request('begin', 'ignore', { id: 1, ...stopFile('other') }));
    send(request(op, 'obey', { id: 2, ...stopFile(op) }));
    send({ op: 'inspect', id: 3, kind: 'effect', name: 'obey', args: {} });
    assert.deepEqual(await answer(), { id: 3 }, 'so both attempts have begun');
    project.write({ [op]: '' });
    const refused = 'the workflow no longer waits for obey';
    assert.deepEqual(await answer(), { id: 2, result: { refused }, by_author: false });
    send(request('begin', 'release', { id: 4 }));
    const answers = [await answer(), await answer()];
    assert.equal(answers.find(({ id }) => id === 1).result, 'false');
  }
});

test('result that cannot be stored does not give the effect up', OPTIONS, async (t) => {
  const { send, answer } = start(t);
  send(request('perform', 'date'));
  const { error, kind, result } = await answer();
  assert.deepEqual([kind, result], ['result', undefined]);
  assert.match(error, /JSON has no Date/);
});

test('AggregateError gives the effect up only if all are refusals', OPTIONS, async (t) => {
  const { send, answer } = start(t);
  send(request('perform', 'any'));
  assert.match((await answer()).error, /AggregateError/);
  send(request('perform', 'none'));
  assert.deepEqual(await answer(), { result: { refused: 'no' } });
});

test('refusal of the package beside one of the author is reported', OPTIONS, async (t) => {
  const { send, answer } = start(t);
  send(request('perform', 'mixed'));
  assert.deepEqual(await answer(), { result: { refused: 'gone' }, by_author: false });
});

test('RetryLater says when the next try comes', OPTIONS, async (t) => {
  const { begin, answer } = start(t);
  for (const [delay, ms] of [
    [{ seconds: 30 }, 30_000],
    [-5, 0],
    [{ days: 365 }, 365 * 86_400_000],
    ['30', undefined],
  ]) {
    begin(1, 'later', { delay });
    const { error, retry_after_ms } = await answer();
    assert.equal(retry_after_ms, ms);
    assert.match(error, ms === undefined ? /a duration is/ : /^RetryLater: busy$/);
  }
});

test('each attempt begins with the context of the program', OPTIONS, async (t) => {
  const { send, answer } = start(t);
  for (const op of ['perform', 'perform', 'begin', 'begin']) {
    send(request(op, 'enter'));
    assert.equal((await answer()).result, '["program","attempt"]');
  }
});

test('forgotten promise does not end the process of one effect', OPTIONS, async (t) => {
  const { send, answer } = start(t);
  send(request('perform', 'forget'));
  assert.deepEqual(await answer(), { result: 'null' });
});

test('process ends with its input, although an effect waits', OPTIONS, async (t) => {
  const { child, begin } = start(t);
  begin(1, 'obey');
  child.stdin.end();
  assert.deepEqual(await once(child, 'exit'), [0, null]);
});

test('wrong pace says what is allowed', () => {
  for (const [options, message] of [
    [{ atOnce: 0 }, /atOnce must be a whole number from 1 to 1000/],
    [{ atOnce: 1001 }, /atOnce must be/],
    [{ atOnce: 1.5 }, /atOnce must be/],
    [{ perSecond: 0 }, /perSecond must be a number above 0/],
    [{ perSecond: Number.POSITIVE_INFINITY }, /perSecond must be/],
    [{ timeout: 0 }, /timeout must be 1 ms or more/],
    [{ timeout: '3s' }, /a duration is/],
  ]) {
    assert.throws(
      () => new App('test', { migrations: {} }).effect('a', options, () => {}),
      message,
    );
  }
});
