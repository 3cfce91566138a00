// Node.js has `Request` and `Response`, but no server that uses them.

const { http } = require('./builtins.js');
const { checkOptions } = require('./options.js');
const { BadRequest, answerTo } = require('./web.js');

/**
 * @typedef {import('node:http').IncomingMessage} Incoming
 * @typedef {import('node:http').ServerResponse} Outgoing
 */

/** Longer than a proxy usually keeps an idle connection, so that it never uses one that is being closed. */
const IDLE_MS = 125_000;

/** @param {(request: Request) => Response | Promise<Response>} handler @param {any} options */
async function listen(handler, options = {}) {
  checkOptions('listen', options, ['port', 'host']);
  const { port = Number(process.env.PORT || 8000), host = process.env.HOST || '127.0.0.1' } =
    options;
  const stopping = new AbortController();
  /** Each ends a stream of events, which would keep the process alive. @type {Set<() => void>} */
  const streams = new Set();

  const server = http.createServer({ keepAliveTimeout: IDLE_MS }, async (incoming, outgoing) => {
    const left = new AbortController();
    outgoing.on('close', () => left.abort());
    try {
      const respond = async () => handler(toRequest(incoming, left.signal));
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
  await new Promise((resolve, reject) => {
    server.once('error', reject).listen(port, host, () => resolve(undefined));
  });

  /** @returns {Promise<void>} */
  function close() {
    process.off('SIGTERM', close);
    stopping.abort();
    for (const end of streams) end();
    return new Promise((resolve) => server.close(() => resolve()));
  }
  process.on('SIGTERM', close);
  return { port: /** @type {import('node:net').AddressInfo} */ (server.address()).port, close };
}

/** @param {Incoming} incoming @param {AbortSignal} signal */
function toRequest(incoming, signal) {
  const { method = 'GET', url = '', headers } = incoming;
  const scheme = headers['x-forwarded-proto'] === 'https' ? 'https' : 'http';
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
  outgoing.writeHead(response.status, [...response.headers].flat());
  const reader = response.body?.getReader();
  const end = () => void reader?.cancel().catch(() => {});
  const isStream = response.headers.get('Content-Type')?.startsWith('text/event-stream');

  left.addEventListener('abort', end);
  if (isStream) streams.add(end);
  if (left.aborted || outgoing.req.method === 'HEAD' || (isStream && stopping.aborted)) end();
  try {
    for (let piece = await reader?.read(); piece && !piece.done; piece = await reader?.read()) {
      if (!outgoing.write(piece.value) && !left.aborted) await drained(outgoing);
    }
    outgoing.end();
  } finally {
    streams.delete(end);
  }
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
