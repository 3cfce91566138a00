// Follows a live query from node to node; see docs/write/live.md.

const { setTimeout: sleep } = require('./builtins.js').timers;
const { Unavailable, objectIn, refusalOfKind, refusedByCluster } = require('./errors.js');
const { Events } = require('./events.js');
const { parse } = require('./json.js');

/**
 * @typedef {import('./endpoint.js').Endpoint} Endpoint
 * @typedef {import('./endpoint.js').Reply} Reply
 * @typedef {{ endpoints: Endpoint[], turn: number, timeoutMs: number }} Client
 */

const LIMITS = {
  /** A node sends a heartbeat every 5 seconds. */
  silenceMs: 15_000,
  /** A watch that has had a value looks for a node this long, however short its timeout is. */
  failoverMs: 30_000,
};

class Watch {
  #client;
  #query;
  #body;
  /** Of the newest value. @type {bigint | undefined} */
  #index;
  /** @type {string | undefined} */
  #newest;
  /** @type {string | undefined} */
  #taken;
  /** For the next value, while no connection has brought one. @type {number | undefined} */
  #deadline;
  #failures = 0;
  /** Why an endpoint cannot serve any watch. @type {Map<Endpoint, string>} */
  #rejections = new Map();
  #wake = () => {};

  /** @param {Client} client @param {import('./handle.js').Handle} query @param {string} body */
  constructor(client, query, body) {
    this.#client = client;
    this.#query = query;
    this.#body = body;
  }

  /** @param {AbortSignal} [signal] */
  async *values(signal) {
    const { endpoints, timeoutMs } = this.#client;
    this.#deadline = performance.now() + timeoutMs;
    for (let { turn } = this.#client; ; turn++) {
      const endpoint = endpoints[turn % endpoints.length];
      const reply = yield* this.#follow(endpoint, signal);
      const pauseMs = this.#pauseAfter(endpoint, reply);
      await sleep(pauseMs, undefined, { signal }).catch(() => signal?.throwIfAborted());
    }
  }

  /**
   * Yields the values of one connection, and returns why it has ended. The connection is read also
   * while the caller works, so a slow caller gets the newest value, and does not fall behind.
   * @param {Endpoint} endpoint @param {AbortSignal} [signal]
   * @returns {AsyncGenerator<unknown, Reply>}
   */
  async *#follow(endpoint, signal) {
    signal?.throwIfAborted();
    const connection = new AbortController();
    const close = () => connection.abort();
    signal?.addEventListener('abort', close);
    /** @type {Reply | undefined} */
    let end;
    const ending = this.#connect(endpoint, connection.signal).then((reply) => {
      end = reply;
      this.#wake();
    });
    try {
      for (;;) {
        signal?.throwIfAborted();
        if (this.#newest !== undefined && this.#newest !== this.#taken) {
          this.#taken = this.#newest;
          yield parse(this.#taken);
        } else if (end) return end;
        else await new Promise((wake) => (this.#wake = () => wake(undefined)));
      }
    } finally {
      signal?.removeEventListener('abort', close);
      close();
      await ending;
    }
  }

  /** @param {Endpoint} endpoint @param {AbortSignal} signal */
  async #connect(endpoint, signal) {
    /** @type {Record<string, string>} */
    const headers = { Accept: 'text/event-stream' };
    if (this.#index !== undefined) headers['Last-Event-ID'] = `${this.#index}`;
    const events = new Events();
    /** @param {Uint8Array} bytes */
    const read = (bytes) => {
      for (const event of events.feed(bytes)) {
        const end = this.#readEvent(endpoint, event);
        if (end) return end;
      }
      if (this.#deadline && performance.now() > this.#deadline)
        throw new Error('no value has come in time');
    };
    const request = { route: `query/${this.#query.name}`, body: this.#body, headers };
    const stream = { read, signal, silenceMs: LIMITS.silenceMs };
    return endpoint.send(request, Math.ceil(this.#client.timeoutMs / 4), false, stream);
  }

  /** Returns a reply if the event ends the connection. @param {Endpoint} endpoint @param {import('./events.js').Event} event */
  #readEvent(endpoint, { id, type, data }) {
    if (type === 'problem') return endpoint.judge('query', objectIn(data).status ?? 422, data);
    if (type !== 'message') return;
    if (!/^\d+$/.test(id))
      throw new Error('its events have no log index, so they are not from Outrigger');
    const index = BigInt(id);
    if (index < (this.#index ?? 0))
      throw new Error(
        `its value is of the log index ${id}, but this watch has seen ${this.#index}`,
      );
    [this.#index, this.#newest] = [index, data];
    [this.#deadline, this.#failures] = [undefined, 0];
    this.#rejections.clear();
    this.#wake();
  }

  /** Returns the milliseconds until the next connection, or throws what ends the watch. @param {Endpoint} endpoint @param {Reply} reply */
  #pauseAfter(endpoint, { outcome, text, kind, attributes, isFinal, isRejected }) {
    const { endpoints, timeoutMs } = this.#client;
    const { refusals } = this.#query.program;
    if (isFinal && kind) throw refusalOfKind(kind, text, refusals, attributes);
    if (isFinal) throw outcome === 'refused' ? refusedByCluster(text) : new Unavailable(text);
    if (isRejected) this.#rejections.set(endpoint, text);
    // After a value, it can be a proxy's page for a failed node, or one old node behind that proxy.
    if (this.#rejections.size === endpoints.length && this.#index === undefined)
      throw refusedByCluster(text);
    const now = performance.now();
    this.#deadline ??= now + Math.max(timeoutMs, LIMITS.failoverMs);
    // The watchers of a lost node must not return all at once.
    const pauseMs = Math.min(50 * 2 ** this.#failures++, 1000) * (0.5 + Math.random() / 2);
    if (now + pauseMs >= this.#deadline)
      throw new Unavailable([...new Set([text, ...this.#rejections.values()])].join('; '));
    return pauseMs;
  }
}

module.exports = { LIMITS, Watch };
