// `watch`, against servers that follow a script.

const assert = require('node:assert/strict');
const { getEventListeners, once } = require('node:events');
const { createServer } = require('node:http');
const { text: textOf } = require('node:stream/consumers');
const { test } = require('node:test');
const { AppClient, InvalidArguments, QueryFailed, Refused, Unavailable } = require('outrigger');
const { SoldOut, notes } = require('./notes.js');

const source = (name) => require(require.resolve('outrigger').replace(/index.js$/, name));
const [{ Events }, { LIMITS }] = [source('events.js'), source('watch.js')];

const HEAD = { 'Content-Type': 'text/event-stream; charset=utf-8' };
const value = (id, it) => `id: ${id}\ndata: ${JSON.stringify(it)}\n\n`;
const problem = (status, error) =>
  JSON.stringify({ status, error, outcome: 'refused', detail: 'the reason' });
const problemEvent = (...all) => `event: problem\ndata: ${problem(...all)}\n\n`;
const open = (text) => (response) => response.writeHead(200, HEAD).write(text);
const ended = (text) => (response) => response.writeHead(200, HEAD).end(text);
const plain = (status, text) => (response) => response.writeHead(status).end(text);
const next = async (values) => (await values.next()).value;

/** Each request gets the next answer, and the last answer is repeated. */
async function serve(t, ...answers) {
  const seen = [];
  const server = createServer(async (request, response) => {
    const { url, headers } = request;
    const left = once(response, 'close');
    seen.push({ url, headers, response, left, body: await textOf(request) });
    answers[Math.min(seen.length, answers.length) - 1](response);
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  t.after(() => server.close().closeAllConnections());
  return { seen, address: `127.0.0.1:${server.address().port}` };
}

function watch(nodes, options = {}, signal = undefined) {
  const endpoints = [nodes].flat().map((it) => it.address);
  return new AppClient(endpoints, options).watch(notes, { guest: 'ann' }, { signal });
}

function shorten(t, name, ms) {
  const before = LIMITS[name];
  LIMITS[name] = ms;
  t.after(() => Object.assign(LIMITS, { [name]: before }));
}

test('events are the same however their bytes are split', () => {
  const sent = Buffer.from(
    '\ufeffid: 7\r\ndata: [1,\r\ndata:"é😀\u2028"]\r\n\r\n: heartbeat\n\nevent: problem\rdata\r\rdata: a\n\ndata: cut',
  );
  for (const size of [1, 2, 3, 7, 1000]) {
    const [events, found] = [new Events(), []];
    for (let at = 0; at < sent.length; at += size)
      found.push(...events.feed(sent.subarray(at, at + size)));
    assert.deepEqual(found, [
      { id: '7', type: 'message', data: '[1,\n"é😀\u2028"]' },
      { id: '7', type: 'problem', data: '' },
      { id: '7', type: 'message', data: 'a' },
    ]);
  }
});

test('watch sends its arguments and token, and takes a large value and a bigint', async (t) => {
  const node = await serve(t, open(value(1, 'é'.repeat(1 << 20))));
  const values = watch(node, { token: 'secret' });
  assert.equal(await next(values), 'é'.repeat(1 << 20));
  const [{ url, headers, body, response }] = node.seen;
  response.write(
    ': heartbeat\n\nevent: of-a-later-release\ndata: x\n\nid: 2\ndata: 9007199254740993\n\n',
  );
  assert.equal(await next(values), 9007199254740993n);
  assert.deepEqual(
    [url.split('?')[0], body, headers.accept, headers.authorization, headers['last-event-id']],
    ['/v1/query/notes', '{"guest":"ann"}', 'text/event-stream', 'Bearer secret', undefined],
  );
});

test('next node gives neither an older, nor a repeated, nor a cut value', async (t) => {
  const answers = [
    ended(`${value(5, 'a')}id: 6\ndata: "cut"\n`),
    plain(503, problem(503)),
    (response) => response.destroy(),
    open(value(4, 'older')),
    open(problemEvent(504)),
    ended(value(6, 'a')),
    open(value(7, 'b')),
  ];
  const nodes = await Promise.all(answers.map((it) => serve(t, it)));
  const values = watch(nodes);
  assert.deepEqual([await next(values), await next(values)], ['a', 'b']);
  assert.deepEqual(
    nodes.map((it) => it.seen[0].headers['last-event-id']),
    [undefined, ...'555556'],
  );
});

test('watch leaves a silent node', async (t) => {
  shorten(t, 'silenceMs', 50);
  const values = watch([await serve(t, open(value(1, 'a'))), await serve(t, open(value(2, 'b')))]);
  assert.deepEqual([await next(values), await next(values)], ['a', 'b']);
});

test('slow loop gets the newest value', async (t) => {
  const node = await serve(t, open(value(1, 1)));
  const values = watch(node);
  assert.equal(await next(values), 1);
  node.seen[0].response.write(value(2, 2) + value(3, 3) + value(4, 4));
  assert.equal(await next(values), 4);
});

test('watch throws what a query throws', async (t) => {
  for (const [answer, kind] of [
    [open(problemEvent(422, 'SoldOut')), SoldOut],
    [open(problemEvent(422, 'QueryFailed') + value(3, 'b')), QueryFailed],
    [plain(422, problem(422, 'InvalidArguments')), InvalidArguments],
    [plain(404, problem(404, 'UnknownName')), Refused],
    [plain(401, problem(401)), Refused],
  ]) {
    const values = watch(await serve(t, ended(value(1, 'a')), answer));
    assert.equal(await next(values), 'a');
    await assert.rejects(
      next(values),
      (it) => it.constructor === kind && it.message === 'the reason',
    );
  }
});

test('endpoint without a stream is passed over, and named if no other is left', async (t) => {
  const proxy = await serve(t, (response) => response.setHeader('Outrigger-Index', 7).end('"a"'));
  assert.equal(await next(watch([proxy, await serve(t, open(value(1, 'b')))])), 'b');
  await assert.rejects(next(watch(proxy)), { name: 'Refused', message: /header Accept/ });
  await assert.rejects(next(watch(await serve(t, plain(404, '<html>')))), {
    name: 'Refused',
    message: /status 404/,
  });
});

test('neither a page nor the events of a proxy are values', async (t) => {
  const node = await serve(t, plain(200, '"page"'), open('data: "event"\n\n'), open(value(1, 'a')));
  assert.equal(await next(watch(node)), 'a');
});

test('watch without a first value gives up as a query does', async (t) => {
  shorten(t, 'silenceMs', 50);
  for (const answer of [() => {}, open(': heartbeat\n\n'), plain(503, problem(503))])
    await assert.rejects(next(watch(await serve(t, answer), { timeoutMs: 200 })), Unavailable);
});

test('failover may outlast the timeout, but not its own limit', async (t) => {
  // The pauses after these answers add up to more than the timeout.
  const outage = [
    plain(404, '<html>'),
    plain(200, '"old"'),
    ...Array(6).fill(plain(503, problem(503))),
  ];
  const node = await serve(
    t,
    ended(value(1, 'a')),
    ...outage,
    ended(value(2, 'b')),
    open(value(1, 'a')),
  );
  const values = watch(node, { timeoutMs: 2000 });
  assert.deepEqual([await next(values), await next(values)], ['a', 'b']);
  shorten(t, 'failoverMs', 0);
  await assert.rejects(next(values), Unavailable);
});

test('break closes the connection, and leaves no listener at the signal', async (t) => {
  const [node, { signal }] = [await serve(t, open(value(1, 'a'))), new AbortController()];
  for await (const it of watch(node, {}, signal)) if (it === 'a') break;
  await node.seen[0].left;
  assert.deepEqual(getEventListeners(signal, 'abort'), []);
});

test('signal ends a watch that waits for a value, for a node, or has not begun', async (t) => {
  const reason = new Error('enough');
  for (const answer of [open, ended]) {
    const [node, stop] = [await serve(t, answer(value(1, 'a'))), new AbortController()];
    const values = watch(node, {}, stop.signal);
    assert.equal(await next(values), 'a');
    const waiting = assert.rejects(next(values), reason);
    if (answer === ended) await node.seen[0].left;
    stop.abort(reason);
    await Promise.all([waiting, node.seen[0].left]);
    await assert.rejects(next(watch(node, {}, stop.signal)), reason);
  }
});

test('more watches than a client has connections for requests do not wait for each other', async (t) => {
  const client = new AppClient((await serve(t, open(value(1, 'a')))).address);
  const values = await Promise.all(Array.from({ length: 200 }, () => next(client.watch(notes))));
  assert.deepEqual(values, Array(200).fill('a'));
});
