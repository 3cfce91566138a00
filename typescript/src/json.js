// JSON that changes no value. JSON.stringify and JSON.parse round, drop and convert without a word.

const { InvalidValue } = require('./errors.js');

/** The node reads no deeper JSON. */
const MAX_DEPTH = 128;
/** Of arguments, a message or a result between a program's functions. */
const MAX_VALUE_BYTES = 256 << 10;
const HALF_OF_A_PAIR = /\p{Surrogate}/u;
const TOKEN = /"[^"\\]*(?:\\.[^"\\]*)*"|-?\d[\d.eE+-]*/g;
/** No valid text begins with it. */
const BIGINT_PREFIX = '\ud800';
/** @type {Record<string, string>} */
const ADVICE = {
  Date: 'use toISOString() or getTime()',
  Buffer: 'encode it, for example as Base64',
  Uint8Array: 'encode it, for example as Base64',
  Map: 'use Object.fromEntries()',
  Set: 'use an array',
  undefined: 'use null',
};

/** Names the class or the type of a value. @param {any} value @returns {string} */
function typeOf(value) {
  if (value === null) return 'null';
  return typeof value === 'object' ? (value.constructor?.name ?? 'Object') : typeof value;
}

/** Also true for an object of another realm, as in Jest. @param {unknown} value */
function isPlainObject(value) {
  if (typeof value !== 'object' || value === null) return false;
  const prototype = Object.getPrototypeOf(value);
  return prototype === null || Object.getPrototypeOf(prototype) === null;
}

/** @param {string} text @param {string} place for errors */
function checkText(text, place) {
  if (HALF_OF_A_PAIR.test(text)) {
    throw new InvalidValue(`${place} has half of a surrogate pair: cut texts between characters`);
  }
  return text;
}

/**
 * Leaves out properties that are `undefined`: the reader gets `undefined` for them, too.
 * @param {any} value
 * @param {string} place for errors
 * @returns {string}
 */
function stringify(value, place, depth = 0) {
  if (value === null || typeof value === 'boolean' || typeof value === 'bigint') return `${value}`;
  if (typeof value === 'string') return JSON.stringify(checkText(value, place));
  if (typeof value === 'number') {
    if (!Number.isFinite(value))
      throw new InvalidValue(`${place} is ${value}, not a finite number`);
    // As digits alone, it would be read as an exact integer.
    return Math.abs(value) > Number.MAX_SAFE_INTEGER ? value.toExponential() : `${value}`;
  }
  if (depth === MAX_DEPTH) {
    throw new InvalidValue(
      `${place.slice(0, 80)}… contains itself, or has over ${MAX_DEPTH} levels`,
    );
  }
  if (Array.isArray(value)) {
    return `[${Array.from(value, (it, at) => stringify(it, `${place}[${at}]`, depth + 1))}]`;
  }
  if (!isPlainObject(value)) {
    const advice = ADVICE[typeOf(value)] ?? 'use a plain object';
    throw new TypeError(`${place}: JSON has no ${typeOf(value)}; ${advice}`);
  }
  const members = Object.entries(value)
    .filter(([, it]) => it !== undefined)
    .map(
      ([key, it]) =>
        `${stringify(key, `a key of ${place}`)}:${stringify(it, `${place}.${key}`, depth + 1)}`,
    );
  return `{${members}}`;
}

/** An integer from 2^53 on becomes a `bigint`. @param {string} json @returns {any} */
function parse(json) {
  if (!/\d{16}/.test(json)) return JSON.parse(json);
  const quoted = json.replace(TOKEN, (it) =>
    /^-?\d+$/.test(it) && !Number.isSafeInteger(Number(it)) ? `"${BIGINT_PREFIX}${it}"` : it,
  );
  return JSON.parse(quoted, (_, it) =>
    typeof it === 'string' && it[0] === BIGINT_PREFIX && /^.-?\d+$/.test(it)
      ? BigInt(it.slice(1))
      : it,
  );
}

module.exports = { MAX_DEPTH, MAX_VALUE_BYTES, checkText, isPlainObject, parse, stringify, typeOf };
