// What a command or a query can do. Each method is one request to the node.

const { createHash } = require('node:crypto');
const { ConstraintFailed, InvalidValue, NotFound, SqlError } = require('./errors.js');
const { Handle } = require('./handle.js');
const { isPlainObject, stringify, typeOf } = require('./json.js');
const { places } = require('./parameters.js');
const { isValidator, rejectPromise, validate } = require('./validators.js');
const { fromSql, statement, toMs } = require('./values.js');

/** @typedef {(json: string) => any} Ask */
/** @typedef {import('../outrigger.js').Reader} DeclaredReader */
/** @typedef {import('../outrigger.js').Transaction} DeclaredTransaction */

/** @param {Ask} ask @param {string} json */
function request(ask, json) {
  const reply = ask(json);
  if (!reply.error) return reply;
  const kind = [ConstraintFailed, InvalidValue].find((it) => it.name === reply.error.kind);
  throw new (kind ?? SqlError)(reply.error.detail);
}

/** @implements {DeclaredReader} */
class Reader {
  #ask;
  #timeMs;
  #times;

  /** @param {Ask} ask @param {number} timeMs @param {import('./values.js').Times} times */
  constructor(ask, timeMs, times) {
    this.#times = times;
    this.#ask = ask;
    this.#timeMs = timeMs;
  }

  get now() {
    return new Date(this.#timeMs);
  }

  /** @param {string} sql @param {unknown[]} values */
  sql(sql, ...values) {
    return request(this.#ask, statement(sql, values, this.#times)).rows.map(fromSql);
  }

  /** @param {any[]} parameters */
  all(...parameters) {
    const { rows, toObject } = this.#select(parameters);
    return rows.map(toObject);
  }

  /** @param {any[]} parameters */
  first(...parameters) {
    const { rows, toObject } = this.#select(parameters);
    return rows.length ? toObject(rows[0]) : null;
  }

  /** @param {any[]} parameters */
  one(...parameters) {
    const { rows, toObject } = this.#select(parameters);
    if (rows.length === 0) throw new NotFound('not found');
    if (rows.length > 1) throw new SqlError(`the statement returns ${rows.length} rows, not one`);
    return toObject(rows[0]);
  }

  /** @param {any[]} parameters perhaps a validator, then the statement and its values */
  #select(parameters) {
    const [validator, sql, ...values] = isValidator(parameters[0])
      ? parameters
      : [undefined, ...parameters];
    const { columns, rows } = request(this.#ask, statement(sql, values, this.#times));
    if (new Set(columns).size < columns.length) {
      throw new TypeError(
        `two columns have the same name: ${columns.join(', ')}; rename one with AS`,
      );
    }
    /** @param {any[]} row */
    const toObject = (row) =>
      validate(
        validator,
        Object.fromEntries(fromSql(row).map((it, at) => [columns[at], it])),
        (problem) => new TypeError(`a row of "${sql.slice(0, 60)}" is invalid: ${problem}`),
      );
    return { rows, toObject };
  }
}

/** @implements {DeclaredTransaction} */
class Transaction extends Reader {
  #ask;
  #program;
  #seed;
  #draws = 0;

  /** @param {Ask} ask @param {import('./program.js').Run} run @param {import('./program.js').Program} program */
  constructor(ask, run, program) {
    super(ask, run.time_ms, program.times);
    this.#ask = ask;
    this.#program = program;
    this.#seed = `${program.cluster}/${run.index}/${run.work ?? ''}`;
    this.index = run.index;
    this.caller = run.caller ?? null;
  }

  // Old commands are replayed with this, so it must never change. It can be passed on as a function.
  random = () =>
    createHash('sha256')
      .update(`${this.#seed}/${this.#draws++}`)
      .digest()
      .readUIntBE(0, 6) /
    2 ** 48;

  /** @param {string} sql @param {unknown[]} values @returns {number} */
  execute(sql, ...values) {
    return request(this.#ask, statement(sql, values, this.#program.times)).changes;
  }

  /** @param {string} sql @param {Iterable<unknown>} rows */
  executeMany(sql, rows) {
    let count = 0;
    for (const row of rows) {
      if (!Array.isArray(row) && !isPlainObject(row)) {
        throw new TypeError(
          `executeMany needs an array or an object for each row, not ${typeOf(row)}`,
        );
      }
      if (!Array.isArray(row) && !places(sql).some((it) => it.name)) {
        throw new TypeError('an object for each row needs a statement with names, such as :name');
      }
      count += this.execute(sql, ...(Array.isArray(row) ? row : [row]));
    }
    return count;
  }

  /** @template T @param {() => T} block */
  savepoint(block) {
    this.sql('SAVEPOINT block');
    let result;
    try {
      result = block();
      rejectPromise(result, 'the function of a savepoint must not be async');
    } catch (error) {
      try {
        this.sql('ROLLBACK TO block');
        this.sql('RELEASE block');
      } catch {
        // The node has ended the whole command.
      }
      throw error;
    }
    this.sql('RELEASE block');
    return result;
  }

  /** @param {unknown} delay @param {unknown} timer @param {unknown} [args] */
  after(delay, timer, args) {
    const it = Handle.expect(timer, 'timer', 'command');
    return this.#plan(it, { timer: it.name, after_ms: toMs(delay) }, args);
  }

  /** @param {unknown} timer @returns {boolean} */
  cancel(timer) {
    if (timer === null) return false;
    if (typeof timer !== 'string') {
      throw new TypeError(`cancel needs the id that after() returns, not ${typeOf(timer)}`);
    }
    return request(this.#ask, stringify({ cancel: timer }, 'the id')).value;
  }

  /** @param {unknown} effect @param {unknown} [args] */
  effect(effect, args) {
    const it = Handle.expect(effect, 'effect');
    // biome-ignore lint/suspicious/noThenProperty: the protocol has this name
    return this.#plan(it, { effect: it.name, ...it.plan, then: it.outcome }, args);
  }

  /** @param {Handle} it @param {object} plan @param {unknown} args @returns {string} */
  #plan(it, plan, args) {
    if (it.program !== this.#program) throw new TypeError(`${it.name} belongs to another app`);
    const members = JSON.stringify(plan).slice(1, -1);
    return request(this.#ask, `{${members},"args":${it.writeCheckedArgs(args)}}`).value;
  }
}

module.exports = { Reader, Transaction };
