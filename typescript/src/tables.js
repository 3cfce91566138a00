// What a command or a query can do, by requests to the node.

const { createHash, randomUUID } = require('./builtins.js').crypto;
const { keyOf } = require('./effects.js');
const {
  ConstraintFailed,
  InvalidValue,
  NotFound,
  NoWorkflow,
  SqlError,
  TooManyMessages,
  WorkflowExists,
} = require('./errors.js');
const { Handle } = require('./handle.js');
const { isPlainObject, parse, stringify, typeOf } = require('./json.js');
const { isOldEntry } = require('./levels.js');
const { checkOptions } = require('./options.js');
const { places } = require('./parameters.js');
const { isValidator, rejectPromise, validate } = require('./validators.js');
const { fromSql, statement, toMs } = require('./values.js');

/** @typedef {(json: string, read?: (reply: string) => any) => any} Ask */
/** @typedef {import('../outrigger.js').Reader} DeclaredReader */
/** @typedef {import('../outrigger.js').Transaction} DeclaredTransaction */

const REFUSALS_OF_NODE = [
  ConstraintFailed,
  InvalidValue,
  NoWorkflow,
  TooManyMessages,
  WorkflowExists,
];
/** A list of requests stays far below the limit of a line. A larger request travels alone. */
const MAX_LIST_BYTES = 1 << 16;

/** @param {any} reply */
function checkReply(reply) {
  if (!reply.error) return reply;
  const kind = REFUSALS_OF_NODE.find((it) => it.name === reply.error.kind);
  throw new (kind ?? SqlError)(reply.error.detail);
}

/** @param {Ask} ask @param {Parameters<Ask>} question */
function request(ask, ...question) {
  return checkReply(ask(...question));
}

/**
 * Makes a request for each item, in as few trips as possible, and stops at the first error.
 * @template T
 * @param {Ask} ask
 * @param {unknown[]} items
 * @param {(item: unknown) => string} write returns the JSON of a request
 * @param {(reply: any) => T} read
 */
function requestAll(ask, items, write, read) {
  /** @type {T[]} */
  const results = [];
  /** @type {string[]} */
  const list = [];
  let bytes = 0;
  function send() {
    bytes = 0;
    // The node leaves the rest of a list unanswered when its reply has grown long.
    for (const rest = list.splice(0); rest.length; ) {
      const replies = ask(`[${rest}]`).answers;
      for (const it of replies) results.push(read(checkReply(it)));
      rest.splice(0, replies.length);
    }
  }
  try {
    for (const item of items) {
      const json = write(item);
      const size = Buffer.byteLength(json);
      if (bytes + size > MAX_LIST_BYTES) send();
      list.push(json);
      bytes += size;
    }
  } finally {
    send(); // The requests before a wrong item run, and their error comes first.
  }
  return results;
}

/** @param {string} sql @param {unknown} row @returns {unknown[]} */
function valuesOfRow(sql, row) {
  if (Array.isArray(row)) return [...row]; // A hole becomes `undefined`, which is an error.
  if (!isPlainObject(row))
    throw new TypeError(`executeMany needs an array or an object for each row, not ${typeOf(row)}`);
  if (!places(sql).some((it) => it.name))
    throw new TypeError('an object for each row needs a statement with names, such as :name');
  return [row];
}

/**
 * A computed amount is a text. A validator that refuses the texts gets numbers, which SQLite's own arithmetic gives.
 * @template T
 * @param {unknown[]} row
 * @param {number[]} amounts the positions of these columns
 * @param {(row: unknown[]) => T} check
 */
function withDeclaredAmounts(row, amounts, check) {
  try {
    return check(row);
  } catch (error) {
    /** @param {unknown} value @param {number} at */
    const isAmount = (value, at) => amounts.includes(at) && /^-?[\d.]+$/.test(`${value}`);
    if (!row.some(isAmount)) throw error;
    try {
      return check(row.map((value, at) => (isAmount(value, at) ? Number(value) : value)));
    } catch {
      throw error;
    }
  }
}

/** @param {unknown} id */
function checkWorkflowId(id) {
  if (typeof id === 'string') return id;
  throw new TypeError(`the id of a workflow is a string, not ${typeOf(id)}`);
}

/** @param {any} described a workflow as the node describes it, or `null` */
function toStatus(described) {
  if (!described?.cancelled_too_late) return described;
  const { cancelled_too_late: cancelledTooLate, ...rest } = described;
  return { ...rest, cancelledTooLate };
}

/** @implements {DeclaredReader} */
class Reader {
  #ask;
  #timeMs;
  #program;
  #noteTime;

  /** @param {Ask} ask @param {number} timeMs @param {import('./program.js').Program} program */
  constructor(ask, timeMs, program, noteTime = () => {}) {
    this.#noteTime = noteTime;
    this.#program = program;
    this.#ask = ask;
    this.#timeMs = timeMs;
  }

  get now() {
    this.#noteTime();
    return new Date(this.#timeMs);
  }

  /** @param {string} sql @param {unknown[]} values */
  sql(sql, ...values) {
    return request(this.#ask, statement(sql, values, this.#program)).rows.map(fromSql);
  }

  /** @param {unknown[]} statements */
  batch(...statements) {
    /** @param {unknown} it */
    const write = (it) => {
      if (Array.isArray(it)) return statement(it[0], [...it].slice(1), this.#program);
      throw new TypeError(
        `batch needs an array for each statement, such as ['SELECT ?', 7], not ${typeOf(it)}`,
      );
    };
    return requestAll(this.#ask, statements, write, (it) => it.rows.map(fromSql));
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

  /** @param {unknown} id */
  workflow(id) {
    const question = stringify({ workflow: checkWorkflowId(id) }, 'the id');
    return toStatus(request(this.#ask, question, parse).value);
  }

  /** @param {any[]} parameters perhaps a validator, then the statement and its values */
  #select(parameters) {
    const [validator, sql, ...values] = isValidator(parameters[0])
      ? parameters
      : [undefined, ...parameters];
    const question = statement(sql, values, this.#program, validator !== undefined);
    const { columns, rows, amounts = [] } = request(this.#ask, question);
    if (new Set(columns).size < columns.length) {
      throw new TypeError(
        `two columns have the same name: ${columns.join(', ')}; rename one with AS`,
      );
    }
    /** @param {unknown[]} row */
    const checked = (row) =>
      validate(
        validator,
        Object.fromEntries(row.map((it, at) => [columns[at], it])),
        (problem) => new TypeError(`a row of "${sql.slice(0, 60)}" is invalid: ${problem}`),
        this.#program.isOldEntry,
      );
    /** @param {any[]} row */
    const toObject = (row) => withDeclaredAmounts(fromSql(row), amounts, checked);
    return { rows, toObject };
  }
}

/** @implements {DeclaredTransaction} */
class Transaction extends Reader {
  #ask;
  #program;
  /** @type {string | undefined} */
  #seed;
  #draws = 0;

  /** @param {Ask} ask @param {import('./program.js').Run} run @param {import('./program.js').Program} program */
  constructor(ask, run, program) {
    super(ask, run.time_ms, program);
    this.#ask = ask;
    this.#program = program;
    // Each client can compute this seed, so it is only for runs that another run must equal.
    if (run.repeatable || isOldEntry(run))
      this.#seed = `${program.cluster}/${run.index}/${run.work ?? ''}`;
    this.index = run.index;
    this.caller = run.caller ?? null;
  }

  // Old commands are replayed with this, so it must never change. It can be passed on as a function.
  random = () => {
    this.#seed ??= randomUUID();
    const hash = createHash('sha256')
      .update(`${this.#seed}/${this.#draws++}`)
      .digest();
    return hash.readUIntBE(0, 6) / 2 ** 48;
  };

  /** @param {string} sql @param {unknown[]} values @returns {number} */
  execute(sql, ...values) {
    return request(this.#ask, statement(sql, values, this.#program)).changes;
  }

  /** @param {string} sql @param {Iterable<unknown>} rows */
  executeMany(sql, rows) {
    /** @param {unknown} row */
    const write = (row) => statement(sql, valuesOfRow(sql, row), this.#program);
    if (Array.isArray(rows))
      return requestAll(this.#ask, rows, write, (it) => it.changes).reduce((a, b) => a + b, 0);
    // An iterator may read what the earlier rows have written.
    let count = 0;
    for (const row of rows) count += this.execute(sql, ...valuesOfRow(sql, row));
    return count;
  }

  /** @template T @param {() => T} block */
  savepoint(block) {
    this.sql('SAVEPOINT block');
    let result;
    try {
      result = block();
      rejectPromise(
        result,
        'the function of a savepoint must not be async',
        this.#program.isOldEntry,
      );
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
    return this.#plan(it, { effect: it.name, ...it.plan }, args);
  }

  /** @param {unknown} workflow @param {unknown} [args] @param {{ id?: unknown }} options */
  start(workflow, args, options = {}) {
    const it = Handle.expect(workflow, 'workflow');
    checkOptions('start', options, ['id']);
    const id = options.id === undefined ? undefined : checkWorkflowId(options.id);
    return this.#plan(it, { start: it.name, id }, args);
  }

  /** @param {unknown} id @param {unknown} message @param {unknown} [args] */
  send(id, message, args) {
    const to = checkWorkflowId(id);
    const it = Handle.expect(message, 'message');
    this.#plan(it, { send: it.name, to }, args);
  }

  /** @param {unknown} id @returns {boolean} */
  cancelWorkflow(id) {
    return request(this.#ask, stringify({ cancel_workflow: checkWorkflowId(id) }, 'the id')).value;
  }

  /** @param {Handle} it @param {object} plan @param {unknown} args @returns {string} */
  #plan(it, plan, args) {
    const taken = it.of(this.#program).takeArgs(args);
    const members = stringify({ ...plan, key: keyOf(it, taken) }, it.name).slice(1, -1);
    return request(this.#ask, `{${members},"args":${it.storeArgs(taken)}}`).value;
  }
}

module.exports = { Reader, Transaction, checkReply, checkWorkflowId, toStatus };
