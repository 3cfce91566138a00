// Lets browsers use some functions of a program; see docs/write/web.md.

const { crypto, http } = require('./builtins.js');
const errors = require('./errors.js');
const { Handle } = require('./handle.js');
const { isPlainObject, parse, stringify } = require('./json.js');
const { checkOptions } = require('./options.js');

/**
 * @typedef {Record<string, (request: Request) => unknown>} Checks
 * @typedef {{ next(): Promise<IteratorResult<unknown>> | IteratorResult<unknown> }} Values
 */

/** That of a node. */
const MAX_BODY_BYTES = 1 << 20;
const MAX_KEY_CHARACTERS = 255;
const LIMITS = {
  /** A stream shows that it lives, and checks its visitor again. */
  heartbeatMs: 10_000,
};
const HEADERS = { 'Cache-Control': 'no-store', 'X-Content-Type-Options': 'nosniff' };

/** The browser is to blame, and no function has run. */
class BadRequest extends Error {
  /** @param {number} status @param {string} detail @param {Record<string, string>} [headers] */
  constructor(status, detail, headers = {}) {
    super(detail);
    this.status = status;
    this.headers = headers;
  }
}

/** @param {any} client @param {any} options @returns {(request: Request) => Promise<Response>} */
function webHandler(client, options) {
  checkOptions('webHandler', options, ['functions', 'trusted']);
  /** @type {{ functions: unknown, trusted?: Checks }} */
  const { functions, trusted = {} } = options;
  if (!Array.isArray(functions))
    throw new TypeError('functions must list the commands and queries that browsers may use');
  if (!isPlainObject(trusted) || Object.values(trusted).some((it) => typeof it !== 'function'))
    throw new TypeError('trusted must have a function for each argument: { user: (request) => … }');

  const handles = functions.map((it) => Handle.expect(it, 'command', 'query'));
  for (const { name, options, run } of handles) {
    // With a check, the arguments that it takes may all be trusted ones. Then only a request can tell.
    if (!options.args && run.length > 1 && !Object.keys(trusted).length)
      throw new TypeError(withoutValidator(name));
    const unchecked = [options.trusted ?? []].flat().find((it) => !Object.hasOwn(trusted, it));
    if (unchecked)
      throw new TypeError(
        `${name} trusts its argument ${unchecked}, and a browser could choose that: add trusted: { ${unchecked}: (request) => … }`,
      );
  }

  const routes = new Map(
    handles.map((it) => [`${it.kind === 'query' ? 'query' : 'call'}/${it.name}`, it]),
  );

  /** @param {Request} request */
  async function answer(request) {
    const url = new URL(request.url);
    const handle = routes.get(url.pathname.split('/').slice(-2).join('/'));
    if (!handle) throw new BadRequest(404, 'there is no such function');
    checkOrigin(request, url);

    const given = await argumentsOf(request, url, handle);
    const forged = Object.keys(trusted).find((name) => Object.hasOwn(given, name));
    if (forged) throw new BadRequest(403, `only the server can give the argument ${forged}`);
    if (!handle.options.args && Object.keys(given).length)
      throw new BadRequest(400, withoutValidator(handle.name));
    const own = await runChecks(trusted, request);
    const args = { ...given, ...own };

    if (handle.kind === 'command') {
      const idempotencyKey = keyOf(request, own);
      return json(await client.call(handle, args, { idempotencyKey }));
    }
    if (!request.headers.get('Accept')?.includes('text/event-stream'))
      return json(await client.query(handle, args));

    const recheck = async () => {
      const now = await runChecks(trusted, request);
      return stringify(now, 'trusted') === stringify(own, 'trusted');
    };
    return live(client, handle, args, recheck);
  }

  return (request) => answer(request).catch(answerTo);
}

/** Types are gone at run time, and in SQL the text "-500" is greater than 0. @param {string} name */
function withoutValidator(name) {
  return `${name} can take no arguments from browsers, because nothing checks them: give it a validator as { args: … }`;
}

/** A page of another site must not act with the cookies of its visitor. @param {Request} request @param {URL} url */
function checkOrigin({ headers }, url) {
  const site = headers.get('Sec-Fetch-Site');
  const origin = headers.get('Origin');
  const host = headers.get('Host') ?? url.host;
  const refusal = 'the request comes from a page of another origin';

  // Browsers send the first header only over HTTPS. Without both, no page has written the request.
  if (site && !['same-origin', 'none'].includes(site)) throw new BadRequest(403, refusal);
  if (!site && origin && origin.replace(/^https?:\/\//, '') !== host)
    throw new BadRequest(
      403,
      `${refusal}. If it is your own page, let the proxy pass the header Host on`,
    );
}

/** @param {Request} request @param {URL} url @param {Handle} handle @returns {Promise<object>} */
async function argumentsOf(request, url, handle) {
  const methods = handle.kind === 'query' ? ['GET', 'POST'] : ['POST'];
  if (!methods.includes(request.method))
    throw new BadRequest(405, `use ${methods.join(' or ')}`, { Allow: methods.join(', ') });
  if ([...url.searchParams.keys()].some((name) => name !== 'args' || request.method !== 'GET'))
    throw new BadRequest(400, 'give the arguments as JSON: in the body, or with GET in ?args=');

  const bytes = request.method === 'POST' ? await bodyOf(request) : undefined;
  try {
    const decoder = new TextDecoder('utf-8', { fatal: true });
    const args = parse((bytes ? decoder.decode(bytes) : url.searchParams.get('args')) || '{}');
    handle.writeArgs(args); // Refuses all that is no object, or cannot be sent.
    return args;
  } catch (error) {
    throw new BadRequest(
      400,
      `the arguments must be an object in JSON: ${errors.messageOf(error)}`,
    );
  }
}

/** @param {Request} request */
async function bodyOf({ headers, body }) {
  // No form of another site can send this type.
  if (!/^application\/json\s*(;|$)/i.test(headers.get('Content-Type') ?? ''))
    throw new BadRequest(415, 'send the header Content-Type: application/json');

  const tooLarge = new BadRequest(413, 'the body has more than 1 MiB');
  if (Number(headers.get('Content-Length')) > MAX_BODY_BYTES) throw tooLarge;

  const pieces = [];
  let bytes = 0;
  try {
    for await (const piece of /** @type {any} */ (body) ?? []) {
      bytes += piece.length;
      if (bytes > MAX_BODY_BYTES) break;
      pieces.push(piece);
    }
  } catch {
    throw new BadRequest(400, 'the body has not arrived whole');
  }
  if (bytes > MAX_BODY_BYTES) throw tooLarge;
  return Buffer.concat(pieces);
}

/** @param {Checks} trusted @param {Request} request */
async function runChecks(trusted, request) {
  /** @type {Record<string, unknown>} */
  const own = {};
  for (const [name, check] of Object.entries(trusted)) {
    own[name] = await check(request);
    // A lookup that has found nothing must not pass for a visitor. SQL says false as 0.
    const isEmptyList = Array.isArray(own[name]) && !own[name].length;
    if (!own[name] || isEmptyList) throw new BadRequest(401, 'log in first');
  }
  return own;
}

/** Each visitor has keys of its own, so none can get the answer of another. @param {Request} request @param {object} own */
function keyOf({ headers }, own) {
  const key = headers.get('Idempotency-Key');
  if (key === null) return undefined;
  if (!key || key.length > MAX_KEY_CHARACTERS)
    throw new BadRequest(400, `an Idempotency-Key has 1 to ${MAX_KEY_CHARACTERS} characters`);
  const scoped = stringify([own, key], 'trusted');
  return `web/${crypto.createHash('sha256').update(scoped).digest('base64url')}`;
}

/**
 * Answers with server-sent events. An error before the first value is thrown, and so gets its status.
 * @param {any} client @param {Handle} query @param {object} args
 * @param {() => Promise<boolean>} recheck whether the visitor is still the same
 */
async function live(client, query, args, recheck) {
  const watching = new AbortController();
  // A sandbox has no `watch`, and its stream ends after one value.
  /** @type {Values} */
  const values =
    client.watch?.(query, args, { signal: watching.signal }) ??
    [client.query(query, args)].values();
  let step = await values.next();
  let checkedAt = performance.now();

  /** The wait for the next value goes on over heartbeats. */
  let isWaiting = false;
  /** @type {{ error: unknown } | undefined} */
  let failure;
  let isNew = true;
  let wake = () => {};

  /** @returns {Promise<string | undefined>} */
  async function nextEvent() {
    if (!isNew && !failure) {
      if (!isWaiting) void awaitValue();
      const beat = setTimeout(() => wake(), checkedAt + LIMITS.heartbeatMs - performance.now());
      await new Promise((resolve) => (wake = () => resolve(undefined)));
      clearTimeout(beat);
    }
    if (watching.signal.aborted || step.done) return undefined;
    if (failure) throw failure.error;

    // The check follows the value, so it sees each logout that has come before that value.
    const hasValue = isNew;
    const { value } = step;
    isNew = false;
    if (!(await recheck())) return undefined;
    checkedAt = performance.now();
    return hasValue ? `data: ${stringify(value, 'result')}\n\n` : ': heartbeat\n\n';
  }

  async function awaitValue() {
    isWaiting = true;
    try {
      step = await values.next();
      isNew = true;
    } catch (error) {
      failure = { error };
    }
    isWaiting = false;
    wake();
  }

  return eventStream(nextEvent, async () => {
    watching.abort();
    await /** @type {any} */ (values).return?.().catch?.(() => {});
  });
}

/**
 * It asks for an event only when the browser has taken the last one, so a slow browser skips values.
 * @param {() => Promise<string | undefined>} nextEvent returns nothing at the end
 * @param {() => Promise<void>} close
 */
function eventStream(nextEvent, close) {
  let isCancelled = false;
  const source = {
    /** @param {ReadableStreamDefaultController} stream */
    async pull(stream) {
      let isLast = false;
      const event = await nextEvent().catch((error) => {
        isLast = true;
        const { status, body } = problemOf(error);
        return `event: problem\ndata: ${stringify({ ...body, status }, 'problem')}\n\n`;
      });
      if (isCancelled) return;
      if (event) stream.enqueue(Buffer.from(event));
      if (event && !isLast) return;
      stream.close();
      await close();
    },
    cancel() {
      isCancelled = true;
      return close();
    },
  };
  const headers = { ...HEADERS, 'Content-Type': 'text/event-stream', 'X-Accel-Buffering': 'no' };
  return new Response(new ReadableStream(source, { highWaterMark: 0 }), { headers });
}

/** @param {unknown} error */
function answerTo(error) {
  const { status, headers, body } = problemOf(error);
  return json(body, status, headers);
}

/** @param {any} error @returns {{ status: number, body: object, headers?: Record<string, string> }} */
function problemOf(error) {
  if (error instanceof BadRequest) {
    const { status, headers, message: detail } = error;
    const name = http.STATUS_CODES[status]?.replaceAll(' ', '');
    return { status, headers, body: { error: name, detail } };
  }

  const isAny = (/** @type {Function[]} */ ...kinds) => kinds.some((it) => error instanceof it);
  const isPassing = isAny(errors.Unavailable, errors.Unknown, errors.Committed);
  const isBug = isAny(errors.CommandFailed, errors.QueryFailed) || errors.isOfCluster(error);
  if (isAny(errors.Refused) && !isPassing && !isBug) return refusalOf(error);

  // These texts can have a stack, or the addresses of nodes.
  console.error(error);
  if (!isPassing)
    return { status: 500, body: { error: 'Failed', detail: 'the service has failed' } };
  const detail = 'the service has not answered. Repeat the request, with the same Idempotency-Key';
  return { status: 503, headers: { 'Retry-After': '1' }, body: { error: 'Unavailable', detail } };
}

/** @param {any} error */
function refusalOf(error) {
  const hasStatus = Number.isInteger(error.status) && error.status >= 400 && error.status < 500;
  const usual = error instanceof errors.NotFound ? 404 : 422;
  const body = { error: error.name, detail: errors.toReason(error.message) };
  return { status: hasStatus ? error.status : usual, body };
}

/** @param {unknown} value @param {Record<string, string>} [more] */
function json(value, status = 200, more = {}) {
  const headers = { ...HEADERS, 'Content-Type': 'application/json', ...more };
  return new Response(stringify(value ?? null, 'result'), { status, headers });
}

module.exports = { BadRequest, LIMITS, answerTo, webHandler };
