// The values of SQL, and durations.

const { isDate, isUint8Array } = require('node:util').types;
const { InvalidValue } = require('./errors.js');
const { checkText, isPlainObject, typeOf } = require('./json.js');

/** @type {Record<string, number>} */
const UNITS_MS = { ms: 1, seconds: 1000, minutes: 60_000, hours: 3_600_000, days: 86_400_000 };

/** Returns the JSON of a request for SQL. @param {unknown} sql @param {unknown[]} values */
function statement(sql, values) {
  if (typeof sql !== 'string') throw new TypeError(`a statement is a string, not ${typeOf(sql)}`);
  const place = `of "${sql.slice(0, 60)}"`;
  return JSON.stringify({
    sql: checkText(sql, 'the statement'),
    values: values.map((it, at) => toSql(it, `value ${at + 1} ${place}`)),
  });
}

/** @param {unknown} value @param {string} place for errors */
function toSql(value, place) {
  if (value === null || typeof value === 'boolean' || Number.isSafeInteger(value)) return value;
  if (typeof value === 'string') return checkText(value, place);
  if (typeof value === 'number') return { float: `${value}` };
  if (typeof value === 'bigint') return { int: `${value}` };
  if (isUint8Array(value)) return { base64: Buffer.from(value).toString('base64') };
  if (isDate(value)) {
    const year = value.getUTCFullYear();
    if (!(year >= 0 && year <= 9999))
      throw new InvalidValue(`${place} is no Date in the years 0 to 9999`);
    // As the Python package writes it. It can be compared with the times of SQLite.
    return value.toISOString().replace('T', ' ').replace('Z', '000Z');
  }
  const advice = value === undefined ? 'use null' : 'pass each value by itself, or JSON text';
  throw new TypeError(`${place}: SQL has no ${typeOf(value)}; ${advice}`);
}

/** @param {any[]} row @returns {import('../outrigger.js').SqlValue[]} */
function fromSql(row) {
  return row.map((it) => {
    if (typeof it !== 'object' || it === null) return it;
    if ('int' in it) return BigInt(it.int);
    return 'float' in it ? Number(it.float) : new Uint8Array(Buffer.from(it.base64, 'base64'));
  });
}

/** Returns whole milliseconds. A negative duration counts as 0. @param {any} duration */
function toMs(duration) {
  const parts = Object.entries(isPlainObject(duration) ? duration : { ms: duration });
  if (
    !parts.length ||
    !parts.every(([unit, n]) => Object.hasOwn(UNITS_MS, unit) && Number.isFinite(n))
  ) {
    throw new TypeError(
      'a duration is a finite number of milliseconds, or an object with ms, seconds, minutes, hours or days',
    );
  }
  const sum = parts.reduce((sum, [unit, n]) => sum + UNITS_MS[unit] * n, 0);
  return Math.min(Math.max(Math.round(sum), 0), Number.MAX_SAFE_INTEGER);
}

module.exports = { fromSql, statement, toMs };
