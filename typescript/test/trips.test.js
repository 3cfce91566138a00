// Statements that travel together. A command must end as if each one had made its own trip.

const assert = require('node:assert/strict');
const { dirname, join } = require('node:path');
const { test } = require('node:test');
const { App, ConstraintFailed, InvalidValue, Sandbox, SqlError } = require('outrigger');

const { Pipe } = require(join(dirname(require.resolve('outrigger')), 'pipe.js'));
const INSERT = 'INSERT INTO t VALUES (?)';
const ALL = 'SELECT v FROM t ORDER BY v';

/** After `call` or `query`, `trips` has the length of each list, and 'one' for a request that is no list. */
function open(t) {
  const { send } = Pipe.prototype;
  const trips = [];
  t.mock.method(Pipe.prototype, 'send', function (line) {
    const { ask } = JSON.parse(line);
    if (ask) trips.push(ask.length ?? 'one');
    send.call(this, line);
  });
  let body;
  const app = new App('trips', { migrations: { 1: 'CREATE TABLE t (v UNIQUE)' } });
  const command = app.command('write', (tx) => body(tx));
  const query = app.query('read', (db) => body(db));
  const box = new Sandbox(app);
  t.after(() => box.close());
  const runner = (start) => (it) => {
    [body, trips.length] = [it, 0];
    return start();
  };
  return {
    trips,
    call: runner(() => box.call(command)),
    query: runner(() => box.query(query)),
    stored: () => box.sql(ALL).flat(),
  };
}

test('node runs a batch and an array of rows in order', (t) => {
  const { call, query, trips } = open(t);
  const results = call((tx) => [
    tx.executeMany('INSERT OR IGNORE INTO t VALUES (:v)', [[1], { v: 2 }, [1]]),
    tx.batch([INSERT, 3], ['SELECT v FROM t WHERE v IN (?)', [2, 3]]),
    tx.executeMany(INSERT, []),
    tx.batch(),
  ]);
  assert.deepEqual(results, [2, [[], [[2], [3]]], 0, []]);
  assert.deepEqual(trips, [3, 2]);

  const rows = query((db) => db.batch([ALL], ['SELECT :v', { v: 2n ** 60n }]));
  assert.deepEqual(rows, [[[1], [2], [3]], [[2n ** 60n]]]);
  assert.deepEqual(trips, [2]);
});

test('node runs the statements before a wrong one, and no later one', (t) => {
  const { call, stored } = open(t);
  const many = (wrong) => (tx) => tx.executeMany(INSERT, [[1], ...wrong, [2]]);
  const batch = (wrong) => (tx) => tx.batch([INSERT, 1], ...wrong, [INSERT, 2]);
  for (const [body, expected] of [
    [many([[1]]), ConstraintFailed],
    [many([[1], 7]), ConstraintFailed],
    [many([7]), /executeMany needs an array or an object for each row, not number/],
    [many([Array(1)]), /SQL has no undefined/],
    [many([[Number.NaN]]), InvalidValue],
    [batch([['SELEC']]), SqlError],
    [batch([[INSERT, 1], ALL]), ConstraintFailed],
    [batch([ALL]), /batch needs an array for each statement, .* not string/],
    [batch([[]]), /a statement is a string, not undefined/],
  ]) {
    call((tx) => {
      tx.sql('DELETE FROM t');
      assert.throws(() => body(tx), expected);
    });
    assert.deepEqual(stored(), [1]);
  }
});

test('list has a limit in bytes, and a larger statement travels alone', (t) => {
  const { call, trips } = open(t);
  const rows = [10_000, 10_001, 10_002, 100_000, 1, 2].map((length) => ['€'.repeat(length)]);
  const count = call((tx) => tx.executeMany(INSERT, rows));
  assert.deepEqual([count, trips], [6, [2, 1, 1, 2]]);
});

test('error in one list stops the later lists', (t) => {
  const { call, stored, trips } = open(t);
  const rows = [[1], [1], ['x'.repeat(100_000)], [2]];
  call((tx) => assert.throws(() => tx.executeMany(INSERT, rows), ConstraintFailed));
  assert.deepEqual([trips, stored()], [[2], [1]]);
});

test('statements after a long reply are sent again, and run once', (t) => {
  const { call, stored, trips } = open(t);
  const long = ['SELECT hex(zeroblob(600000))'];
  const counts = call((tx) =>
    tx.batch([INSERT, 1], long, [INSERT, 2], long, [INSERT, 3]).map((rows) => rows.length),
  );
  assert.deepEqual(counts, [0, 1, 0, 1, 0]);
  assert.deepEqual(trips, [5, 3, 1]);
  assert.deepEqual(stored(), [1, 2, 3]);
});

test('iterator of rows sees what its earlier rows have written', (t) => {
  const { call, stored } = open(t);
  function* rows(tx) {
    for (let left = 3; left > 0; left--) yield tx.sql('SELECT count(*) FROM t')[0];
  }
  call((tx) => tx.executeMany(INSERT, rows(tx)));
  assert.deepEqual(stored(), [0, 1, 2]);
});
