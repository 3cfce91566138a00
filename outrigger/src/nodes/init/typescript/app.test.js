// `Sandbox` runs the program on empty tables, without a cluster.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Refused, Sandbox } from 'outrigger';
import { add, app, notes } from './app.ts';

test('added note is listed', (t) => {
  const sandbox = new Sandbox(app);
  t.after(() => sandbox.close());
  sandbox.call(add, { text: 'hello' });
  assert.deepEqual(sandbox.query(notes), [{ id: 1, text: 'hello' }]);
});

test('empty note is refused', (t) => {
  const sandbox = new Sandbox(app);
  t.after(() => sandbox.close());
  assert.throws(() => sandbox.call(add, { text: ' ' }), Refused);
});
