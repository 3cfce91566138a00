// The program of cluster.test.js. Its migrations are in the directory of its package.

const { writeSync } = require('node:fs');
const { setTimeout: sleep } = require('node:timers/promises');
const { App, NotFound, Refused } = require('outrigger');

const app = new App('counter', { migrations: 'migrations' });

const jsonSchema = {
  input: () => ({ $defs: { n: { type: 'integer' } }, properties: { n: { $ref: '#/$defs/n' } } }),
};
const args = { '~standard': { version: 1, validate: (value) => ({ value }), jsonSchema } };

exports.add = app.command('add', { args, resultSchema: { type: 'integer' } }, (tx, { n }) => {
  return tx.one('UPDATE counter SET n = n + ? RETURNING n', n).n;
});

exports.about = app.command('about', (tx) => {
  console.log('{"id": 1, "value": "from console.log"}');
  writeSync(1, '{"id": 1, "value": "from a logger"}\n');
  return { rules: 'old', columns: Object.keys(tx.one('SELECT * FROM counter')), caller: tx.caller };
});

exports.refuse = app.command('refuse', (_, { text }) => {
  throw new NotFound(text);
});

exports.total = app.query('total', (db) => db.one('SELECT n FROM counter').n);
exports.file = app.query('file', () => __filename);

const mail = app.effect('mail', { tries: 2 }, async ({ attempt }, { to }) => {
  await new Promise(setImmediate);
  if (to === 'nobody') throw new Refused('no such address');
  if (to === 'down' || attempt === 1) throw new Error('no connection');
  return to === 'date' ? new Date() : attempt;
});

app.outcome('mailed', mail, (tx, { result, error }, { to }) => {
  tx.sql('INSERT INTO mails VALUES (?, ?)', to, result ?? error);
});

exports.send = app.command('send', (tx, { to }) => tx.effect(mail, { to }));
exports.mails = app.query('mails', (db) => Object.fromEntries(db.sql('SELECT * FROM mails')));

const GUESTS = 20;
const arrived = [];

// Each one ends only when all are in the same process.
const meet = app.effect('meet', { atOnce: GUESTS }, async (_, { n }) => {
  await new Promise((resolve) => {
    if (arrived.push(resolve) >= GUESTS) for (const it of arrived) it();
  });
  return n;
});

const hang = app.effect('hang', { tries: 1, timeout: 50 }, ({ signal }) =>
  sleep(1e6, null, { signal }),
);

const party = app.workflow('party', function* (flow) {
  const guests = yield* flow.all(
    ...Array.from({ length: GUESTS }, (_, n) => flow.effect(meet, { n })),
  );
  try {
    yield* flow.effect(hang);
  } catch (error) {
    return [guests.at(-1), error.name, error.message];
  }
});

exports.invite = app.command('invite', (tx) => tx.start(party));
exports.progress = app.query('progress', (db, { id }) => db.workflow(id));

if (require.main === module) {
  process.stdout.write('a line without an end');
  app.run();
}
