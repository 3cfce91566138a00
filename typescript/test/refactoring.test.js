// What a proof reads, the lines that it advises, and the keys of effects. It talks to the package as a node does.

const assert = require('node:assert/strict');
const { test } = require('node:test');
const { App, Refused } = require('outrigger');
const z = require('./schemas.js');

const PROOF = { proof: { messages: [] } };
const PAID = { isPaid: true };
const settled = z.object({ isSettled: z.boolean.default(() => false) });
const newApp = (options) => new App('test', { migrations: {}, ...options });
const debit = (end) => ({ kind: 'call', name: 'debit', args: {}, ...end });

/** Returns the lines of the program. */
function run({ program }, request) {
  const lines = [];
  const pipe = { send: (it) => lines.push(JSON.parse(it)), receive: () => '{"value": "id"}' };
  program.run({ args: {}, level: 14, ...request }, pipe, (error) => error.message);
  return lines;
}

/** Returns the value, or the text of the error. By default, the workflow began without the edition, so that only a proof objects. */
function wake(main, steps, { edition, ...request } = {}) {
  const waits = steps.map((it) => ({ ended_ms: 2, steps: [it] }));
  const workflow = { id: 'w', started_ms: 1, waits, edition };
  const [end] = run(main, { kind: 'workflow', name: 'main', workflow, ...request });
  return end.value ?? end.error;
}

function version(options, appOptions) {
  const app = newApp(appOptions);
  const step = app.command('debit', options, () => {});
  return app.workflow('main', function* (flow) {
    try {
      return yield* flow.call(step);
    } catch (error) {
      return [error.name, { ...error }];
    }
  });
}

// Found as an operator: a customer who had paid was charged again.
test('proof refuses a renamed field, and its line cures it', () => {
  const line = '({ isPaid, isSettled = isPaid }) => ({ isSettled })';
  for (const [result, value] of [
    [settled, PAID],
    [({ isSettled = false }) => ({ isSettled }), PAID],
    [z.object({ isSettled: z.boolean.default(() => false) }).transform((it) => it), PAID],
    [z.object({ n: z.bigint, all: z.array(settled) }), { n: 5, all: [PAID] }],
  ]) {
    const steps = [debit({ value })];
    const strict = wake(version({ result }), steps, { edition: 2027 });
    for (const error of [wake(version({ result }), steps, PROOF), strict]) {
      assert.match(error, /the stored field (all.)?isPaid of debit would be dropped/);
      assert.ok(error.includes(line) && error.includes("dropped: ['isPaid']"), error);
    }
  }
  const steps = [debit({ value: PAID })];
  assert.equal(wake(version({ result: settled }), steps).result.isSettled, false);
  assert.ok(wake(version({ result: settled, dropped: ['isPaid'] }), steps, PROOF).result);
  const required = z.object({ isSettled: z.boolean });
  assert.match(wake(version({ result: required }), steps, PROOF), /NEW_NAME = OLD_NAME/);
  const random = z.object({ ref: z.number.default(Math.random) });
  assert.match(wake(version({ result: random }), steps, PROOF), /ref = isPaid/);
  const result = ({ isPaid, isSettled = isPaid }) => ({ isSettled });
  assert.equal(wake(version({ result }), steps, PROOF).result.isSettled, true);
});

test('proof accepts a field that a validator hands on, or computes', () => {
  for (const result of [
    (it) => it,
    (it) => structuredClone(it),
    ({ all }) => ({ moved: all, n: 1 }),
    ({ all }) => ({ all: new Map(Object.entries(all)), n: 1 }),
  ]) {
    const steps = [debit({ value: { all: PAID, n: 1 } })];
    assert.equal(wake(version({ result }), steps, PROOF).passed, 1, `${result}`);
  }
});

test('what the validator drops at once is not stored', () => {
  const app = newApp();
  const bill = app.effect('bill', { args: z.object({ order: z.number }) }, () => {});
  const pay = app.command('pay', (tx) => tx.effect(bill, { order: 7, note: 'a whole row' }));
  assert.deepEqual(run(pay, { kind: 'command', name: 'pay' })[0].ask.args, { order: 7 });
});

test('proof needs the class and the attributes of a stored refusal', () => {
  class TooFew extends Refused {
    missing = 3;
  }
  class Lacking extends Refused {
    lacking = 3;
  }
  class Keeping extends Refused {
    get lacking() {
      return this.missing;
    }
  }
  class Dropping extends Refused {
    static dropped = ['missing'];
  }
  const old = newApp({ refusals: { TooFew } }).timer('debit', () => {
    throw Object.assign(new TooFew('no'), { note: 'set from outside' });
  });
  const [{ kind, refused: detail, data }] = run(old, { kind: 'step', name: 'debit' });
  const replay = (refusals, request = PROOF) =>
    wake(version({}, { refusals }), [debit({ refused: { kind, detail, data } })], request);
  const arrived = ['TooFew', { name: 'TooFew', missing: 3, note: 'set from outside' }];
  assert.deepEqual(replay({}, {}).result, arrived);
  assert.match(replay({}), /no refusal TooFew, .* refusals: \{ TooFew: ItsClass \}/);
  assert.match(replay({ TooFew: Lacking }), /attribute missing of TooFew would be dropped/);
  for (const it of [TooFew, Keeping, Dropping])
    assert.deepEqual(replay({ TooFew: it }).result, arrived);
});

// Found as an operator: a new card was lost, because its message had got a new name.
test('proof reads each kept message', () => {
  const app = newApp();
  app.message('Charged', { args: settled });
  const main = app.workflow('main', function* (flow) {
    yield* flow.sleep(1);
  });
  const prove = (name, value) => wake(main, [], { proof: { messages: [{ name, value }] } });
  assert.ok(prove('Charged', { isSettled: true }).wait);
  assert.match(prove('NewCard', {}), /its message NewCard: .* keep app.message\('NewCard'\)/);
  assert.match(prove('Charged', PAID), /isPaid of Charged would be dropped/);
});

test('proof and inspect read stored arguments', () => {
  const app = newApp();
  const step = app.timer('debit', { args: settled }, () => {});
  const main = app.workflow('main', { args: settled }, function* (flow) {
    yield* flow.call(step, {});
  });
  assert.match(wake(main, [], { args: PAID, ...PROOF }), /isPaid of main/);
  assert.match(wake(main, [debit({ args: PAID })], PROOF), /isPaid of debit/);
  assert.equal(wake(main, [debit({ args: PAID })]).passed, 1);
  const request = { kind: 'timer', name: 'debit', args: PAID };
  assert.match(main.program.inspect(request).error, /isPaid of debit/);
  // The node asks before each attempt, and a workflow that began without the edition stores such fields.
  const older = { ...request, without_edition: true };
  assert.deepEqual(main.program.inspect(older), {});
  assert.match(main.program.inspect({ ...older, proof: {} }).error, /isPaid of debit/);
});

test('replay advises the former name of a step', () => {
  const app = newApp();
  const bill = app.effect('bill', () => {});
  const main = app.workflow('main', function* (flow) {
    yield* flow.effect(bill, { orderId: 7 });
  });
  const advice = (name) => wake(main, [{ kind: 'effect', name, args: { order: 7 } }]).advice;
  assert.match(advice('charge'), /keep app.effect\('charge', …\)/);
  assert.match(advice('bill'), /\{ order: orderId \}/);
});

test('key is checked', () => {
  const app = newApp();
  const bill = app.effect('bill', { key: ({ times }) => 'é'.repeat(times) }, () => {});
  app.outcome('billed', bill, () => {});
  app.every('nightly', { cron: '0 3 * * *' }, () => {});
  const main = app.workflow('main', function* (flow, args) {
    yield* flow.effect(bill, args);
  });
  assert.equal(wake(main, [], { args: { times: 500 } }).wait.steps[0].key, 'é'.repeat(500));
  assert.match(wake(main, [], { args: { times: 501 } }), /1 to 1000 bytes, not 1002/);
  assert.throws(() => newApp().effect('other', { key: 'a' }, () => {}), /key must be a function/);
  const functions = { timer: ['nightly'], outcome: ['billed'], effect: ['bill'] };
  assert.deepEqual(main.program.declare().functions, functions);
});
