// `webHandler` and `listen`, with a sandbox, and with clients that follow a script.

const assert = require('node:assert/strict');
const { once } = require('node:events');
const fs = require('node:fs');
const http = require('node:http');
const net = require('node:net');
const { join } = require('node:path');
const { test } = require('node:test');
const { gzipSync } = require('node:zlib');
const outrigger = require('outrigger');
const { Project, until } = require('./project.js');

const { App, AppClient, Refused, Sandbox, listen, webHandler } = outrigger;
const { LIMITS } = require(require.resolve('outrigger').replace(/index.js$/, 'web.js'));

class SoldOut extends Refused {
  static forClients = ['status'];
  status = 409;
}

const migrations = { 1: 'CREATE TABLE tickets (id INTEGER PRIMARY KEY, user TEXT)' };
const app = new App('shop', { migrations, refusals: [SoldOut], edition: 2027 });
const args = (it) => it;
const buy = app.command('buy', { args }, (tx, { user, fails }) => {
  if (fails === 'sold out') throw new SoldOut('none is left');
  if (fails === 'missing') tx.one('SELECT 1 WHERE 0');
  if (fails) throw new Error('a secret of the server');
  return tx.one('INSERT INTO tickets (user) VALUES (?) RETURNING id, user', user);
});
const tickets = app.query('tickets', { args, trusted: ['user'] }, (db, { user, from = 0 }) =>
  db.all('SELECT id FROM tickets WHERE user = ? AND id >= ?', user, from),
);
app.command('refund', (tx) => tx.sql('DELETE FROM tickets'));

const count = app.query('count', { trusted: ['user'] }, (db, { user, above = 0 }) =>
  db.one('SELECT count(*) AS n FROM tickets WHERE user = ? AND id > ?', user, above),
);
const spend = app.command('spend', (tx, { cents }) => tx.one('SELECT ? > 0 AS passes', cents));

const options = {
  functions: [buy, tickets],
  trusted: { user: async (request) => request.headers.get('Cookie') },
};
const ANN = { Cookie: 'ann', 'Content-Type': 'application/json' };
const LIVE = { headers: { ...ANN, Accept: 'text/event-stream' } };

/** Returns a function that sends a request through a real port. */
async function serve(t, client, settings = options) {
  const server = await listen(webHandler(client, settings), { port: 0 });
  t.after(() => server.close());
  t.mock.method(console, 'error', () => {});
  const send = (path, request = {}) =>
    fetch(`http://127.0.0.1:${server.port}/api/${path}`, { headers: ANN, ...request });
  const post = (path, body = '{}', headers = {}) =>
    send(path, { method: 'POST', body, headers: { ...ANN, ...headers } });
  return { server, send, post };
}

function sandbox(t) {
  const it = new Sandbox(app);
  t.after(() => it.close());
  return it;
}

/** A client whose watch yields what the test pushes, or throws it. */
function watching() {
  const state = { pushed: [[1]], isOpen: false, wake() {} };
  async function* watch(_query, _args, { signal }) {
    state.isOpen = true;
    signal.addEventListener('abort', () => state.wake());
    try {
      for (;;) {
        signal.throwIfAborted();
        const next = state.pushed.shift();
        if (next instanceof Error) throw next;
        if (next) yield next;
        else await new Promise((wake) => (state.wake = wake));
      }
    } finally {
      state.isOpen = false;
    }
  }
  const push = (it) => {
    state.pushed.push(it);
    state.wake();
  };
  return { watch, push, state };
}

function reading(response) {
  const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
  let text = '';
  const upTo = async (wanted) => {
    while (!text.includes(wanted)) {
      const { value, done } = await reader.read();
      if (done) return `${text}(end)`;
      text += value;
    }
    return text;
  };
  return { upTo, cancel: () => reader.cancel() };
}

test('each visitor has its own rows and its own keys', async (t) => {
  const { send, post } = await serve(t, sandbox(t));
  const answers = [];
  for (const Cookie of ['ann', 'bob', 'ann'])
    answers.push(await (await post('call/buy', '', { Cookie, 'Idempotency-Key': 'k' })).json());
  const ann = { id: 1, user: 'ann' };
  assert.deepEqual(answers, [ann, { id: 2, user: 'bob' }, ann]);

  assert.deepEqual(await (await send('query/tickets')).json(), [{ id: 1 }]);
  assert.deepEqual(await (await send('query/tickets?args={"from":2}')).json(), []);
  assert.equal(await (await send('query/tickets', LIVE)).text(), 'data: [{"id":1}]\n\n');
});

test('handler that would let a browser choose a trusted argument is refused', () => {
  for (const trusted of [undefined, { userId: () => 1 }])
    assert.throws(
      () => webHandler({}, { functions: [tickets], trusted }),
      /trusts its argument user/,
    );
});

test('check that finds nothing admits nobody', async (t) => {
  const shop = sandbox(t);
  for (const found of [undefined, null, '', false, 0, 0n, Number.NaN, []]) {
    const { post } = await serve(t, shop, { ...options, trusted: { user: async () => found } });
    assert.equal((await post('call/buy')).status, 401, `${found}`);
  }
  assert.deepEqual(shop.sql('SELECT * FROM tickets'), []);
});

test('function without a validator gets only trusted arguments', async (t) => {
  assert.throws(() => webHandler({}, { functions: [spend] }), /spend .* give it a validator/);

  const { post } = await serve(t, sandbox(t), { ...options, functions: [count] });
  assert.deepEqual(await (await post('query/count')).json(), { n: 0 });
  const refused = await post('query/count', '{"above": "-1"}');
  assert.deepEqual([refused.status, /validator/.test(await refused.text())], [400, true]);
});

test('live query sends no value that has come after a logout', async (t) => {
  const [client, visitor] = [watching(), { name: 'ann' }];
  const { send } = await serve(t, client, { ...options, trusted: { user: () => visitor.name } });
  const stream = reading(await send('query/tickets', LIVE));
  await stream.upTo('data: [1]');
  visitor.name = null;
  client.push(['secret']);
  assert.match(await stream.upTo('secret'), /"status":401}\n\n\(end\)$/);
});

test('answer of another server is a failure, and its address stays hidden', async (t) => {
  const other = await listen(() => new Response('', { status: 404 }), { port: 0 });
  t.after(() => other.close());
  const { send, post } = await serve(t, new AppClient(`127.0.0.1:${other.port}`));
  for (const answer of [post('call/buy'), send('query/tickets'), send('query/tickets', LIVE)])
    assert.deepEqual(await (await answer).json(), {
      error: 'Failed',
      detail: 'the service has failed',
    });
});

test('bad request runs no function', async (t) => {
  const shop = sandbox(t);
  const { send, post, server } = await serve(t, shop);
  for (const [status, answer] of [
    [404, post('call/refund')],
    [404, post('call/tickets')],
    [404, post('query/outrigger.sql')],
    [404, post('call/constructor')],
    [405, send('call/buy')],
    [403, post('call/buy', '{"user": "bob"}')],
    [403, send('query/tickets?args={"user":"bob"}')],
    [400, send('query/tickets?user=bob')],
    [401, send('call/buy', { method: 'POST', headers: { 'Content-Type': 'application/json' } })],
    [403, post('call/buy', '{}', { Origin: 'http://other.test' })],
    [403, post('call/buy', '{}', { Origin: 'null' })],
    [403, post('call/buy', '{}', { 'Sec-Fetch-Site': 'same-site' })],
    [415, post('call/buy', '{}', { 'Content-Type': 'text/plain' })],
    [400, post('call/buy', '{')],
    [400, post('call/buy', '[]')],
    [400, post('call/buy', 'null')],
    [400, post('call/buy', '{"a": "\\ud800"}')],
    [400, post('call/buy', Buffer.from([0xff]))],
    [400, post('call/buy', `{"a": ${'['.repeat(100_000)}${']'.repeat(100_000)}}`)],
    [400, post('call/buy', '{}', { 'Idempotency-Key': 'k'.repeat(256) })],
    [413, post('call/buy', Buffer.alloc(100e6, ' '))],
  ]) {
    const { detail } = await (await answer).json();
    assert.equal((await answer).status, status, detail);
  }
  assert.deepEqual(shop.sql('SELECT * FROM tickets'), []);

  const own = { Origin: `http://127.0.0.1:${server.port}` };
  assert.equal((await post('call/buy', '\ufeff{}', own)).status, 200);
  const link = net.connect(server.port, '127.0.0.1');
  link.write('GET /x HTTP/1.1\r\nHost: a/query/tickets?\r\nCookie: ann\r\n\r\n');
  assert.match(`${await once(link, 'data')}`, /^HTTP\/1.1 400/);
  link.destroy();
});

test('error gets its status, and only a refusal its text', async (t) => {
  const { post } = await serve(t, sandbox(t));
  const answerTo = async (send) => [(await send).status, (await (await send).json()).detail];
  const buying = (fails) => answerTo(post('call/buy', JSON.stringify({ fails })));
  assert.deepEqual(await buying('sold out'), [409, 'none is left']);
  assert.equal((await buying('missing'))[0], 404);
  assert.deepEqual(await buying('bug'), [500, 'the service has failed']);

  const statuses = { CommandFailed: 500, QueryFailed: 500, Unavailable: 503, Unknown: 503 };
  for (const [name, status] of Object.entries({ ...statuses, Committed: 503, KeyReused: 422 })) {
    const call = () => Promise.reject(new outrigger[name]('10.0.0.1'));
    const [found, detail] = await answerTo((await serve(t, { call })).post('call/buy'));
    assert.deepEqual([found, detail.includes('10.0.0.1')], [status, status === 422]);
  }
});

test('live query ends with its browser, its visitor, its error and its server', async (t) => {
  const before = LIMITS.heartbeatMs;
  LIMITS.heartbeatMs = 20;
  t.after(() => Object.assign(LIMITS, { heartbeatMs: before }));

  for (const [end, last] of [
    [({ stream }) => stream.cancel(), /\(end\)$/],
    [({ visitor }) => Object.assign(visitor, { name: 'bob' }), /\n\n\(end\)$/],
    [({ visitor }) => Object.assign(visitor, { name: null }), /event: problem\n.*"status":401/],
    [({ client }) => client.push(new SoldOut('gone')), /"detail":"gone","status":409/],
    [({ server }) => server.close(), /\n\n\(end\)$/],
  ]) {
    const [client, visitor] = [watching(), { name: 'ann' }];
    const settings = { ...options, trusted: { user: () => visitor.name } };
    const { send, server } = await serve(t, client, settings);
    const stream = reading(await send('query/tickets', LIVE));
    assert.match(await stream.upTo(': heartbeat'), /^data: \[1\]\n\n/);
    client.push([2n ** 60n]);
    assert.match(await stream.upTo('976]'), /data: \[1152921504606846976\]/);

    await end({ stream, visitor, client, server });
    assert.match(await stream.upTo('never'), last);
    await until('the watch has ended', () => !client.state.isOpen);
  }
});

test('headers of a proxy count only from its address', async (t) => {
  process.env.FORWARDED_ALLOW_IPS = '127.0.0.4/31, 10.0.0.9';
  const show = ({ url, headers }) =>
    new Response(`${url} ${headers.get('X-Forwarded-For')} ${headers.get('X-Forwarded-Host')}`);
  const server = await listen(show, { port: 0 });
  t.after(() => server.close());
  process.env.FORWARDED_ALLOW_IPS = 'proxy';
  await assert.rejects(listen(show, { port: 0 }), /FORWARDED_ALLOW_IPS has proxy/);
  delete process.env.FORWARDED_ALLOW_IPS;

  const headers = {
    Host: 'shop',
    'X-Forwarded-For': '192.0.2.1, 192.0.2.7:4711, 10.0.0.9',
    'X-Forwarded-Proto': 'https',
    'X-Forwarded-Host': 'other',
  };
  for (const [localAddress, seen] of [
    ['127.0.0.5', 'https://shop/ 192.0.2.7 null'],
    ['127.0.0.6', 'http://shop/ 127.0.0.6 null'],
  ]) {
    const request = http.get({ host: '127.0.0.1', port: server.port, localAddress, headers });
    const [answer] = await once(request, 'response');
    assert.equal((await answer.toArray()).join(''), seen);
  }
});

test('server passes answers on as they are meant, and ends beside a silent connection', async (t) => {
  const packed = gzipSync('hello');
  const headers = { 'Content-Encoding': 'gzip', 'Content-Length': packed.length };
  const other = await listen(() => new Response(packed, { headers }), { port: 0 });
  t.after(() => other.close());

  const signals = [];
  const answer = ({ url, signal }) => {
    signals.push(signal);
    if (url.endsWith('/late')) return new Response(new ReadableStream());
    return fetch(`http://127.0.0.1:${other.port}/`);
  };
  const server = await listen(answer, { port: 0 });
  const silent = net.connect(server.port, '127.0.0.1');
  await once(silent, 'connect');

  assert.equal(await (await fetch(`http://127.0.0.1:${server.port}/`)).text(), 'hello');
  await (await fetch(`http://127.0.0.1:${server.port}/late`)).body.cancel();
  await until('the handler hears that its browser has left', () => signals[1].aborted);
  await Promise.all([server.close(), once(silent.resume(), 'close')]);
  assert.equal(signals[0].aborted, false);
});

test('client without endpoints takes the variables, and reads its token again', async (t) => {
  const project = new Project(t);
  project.write({ token: '\ufeffold\r\n' });
  const tokenFile = join(project.root, 'token');
  const seen = [];
  const node = http.createServer(({ headers: { authorization } }, response) => {
    seen.push(authorization);
    fs.writeFileSync(tokenFile, 'new');
    if (authorization !== 'Bearer old') return response.setHeader('Outrigger-Index', 7).end('[]');
    response.writeHead(401).end('{"outcome": "refused", "detail": "the token is invalid"}');
  });
  await once(node.listen(0, '127.0.0.1'), 'listening');
  t.after(() => node.close().closeAllConnections());

  const address = `127.0.0.1:${node.address().port}`;
  const variables = { OUTRIGGER_APP_ENDPOINTS: address, OUTRIGGER_APP_TOKEN_FILE: tokenFile };
  Object.assign(process.env, variables);
  const clients = [new AppClient(), new AppClient(address)];
  for (const name of Object.keys(variables)) delete process.env[name];

  for (const client of clients) assert.deepEqual(await client.query(tickets), []);
  assert.deepEqual(seen, ['Bearer old', 'Bearer new', undefined]);
  assert.throws(() => new AppClient(address, { caFile: tokenFile }), /has no certificate/);
});
