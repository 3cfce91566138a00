// Values that validators fill in or convert. judge.test.js draws many more.

const assert = require('node:assert/strict');
const { randomUUID } = require('node:crypto');
const { test } = require('node:test');
const { App, InvalidArguments, Refused, Sandbox } = require('outrigger');
const z = require('./schemas.js');

class Short extends Refused {}

const newApp = () =>
  new App('test', { migrations: { 1: 'CREATE TABLE t (v)' }, refusals: { Short } });

function open(t, app) {
  const box = new Sandbox(app);
  t.after(() => box.close());
  return box;
}

/** Returns the arguments that a command stores for an effect, or else the command's error. */
function stored(args, sent, level = 14) {
  const app = newApp();
  const effect = app.effect('charge', args ? { args } : {}, () => {});
  const { program } = app.command('pay', (tx) => tx.effect(effect, sent));
  const said = [];
  const pipe = { send: (it) => said.push(JSON.parse(it)), receive: () => '{"value": "id"}' };
  program.run({ kind: 'command', name: 'pay', args: {}, level }, pipe, String);
  return said.at(-1).error ?? said[0].ask.args;
}

test('each attempt and the outcome function get the same default, converted once', (t) => {
  const app = newApp();
  const args = ({ euros = 5, reference = randomUUID() }) => ({ euros: euros * 100, reference });
  const charge = app.effect('charge', { args }, () => {});
  let last;
  app.outcome('charged', charge, (_tx, _outcome, it) => (last = it));
  const pay = app.command('pay', (tx) => tx.effect(charge, {}));
  const box = open(t, app);
  box.call(pay);
  const [[first], [second]] = [box.effects(), box.effects()];
  box.finish(first);
  assert.deepEqual([first.args.euros, second.args, last], [500, first.args, first.args]);
});

test('only defaults are stored beside the input, and none for an old entry', () => {
  const args = ({ cents, unit = 'kg' }) => ({ euros: cents / 100, unit });
  const exact = (path, value) => ({ 'outrigger.exact': [[path, value]] });
  assert.deepEqual(stored(args, { cents: 1 }), { cents: 1, ...exact(['unit'], 'kg') });
  assert.equal(Object.keys(stored(args, { cents: 1 })).at(-1), 'outrigger.exact');
  assert.match(stored(args, exact(['unit'], 'kg')), /rename that argument/);
  assert.deepEqual(stored(args, { cents: 1 }, 8), { cents: 1 });
  const five = z.number.default(() => 5);
  const twins = z.object({
    a: z.object({ n: five }),
    b: z.object({ n: five.transform((it) => -it) }),
  });
  assert.deepEqual(stored(twins, { a: {}, b: {} }), { a: {}, b: {}, ...exact(['a', 'n'], 5) });
  const at = z.object({ at: z.coercedDate.default(() => new Date(0)) });
  assert.deepEqual(stored(at, {}), exact(['at'], '1970-01-01T00:00:00.000Z'));
});

test('random default is no part of the id of an effect', (t) => {
  const app = newApp();
  const args = ({ reference = randomUUID() }) => ({ reference });
  const charge = app.effect('charge', { args }, () => {});
  const pay = app.command('pay', (tx) => tx.effect(charge, {}));
  assert.equal(open(t, app).call(pay), open(t, app).call(pay));
});

test('value that would change is refused, except in an old entry', () => {
  for (const [args, sent, message] of [
    [() => ({ at: Date.now() }), {}, /other arguments at each use, .* in the caller/],
    [z.object({ at: z.date.default(() => new Date()) }), {}, /other arguments at each use/],
    [undefined, { ids: [5n] }, /args\.ids\[…\] is a small bigint, .* send Number/],
    [undefined, { found: /a/.exec('a') }, /args\.found would arrive as a plain array/],
    [undefined, { [Symbol('a')]: 1 }, /without its keys that are symbols/],
  ]) {
    assert.match(stored(args, sent), RegExp(`^TypeError: .*${message.source}`));
    assert.equal(typeof stored(args, sent, 8), 'object');
  }
});

test('step still matches the journal when a factory gives another default', (t) => {
  const version = (sent) => {
    const app = newApp();
    const args = ({ n, reference = randomUUID() }) => ({ n, reference });
    const charge = app.effect('charge', { args }, () => {});
    const main = app.workflow('main', function* (flow) {
      return yield* flow.effect(charge, sent);
    });
    return { app, start: app.command('start', (tx) => tx.start(main)) };
  };
  const { app, start } = version({ n: 1 });
  const box = open(t, app);
  const id = box.call(start);
  for (const other of [{ n: 2 }, { n: 1, reference: 'mine' }])
    assert.throws(() => box.upgrade(version(other).app), /step 1 was/);
  box.finish(box.effects()[0], { result: 7 });
  assert.equal(box.workflow(id).result, 7);
  const explicit = version({ n: 1, reference: 'mine' });
  box.upgrade(explicit.app);
  box.call(explicit.start);
  assert.throws(() => box.upgrade(app), /step 1 was/, 'a given value is no default');
});

test('step whose result a replay could not read fails before it has written', (t) => {
  const app = newApp();
  const result = z.string.transform((it) => it.length);
  const count = app.command('count', { result }, (tx) => {
    tx.sql('INSERT INTO t VALUES (1)');
    return 'abc';
  });
  const main = app.workflow('main', function* (flow) {
    yield* flow.call(count);
  });
  const start = app.command('start', (tx) => tx.start(main));
  const box = open(t, app);
  assert.throws(() => box.call(start), /result of count must accept its own output/);
  assert.deepEqual(box.sql('SELECT * FROM t'), []);
  assert.equal(box.call(count), 3, 'a client still gets it');
});

test('sandbox refuses a result that a cluster cannot store, and the effect still waits', (t) => {
  const app = newApp();
  const ask = app.effect('ask', () => {});
  const send = app.command('send', (tx) => tx.effect(ask));
  const box = open(t, app);
  box.call(send);
  const [waiting] = box.effects();
  const text = (bytes) => 'a'.repeat(bytes - '""'.length);
  assert.throws(() => box.finish(waiting, { result: new Date() }), /JSON has no Date/);
  assert.throws(() => box.finish(waiting, { result: text(2 ** 18 + 1) }), /256 KiB/);
  assert.equal(box.effects().length, 1);
  box.finish(waiting, { result: text(2 ** 18) });
  assert.deepEqual(box.effects(), []);
});

test('schema that asks for a bigint gets a small one, too', (t) => {
  const app = newApp();
  const args = z.object({ ids: z.array(z.bigint), n: z.number });
  const types = app.command('types', { args }, (tx, { ids, n }) =>
    [...ids, n, tx.one(z.object({ v: z.bigint }), 'SELECT 5 AS v').v].map((it) => typeof it),
  );
  const box = open(t, app);
  assert.deepEqual(box.call(types, { ids: [5n], n: 5 }), ['bigint', 'number', 'bigint']);
  assert.throws(() => box.call(types, { ids: [5n, 1.5], n: 5 }), {
    message: 'types: ids.1: Invalid input: expected bigint, received number',
  });
});

test('query gets the texts of a URL with the types that OpenAPI offers', (t) => {
  const app = newApp();
  const argsSchema = {
    $defs: { job: { anyOf: [{ type: 'integer' }, { type: 'null' }] } },
    properties: { job: { $ref: '#/$defs/job' }, all: { enum: [true] }, name: { type: 'string' } },
  };
  const args = z.object({ job: z.number, all: z.boolean, name: z.string });
  const find = app.query('find', { args, argsSchema }, (_, it) => it);
  const unchecked = app.query('unchecked', { argsSchema }, (_, it) => it);
  const change = app.command('change', { args, argsSchema }, () => {});
  const box = open(t, app);
  const texts = { job: '7', all: 'true', name: '7' };
  for (const it of [find, unchecked])
    assert.deepEqual(box.query(it, texts), { job: 7, all: true, name: '7' });
  assert.throws(
    () => box.query(find, { ...texts, job: '7a' }),
    /find: job: .* expected number$|job: /,
  );
  assert.throws(() => box.call(change, texts), InvalidArguments);
});

test('workflow gets the attributes of a refusal, also through a child', (t) => {
  let attributes = { missing: { cents: 70 } };
  const app = newApp();
  const debit = app.command('debit', () => {
    throw Object.assign(new Short('too little', { cause: new Error('a') }), attributes);
  });
  const child = app.workflow('child', function* (flow) {
    yield* flow.call(debit);
  });
  const main = app.workflow('main', function* (flow) {
    try {
      yield* flow.child(child);
    } catch (error) {
      return { ...error };
    }
  });
  const start = app.command('start', (tx) => tx.start(main));
  const box = open(t, app);
  assert.deepEqual(box.workflow(box.call(start)).result, { name: 'Short', ...attributes });
  attributes = { at: new Date() };
  assert.throws(() => box.call(start), /attribute of the refusal Short\.at: JSON has no Date/);
  assert.throws(() => box.call(debit), Short, 'a client gets no attributes, so it needs no JSON');
  attributes = { text: 'a'.repeat(2 ** 18) };
  assert.throws(() => box.call(start), /more than 256 KiB/);
});
