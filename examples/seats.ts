import { App, Refused } from 'outrigger';

const app = new App('seats', {
  migrations: { 1: 'CREATE TABLE seats (seat INTEGER PRIMARY KEY, guest TEXT) STRICT' },
});

// Types are gone at run time, so this checks what clients send. A schema of Zod works, too.
function booking({ seat, guest }: { seat: number; guest: string }) {
  if (Number.isSafeInteger(seat) && typeof guest === 'string') return { seat, guest };
  throw new Error('give a whole number as seat, and a text as guest');
}

app.command('book', { args: booking }, (tx, { seat, guest }) => {
  if (tx.first('SELECT 1 FROM seats WHERE seat = ?', seat)) throw new Refused('this seat is taken');
  tx.sql('INSERT INTO seats VALUES (?, ?)', seat, guest);
  return `seat ${seat} is yours`;
});

app.query('guests', (db) =>
  db.all<{ guest: string }>('SELECT guest FROM seats ORDER BY seat').map((row) => row.guest),
);

app.run();
