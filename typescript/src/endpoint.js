// One attempt at one address, and what it tells about the command; see docs/reference/http.md.

const { http, https } = require('./builtins.js');
const { objectIn } = require('./errors.js');

/** The address of a pod that has gone does not even refuse a connection. */
const CONNECT_MS = 2000;
/** And all statuses from 500. Nodes of 0.1.22 send 202 for 504. */
const TRY_AGAIN = [202, 408, 421, 429];
/** Other statuses of a proxy, such as 404, can be its error page for a node that has failed. */
const NOT_FORWARDED = [401, 407, 413, 429];
/** As `URL` writes them. Any other name can lead to another machine tomorrow, so it is not looked up. */
const LOOPBACK = /^(localhost|127(\.\d+){3}|\[::1\])$/;

/**
 * @typedef {object} Reply
 * @property {'applied' | 'refused' | 'committed' | 'unknown'} outcome of this attempt alone
 * @property {string} text the result, or what has gone wrong
 * @property {number} [status] only if a node has answered
 * @property {string} [code] ends the `type` of the node's problem document
 * @property {string} [kind] of a refusal, only from the route of a function
 * @property {Record<string, unknown>} [attributes] of that refusal
 * @property {boolean} [isFinal] another attempt would get the same
 * @property {boolean} [isRejected] the same, but only at this endpoint
 * @typedef {{ method?: string, route: string, body?: string, headers?: Record<string, string> }} Request
 * @typedef {object} Stream takes an answer with server-sent events
 * @property {(bytes: Uint8Array) => Reply | undefined} read ends the attempt with a reply or an exception
 * @property {AbortSignal} signal ends the attempt
 * @property {number} silenceMs takes the place of the attempt's limit, as soon as the events begin
 */

class Endpoint {
  #url;
  #credentials;
  #mayBeProxy;
  #agents;
  /** A watch keeps its connection, so it must not count for the limit of the other agents. */
  #streamAgent;

  /** @param {string} text @param {import('./credentials.js').Credentials} credentials */
  constructor(text, credentials) {
    const { tls } = credentials;
    this.#credentials = credentials;
    this.#mayBeProxy = text.includes('://');
    this.#url = parseUrl(this.#mayBeProxy ? text : `${schemeOf(text, credentials)}://${text}`);
    const isSecure = this.#url.protocol === 'https:';
    if (credentials.hasTls && !isSecure)
      throw new TypeError(`${this.#url.origin} does not use ca and cert: write https://`);
    // Unlike the global agents, these never use a proxy of the environment.
    const Agent = isSecure ? https.Agent : http.Agent;
    const options = { ...tls, maxSockets: 128, timeout: 20_000 };
    this.#agents = { kept: new Agent({ ...options, keepAlive: true }), fresh: new Agent(options) };
    this.#streamAgent = new Agent(tls);
  }

  /**
   * @param {Request} request
   * @param {number} limitMs
   * @param {boolean} isRetry then it connects anew: behind one address, that can reach another node
   * @param {Stream} [stream]
   * @returns {Promise<Reply>}
   */
  send({ method = 'POST', route, body = '', headers }, limitMs, isRetry, stream) {
    const url = new URL(this.#url.href);
    url.pathname = `${url.pathname.replace(/\/+$/, '')}/v1/${route}`;
    // The node stops a little earlier, so that its answer still arrives.
    url.search = `timeout_ms=${Math.ceil(limitMs * 0.9)}`;
    const agent = isRetry ? this.#agents.fresh : this.#agents.kept;
    const request = (url.protocol === 'https:' ? https : http).request(url, {
      method,
      headers: { ...this.#credentials.headers(), ...headers },
      agent: stream ? this.#streamAgent : agent,
      signal: stream?.signal,
    });
    /** @type {any[]} */
    const timers = [];
    /** @type {Promise<Reply>} */
    const reply = new Promise((resolve) => {
      let isConnected = false;
      let isInHandshake = false;
      /** @param {{ message: string, code?: string }} error */
      const fail = ({ message, code }) => {
        const isRejected =
          !isConnected && Boolean(/** @type {any} */ (request.socket)?.authorizationError);
        let advice = '';
        if (isRejected) advice = '; check the option ca, and the names in the certificate';
        else if (isInHandshake)
          advice = `. The TLS handshake has failed: give the node a certificate with --http-certificate. In a network that you trust, write http://${url.host}, which sends a token as plain text`;
        const text = `no answer from ${url.origin}: ${message.trim() || code}${advice}`;
        resolve({ outcome: isConnected ? 'unknown' : 'refused', text, isRejected });
        request.destroy();
      };
      timers.push(setTimeout(fail, limitMs, { message: `timeout after ${limitMs} ms` }));
      request.on('error', fail).on('socket', (socket) => {
        isConnected = !socket.connecting;
        if (isConnected) return;
        socket.once('connect', () => (isInHandshake = true));
        socket.once(url.protocol === 'https:' ? 'secureConnect' : 'connect', () => {
          isConnected = true;
          isInHandshake = false;
        });
        if (!isRetry)
          timers.push(
            setTimeout(() => isConnected || fail({ message: 'no connection' }), CONNECT_MS),
          );
      });
      request.on('response', (response) => {
        const status = response.statusCode ?? 0;
        // The next request must not come to this node again, only because it has a connection.
        if (status >= 500) request.shouldKeepAlive = false;
        response.on('error', fail);
        const type = status === 200 && response.headers['content-type']?.split(';')[0].trim();
        if (stream && type === 'text/event-stream') {
          timers.forEach(clearTimeout);
          /** @type {any} */
          const silence = setTimeout(fail, stream.silenceMs, { message: 'no heartbeat' });
          timers.push(silence);
          response.on('end', () => fail({ message: 'the stream has ended' }));
          response.on('data', (bytes) => {
            if (request.destroyed) return;
            silence.refresh();
            try {
              const end = stream.read(bytes);
              if (end) {
                resolve(end);
                request.destroy();
              }
            } catch (error) {
              fail(/** @type {Error} */ (error));
            }
          });
          return;
        }
        /** @type {Buffer[]} */
        const chunks = [];
        response.on('data', (chunk) => chunks.push(chunk));
        response.on('end', () => {
          const hasIndex = 'outrigger-index' in response.headers;
          const reply = this.judge(route, status, Buffer.concat(chunks).toString(), hasIndex);
          const text = `${url.origin} has answered without a stream: let your proxy pass on the header Accept`;
          const lacksStream = stream && reply.outcome === 'applied';
          resolve(lacksStream ? { outcome: 'refused', text, isRejected: true } : reply);
        });
      });
      request.end(body);
    });
    return reply.finally(() => timers.forEach(clearTimeout));
  }

  /**
   * A proxy's own page can have any status. So a result needs the header Outrigger-Index. A new
   * session has no index, and the caller knows it by its body.
   * @param {string} route @param {number} status @param {string} text @returns {Reply}
   */
  judge(route, status, text, hasIndex = false) {
    const isFinal = status < 500 && !TRY_AGAIN.includes(status);
    const isResult = route === 'sessions' ? status === 201 : status === 200 && hasIndex;
    if (isResult && isJson(text)) return { status, isFinal, outcome: 'applied', text };
    // From a node of 0.1.22.
    if (status === 204 && hasIndex)
      return { status, isFinal, outcome: 'committed', text: 'the result is no longer kept' };
    const { type, outcome, detail, index, error: kind, attributes } = objectIn(text);
    // A result can look like a problem.
    if (status !== 200 && ['refused', 'committed', 'unknown'].includes(outcome)) {
      if (status === 401 && this.#credentials.isRenewed) return { status, outcome, text: detail };
      if (status === 424 && index) return { status, isFinal, outcome: 'committed', text: detail };
      // With these, `unknown` only means an earlier attempt. But a proxy can have made one.
      const isRefused = [408, 421, 503].includes(status) && !this.#mayBeProxy;
      const known = isRefused ? 'refused' : outcome;
      const code = `${type}`.replace('urn:outrigger:problem:', '');
      return { status, isFinal, outcome: known, text: detail, code, kind, attributes };
    }
    if (status < 300 && !isResult) {
      const cause = 'not from Outrigger, or a proxy has removed the header Outrigger-Index';
      return { outcome: 'unknown', text: `${this.#url.origin}: status ${status}, ${cause}` };
    }
    const isRefused = route === 'submit' ? NOT_FORWARDED.includes(status) : isFinal;
    return {
      isRejected: isFinal && isRefused,
      outcome: isRefused ? 'refused' : 'unknown',
      text: `${this.#url.origin} has answered with status ${status}, but not as a program with tables does`,
    };
  }

  close() {
    for (const agent of Object.values(this.#agents)) agent.destroy();
  }
}

/**
 * Chooses for `host:port`. A secret goes over a network in plain text only if the address says so.
 * @param {string} text @param {import('./credentials.js').Credentials} credentials
 */
function schemeOf(text, credentials) {
  const { hostname, username } = parseUrl(`http://${text}`);
  const hasSecret = credentials.hasToken || username !== '';
  return credentials.hasTls || (hasSecret && !LOOPBACK.test(hostname)) ? 'https' : 'http';
}

/** @param {string} text */
function parseUrl(text) {
  try {
    const url = new URL(text);
    if (/^https?:$/.test(url.protocol) && !url.search && !url.hash && !url.pathname.includes('@'))
      return url;
  } catch {
    // This error would show a password.
  }
  throw new TypeError(
    `invalid endpoint "${text.split('@').pop()}": use host:port, or a URL with http or https`,
  );
}

/** @param {string} text */
function isJson(text) {
  try {
    JSON.parse(text);
    return true;
  } catch {
    return false;
  }
}

module.exports = { Endpoint };
