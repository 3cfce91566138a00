// The client, against a server that gives the answers of a script.

const assert = require('node:assert/strict');
const dns = require('node:dns');
const { once } = require('node:events');
const { createServer } = require('node:http');
const { test } = require('node:test');
const { AppClient } = require('outrigger');
const { SoldOut, note, notes } = require('./notes.js');

const refused = (code, detail) => ({
  type: `urn:outrigger:problem:${code}`,
  outcome: 'refused',
  detail,
});
const stored = (detail) => [422, refused('refused-by-machine', detail)];

const INDEX = { 'Outrigger-Index': 7 };

const ANSWERS = {
  ok: [200, 7, INDEX],
  no_leader: [503, { outcome: 'unknown', detail: 'no leader' }],
  late: [504, { outcome: 'unknown', detail: 'not in time' }],
  slow: [504, { outcome: 'committed', detail: 'not applied yet' }],
  not_kept: [409, { outcome: 'committed', detail: 'no longer kept' }],
  slow_at_0_1_22: [202, { outcome: 'committed', detail: 'not applied yet' }],
  not_kept_at_0_1_22: [204, {}, INDEX],
  expired: [410, { outcome: 'unknown', detail: 'the session has expired' }],
  denied: [401, { outcome: 'refused', detail: 'no token' }],
  sold_out: stored('{"error": "SoldOut", "detail": "no tea"}'),
  failed: stored('not applied: the program raised an exception'),
  paused: stored('paused: ann has paused note'),
  no_room: stored('no room for writes: the writes of entry 7 do not fit'),
  replaced: [409, refused('replaced', 'any text')],
  reused: [409, refused('sequence-reused', 'replaced: any text')],
  proxy_error: [502, 'Bad Gateway'],
};

/** No machine is so slow that an attempt runs into its limit. */
const TIMEOUT_MS = 600_000;

/** Lets the time of a request end after a few attempts, however long they take. */
function hurry(t) {
  let now = 0;
  t.mock.method(performance, 'now', () => {
    now += TIMEOUT_MS / 6;
    return now;
  });
}

/** The last answer is repeated. `seen` gets the requests, except those for sessions. */
async function serve(t, script, scheme = '') {
  const [seen, closed] = [[], []];
  let sessions = 0;
  const server = createServer(({ method, url, headers, socket }, response) => {
    if (method === 'DELETE') {
      closed.push(url.match(/sessions\/(\w+)/)[1]);
      return response.writeHead(204).end();
    }
    if (url.startsWith('/v1/sessions')) {
      return response
        .writeHead(201)
        .end(JSON.stringify({ session: `s${++sessions}`, ttl_ms: 3_600_000 }));
    }
    const step = script[Math.min(seen.length, script.length - 1)];
    seen.push({
      id: `${headers['outrigger-session']}/${headers['outrigger-sequence']}`,
      socket,
      headers,
    });
    if (step === 'reset') socket.destroy();
    else if (typeof step === 'function') step(response);
    else
      response.writeHead(ANSWERS[step][0], ANSWERS[step][2]).end(JSON.stringify(ANSWERS[step][1]));
  });
  server.keepAliveTimeout = 0;
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const client = new AppClient(`${scheme}127.0.0.1:${server.address().port}`, {
    timeoutMs: TIMEOUT_MS,
  });
  t.after(() => client.close().then(() => server.close()));
  return { client, seen, closed, server, call: () => client.call(note, { text: 'a' }) };
}

test('each retry has the same sequence number, and a new connection', async (t) => {
  const { call, seen } = await serve(t, [
    'no_leader',
    'reset',
    'proxy_error',
    'late',
    'slow',
    'ok',
  ]);
  assert.deepEqual([await call(), await call()], [7, 7]);
  assert.deepEqual(
    seen.map((it) => it.id),
    [...Array(6).fill('s1/1'), 's1/2'],
  );
  assert.equal(new Set(seen.map((it) => it.socket)).size, 7);
});

test('command that finds its session expired gets a new one', async (t) => {
  const { call, seen } = await serve(t, ['expired', 'ok']);
  assert.equal(await call(), 7);
  assert.deepEqual(
    seen.map((it) => it.id),
    ['s1/1', 's2/1'],
  );
});

test('error holds for all attempts', async (t) => {
  hurry(t);
  const cases = [
    [['no_leader'], 'Unavailable'],
    [['no_leader'], 'Unknown', 'http://'],
    [['reset', 'no_leader'], 'Unknown'],
    [['reset', 'expired'], 'Unknown'],
    [['reset', 'denied'], 'Unknown'],
    [['proxy_error'], 'Unknown'],
    [['denied'], 'Refused'],
    [['failed'], 'CommandFailed'],
    [['paused'], 'Unavailable'],
    [['no_room'], 'Unavailable'],
    [['replaced'], 'Unavailable'],
    [['reused'], 'Refused'],
    [['slow', 'reset'], 'Committed'],
    [['reset', 'not_kept'], 'Committed'],
    [['slow_at_0_1_22', 'reset'], 'Committed'],
    [['not_kept_at_0_1_22', 'ok'], 'Committed'],
  ];
  for (const [script, name, scheme] of cases) {
    const { call } = await serve(t, script, scheme);
    await assert.rejects(call(), { name }, `${script}`);
  }
});

test('page of a proxy is no result', async (t) => {
  const pages = [
    [200, '<html>Log in'],
    [200, ''],
    [200, '{}'],
    [201, '{}'],
    [204, ''],
    [200, '{"outcome": "refused"}'],
  ];
  for (const [status, text] of pages) {
    const page = (response) => response.writeHead(status).end(text);
    const { client, call } = await serve(t, [page, 'ok', page, 'ok', page, 'denied']);
    assert.deepEqual([await call(), await client.query(notes)], [7, 7]);
    // The proxy may have passed the first attempt on.
    await assert.rejects(call(), { name: 'Unknown' });
  }
});

test('token reaches another machine in plain text only if the address says so', async (t) => {
  const { seen, server } = await serve(t, ['ok']);
  const { port } = server.address();
  t.mock.method(dns, 'lookup', (_name, { all }, done) =>
    all ? done(null, [{ address: '127.0.0.1', family: 4 }]) : done(null, '127.0.0.1', 4),
  );
  async function ask(host, token) {
    const client = new AppClient(`${host}:${port}`, { token, timeoutMs: TIMEOUT_MS });
    return client.query(notes).finally(() => client.close());
  }

  hurry(t);
  const advice = { name: 'Unavailable', message: /handshake has failed.* write http:/s };
  await assert.rejects(ask('node.test', 'secret'), advice);
  await assert.rejects(ask('127.0.0.1.test', 'secret'), advice);
  await assert.rejects(ask('ann:secret@node.test'), advice);
  const watcher = new AppClient(`node.test:${port}`, { token: 'secret', timeoutMs: TIMEOUT_MS });
  await assert.rejects(watcher.watch(notes).next(), advice);
  assert.equal(seen.length, 0);

  for (const host of ['http://node.test', 'localhost', '127.0.0.1']) await ask(host, 'secret');
  await ask('node.test');
  assert.deepEqual(
    seen.map((it) => it.headers.authorization),
    [...Array(3).fill('Bearer secret'), undefined],
  );
});

test('refusal has the class of the program, also after an attempt without an answer', async (t) => {
  const { call } = await serve(t, ['reset', 'sold_out']);
  await assert.rejects(call(), (it) => it instanceof SoldOut && it.message === 'no tea');
});

test('query without an answer, and a command without a connection, are unavailable', async (t) => {
  hurry(t);
  const { client, call, server } = await serve(t, ['reset']);
  await assert.rejects(client.query(notes), { name: 'Unavailable' });
  server.close();
  await assert.rejects(call(), { name: 'Unavailable', message: /ECONNREFUSED/ });
});

test('more commands than the window of a session wait for their turn', async (t) => {
  const { call, seen } = await serve(t, ['ok']);
  await Promise.all(Array.from({ length: 1100 }, call));
  assert.equal(new Set(seen.map((it) => it.id)).size, 1100);
});

test('close leaves the session to a command that has begun meanwhile', async (t) => {
  let second;
  const { client, call, closed } = await serve(t, [
    (response) => {
      second = call();
      response.writeHead(200, INDEX).end('1');
    },
    'reset',
    (response) => response.writeHead(200, INDEX).end(JSON.stringify(closed)),
  ]);
  await Promise.all([call(), client.close()]);
  assert.deepEqual([await second, closed], [[], ['s1']]);
});

test('bad options are named, and a password is not', () => {
  const ca = '-----BEGIN CERTIFICATE-----';
  assert.throws(() => new AppClient(' , '), /at least one endpoint/);
  assert.throws(() => new AppClient('ftp://ann:secret@host'), /invalid endpoint "host":/);
  assert.throws(() => new AppClient('host:1', { ca: 'ca.pem' }), /not its path/);
  assert.throws(() => new AppClient('http://host:1', { ca }), /write https:/);
  assert.throws(() => new AppClient('host:1', { timeout: 1 }), /has no option timeout;/);
  assert.throws(() => new AppClient('host:1', { token: '' }), /token must be/);
});
