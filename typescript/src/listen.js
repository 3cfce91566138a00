// Node.js has `Request` and `Response`, but no server that uses them.

const { http } = require('./builtins.js');
const { checkOptions } = require('./options.js');
const { readProxies, trueHeaders } = require('./proxies.js');
const { BadRequest, answerTo } = require('./web.js');

/**
 * @typedef {import('node:http').IncomingMessage} Incoming
 * @typedef {import('node:http').ServerResponse} Outgoing
 */

/** Load balancers keep an idle connection for up to ten minutes, and must never use one that is being closed. */
const IDLE_MS = 620_000;
/** At the end, a connection has this time to bring its request. */
const LAST_REQUEST_MS = 1000;
/** These describe one connection, and `fetch` leaves them in an answer. */
const OF_CONNECTION = ['connection', 'keep-alive', 'transfer-encoding'];

/** @param {(request: Request) => Response | Promise<Response>} handler @param {any} options */
async function listen(handler, options = {}) {
  checkOptions('listen', options, ['port', 'host']);
  const { port = Number(process.env.PORT || 8000), host = process.env.HOST || '127.0.0.1' } =
    options;
  const isProxy = readProxies();
  const stopping = new AbortController();
  /** Node.js would wait for their first requests for ever. @type {Set<import('node:net').Socket>} */
  const silent = new Set();
  /** Each ends a stream of events, which would keep the process alive. @type {Set<() => void>} */
  const streams = new Set();

  const server = http.createServer({ keepAliveTimeout: IDLE_MS }, async (incoming, outgoing) => {
    const left = new AbortController();
    silent.delete(incoming.socket);
    outgoing.on('close', () => outgoing.writableFinished || left.abort());
    try {
      const respond = async () => handler(toRequest(incoming, isProxy, left.signal));
      const response = await respond().catch(answerTo);
      if (stopping.signal.aborted) outgoing.shouldKeepAlive = false;
      await send(response, outgoing, left.signal, streams, stopping.signal);
    } catch (error) {
      console.error(error);
      outgoing.destroy();
    }
    // A browser that is still sending its body would not read the answer.
    incoming.resume();
    if (stopping.signal.aborted) incoming.socket.end();
  });
  server.on('connection', (socket) => {
    silent.add(socket.on('close', () => silent.delete(socket)));
  });
  await new Promise((resolve, reject) => {
    server.once('error', reject).listen(port, host, () => resolve(undefined));
  });

  /** @returns {Promise<void>} */
  function close() {
    process.off('SIGTERM', close);
    stopping.abort();
    for (const end of streams) end();
    setTimeout(() => {
      for (const socket of silent) socket.destroy();
    }, LAST_REQUEST_MS).unref();
    return new Promise((resolve) => server.close(() => resolve()));
  }
  process.on('SIGTERM', close);
  return { port: /** @type {import('node:net').AddressInfo} */ (server.address()).port, close };
}

/** @param {Incoming} incoming @param {(address: string) => boolean} isProxy @param {AbortSignal} signal */
function toRequest(incoming, isProxy, signal) {
  const { method = 'GET', url = '' } = incoming;
  const headers = trueHeaders(incoming, isProxy);
  const scheme = headers['x-forwarded-proto'];
  const host = headers.host ?? 'localhost';
  const pairs = Object.entries(headers).flatMap(([name, value = []]) =>
    [value].flat().map((text) => [name, text]),
  );

  // A handler that stops reading must not end the connection.
  const body = ['GET', 'HEAD'].includes(method)
    ? null
    : /** @type {any} */ (incoming).iterator({ destroyOnReturn: false });
  try {
    // Otherwise a header could choose the path.
    if (!url.startsWith('/') || /[/?#@\\]/.test(host)) throw new TypeError('invalid URL');
    const request = /** @type {any} */ ({ method, headers: pairs, body, signal, duplex: 'half' });
    return new Request(`${scheme}://${host}${url}`, request);
  } catch {
    throw new BadRequest(400, 'the method, the path or the header Host is invalid');
  }
}

/**
 * @param {Response} response @param {Outgoing} outgoing
 * @param {AbortSignal} left the browser has gone
 * @param {Set<() => void>} streams @param {AbortSignal} stopping
 */
async function send(response, outgoing, left, streams, stopping) {
  outgoing.writeHead(response.status, headersOf(response).flat());
  const reader = response.body?.getReader();
  const end = () => void reader?.cancel().catch(() => {});
  const isStream = response.headers.get('Content-Type')?.startsWith('text/event-stream');

  left.addEventListener('abort', end);
  if (isStream) streams.add(end);
  if (left.aborted || outgoing.req.method === 'HEAD' || (isStream && stopping.aborted)) end();
  // A head goes with the first piece, unless that takes its time.
  const flush = setImmediate(() => outgoing.flushHeaders());
  try {
    for (let piece = await reader?.read(); piece && !piece.done; piece = await reader?.read()) {
      if (!outgoing.write(piece.value) && !left.aborted) await drained(outgoing);
    }
    outgoing.end();
  } finally {
    clearImmediate(flush);
    streams.delete(end);
  }
}

/** A handler can return what `fetch` has got. That has decoded the body, but has kept its headers. @param {Response} response */
function headersOf({ headers, type }) {
  if (type === 'default') return [...headers];
  const isDecoded = /gzip|deflate|br|zstd/i.test(headers.get('Content-Encoding') ?? '');
  const untrue = [...OF_CONNECTION, ...(isDecoded ? ['content-encoding', 'content-length'] : [])];
  return [...headers].filter(([name]) => !untrue.includes(name));
}

/** @param {Outgoing} outgoing @returns {Promise<void>} */
function drained(outgoing) {
  return new Promise((resolve) => {
    const done = () => {
      outgoing.off('drain', done).off('close', done);
      resolve();
    };
    outgoing.on('drain', done).on('close', done);
  });
}

module.exports = { listen };
