// A program with tables. The nodes keep the tables, and make each command and query an HTTP route.

import { App, isMain, Refused } from 'outrigger';

export const app = new App('my-app', { migrations: 'migrations' });

type Note = { id: number; text: string };

// Types are gone at run time, so this function checks what clients send. A schema of Zod works, too.
function checkNote({ text }: { text: string }) {
  if (typeof text === 'string') return { text };
  throw new Error('give a string as text');
}

// A command is one transaction, so a refusal or an exception undoes its writes.
export const add = app.command('add', { args: checkNote }, (tx, { text }) => {
  if (!text.trim()) throw new Refused('a note needs a text');
  return tx.one<Note>('INSERT INTO notes (text) VALUES (?) RETURNING id, text', text);
});

export const notes = app.query('notes', (db) =>
  db.all<Note>('SELECT id, text FROM notes ORDER BY id'),
);

if (isMain(import.meta)) app.run(); // Tests and clients only import this file.
