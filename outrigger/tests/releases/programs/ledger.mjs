// The program of the sets with tables of the TypeScript package. It does what ledger.py does.

import { existsSync } from 'node:fs';
import { App } from 'outrigger';

const app = new App('ledger', { migrations: 'migrations', edition: 2027 });

const TWO_CENTURIES = { days: 200 * 365 };

app.command('order', (tx, { item, price, due }) => {
  tx.sql(
    'INSERT INTO orders (item, price, due, placed, stamped, luck) VALUES (?, ?, ?, ?, CURRENT_TIMESTAMP, ?)',
    ...[item, price, new Date(due), tx.now, Math.floor(tx.random() * 1e9)],
  );
  // Without the edition, this sum is computed with floats.
  tx.sql('UPDATE orders SET price = price + ? WHERE item = ?', '0.20', item);
  tx.after({ seconds: 0 }, remind, { item, due });
  tx.after(TWO_CENTURIES, remind, { item, due });
  tx.effect(mail, { item, price });
  return tx.one('SELECT count(*) AS orders FROM orders').orders;
});

// Passes values that only a program without the edition may pass.
app.command('be_lenient', (tx, { item }) => {
  tx.effect(mail, { item: `small ${item}`, price: 2n });
  tx.effect(mail, { item: `matched ${item}`, price: '2.50 euros'.match(/[\d.]+/) });
});

app.command('tick', (tx, { name }) => {
  tx.sql('INSERT INTO ticks VALUES (?)', name);
});

const remind = app.timer('remind', (tx, { item, due }) => {
  tx.sql('INSERT INTO events VALUES (?, ?)', item, `kind reminder of ${due}`);
});

const mail = app.effect('mail', async (effect, { price }) => {
  if (!existsSync(`${process.env.SWITCHES}/mail`)) throw new Error('the mail has to wait');
  return `${effect.id} for ${price}`;
});

app.outcome('mailed', mail, (tx, outcome, { item }) => {
  tx.sql('INSERT INTO events VALUES (?, ?)', item, `mailed ${outcome.result}`);
});

app.query('due', (db, { item }) => {
  const { due } = db.one('SELECT due FROM orders WHERE item = ?', item);
  return new Date(`${due.replace(' ', 'T').replace('Z', '')}Z`).toISOString();
});

// Workflows begin.
const arrived = app.message('Arrived');

const label = app.effect('label', async (effect) => effect.id);

const note = app.timer('note', (tx, { item, event }) => {
  tx.sql('INSERT INTO events VALUES (?, ?)', item, event);
  return event;
});

const deliver = app.workflow('deliver', function* (flow, { item, due, price }) {
  const packed = yield* flow.call(note, { item, event: 'packed' });
  const first = yield* flow.effect(label, { item, due });
  const { place } = yield* flow.receive(arrived, { timeout: TWO_CENTURIES });
  const second = yield* flow.effect(label, { item: place, due });
  yield* flow.call(note, { item, event: `delivered: ${packed}, ${first}, ${second}, ${price}` });
});

app.command('ship', (tx, { item, price, due }) => {
  tx.start(deliver, { item, due, price }, { id: item });
});

app.command('arrive', (tx, { item }) => {
  tx.send(item, arrived, { place: `door of ${item}` });
});
// Workflows end.

app.run();
