// Repeats a request until its answer is final. A session makes sure that a command is applied once.

const { setTimeout: sleep } = require('./builtins.js').timers;
const { Credentials, withVariables } = require('./credentials.js');
const { Endpoint } = require('./endpoint.js');
const {
  Committed,
  Unavailable,
  Unknown,
  objectIn,
  refusal,
  refusedByCluster,
} = require('./errors.js');
const { Handle } = require('./handle.js');
const { parse } = require('./json.js');
const { checkOptions } = require('./options.js');
const { Session } = require('./session.js');
const { Watch } = require('./watch.js');

/** @typedef {import('./endpoint.js').Reply} Reply */

const CLOSE_MS = 1000;
const OPTIONS = ['timeoutMs', 'token', 'tokenFile', 'ca', 'caFile', 'cert', 'key'];

class AppClient {
  #endpoints;
  #timeoutMs;
  /** Counts up when an endpoint does not answer. */
  #turn = 0;
  /** For new commands. @type {Session | undefined} */
  #session;
  /** @type {Promise<Reply> | undefined} */
  #opening;
  /** @type {Set<Promise<unknown>>} */
  #inProgress = new Set();

  /** @param {string | readonly string[]} [given] @param {import('../outrigger.js').ClientOptions} [options] */
  constructor(given, options = {}) {
    checkOptions('a client', options, OPTIONS);
    const { endpoints, timeoutMs = 30_000, ...rest } = withVariables(given, options);
    if (!(Number.isFinite(timeoutMs) && timeoutMs > 0 && timeoutMs < 2 ** 31)) {
      throw new RangeError('timeoutMs must be a number above 0, and below 2^31');
    }
    this.#timeoutMs = timeoutMs;
    const credentials = new Credentials(rest);
    const texts = [endpoints]
      .flat()
      .flatMap((it) => `${it}`.split(','))
      .map((it) => it.trim());
    this.#endpoints = texts.filter(Boolean).map((it) => new Endpoint(it, credentials));
    if (!this.#endpoints.length) throw new TypeError('name at least one endpoint, as host:port');
  }

  /** @param {unknown} command @param {unknown} [args] @param {any} options */
  async call(command, args, options = {}) {
    checkOptions('call', options, ['idempotencyKey']);
    const it = Handle.expect(command, 'command');
    return resultOf(
      it,
      await this.#track(this.#submit(it.invocation(args, options.idempotencyKey))),
    );
  }

  /** @param {unknown} query @param {unknown} [args] */
  async query(query, args) {
    const it = Handle.expect(query, 'query');
    const request = { route: 'query', body: it.invocation(args) };
    const reply = await this.#track(this.#send(request, performance.now() + this.#timeoutMs));
    // A query changes nothing, so nothing about it is unknown.
    if (reply.outcome === 'unknown' || reply.outcome === 'committed')
      throw new Unavailable(reply.text);
    return resultOf(it, reply);
  }

  /** @param {unknown} query @param {unknown} [args] @param {any} options */
  watch(query, args, options = {}) {
    checkOptions('watch', options, ['signal']);
    const it = Handle.expect(query, 'query');
    const client = {
      endpoints: this.#endpoints,
      turn: this.#turn,
      timeoutMs: this.#timeoutMs,
    };
    return new Watch(client, it, it.writeArgs(args)).values(options.signal);
  }

  async close() {
    await Promise.allSettled(this.#inProgress);
    const session = this.#session;
    this.#session = undefined;
    await Promise.allSettled(this.#inProgress); // These have begun meanwhile, and need it, too.
    if (session?.isUsable) {
      // One attempt is enough: the session also expires.
      const request = { method: 'DELETE', route: `sessions/${session.id}` };
      await this.#endpoints[this.#turn % this.#endpoints.length].send(request, CLOSE_MS, false);
    }
    for (const it of this.#endpoints) it.close();
  }

  /** @param {Promise<Reply>} request */
  #track(request) {
    this.#inProgress.add(request);
    return request.finally(() => this.#inProgress.delete(request));
  }

  /** @param {string} body @returns {Promise<Reply>} */
  async #submit(body) {
    const deadline = performance.now() + this.#timeoutMs;
    for (;;) {
      const session = await this.#currentSession(deadline);
      const sequence = await session.begin();
      try {
        if (performance.now() > deadline)
          throw new Unavailable('not sent: its turn has not come in time');
        const headers = {
          'Outrigger-Session': session.id,
          'Outrigger-Sequence': `${sequence}`,
          'Outrigger-Acked-Below': `${session.ackedBelow}`,
        };
        const reply = await this.#send({ route: 'submit', body, headers }, deadline);
        // Commands in progress stay in their session: in another one, they could be applied twice.
        if (reply.outcome === 'unknown' || [409, 410].includes(reply.status ?? 0))
          session.isRetired = true;
        else session.usedAt = Date.now();
        if (!(reply.status === 410 && reply.outcome === 'refused')) return reply;
      } finally {
        session.end(sequence);
      }
    }
  }

  /** All commands share one session, and also the request that opens it. @param {number} deadline */
  async #currentSession(deadline) {
    while (!this.#session?.isUsable) {
      const isOwn = !this.#opening;
      this.#opening ??= this.#openSession(deadline);
      const { outcome, isFinal, text } = await this.#opening;
      // The request of an earlier command had an earlier deadline.
      const hasTime = !isOwn && performance.now() + this.#timeoutMs / 4 < deadline;
      if (outcome !== 'applied' && (isFinal || !hasTime)) {
        const reason = `not sent, no session was opened: ${text}`;
        throw isFinal ? refusedByCluster(reason) : new Unavailable(reason);
      }
    }
    return this.#session;
  }

  /** @param {number} deadline @returns {Promise<Reply>} */
  async #openSession(deadline) {
    const reply = await this.#send({ route: 'sessions' }, deadline).finally(() => {
      this.#opening = undefined;
    });
    if (reply.outcome !== 'applied') return reply;
    const { session, ttl_ms } = objectIn(reply.text);
    if (!(session && ttl_ms > 0))
      return { outcome: 'refused', isFinal: true, text: 'this is no node of Outrigger' };
    this.#session = new Session(session, ttl_ms);
    return reply;
  }

  /**
   * Sends a request to one endpoint after another. The outcome of the reply holds for all attempts.
   * @param {import('./endpoint.js').Request} request
   * @param {number} deadline
   * @returns {Promise<Reply>}
   */
  async #send(request, deadline) {
    const limitMs = Math.ceil(this.#timeoutMs / 4); // So that a silent node does not use it all.
    /** The attempt that may have had an effect. @type {Reply | undefined} */
    let doubt;
    const rejecting = new Set();
    for (let attempt = 0; ; attempt++) {
      const turn = this.#turn;
      const endpoint = this.#endpoints[turn % this.#endpoints.length];
      const reply = await endpoint.send(request, limitMs, attempt > 0);
      // These hold for earlier attempts, too.
      if (reply.outcome === 'applied' || [204, 413, 422].includes(reply.status ?? 0)) return reply;
      // The node cannot know that this was the first attempt to reach the session.
      if (reply.status === 410 && !doubt) return { ...reply, outcome: 'refused' };
      if (reply.outcome !== 'refused' && doubt?.outcome !== 'committed') doubt = reply;
      if (reply.isRejected) rejecting.add(endpoint);
      if (reply.isFinal || rejecting.size === this.#endpoints.length) {
        const { outcome } = (request.route === 'submit' && doubt) || reply;
        return { ...reply, isFinal: true, outcome };
      }
      if (this.#turn === turn) this.#turn++;
      const pauseMs = Math.min(25 * 2 ** attempt, 500);
      if (performance.now() + pauseMs + limitMs > deadline) return doubt ?? reply;
      await sleep(pauseMs);
    }
  }
}

/** @param {Handle} it @param {Reply} reply */
function resultOf(it, { outcome, text, isFinal, code }) {
  if (outcome === 'applied') return parse(text);
  if (outcome === 'refused')
    throw isFinal ? refusal(code, text, it.program.refusals) : new Unavailable(text);
  throw new (outcome === 'committed' ? Committed : Unknown)(text);
}

module.exports = { AppClient };
