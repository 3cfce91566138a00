// What only JavaScript has. cases.json has what it shares with Python.

const assert = require('node:assert/strict');
const { test } = require('node:test');
const {
  App,
  ConstraintFailed,
  InvalidArguments,
  InvalidValue,
  Refused,
  Sandbox,
  toDate,
} = require('outrigger');
const { Project } = require('./project.js');

const newApp = (options) =>
  new App('test', { migrations: { 1: 'CREATE TABLE t (v)' }, ...options });

function open(t, app) {
  const box = new Sandbox(app);
  t.after(() => box.close());
  return box;
}

/** Returns a function that runs its argument as a command. */
function runner(t) {
  let rules;
  const app = newApp();
  const command = app.command('run', (tx) => rules(tx));
  const box = open(t, app);
  return (it) => {
    rules = it;
    return box.call(command);
  };
}

test('text of a refusal does not choose its class', (t) => {
  const run = runner(t);
  for (const tag of ['no room for writes', 'paused', 'replaced', 'not applied', 'too large']) {
    const refuse = () => {
      throw new InvalidValue(`${tag}: mine`);
    };
    assert.throws(() => run(refuse), { name: 'InvalidValue', message: `${tag}: mine` });
  }
});

test('sandbox prepares rows and tables by the rules of commands', (t) => {
  const app = newApp();
  const values = app.query('values', (db) => db.sql('SELECT v FROM t ORDER BY v'));
  const box = open(t, app);

  assert.equal(box.execute('INSERT INTO t VALUES (?), (?)', 7, 'ann'), 2);
  assert.deepEqual(box.query(values), [[7], ['ann']]);

  box.execute('CREATE TABLE admins (id INTEGER PRIMARY KEY)');
  box.execute('INSERT INTO admins VALUES (:id)', { id: 2n ** 60n });
  assert.throws(() => box.execute('INSERT INTO admins VALUES (?)', 2n ** 60n), ConstraintFailed);
  assert.deepEqual(box.sql('SELECT id FROM admins'), [[2n ** 60n]]);
  assert.throws(() => box.execute('DELETE FROM outrigger_work'), { name: 'SqlError' });
});

test('sandbox advises its own method for a statement that writes, and no flag', (t) => {
  const box = open(t, newApp());
  for (const statement of ['INSERT INTO t VALUES (1)', 'DELETE FROM t RETURNING v']) {
    assert.throws(() => box.sql(statement), {
      message: /this statement writes\. To prepare rows, call execute\(\) of the sandbox$/,
    });
  }
});

test('result that JSON would change is an error that names its place', (t) => {
  const run = runner(t);
  const cycle = {};
  cycle.next = cycle;
  for (const [value, kind, message] of [
    [{ at: new Date() }, TypeError, /result\.at: JSON has no Date; use toISOString/],
    [[Buffer.of(1)], TypeError, /result\[0\]: JSON has no Buffer/],
    [[undefined], TypeError, /no undefined; use null/],
    [Array(1), TypeError, /no undefined/],
    [new Map(), TypeError, /no Map/],
    [new (class Seat {})(), TypeError, /no Seat; use a plain object/],
    [{ a: () => 1 }, TypeError, /no function/],
    [{ '\udc00': 1 }, InvalidValue, /a key of run: result has half/],
    [cycle, InvalidValue, /contains itself/],
  ]) {
    assert.throws(() => run(() => value), { name: kind.name, message });
  }
  assert.deepEqual(
    run(() => ({ none: undefined, small: 5n, float: 2 ** 60 })),
    { small: 5, float: 2 ** 60 },
  );
});

test('SQL takes bytes and dates, and no undefined', (t) => {
  const run = runner(t);
  run((tx) => {
    const [[bytes, at]] = tx.sql('SELECT ?, ?', Buffer.from('abc').subarray(1), new Date(7));
    assert.deepEqual([bytes, new Date(at)], [Uint8Array.of(98, 99), new Date(7)]);
  });
  assert.throws(
    () => run((tx) => tx.sql('SELECT ?', undefined)),
    /value 1 of "SELECT \?": SQL has no undefined/,
  );
  assert.throws(() => run((tx) => tx.sql('SELECT ?', new Date('no'))), InvalidValue);
});

test('long lines keep their characters', (t) => {
  const text = '€"'.repeat(200_000);
  assert.deepEqual(
    runner(t)((tx) => tx.sql('SELECT ?, 9007199254740993', text)),
    [[text, 9007199254740993n]],
  );
});

test('command that returns a promise fails, and cannot go on later', async (t) => {
  const run = runner(t);
  let promise;
  const late = (tx) => {
    tx.sql('INSERT INTO t VALUES (1)');
    promise = Promise.resolve().then(() => tx.sql('INSERT INTO t VALUES (2)'));
    return promise;
  };
  assert.throws(() => run(late), /run has returned a promise: only an effect can be async/);
  await assert.rejects(promise, /run has ended/);
  assert.deepEqual(
    run((tx) => tx.sql('SELECT * FROM t')),
    [],
  );
});

test('object with then counts as a promise, and is not run', (t) => {
  // biome-ignore lint/suspicious/noThenProperty: such is the query of a builder
  const lazy = { then: () => assert.fail('it has run') };
  const app = newApp();
  const timers = [lazy, [lazy]].map((it, at) => app.timer(`timer${at}`, () => it));
  const set = app.command('set', (tx, { at }) => tx.after(1, timers[at]));
  const block = app.command('block', (tx) => void tx.savepoint(() => lazy));
  const checked = app.query('checked', { args: () => lazy }, () => 1);
  const box = open(t, app);
  for (const at of timers.keys()) {
    box.call(set, { at });
    assert.throws(() => box.advance(1), /has returned a promise: .* run such a query at once/);
  }
  assert.throws(() => box.call(block), /savepoint must not be async/);
  assert.throws(() => box.query(checked), /validator must not be async/);
});

test('random numbers depend only on the entry', (t) => {
  const run = runner(t);
  const [first, second] = [run((tx) => tx.random()), run((tx) => tx.random())];
  assert.notEqual(first, second);
  assert.equal(first, 0.4236773885038012, 'a replay needs the numbers of earlier releases');
});

test('validators convert and refuse arguments, results and rows', (t) => {
  class Odd extends Refused {}
  const validate = ({ n }) =>
    Number(n) > 0
      ? { value: { n: Number(n) } }
      : { issues: [{ message: 'too low', path: [{ key: 'n' }, 0] }] };
  const schema = Object.assign(() => assert.fail('called as a function'), {
    '~standard': { version: 1, validate },
  });
  const refuse = () => {
    throw new Odd('odd');
  };
  const app = newApp({ refusals: [Odd] });
  const lower = app.query('lower', { args: schema, result: schema }, (_, { n }) => ({ n: n - 1 }));
  const row = app.query('row', (db, { n }) => db.one(schema, 'SELECT ? AS n', n));
  const odd = app.query('odd', { args: refuse }, () => 1);
  const slow = app.query('slow', { args: async () => ({}) }, () => 1);
  const box = open(t, app);
  assert.deepEqual(
    [box.query(lower, { n: '3' }), box.query(row, { n: '3' })],
    [{ n: 2 }, { n: 3 }],
  );
  assert.throws(() => box.query(lower, { n: 0 }), new InvalidArguments('lower: n.0: too low'));
  assert.throws(
    () => box.query(lower, { n: 1 }),
    new TypeError('the result of lower is invalid: n.0: too low'),
  );
  assert.throws(() => box.query(row, { n: 0 }), /TypeError: a row of "SELECT \? AS n" is invalid/);
  assert.throws(() => box.query(odd), Odd);
  assert.throws(() => box.query(slow), /a validator must not be async/);
});

test('validator that only tests a value is an error', (t) => {
  const app = newApp();
  const isValid = ({ n }) => typeof n === 'number';
  const guarded = app.command('guarded', { args: isValid }, () => 'it has run');
  const asserted = app.query('asserted', { result: assert.ok }, () => 7);
  const flag = app.query('flag', { result: Boolean }, () => 1);
  const nothing = app.query('nothing', { result: () => {} }, () => {});
  const box = open(t, app);
  const mistake = { name: 'TypeError', message: /must return the checked value, or throw/ };
  assert.throws(() => box.call(guarded, { n: 'seven' }), mistake);
  assert.throws(() => box.query(asserted), mistake);
  assert.deepEqual([box.query(flag), box.query(nothing)], [true, null]);
});

test('refusal can have a getter for its name', (t) => {
  class Late extends Refused {
    get name() {
      return 'Late';
    }
  }
  const app = newApp({ refusals: [Late] });
  const late = app.command('late', () => {
    throw new Late('too late');
  });
  assert.throws(() => open(t, app).call(late), Late);
});

test('effect that is given up without a text still has an error', (t) => {
  const app = newApp();
  const mail = app.effect('mail', () => {});
  app.outcome('mailed', mail, (tx, { error }) => tx.sql('INSERT INTO t VALUES (?)', error));
  const send = app.command('send', (tx) => tx.effect(mail));
  const box = open(t, app);
  box.call(send);
  box.finish(box.effects()[0], { error: '' });
  assert.deepEqual(box.sql('SELECT v FROM t'), [['the effect has no result']]);
});

test('sandbox names a refusal whose class clients would not get', (t) => {
  class Forgotten extends Refused {}
  const refuse = () => {
    throw new Forgotten('no');
  };
  assert.throws(() => runner(t)(refuse), /class Forgotten: add it to the refusals/);
});

test('outcome gets an error for the empty result of a trial', async (t) => {
  const project = new Project(t);
  project.install('.');
  const run = {
    op: 'run',
    id: 1,
    kind: 'outcome',
    name: 'ended',
    args: {},
    work: '1-0',
    outcome: { result: '' },
  };
  project.write({
    requests: `${JSON.stringify(run)}\n`,
    'main.js': `const { App, Refused } = require('outrigger');
      const app = new App('test', { migrations: {} });
      app.outcome('ended', app.effect('mail', () => 1), (tx, { error }) => { throw new Refused(error); });
      app.run();`,
  });
  assert.equal(
    JSON.parse(await project.sh('node main.js <requests')).refused,
    'the effect has no result',
  );
});

test('time without a zone is read as UTC, wherever the node is', async (t) => {
  const project = new Project(t);
  project.install('.');
  const texts = ['1970-01-02', '1970-01-01 00:00:01', '1970-01-01T01:00:00.007000+01:00'];
  project.write({
    'main.js': `console.log('%j', ${JSON.stringify(texts)}.map(require('outrigger').toDate).map(Number))`,
  });
  assert.equal(await project.sh('TZ=XXX-14 node main.js'), '[86400000,1000,7]\n');
});

test('local time is UTC unless TZ names a zone, and a test keeps its own', async (t) => {
  const project = new Project(t);
  project.install('.');
  project.write({
    request: `${JSON.stringify({ op: 'run', kind: 'query', name: 'zone', args: {} })}\n`,
    'main.js': `const { App, Sandbox } = require('outrigger');
      const app = new App('test', { migrations: {} });
      const zone = app.query('zone', () => \`\${process.env.TZ} \${new Date(0).getHours()}\`);
      if (process.argv[2]) {
        const box = new Sandbox(app);
        console.log(box.query(zone), process.env.TZ);
        box.close();
      } else app.run();`,
  });
  const both = 'node main.js <request; node main.js test';
  assert.equal(
    await project.sh(`unset TZ; ${both}`),
    '{"id":0,"value":"UTC 0","timeless":true}\nUTC 0 undefined\n',
  );
  assert.match(
    await project.sh(`export TZ=Asia/Tokyo; ${both}`),
    /"Asia.Tokyo 9".*\nAsia.Tokyo 9 Asia.Tokyo\n/,
  );
});

test('inspect says whether waiting work could begin, and begins none', async (t) => {
  const project = new Project(t);
  project.install('.');
  const asked = [
    ['effect', 'mail', { to: 'ann' }],
    ['outcome', 'mailed', { to: 'ann' }],
    ['timer', 'book', {}],
    [
      'effect',
      'book',
      {},
      "this version has no effect book. Its variable can have any name, but keep app.effect('book', …)",
    ],
    ['effect', 'mail', {}, 'the arguments of mail are invalid: no address'],
    ['outcome', 'mailed', {}, 'the arguments of mail are invalid: no address'],
  ];
  const requests = [
    { op: 'hello', edition: 2027 },
    ...asked.map(([kind, name, args]) => ({ op: 'inspect', kind, name, args })),
  ];
  project.write({
    requests: requests.map((it) => `${JSON.stringify(it)}\n`).join(''),
    'main.js': `const app = new (require('outrigger').App)('test', { migrations: {} });
      const args = (it) => { if (!it.to) throw new Error('no address'); return it; };
      app.outcome('mailed', app.effect('mail', { args }, process.abort), process.abort);
      app.command('book', process.abort);
      app.run();`,
  });
  const [hello, ...answers] = (await project.sh('node main.js <requests'))
    .trim()
    .split('\n')
    .map(JSON.parse);
  assert.deepEqual(hello.can, ['tables', 'inspect']);
  assert.deepEqual(
    answers.map((it) => it.error),
    asked.map((it) => it[3]),
  );
});

test('mistake in the use of the package says what to do', (t) => {
  const app = newApp();
  const [nothing, schema] = [() => {}, { '~standard': { validate: () => ({}) } }];
  const query = app.query('taken', nothing);
  const box = open(t, app);
  for (const [mistake, message] of [
    [
      () => new App('a'),
      /needs an object of options; it takes \{ migrations, refusals, edition, times \}/,
    ],
    [() => newApp({ migrations: { first: '', 2: '' } }), /moves the migration "2"/],
    [() => newApp({ migrations: ['CREATE TABLE t (v)'] }), /migrations must be/],
    [() => newApp({ refusals: [Error] }), /must extend Refused/],
    [() => newApp({ refusals: { 'a b': InvalidValue } }), /a name of letters/],
    [() => newApp({ refusals: { A: InvalidValue, B: InvalidValue } }), /refusals twice/],
    [() => newApp({ times: 'iso' }), /times cannot be 'iso': remove this option/],
    [() => newApp({ edition: '2027' }), /edition must be the number 2027, not '2027'/],
    [() => toDate(null), /toDate needs a text .* not null/],
    [() => toDate('2026-13-01 00:00:00'), /not "2026-13-01 00:00:00"/],
    [
      () => new Sandbox(newApp({ migrations: 'missing' })),
      /cannot read the migrations in .*missing/,
    ],
    [() => app.command('taken', nothing), /two functions with the name taken/],
    [() => app.command('a-b', nothing), /letters, digits and _, not "a-b"/],
    [() => app.command('a', async () => {}), /only an effect can be async/],
    [() => app.command('a', schema, nothing), /it takes \{ args,/],
    [() => app.command('a', { arg: schema }, nothing), /has no option arg;/],
    [
      () => app.command('a', { args: undefined }, nothing),
      /args must be a Standard Schema or a function/,
    ],
    [() => app.effect('a', { tries: 0 }, nothing), /1 or more/],
    [() => app.every('b', '* * * * *', nothing), /write app.every/],
    [() => app.outcome('b', query, nothing), /app.effect\(\) returns, not the query taken/],
    [() => box.call('taken'), /app.command\(\) returns, not string/],
    [() => box.query(query, 7), /one plain object, not number/],
    [() => box.advance('5m'), /a duration is/],
    [() => box.finish({ id: '1-0' }), /does not wait/],
  ]) {
    assert.throws(mistake, message);
  }
});

test('sandbox says that outrigger is missing', async (t) => {
  const project = new Project(t);
  project.install('.');
  project.write({
    'main.js':
      "const it = require('outrigger'); new it.Sandbox(new it.App('a', { migrations: {} }));",
  });
  const script = `mkdir bin; ln -s "$(command -v mkfifo)" bin; PATH=$PWD/bin ${process.execPath} main.js`;
  await assert.rejects(project.sh(script), /cannot start the command outrigger/);
});
