// The values of SQL, and durations.

const { isDate, isSet, isUint8Array } = require('./builtins.js').types;
const { InvalidValue } = require('./errors.js');
const { checkText, isPlainObject, parse, stringify, typeOf } = require('./json.js');
const { byPosition } = require('./parameters.js');

/** @type {Record<string, number>} */
const UNITS_MS = { ms: 1, seconds: 1000, minutes: 60_000, hours: 3_600_000, days: 86_400_000 };

const TIME = /^(\d{4}-\d\d-\d\d)(?:[ T](\d\d:\d\d(?::\d\d(?:\.\d+)?)?)(Z|[+-]\d\d:\d\d)?)?$/;

/**
 * Returns the JSON of a request for SQL.
 * @param {unknown} sql @param {unknown[]} values
 * @param {{ writesOlderTimes?: boolean, isOldEntry?: boolean }} [program]
 * @param {boolean} [takesAmounts] whether the caller converts the columns that the answer lists as `amounts`
 */
function statement(sql, values, program = {}, takesAmounts = false) {
  const { writesOlderTimes = false, isOldEntry = false } = program;
  if (typeof sql !== 'string') throw new TypeError(`a statement is a string, not ${typeOf(sql)}`);
  const place = `of "${sql.slice(0, 60)}"`;
  const [text, flat] = byPosition(checkText(sql, 'the statement'), values, !isOldEntry);
  return JSON.stringify({
    sql: text,
    values: flat.map((it, at) => toSql(it, `value ${at + 1} ${place}`, writesOlderTimes)),
    amounts: takesAmounts || undefined,
  });
}

/** @param {unknown} value @param {string} place for errors @param {boolean} writesOlderTimes */
function toSql(value, place, writesOlderTimes) {
  if (value === null || typeof value === 'boolean' || Number.isSafeInteger(value)) return value;
  if (typeof value === 'string') return checkText(value, place);
  if (typeof value === 'number') return { float: `${value}` };
  if (typeof value === 'bigint') return { int: `${value}` };
  if (isUint8Array(value)) return { base64: Buffer.from(value).toString('base64') };
  if (isDate(value)) {
    const year = value.getUTCFullYear();
    if (!(year >= 0 && year <= 9999))
      throw new InvalidValue(`${place} is no Date in the years 0 to 9999`);
    // As the Python package writes it.
    const text = value.toISOString().replace('T', ' ');
    return writesOlderTimes ? text.replace('Z', '000Z') : text.replace(/(\.000)?Z$/, '');
  }
  if (Array.isArray(value) || isPlainObject(value)) return stringify(value, place);
  if (isSet(value)) return stringify([...value], place);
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

/** `new Date` would take a time without a zone for local time. @param {unknown} text */
function toDate(text) {
  const [, day, time = '00:00', zone = 'Z'] = (typeof text === 'string' && TIME.exec(text)) || [];
  const date = new Date(`${day}T${time}${zone}`);
  if (day && !Number.isNaN(date.getTime())) return date;
  const found = typeof text === 'string' ? `"${text.slice(0, 60)}"` : typeOf(text);
  throw new TypeError(`toDate needs a text such as "2026-01-01 12:00:00", not ${found}`);
}

/** `JSON.parse` would round a large integer. @param {unknown} text */
function fromJson(text) {
  if (text === null || typeof text === 'number' || typeof text === 'bigint') return text;
  if (typeof text !== 'string') throw new TypeError(`fromJson needs a text, not ${typeOf(text)}`);
  return parse(text);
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

module.exports = { fromJson, fromSql, statement, toDate, toMs };
