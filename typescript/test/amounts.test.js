// Amounts in plain SQL, and the attributes that a refusal brings to its client.

const assert = require('node:assert/strict');
const { test } = require('node:test');
const { App, InvalidValue, Refused, Sandbox } = require('outrigger');

const TABLES = `CREATE TABLE accounts (id INTEGER PRIMARY KEY, balance TEXT COLLATE decimal) STRICT;
  INSERT INTO accounts VALUES (1, '0.10'), (2, '0.20'), (3, '100')`;
const RENAMED = 'SELECT sum(x) AS total FROM (SELECT balance AS x FROM accounts WHERE id < 3)';

class WithStatus extends Refused {
  static forClients = ['status'];
}

class Declined extends WithStatus {
  static forClients = ['details'];
  status = 409;
  secret = 'for nobody';
}

function inCommand(t, work) {
  const options = { migrations: { 1: TABLES }, refusals: [Declined] };
  const app = new App('amounts', options);
  const run = app.command('run', work);
  const box = new Sandbox(app);
  t.after(() => box.close());
  return box.call(run);
}

test('string beside an amount is an amount, also under a name that stands twice', (t) => {
  const withdraw = `UPDATE accounts SET balance = balance - :amount
    WHERE id IN (:ids) AND :amount > 0 AND :amount <= :most AND balance >= :amount RETURNING balance`;
  const found = inCommand(t, (tx) =>
    ['-5', '9.9', '20', '100'].map((amount) =>
      tx.sql(withdraw, { amount, ids: [3, 4], most: '10' }),
    ),
  );
  assert.deepEqual(found, [[], [['90.1']], [], []]);
});

test('wrong value is refused with what to write', (t) => {
  const subtract = (value) => () =>
    inCommand(t, (tx) => tx.sql('SELECT balance - ? FROM accounts', value));
  assert.throws(subtract('1,000.50'), InvalidValue);
  assert.throws(subtract(0.1), /a string such as '12.50'/);
});

test('sum that was a number never becomes a text without a word', (t) => {
  const declared = (type) => (row) => {
    assert.ok(typeof row.total === type);
    return row;
  };
  const read = (...parameters) => inCommand(t, (tx) => tx.one(...parameters).total);

  assert.throws(() => read(RENAMED), /Write decimal\(…\) around it/);
  assert.equal(read(declared('number'), RENAMED), 0.3);
  assert.equal(read(declared('string'), RENAMED), '0.30');
  assert.equal(read(RENAMED.replace('sum(x)', 'decimal(sum(x))')), '0.30');
  assert.equal(read('SELECT sum(balance) AS total FROM accounts'), '100.30');
});

test('refusal brings the listed attributes, and no others', (t) => {
  const decline = (details) => () =>
    inCommand(t, () => {
      throw Object.assign(new Declined('closed'), { details });
    });

  assert.throws(decline({ period: '2027-01' }), (refusal) => {
    assert.ok(refusal instanceof Declined);
    assert.deepEqual(
      { ...refusal },
      { name: 'Declined', status: 409, details: { period: '2027-01' } },
    );
    return true;
  });
  assert.throws(decline(2n ** 60n), TypeError);
});
