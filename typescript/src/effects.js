// The options of effects, and their tries.

const { AsyncResource } = require('./builtins.js').asyncHooks;
const {
  QueryFailed,
  Refused,
  Unavailable,
  isByAuthor,
  messageOf,
  toReason,
} = require('./errors.js');
const { typeOf } = require('./json.js');
const { oldErrorOfKey } = require('./levels.js');
const { Stop } = require('./stops.js');
const { tracebackOf } = require('./tracebacks.js');
const { toMs } = require('./values.js');

/**
 * @typedef {import('./program.js').Program} Program
 * @typedef {{ effect: { id: string, name: string, time_ms: number, data: object }, attempt: number,
 *   timeout_ms?: number, without_edition?: boolean, stop_file?: string }} Request
 * @typedef {(error: unknown) => string} Report gets each exception, and returns its text
 */

const MAX_AT_ONCE = 1000;
const MAX_KEY_BYTES = 1000;
/** An `AggregateError` can contain itself. */
const MAX_NESTING = 8;
/** `setTimeout` fires at once after a longer delay. */
const MAX_DELAY_MS = 2 ** 31 - 1;

class RetryLater extends Error {
  name = 'RetryLater';

  /** @param {unknown} delay */
  constructor(delay, reason = 'the effect has asked for a pause') {
    super(reason);
    DELAYS_MS.set(this, toMs(delay));
  }
}

/** Of each `RetryLater`. @type {WeakMap<any, number>} */
const DELAYS_MS = new WeakMap();

/** Returns the fields with which the node is asked for the effect. @param {string} name @param {any} options */
function planOf(name, { tries, giveUpAfter, key }) {
  if (key !== undefined && typeof key !== 'function')
    throw new TypeError(`${name}: key must be a function that makes a string of the arguments`);
  if (tries !== undefined && !(Number.isInteger(tries) && tries >= 1 && tries < 2 ** 32)) {
    throw new RangeError(
      `${name}: tries must be a whole number, 1 or more; leave it out for no limit`,
    );
  }
  return { tries, give_up_after_ms: giveUpAfter === undefined ? undefined : toMs(giveUpAfter) };
}

/**
 * Returns the key from which the node makes the id, if this is an effect with a key.
 * @param {import('./handle.js').Handle} it @param {import('./handle.js').Args} args
 * @returns {string | undefined}
 */
function keyOf({ name, options, program }, { checked }) {
  if (!options.key) return undefined;
  if (program.isOldEntry) throw new Error(oldErrorOfKey(name));
  const key = options.key(checked);
  if (typeof key !== 'string') {
    throw new TypeError(
      `the key of ${name} must be a text, not ${typeOf(key)}. Write a string such as \`\${customer}/\${month}\``,
    );
  }
  const bytes = Buffer.byteLength(key);
  if (bytes > 0 && bytes <= MAX_KEY_BYTES) return key;
  throw new RangeError(
    `the key of ${name} must have 1 to ${MAX_KEY_BYTES} bytes, not ${bytes}. Make it of the ids that tell this effect from all others`,
  );
}

/** Returns the effect's entry in `hello`, if it shares a process. @param {string} name @param {any} options */
function limitsOf(name, { atOnce, perSecond, timeout }) {
  if ([atOnce, perSecond, timeout].every((it) => it === undefined)) return undefined;
  if (atOnce !== undefined && !(Number.isInteger(atOnce) && atOnce >= 1 && atOnce <= MAX_AT_ONCE))
    throw new RangeError(`${name}: atOnce must be a whole number from 1 to ${MAX_AT_ONCE}`);
  if (perSecond !== undefined && !(Number.isFinite(perSecond) && perSecond > 0))
    throw new RangeError(`${name}: perSecond must be a number above 0; leave it out for no limit`);
  const timeoutMs = timeout === undefined ? undefined : toMs(timeout);
  if (timeoutMs === 0) throw new RangeError(`${name}: timeout must be 1 ms or more`);
  return { at_once: atOnce, per_second: perSecond, timeout_ms: timeoutMs };
}

/** Returns the answer to a request `perform`. @param {Program} program @param {Request} request @param {Report} report */
async function perform(program, request, report) {
  let work;
  try {
    work = prepare(program, request);
  } catch (error) {
    return failure(error, report(error));
  }
  return attempt(work, request, report);
}

/**
 * Returns the answer to a request `begin`. It waits for the effect also after the timeout, because
 * the next try or a compensation must not overtake this try.
 * @param {Program} program @param {Request} request @param {Report} report
 */
async function begin(program, request, report) {
  let work;
  try {
    work = prepare(program, request);
  } catch (error) {
    return { ...failure(error, messageOf(error)), kind: 'unfit' };
  }
  const [{ stop }, timeoutMs] = [work, request.timeout_ms ?? MAX_DELAY_MS];
  const abort = () => {
    const reason = new Error(`${request.effect.name} has reached its timeout of ${timeoutMs} ms`);
    stop.abort(Object.assign(reason, { name: 'TimeoutError' }));
  };
  const timer = setTimeout(abort, Math.min(timeoutMs, MAX_DELAY_MS));
  try {
    return await attempt(work, request, report);
  } finally {
    clearTimeout(timer);
  }
}

/** @param {unknown} error @param {string} text */
function failure(error, text) {
  return { error: toReason(text), traceback: tracebackOf(error) };
}

/** @param {Program} program @param {Request} request */
function prepare(program, request) {
  const { name, data } = request.effect;
  program.enter(request);
  const it = program.find(name, 'effect');
  return { it, args: it.readArgs(data), stop: new Stop(name, request.stop_file) };
}

/** @param {ReturnType<typeof prepare>} work @param {Request} request @param {Report} report */
async function attempt({ it, args, stop }, request, report) {
  const { program } = it;
  const { id, time_ms } = request.effect;
  const context = { id, attempt: request.attempt, time: new Date(time_ms) };
  // Not enumerable, because a program can send the whole object to its receiver.
  Object.defineProperty(context, 'signal', { get: () => stop.signal });
  let result;
  try {
    // What an attempt enters into an `AsyncLocalStorage` stays in this copy of the program's context.
    result = await new AsyncResource('attempt').runInAsyncScope(() => it.run(context, args));
  } catch (error) {
    const errors = membersOf(error, MAX_NESTING);
    // With `Promise.any`, one way that can still succeed is enough.
    if (errors.length && errors.every(givesUp)) {
      const mistake = errors.find((it) => !isByAuthor(it));
      const result = { refused: toReason(messageOf(mistake ?? errors[0])) };
      return mistake ? { result, by_author: false } : { result };
    }
    const delays = errors.flatMap((it) => DELAYS_MS.get(it) ?? []);
    if (!delays.length) return failure(error, report(error));
    return { ...failure(error, `${error}`), retry_after_ms: Math.max(...delays) };
  } finally {
    stop.end();
  }
  program.enter(request); // Other requests have come meanwhile.
  try {
    return { result: it.storeResult(result) };
  } catch (error) {
    // Another try would repeat the effect.
    return { ...failure(error, report(error)), kind: 'result' };
  }
}

/** `Promise.any` throws an `AggregateError`. @param {unknown} error @param {number} depth @returns {unknown[]} */
function membersOf(error, depth) {
  if (!(depth && error instanceof AggregateError && Array.isArray(error.errors))) return [error];
  return [...new Set(error.errors.flatMap((it) => membersOf(it, depth - 1)))];
}

/** The two other refusals come from a client that the effect uses, and can pass. @param {unknown} error @returns {error is Refused} */
function givesUp(error) {
  return (
    error instanceof Refused && !(error instanceof Unavailable || error instanceof QueryFailed)
  );
}

module.exports = { RetryLater, begin, keyOf, limitsOf, perform, planOf };
