// The program of cases.json. python/tests/test_cases.py has its twin.

const { App, ConstraintFailed, Refused, TimedOut, fromJson, toDate } = require('outrigger');

const TABLES = `CREATE TABLE notes (id INTEGER PRIMARY KEY, text TEXT UNIQUE);
  CREATE TABLE timers (text TEXT PRIMARY KEY, id TEXT)`;

class SoldOut extends Refused {
  constructor(item) {
    super(`${item} is sold out`);
  }
}

const app = new App('notes', { migrations: { 1: TABLES }, refusals: [SoldOut] });
const nextVersion = new App('notes', {
  migrations: { 1: TABLES, 2: 'CREATE TABLE added AS SELECT 7' },
});

const BILLS = `CREATE TABLE bills (at TEXT DEFAULT CURRENT_TIMESTAMP); INSERT INTO bills SELECT text FROM notes;
  UPDATE bills SET at = CASE WHEN at GLOB '*.000000*' THEN substr(at, 1, 19)
    WHEN at GLOB '*.???000*' THEN substr(at, 1, 23) ELSE rtrim(at, 'Z') END`;
const billing = new App('notes', { migrations: { 1: TABLES, 2: BILLS } });
const START = Date.UTC(2026, 0);
const STORED_USER = { name: 'ann', hash: 'secret' };

const user = ({ name }) => ({ name });
const add = (tx, text) => tx.one('INSERT INTO notes (text) VALUES (?) RETURNING id', text).id;

function noteArgs({ text, end = '' }) {
  if (typeof text !== 'string') throw new Error('text must be a string');
  return { text, end };
}

const note = app.command('note', { args: noteArgs }, (tx, { text, end }) => {
  const id = add(tx, text);
  if (end === 'plan_and_refuse') {
    tx.after(0, note, { text: 'timer' });
    tx.effect(charge, { cents: 1 });
  }
  if (end.endsWith('refuse')) throw new Refused('no');
  if (end === 'sell_out') throw new SoldOut('tea');
  if (end === 'throw') throw new Error('a bug');
  if (end === 'repeat') add(tx, text);
  if (end === 'miss') tx.one('SELECT 1 WHERE 0');
  if (end === 'misspell') tx.sql('SELEC');
  if (end === 'bind_list') tx.sql('SELECT ?', [1]);
  if (end === 'bind_nan') tx.sql('SELECT ?', Number.NaN);
  if (end === 'bind_half_a_pair') tx.sql('SELECT ?', '\ud83d');
  if (end === 'plan_wrongly') tx.after(0, note, { text: 7 });
  if (end === 'plan_too_much') tx.after(0, note, { text: 'a'.repeat(270_000) });
  if (end === 'catch') {
    try {
      add(tx, text);
    } catch (error) {
      if (!(error instanceof ConstraintFailed)) throw error;
    }
  }
  return end === 'return_nan' ? Number.NaN : id;
});

const write = app.command('write', (tx, { sql, values = [], rows = null }) =>
  rows ? tx.executeMany(sql, rows) : tx.execute(sql, ...values),
);

const attempt = app.command('attempt', (tx, { texts }) =>
  texts.map((text) => {
    try {
      return tx.savepoint(() => {
        tx.effect(charge, { cents: text.length });
        add(tx, `before ${text}`);
        return tx.savepoint(() => add(tx, text));
      });
    } catch (error) {
      if (error instanceof ConstraintFailed) return null;
      throw error;
    }
  }),
);

const read = app.query('read', (db, { sql, values }) => db.sql(sql, ...values));

const documents = app.query('documents', (db) =>
  db.sql('SELECT text FROM notes').map(([text]) => fromJson(text)),
);

const charge = app.effect('charge', { tries: 3 }, async () => 'never runs');

app.outcome('charged', charge, (tx, { result, error }, { cents }) => {
  add(
    tx,
    error === null ? `${cents} has the receipt '${result}'` : `${cents} has failed: ${error}`,
  );
});

const welcome = app.effect('welcome', { result: user }, () => STORED_USER);

app.outcome('welcomed', welcome, (tx, { result }) => add(tx, JSON.stringify(result)));

app.every('yearly', { cron: '0 4 1 7 *', zone: 'Europe/Berlin' }, (tx) => add(tx, tx.now));

const approval = app.message('Approval', { args: ({ by }) => ({ by }) });
const debit = app.effect('debit', { atOnce: 100 }, () => 'never runs');
const refund = app.effect('refund', () => {});

const checkout = app.workflow('checkout', function* (flow, { cents }) {
  yield* flow.call(note, { text: 'reserved' });
  try {
    const receipt = yield* flow.effect(debit, { cents });
    const { by } = yield* flow.receive(approval, { timeout: 1000 });
    yield* flow.sleep({ days: 1 });
    return `${receipt} for ${by} after ${flow.now - START} ms`;
  } catch (error) {
    flow.beginCompensation();
    yield* flow.call(note, { text: error.name });
    yield* flow.effect(refund, { cents });
    throw error;
  }
});

const patient = app.workflow('patient', { keep: 5000 }, function* (flow) {
  try {
    return (yield* flow.receive(approval, { timeout: 1000 })).by;
  } catch (error) {
    if (!(error instanceof TimedOut)) throw error;
    flow.endCompensation();
  }
  yield* flow.sleep(1000);
  return `${(yield* flow.receive(approval)).by}, late`;
});

const together = app.workflow('together', function* (flow, { end }) {
  const steps = [flow.effect(charge, { cents: 1 }), flow.effect(debit, { cents: 2 })];
  return [yield* flow.all(...steps, flow.call(note, { text: 'a', end })), yield* flow.all()];
});

const race = app.workflow('race', function* (flow) {
  const [position, result] = yield* flow.first(flow.sleep(1000), flow.receive(approval));
  return [position, result?.by ?? null];
});

const worker = app.workflow('worker', function* (flow, { end }) {
  yield* flow.sleep(1000);
  return yield* flow.call(note, { text: 'work', end });
});

const parent = app.workflow('parent', function* (flow, { end }) {
  try {
    return yield* flow.child(worker, { end });
  } catch (error) {
    if (error instanceof SoldOut) return error.message;
    throw error;
  }
});

const rounds = app.workflow('rounds', function* (flow, { left }) {
  yield* flow.call(note, { text: (yield* flow.receive(approval)).by });
  yield* flow.sleep(1000);
  if (left > 1) yield* flow.again({ left: left - 1 });
  return flow.id;
});

const transfer = app.effect('transfer', { key: ({ key }) => key }, () => {});

const payout = app.workflow('payout', function* (flow, args) {
  yield* flow.effect(transfer, args);
});

const workflows = { checkout, parent, patient, payout, race, rounds, together, worker };

const functions = [
  note,
  app.command('start', (tx, { name, id, args }) => tx.start(workflows[name], args, { id })),
  app.command('approve', (tx, { id, by }) => tx.send(id, approval, { by })),
  app.command('send_money', (tx, args) => {
    tx.effect(transfer, args);
  }),
  app.command(
    'have_one_id',
    (tx, { keys }) => new Set(keys.map((key) => tx.effect(transfer, { key, cents: 1 }))).size === 1,
  ),
  app.command('abort', (tx, { id }) => tx.cancelWorkflow(id)),
  app.query('progress', (db, { id }) => {
    const found = db.workflow(id);
    return found && [found.id, found.name, found.state, found.result, found.error !== null];
  }),
  app.command('pay', (tx, { cents }) => {
    tx.effect(charge, { cents });
  }),
  app.command('later', (tx, { ms, text, end }) => {
    tx.sql('INSERT INTO timers VALUES (?, ?)', text, tx.after(ms, note, { text, end }));
  }),
  app.command('cancel', (tx, { text }) =>
    tx.cancel(tx.first('SELECT id FROM timers WHERE text = ?', text)?.id ?? null),
  ),
  app.command('context', (tx) => {
    const [[now, index]] = tx.sql('SELECT ?, entry_index()', tx.now);
    const draws = new Set([tx.random(), tx.random()].filter((it) => it >= 0 && it < 1)).size;
    return { now, is_index_of_sql: index === tx.index, caller: tx.caller, draws };
  }),
  app.query('notes', (db) => db.all('SELECT text FROM notes ORDER BY id').map((it) => it.text)),
  app.query('echo', (_, { value }) => value),
  app.query('half_a_pair', () => '\ud83d'),
  app.query('bind', (db, { value }) => db.sql('SELECT ?1, typeof(?1)', value)[0]),
  app.query('rebind', (db, { literal }) => {
    const [[value]] = db.sql(`SELECT ${literal}`);
    return db.sql(`SELECT ? IS ${literal}`, value)[0][0] === 1;
  }),
  app.query('rows', (db, { take, sql }) => db[take](sql)),
  app.command('sign_up', { result: user }, (tx) => {
    tx.effect(welcome);
    return STORED_USER;
  }),
  app.query('users', { result: (all) => all.map(user) }, () => [STORED_USER]),
  billing.command(
    'bill',
    (tx) => tx.sql('INSERT INTO bills DEFAULT VALUES RETURNING at, ?', tx.now)[0],
  ),
  billing.query('bills', (db, { from_ms, to_ms }) => {
    const range = [from_ms, to_ms].map((ms) => new Date(START + ms));
    const found = db.sql('SELECT at FROM bills WHERE at >= ? AND at < ? ORDER BY at', ...range);
    return found.map(([at]) => toDate(at) - START);
  }),
  billing.query('is_now', (db, { sql }) => +toDate(db.sql(`SELECT ${sql}`)[0][0]) === +db.now),
];

module.exports = {
  SoldOut,
  app,
  billing,
  nextVersion,
  ...Object.fromEntries([...functions, write, attempt, read, documents].map((it) => [it.name, it])),
};

if (require.main === module) app.run();
