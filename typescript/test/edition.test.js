// The edition, and the rules of workflows that have come with its level.

const assert = require('node:assert/strict');
const { test } = require('node:test');
const { App, GivenUp, Sandbox } = require('outrigger');

const newApp = (options = { edition: 2027 }) =>
  new App('test', { migrations: { 1: 'CREATE TABLE t (v)' }, ...options });

function open(t, app) {
  const box = new Sandbox(app);
  t.after(() => box.close());
  return box;
}

/** Returns an app whose workflow `w` gets the app's functions in place of its arguments. */
function version(body, options) {
  const app = newApp(options);
  const add = app.timer('add', (tx, { v }) => tx.sql('INSERT INTO t VALUES (?)', v));
  const mail = app.effect('mail', () => {});
  const main = app.workflow('main', function* (flow) {
    return yield* body(flow, { add, mail });
  });
  return {
    app,
    start: app.command('start', (tx) => tx.start(main, {}, { id: 'w' })),
    cancel: app.command('cancel', (tx) => tx.cancelWorkflow('w')),
    status: app.query('status', (db) => db.workflow('w')),
  };
}

test('edition is declared, has the times of SQLite, and writes nothing below its level', (t) => {
  const app = newApp();
  const now = app.command('now', (tx) => tx.sql('SELECT ?', tx.now)[0][0]);
  const { edition, warnings } = now.program.declare();
  assert.deepEqual([edition, warnings], [2027, []]);
  assert.equal(open(t, app).call(now), '2026-01-01 00:00:00');
  for (const level of [undefined, 12]) {
    let end;
    const pipe = { send: (line) => (end = JSON.parse(line)) };
    now.program.run({ kind: 'command', name: 'now', args: {}, level }, pipe, String);
    assert.match(end.error, /the edition 2027 needs level 13: upgrade all nodes/);
  }
});

test('waiting workflow keeps the rules for values with which it began', (t) => {
  function* body(flow, { add }) {
    yield* flow.sleep(1);
    yield* flow.call(add, { v: 5n });
  }
  const warnings = t.mock.method(process, 'emitWarning', () => {}).mock;
  const old = version(body, { times: 'sqlite' });
  const box = open(t, old.app);
  box.call(old.start);
  box.upgrade(version(body).app);
  box.advance(1);
  assert.deepEqual([box.workflow('w').state, warnings.callCount()], ['done', 1]);
  box.advance({ days: 8 });
  box.call(old.start);
  assert.throws(() => box.advance(1), /is a small bigint/);
});

function cancelMailing(t, endsCompensation) {
  const it = version(function* (flow, { mail }) {
    for (const to of [1, 2, 3]) {
      try {
        yield* flow.effect(mail, { to });
      } catch (error) {
        if (!(error instanceof GivenUp)) throw error;
        if (endsCompensation) flow.endCompensation();
      }
    }
  });
  const box = open(t, it.app);
  box.call(it.start);
  box.finish(box.effects()[0], { error: 'no such address' });
  box.call(it.cancel);
  while (box.effects().length) box.finish(box.effects()[0]);
  assert.deepEqual(box.query(it.status), box.workflow('w'));
  return box.workflow('w');
}

test('cancellation reaches the steps after the end of a compensation', (t) => {
  const { state, ...rest } = cancelMailing(t, true);
  assert.deepEqual([state, 'cancelledTooLate' in rest], ['cancelled', false]);
});

test('workflow that has never got its cancellation says so', (t) => {
  assert.deepEqual(cancelMailing(t, false), {
    id: 'w',
    name: 'main',
    state: 'done',
    result: null,
    error: null,
    cancelledTooLate: true,
  });
});

test('refusal after the end of a compensation begins a new compensation', (t) => {
  const it = version(function* (flow, { mail }) {
    flow.endCompensation();
    try {
      yield* flow.effect(mail, { to: 'charge' });
    } finally {
      yield* flow.effect(mail, { to: 'refund' });
    }
  });
  const box = open(t, it.app);
  box.call(it.start);
  box.finish(box.effects()[0], { error: 'no' });
  box.call(it.cancel);
  assert.deepEqual(box.effects()[0].args, { to: 'refund' });
});

/** Returns the rows of a loop that is upgraded in its second round. Each round asks at two places. */
function upgradeLoop(t, options, ...later) {
  const loop = (changed, itsOptions) => {
    function* round(flow, { add }, number) {
      if (changed(flow)) yield* flow.call(add, { v: `begin ${number}` });
      yield* flow.sleep(1000);
      if (changed(flow)) yield* flow.call(add, { v: `end ${number}` });
    }
    return version(function* (flow, functions) {
      for (const number of [1, 2, 3, 4]) yield* round(flow, functions, number);
    }, itsOptions);
  };
  const old = loop(() => false, options);
  const box = open(t, old.app);
  box.call(old.start);
  box.advance(1000);
  for (const it of [options, ...later]) {
    box.upgrade(loop((flow) => flow.changed('notes'), it).app);
    box.advance(1000);
  }
  box.advance(2000);
  assert.equal(box.workflow('w').state, 'done');
  return box.sql('SELECT v FROM t ORDER BY rowid').flat();
}

test('loop that has begun takes the new path from its next round on', (t) => {
  const expected = ['begin 3', 'end 3', 'begin 4', 'end 4'];
  assert.deepEqual(upgradeLoop(t, { edition: 2027 }), expected);
  assert.deepEqual(upgradeLoop(t, { edition: 2027 }, { times: 'sqlite' }), expected);
  assert.deepEqual(upgradeLoop(t, { times: 'sqlite' }), []);
});

test('place of changed is the same after a result and after a refusal', (t) => {
  const loop = (changed) => {
    function* rounds(flow, { add, mail }) {
      for (const v of [1, 2]) {
        if (changed(flow)) yield* flow.call(add, { v });
        try {
          yield* flow.effect(mail);
        } catch {}
      }
    }
    return version(rounds);
  };
  const old = loop(() => false);
  const box = open(t, old.app);
  box.call(old.start);
  box.upgrade(loop((flow) => flow.changed('notes')).app);
  box.finish(box.effects()[0], { error: 'no' });
  assert.deepEqual(box.sql('SELECT v FROM t'), [[2]]);
});
