// What only workflows in JavaScript have. cases.json has what they share with Python.
// biome-ignore-all lint/correctness/useYield: some of these workflows are wrong on purpose

const assert = require('node:assert/strict');
const { test } = require('node:test');
const { App, NotFound, Refused, Sandbox } = require('outrigger');

const newApp = (options) =>
  new App('test', { migrations: { 1: 'CREATE TABLE t (v)' }, ...options });

/** Returns an app whose workflow `main` gets the command `add` in place of its arguments. */
function version(body, optionsOfAdd = {}) {
  const app = newApp();
  const add = app.command('add', optionsOfAdd, (tx, { v }) =>
    tx.one('INSERT INTO t VALUES (?) RETURNING v', v),
  );
  const main = app.workflow('main', function* (flow) {
    return yield* body(flow, add);
  });
  return { app, main, start: app.command('start', (tx, { id }) => tx.start(main, {}, { id })) };
}

function open(t, app) {
  const box = new Sandbox(app);
  t.after(() => box.close());
  return box;
}

/** Returns the answer of a program to one run. */
function answer({ program }, run) {
  let end;
  program.run({ args: {}, ...run }, { send: (line) => (end = JSON.parse(line)) }, String);
  return end;
}

function replay({ main }, waits = [], changes = []) {
  return answer(main, {
    kind: 'workflow',
    name: 'main',
    workflow: { id: 'w', started_ms: 1, changes, waits },
  });
}

const added = (args, value) => ({
  ended_ms: 2,
  steps: [{ kind: 'call', name: 'add', args, value }],
});
const SLEEPING = { steps: [{ kind: 'sleep', name: '', args: {} }] };

function declared(body) {
  return newApp().workflow('main', body).program.declare();
}

test('workflow must be a generator that is not async', () => {
  for (const body of [async () => {}, async function* () {}, () => {}])
    assert.throws(
      () => newApp().workflow('main', body),
      /main must be a generator, .* yield\* in place of await/,
    );
});

test('yield without a star works for a step', () => {
  const it = version(function* (flow, add) {
    return yield flow.call(add, { v: 1 });
  });
  assert.deepEqual(replay(it, [added({ v: 1 }, 7)]).value, { passed: 1, changes: {}, result: 7 });
});

test('mistake in a workflow says what to do, and no catch gets it', () => {
  function* part(flow) {
    yield* flow.sleep(1);
  }
  const other = newApp().command('other', () => {});
  for (const [make, message] of [
    [
      () => Promise.reject(new Error('unseen')),
      /main has yielded a promise: do that work in an effect/,
    ],
    [(flow) => part(flow), /write yield\* in place of yield/],
    [() => 7, /must yield a step of its flow, not number/],
    [
      (flow, add) => flow.call(add) && flow.sleep(1),
      /has made flow.call\(add\), .* write yield\* before/,
    ],
    [(flow) => flow.again() && flow.sleep(1), /has made flow.again/],
    [(flow) => flow.all(...Array(2).fill(flow.sleep(1))), /uses one flow.sleep\(…\) twice/],
    [(flow) => flow.all([flow.sleep(1)]), /write flow.all\(...steps\)/],
    [(flow) => flow.all(flow.first(flow.sleep(1))), /only plain steps.* not flow.first/],
    [(flow) => flow.all(part(flow)), /only plain steps.* use flow.child/],
    [(flow) => flow.first(), /at least one step/],
    [(flow) => flow.sleep('1d'), /a duration is/],
    [(flow) => flow.receive('Paid'), /app.message\(\) returns, not string/],
    [(flow) => flow.call(other), /other belongs to another app/],
    [(flow, add) => flow.effect(add), /app.effect\(\) returns, not the command add/],
    [(flow, add) => flow.call(add, { v: Number.NaN }), /not a finite number/],
    [(flow) => flow.changed() || flow.sleep(1), /flow.changed needs a name/],
  ]) {
    const it = version(function* (flow, add) {
      try {
        yield make(flow, add);
      } catch {
        return 'caught';
      }
    });
    assert.match(replay(it).error, message);
  }
});

test('workflow cannot end with a step that it has not yielded', () => {
  const returns = version(function* (flow, add) {
    return flow.call(add);
  });
  const refuses = version(function* (flow, add) {
    flow.call(add);
    throw new Refused('no');
  });
  for (const it of [returns, refuses]) assert.match(replay(it).error, /has made flow.call\(add\)/);
});

test('step cannot be yielded a second time', () => {
  const it = version(function* (flow, add) {
    const step = flow.call(add);
    yield* step;
    yield* step;
  });
  assert.match(replay(it, [added({}, 1)]).error, /uses one flow.call\(add\) twice/);
});

test('result that JSON lacks is an error, and no refusal', () => {
  const it = version(function* () {
    return Number.NaN;
  });
  assert.match(replay(it).error, /not a finite number/);
});

test('neither a wait nor a mismatch runs catch or finally', () => {
  const seen = [];
  const it = version(function* (flow) {
    try {
      yield* flow.sleep(5);
    } catch {
      seen.push('catch');
    } finally {
      seen.push('finally');
    }
  });
  const wait = { first: false, steps: [{ kind: 'sleep', name: '', after_ms: 5, args: {} }] };
  assert.deepEqual(replay(it, [SLEEPING]).value, { passed: 0, changes: {}, wait, matches: true });
  for (const other of [added({}, 1), { ...SLEEPING, first: true }])
    assert.deepEqual(replay(it, [other]).value, { passed: 0, changes: {}, wait });
  assert.deepEqual(seen, []);
});

test('arguments match by their meaning', () => {
  function* body(flow, add) {
    yield* flow.call(add, { v: 1, unit: 'kg' });
  }
  const args = ({ v, unit = 'kg' }) => ({ v, unit });
  const passed = (stored, options) =>
    replay(version(body, options), [added(stored, 1)]).value.passed;
  assert.deepEqual(
    [
      passed({ unit: 'kg', v: 1 }),
      passed({ v: 1 }, { args }),
      passed({ v: 1 }),
      passed({ v: 2 }, { args }),
    ],
    [1, 1, 0, 0],
  );
});

test('stored result is checked and gets defaults, but is not converted twice', () => {
  function* body(flow, add) {
    try {
      return yield* flow.call(add);
    } catch {
      return 'caught';
    }
  }
  function result({ v, unit = 'kg' }) {
    if (typeof v !== 'number') throw new Refused('v is no number');
    return { v: v * 100, unit };
  }
  const it = version(body, { result });
  assert.deepEqual(replay(it, [added({}, { v: 100 })]).value.result, { v: 100, unit: 'kg' });
  assert.match(
    replay(it, [added({}, { v: 'a' })]).error,
    /step 1 of main, flow.call\(add\), does not fit: .*v is no number/,
  );
  const nothing = version(body, { result: (it) => assert.equal(it, undefined) });
  assert.equal(replay(nothing, [added({}, null)]).value.result, null);
});

test('refusal without a class keeps its kind', () => {
  const it = version(function* (flow, add) {
    yield* flow.call(add);
  });
  const refused = { kind: 'Gone', detail: 'no' };
  const wait = { ended_ms: 2, steps: [{ kind: 'call', name: 'add', args: {}, refused }] };
  assert.deepEqual(replay(it, [wait]).value.refused, refused);
});

test('changed keeps its first answer', () => {
  const it = version(function* (flow, add) {
    const before = [flow.changed('old'), flow.changed('stored')];
    yield* flow.call(add);
    return [...before, flow.changed('old'), flow.changed('new')];
  });
  assert.deepEqual(replay(it, [added({}, 1)], ['stored']).value, {
    passed: 1,
    changes: { old: false, stored: true, new: true },
    result: [false, true, false, true],
  });
});

test('step is refused with NotFound, and fails for arguments that do not fit', () => {
  const miss = newApp().timer('miss', { args: ({ n }) => ({ n: n.valueOf() }) }, () => {
    throw new NotFound('no row');
  });
  const run = { kind: 'step', name: 'miss', work: '1-0' };
  assert.equal(answer(miss, { ...run, args: { n: 1 } }).kind, 'NotFound');
  assert.match(answer(miss, run).error, /the arguments of miss are invalid/);
});

/** The formatter would change these texts. */
const generator = (code) => new Function(`return function* (flow) { ${code}\n}`)();

test('chance and the clock in a workflow are flaws', () => {
  for (const [code, what] of [
    ['Math\n.random()', 'Math.random'],
    ['a / b + Date.now() / 2', 'Date.now'],
    ['new Date()', 'new Date()'],
    ['+new Date', 'new Date()'],
    ['crypto.randomUUID()', 'randomUUID'],
    ['(0, crypto_1.randomUUID)()', 'randomUUID'],
    ["/'/.test(a); setTimeout(a, 1); '/'", 'setTimeout'],
    // biome-ignore lint/suspicious/noTemplateCurlyInString: it is the text of a template
    ['`${{ a: 1 }.a} ${`${Date.now()}`}`', 'Date.now'],
  ]) {
    const { flaws } = declared(generator(code));
    assert.deepEqual(
      flaws.map((it) => it.split(',')[0]),
      [`the workflow main uses ${what}`],
      code,
    );
  }
  const app = newApp();
  app.workflow('main', generator('Date.now()'));
  assert.throws(() => new Sandbox(app), /uses Date.now, .* use flow.now/);
});

test('comments, literals and harmless calls are no flaws', () => {
  const code = `// Math.random() isn't allowed
    /* nor is
       Date.now() */
    console.log('Date.now()', "it's \\" new Date()", /Math.random ['/]/, \`new Date() \${a} Date.now() \${b}/\`);
    new Date(flow.now); new Date('2026'); new Date(/* then */ 0); dueDate.now; flow.call(randomUUID);`;
  assert.deepEqual(declared(generator(code)).flaws, []);
});

test('generator that is called without yield* is a flaw, and no other call is', () => {
  function* refund(flow) {
    yield* flow.sleep(1);
  }
  const make = (code) =>
    new Function('refund', 'steps', 'log', `return function* (f) { ${code} }`)(
      refund,
      { refund },
      () => {},
    );
  for (const code of [
    'refund(f); return 7',
    'if (f.id) refund(f, (1 + 2) * 3)',
    'try { log(f) } catch { steps.refund({ f })\n return }',
    'log(f); (0, steps.refund)(f);',
  ])
    assert.match(`${declared(make(code)).flaws}`, /^[^,]* refund without yield\*, [^,]*$/, code);
  for (const code of [
    'yield* refund(f); log(f); console.log(f); missing(f);',
    'const later = refund(f); yield* later;',
    'refund(f).next(); for (const step of refund(f)) yield step;',
    'yield* (f.id ? refund(f) : steps.refund(f));',
    '{ const refund = log; refund(f); } yield* refund(f);',
    '{ function refund() {} refund(f); } yield* refund(f);',
    '({ refund(f) {} }); "; refund(f);"',
  ])
    assert.deepEqual(declared(make(code)).flaws, [], code);
});

test('hello has the literals that a workflow gives to changed', () => {
  const code = `flow.changed('a'); f . changed("b",); flow.changed(\`c\`); flow.changed('a');
    flow.changed('d' + e); flow.changed(e); // flow.changed('f')`;
  assert.deepEqual(declared(generator(code)).workflows.main.changes, ['a', 'b', 'c']);
});

function* twoSteps(flow, add) {
  yield* flow.call(add, { v: 'first' });
  yield* flow.sleep(1000);
  return 'old';
}

test('upgrade is refused for a waiting workflow that does not fit', (t) => {
  const old = version(twoSteps);
  const box = open(t, old.app);
  box.call(old.start, { id: 'order/7' });
  const reordered = version(function* (flow, add) {
    yield* flow.sleep(1000);
    yield* flow.call(add, { v: 'first' });
  });
  assert.throws(() => box.upgrade(reordered.app), /order\/7/);
  const retyped = version(twoSteps, { result: () => assert.fail('another type') });
  assert.throws(() => box.upgrade(retyped.app), /order\/7.*another type/s);
  box.advance(1000);
  assert.equal(box.workflow('order/7').result, 'old');
});

test('upgrade with changed lets only new workflows take the new step', (t) => {
  const old = version(twoSteps);
  const box = open(t, old.app);
  box.call(old.start, { id: 'old' });
  const next = version(function* (flow, add) {
    if (flow.changed('check')) yield* flow.call(add, { v: `check ${flow.id}` });
    yield* flow.call(add, { v: 'first' });
    yield* flow.sleep(2000);
    return 'next';
  });
  box.upgrade(next.app);
  const id = box.call(next.start);
  box.advance(2000);
  assert.deepEqual([box.workflow('old').result, box.workflow(id).result], ['next', 'next']);
  assert.deepEqual(box.sql('SELECT v FROM t ORDER BY rowid').flat(), [
    'first',
    `check ${id}`,
    'first',
  ]);
});

test('forgotten step fails the workflow before a later step runs, and blocks no upgrade', (t) => {
  const wrong = version(function* (flow, add) {
    flow.sleep(1000);
    yield* flow.call(add, { v: 'too early' });
  });
  const box = open(t, wrong.app);
  assert.throws(() => box.call(wrong.start, { id: 'w' }), /has made flow.sleep/);
  assert.deepEqual([box.workflow('w').state, box.sql('SELECT v FROM t')], ['failed', []]);
  box.upgrade(version(twoSteps).app);
});

test('large integer keeps its value in the journal and in the result', (t) => {
  const it = version(function* (flow, add) {
    return (yield* flow.call(add, { v: 2n ** 53n + 1n })).v;
  });
  const result = it.app.query('result', (db) => db.workflow('w').result);
  const box = open(t, it.app);
  box.call(it.start, { id: 'w' });
  assert.deepEqual([box.workflow('w').result, box.query(result)], Array(2).fill(2n ** 53n + 1n));
});

const FAILED_WORK = 'SELECT count(*) FROM outrigger_work WHERE failed_entry';

class Gone extends NotFound {}
class NoWorkflow extends Refused {}

function raise(error) {
  throw error;
}

const MISTAKES = {
  ConstraintFailed: (tx) => tx.sql('INSERT INTO t VALUES (NULL)'),
  InvalidValue: (tx) => tx.sql('SELECT ?', Number.NaN),
  NotFound: (tx) => tx.one('SELECT 1 WHERE 0'),
  NoWorkflow: (tx, { paid }) => tx.send('nobody', paid, { n: 1 }),
  TooManyMessages: (tx, { paid, idle }) => {
    const id = tx.start(idle);
    for (let n = 0; n <= 1000; n++) tx.send(id, paid, { n });
  },
  WorkflowExists: (tx, { idle }) => [1, 2].map(() => tx.start(idle, {}, { id: 'twice' })),
};

/** The command `book` adds a row and then does `act`. So do the outcome of `pay`, and the only step of `child`. */
function shop(act, body) {
  const migrations = { 1: 'CREATE TABLE t (v NOT NULL)' };
  const it = { app: newApp({ migrations, refusals: [Gone, NoWorkflow] }) };
  function book(tx) {
    tx.sql('INSERT INTO t VALUES (1)');
    act(tx, it);
  }
  it.paid = it.app.message('paid');
  it.book = it.app.command('book', book);
  it.charge = it.app.effect('charge', () => {});
  it.pay = it.app.effect('pay', () => {});
  it.app.outcome('booked', it.pay, book);
  it.idle = it.app.workflow('idle', function* (flow) {
    yield* flow.sleep({ days: 1 });
  });
  it.child = it.app.workflow('child', function* (flow) {
    yield* flow.call(it.book);
  });
  const main = it.app.workflow('main', function* (flow) {
    return yield* body ? body(flow, it) : flow.call(it.book);
  });
  it.timer = it.app.command('timer', (tx) => tx.after(1000, it.book));
  it.effect = it.app.command('effect', (tx) => tx.effect(it.pay));
  it.start = it.app.command('start', (tx) => tx.start(main, {}, { id: 'w' }));
  it.send = it.app.command('send', (tx, message) => tx.send('w', it.paid, message));
  return it;
}

/** Returns three functions, which run `book` as a timer, as an outcome and as a step. */
function waysToBook(box, it) {
  box.call(it.timer);
  box.call(it.effect);
  return [() => box.advance(1000), () => box.finish(box.effects()[0]), () => box.call(it.start)];
}

for (const [kind, act] of Object.entries(MISTAKES)) {
  test(`${kind} makes failed work, and an upgrade does not repeat the step`, (t) => {
    const it = shop(act);
    const box = open(t, it.app);
    for (const run of waysToBook(box, it)) assert.throws(run, new RegExp(`${kind}: `));
    assert.deepEqual(box.sql(FAILED_WORK), [[3]]);
    box.upgrade(shop(() => {}).app);
    assert.deepEqual([box.workflow('w').state, box.sql('SELECT v FROM t')], ['failed', []]);
  });
}

test('refusal of the author ends work quietly, whatever its base and its name', (t) => {
  for (const Kind of [Refused, Gone, NoWorkflow]) {
    const it = shop(() => raise(new Kind('no')));
    const box = open(t, it.app);
    for (const run of waysToBook(box, it)) run();
    assert.deepEqual([box.workflow('w').state, box.sql('SELECT v FROM t')], ['refused', []]);
  }
});

test('refusal of the package fails a workflow in a child, in all, and in a handler', (t) => {
  for (const body of [
    (flow, { child }) => flow.child(child),
    (flow, { book }) => flow.all(flow.sleep(0), flow.call(book)),
    function* (flow, { book }) {
      try {
        yield* flow.call(book);
      } catch {
        flow.beginCompensation();
        yield* flow.call(book);
      }
    },
  ]) {
    const it = shop(MISTAKES.NotFound, body);
    const box = open(t, it.app);
    assert.throws(() => [box.call(it.start), box.advance(0)], /NotFound: .*workflows retry/);
    assert.equal(box.workflow('w').state, 'failed');
  }
});

test('refusal of the package that is compensated ends the workflow', (t) => {
  const it = shop(MISTAKES.NotFound, function* (flow, { child, charge }) {
    try {
      yield* flow.child(child);
    } catch (error) {
      flow.beginCompensation();
      yield* flow.effect(charge);
      throw error;
    }
  });
  const box = open(t, it.app);
  box.call(it.start);
  box.finish(box.effects()[0]);
  assert.equal(box.workflow('w').state, 'refused');
});

test('late success wins over a message, which stays first in its queue', (t) => {
  const it = shop(null, function* (flow, { paid, charge }) {
    const winner = yield* flow.first(flow.receive(paid), flow.effect(charge));
    return [winner, (yield* flow.receive(paid)).n, (yield* flow.receive(paid)).n];
  });
  const box = open(t, it.app);
  box.call(it.start);
  for (const n of [1, 2]) box.call(it.send, { n });
  box.finish(box.effects()[0], { result: 'receipt' });
  assert.deepEqual(box.workflow('w').result, [[1, 'receipt'], 1, 2]);
});

test('late success wins over a refusal, and each step tells of its own', (t) => {
  const it = shop(null, function* (flow, { charge }) {
    const steps = [1, 2, 3].map((n) => flow.effect(charge, { n }));
    const winner = yield* flow.first(...steps);
    assert.throws(() => steps[0].result, /has no result/);
    return [winner, steps.map((step) => step.hasSucceeded && step.result)];
  });
  const box = open(t, it.app);
  box.call(it.start);
  for (const end of [{ error: 'declined' }, { result: 'b' }, { result: 'c' }])
    box.finish(box.effects()[0], end);
  assert.deepEqual(box.workflow('w').result, [
    [1, 'b'],
    [false, 'b', 'c'],
  ]);
});
