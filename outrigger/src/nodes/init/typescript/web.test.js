// The handlers of the web server run against a `Sandbox`, without a cluster and without a port.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Sandbox } from 'outrigger';
import { app, notes } from './app.ts';
import { site } from './web.ts';

function post(text) {
  return new Request('http://localhost/api/call/add', {
    method: 'POST',
    headers: { 'Content-Type': 'application/json', 'Idempotency-Key': 'key 1' },
    body: JSON.stringify({ text }),
  });
}

test('form that is sent twice adds one note', async (t) => {
  const sandbox = new Sandbox(app);
  t.after(() => sandbox.close());
  const handle = site(sandbox);
  await handle(post('hello'));
  assert.deepEqual(await (await handle(post('hello'))).json(), { id: 1, text: 'hello' });
  assert.equal(sandbox.query(notes).length, 1);
});

test('empty note gets the status 422', async (t) => {
  const sandbox = new Sandbox(app);
  t.after(() => sandbox.close());
  assert.equal((await site(sandbox)(post(' '))).status, 422);
});
