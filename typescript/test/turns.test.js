// Where a workflow turns: at the end of a compensation, and at a change within a loop.

const assert = require('node:assert/strict');
const { test } = require('node:test');
const { App, GivenUp, Sandbox } = require('outrigger');

function open(t, app) {
  const box = new Sandbox(app);
  t.after(() => box.close());
  return box;
}

/** Returns an app whose workflow `w` gets the app's functions in place of its arguments. */
function version(body) {
  const app = new App('test', { migrations: { 1: 'CREATE TABLE t (v)' } });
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

function cancelMailing(t, mark) {
  const it = version(function* (flow, { mail }) {
    for (const to of [1, 2, 3]) {
      try {
        yield* flow.effect(mail, { to });
      } catch (error) {
        if (!(error instanceof GivenUp)) throw error;
        flow[mark]();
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
  const { state, ...rest } = cancelMailing(t, 'endCompensation');
  assert.deepEqual([state, 'cancelledTooLate' in rest], ['cancelled', false]);
});

test('workflow that has never got its cancellation says so', (t) => {
  assert.deepEqual(cancelMailing(t, 'beginCompensation'), {
    id: 'w',
    name: 'main',
    state: 'done',
    result: null,
    error: null,
    cancelledTooLate: true,
  });
});

/** Ends all effects, and returns their receivers. */
function finishAll(box) {
  const sent = [];
  while (box.effects().length) {
    sent.push(box.effects()[0].args.to);
    box.finish(box.effects()[0]);
  }
  return sent;
}

function refunding(mark) {
  return version(function* (flow, { mail }) {
    flow.endCompensation();
    try {
      yield* flow.effect(mail, { to: 'charge' });
    } finally {
      if (mark) flow[mark]();
      yield* flow.effect(mail, { to: 'refund' });
      yield* flow.effect(mail, { to: 'apology' });
    }
  });
}

const UNMARKED = /step 2 follows a refusal.*flow.beginCompensation\(\).*flow.endCompensation\(\)/;

test('step after a refusal needs a new mark, and a version with one goes on', (t) => {
  const it = refunding();
  const box = open(t, it.app);
  box.call(it.start);
  assert.throws(() => box.finish(box.effects()[0], { error: 'no' }), UNMARKED);
  assert.deepEqual([box.workflow('w').state, box.effects()], ['failed', []]);
  box.upgrade(refunding('beginCompensation').app);
  box.call(it.cancel);
  assert.deepEqual([finishAll(box), box.workflow('w').state], [['refund', 'apology'], 'refused']);
});

test('upgrade that drops the mark of a waiting step is refused', (t) => {
  const it = refunding('beginCompensation');
  const box = open(t, it.app);
  box.call(it.start);
  box.finish(box.effects()[0], { error: 'no' });
  assert.throws(() => box.upgrade(refunding().app), UNMARKED);
});

test('steps after Cancelled need no mark', (t) => {
  const it = refunding();
  const box = open(t, it.app);
  box.call(it.start);
  box.call(it.cancel);
  box.finish(box.effects()[0], { error: 'stopped' });
  assert.deepEqual([finishAll(box), box.workflow('w').state], [['refund', 'apology'], 'cancelled']);
});

test('compensation lasts over its own refusals and sleeps, up to its end', (t) => {
  const it = version(function* (flow, { mail }) {
    flow.beginCompensation();
    try {
      yield* flow.effect(mail, { to: 'refund' });
    } catch {
      yield* flow.sleep(1000);
      yield* flow.effect(mail, { to: 'refund again' });
    }
    flow.endCompensation();
    yield* flow.effect(mail, { to: 'next charge' });
  });
  const box = open(t, it.app);
  box.call(it.start);
  box.call(it.cancel);
  box.finish(box.effects()[0], { error: 'the bank is down' });
  box.advance(1000);
  assert.deepEqual([finishAll(box), box.workflow('w').state], [['refund again'], 'cancelled']);
});

/** Returns the rows of a loop that is upgraded in its second round. Each round asks at two places. */
function upgradeLoop(t, upgrades) {
  const loop = (changed) => {
    function* round(flow, { add }, number) {
      if (changed(flow)) yield* flow.call(add, { v: `begin ${number}` });
      yield* flow.sleep(1000);
      if (changed(flow)) yield* flow.call(add, { v: `end ${number}` });
    }
    return version(function* (flow, functions) {
      for (const number of [1, 2, 3, 4]) yield* round(flow, functions, number);
    });
  };
  const old = loop(() => false);
  const box = open(t, old.app);
  box.call(old.start);
  box.advance(1000);
  for (let done = 0; done < upgrades; done++) {
    box.upgrade(loop((flow) => flow.changed('notes')).app);
    box.advance(1000);
  }
  box.advance(2000);
  assert.equal(box.workflow('w').state, 'done');
  return box.sql('SELECT v FROM t ORDER BY rowid').flat();
}

test('loop that has begun takes the new path from its next round on', (t) => {
  const expected = ['begin 3', 'end 3', 'begin 4', 'end 4'];
  for (const upgrades of [1, 2]) assert.deepEqual(upgradeLoop(t, upgrades), expected);
});

test('place of changed is the same after a result and after a refusal', (t) => {
  const loop = (changed) => {
    function* rounds(flow, { add, mail }) {
      for (const v of [1, 2]) {
        if (changed(flow)) yield* flow.call(add, { v });
        try {
          yield* flow.effect(mail);
        } catch {
          flow.endCompensation();
        }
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
