// Describes exceptions for the node, and keeps a bug that each client meets from filling the log.

const { inspect } = require('./builtins.js').util;
const { safeText } = require('./errors.js');
const { withSources } = require('./sourcemaps.js');

const QUIET_MS = 60_000;
const MAX_PLACES = 1000;
/** In one traceback: its causes, and the members of an `AggregateError`. */
const MAX_EXCEPTIONS = 20;
/** A longer message would push the frames out of what the node keeps. */
const MAX_MESSAGE_CHARACTERS = 2000;
const MAX_CHARACTERS = 16_000;
/** The directory of this package in a stack. In a bundle there is none, so its frames stay. */
const PACKAGE = `${new Error().stack}`.match(/\((.*[\\/])tracebacks\.js:\d+/)?.[1];

/** The program's part of the frames, by all frames. @type {Map<string, string>} */
const shortened = new Map();

/**
 * Returns the stack of an exception and of its causes, without the frames that have called the program.
 * @param {unknown} error
 */
function tracebackOf(error) {
  const text = safeText(() => chain(error, new Set()));
  const half = MAX_CHARACTERS / 2;
  const cut = text.length > 2 * half ? `${text.slice(0, half)}\n…\n${text.slice(-half)}` : text;
  return Buffer.from(cut).toString(); // The node takes only valid text.
}

/** @param {unknown} error @param {Set<unknown>} seen @returns {string} */
function chain(error, seen) {
  seen.add(error);
  if (!(error instanceof Error)) return inspect(error).slice(0, MAX_MESSAGE_CHARACTERS);
  const [message, frames] = split(error);
  let text = (message + details(error)).slice(0, MAX_MESSAGE_CHARACTERS) + ofProgram(frames);
  const members = error instanceof AggregateError ? error.errors : [];
  for (const cause of [error.cause].concat(members)) {
    if (cause !== undefined && !seen.has(cause) && seen.size < MAX_EXCEPTIONS)
      text += `\nCaused by: ${chain(cause, seen)}`;
  }
  return text;
}

/** The errors of libraries say much in properties, such as `code`. @param {Error} error */
function details(error) {
  const own = Object.entries(error).filter(([key]) => !['name', 'cause', 'errors'].includes(key));
  if (own.length === 0) return '';
  return ` ${inspect(Object.fromEntries(own), { depth: 1, breakLength: Infinity, compact: true })}`;
}

/** Returns the message and the frames of a stack. @param {Error} error */
function split(error) {
  const stack = `${error.stack ?? error}`;
  const at = stack.indexOf('\n    at ');
  return at < 0 ? [stack, ''] : [stack.slice(0, at), stack.slice(at)];
}

/** @param {string} frames */
function ofProgram(frames) {
  let own = shortened.get(frames);
  if (own === undefined) {
    const lines = frames.split('\n');
    while (lines.length && isCaller(lines[lines.length - 1])) lines.pop();
    own = withSources(lines.join('\n'));
    if (shortened.size >= MAX_PLACES) shortened.clear();
    if (frames.length <= MAX_CHARACTERS) shortened.set(frames, own);
  }
  return own;
}

/** @param {string} frame */
function isCaller(frame) {
  return /[( ]node:|\(<anonymous>\)$/.test(frame) || Boolean(PACKAGE && frame.includes(PACKAGE));
}

/** Logs exceptions of one class from one place once a minute. */
class Tracebacks {
  /** @type {Map<string, { loggedAt: number, leftOut: number }>} */
  #places = new Map();

  /** @param {(text: string) => void} write */
  constructor(write = (text) => console.error(text), clock = () => performance.now()) {
    this.write = write;
    this.clock = clock;
  }

  /** @param {unknown} error @param {string} [note] */
  log(error, note) {
    const place = safeText(() =>
      error instanceof Error ? `${error.name}${split(error)[1]}` : typeof error,
    );
    const [now, last] = [this.clock(), this.#places.get(place)];
    if (last && now - last.loggedAt < QUIET_MS) {
      last.leftOut += 1;
      return;
    }
    if (this.#places.size >= MAX_PLACES) this.#places.clear();
    this.#places.set(place, { loggedAt: now, leftOut: 0 });
    const more = last?.leftOut
      ? `\n(and ${last.leftOut} more like it since the last one in this log)`
      : '';
    // The node logs one write as one record.
    this.write(tracebackOf(error) + (note ? `\n(${note})` : '') + more);
  }
}

const strays = new Tracebacks();

/** Logs an exception that no function of the program can be blamed for. @param {unknown} error */
function logStray(error) {
  strays.log(error, 'nothing has awaited or caught this exception');
}

module.exports = { Tracebacks, logStray, tracebackOf };
