// Tests without a cluster. The node's own code runs as a subprocess: `outrigger simulate-tables`.

const { execFileSync, spawn } = require('./builtins.js').childProcess;
const { crypto, fs } = require('./builtins.js');
const { tmpdir } = require('./builtins.js').os;
const { join, resolve } = require('./builtins.js').path;
const { programOf } = require('./app.js');
const { REFUSALS, refusal, safeText } = require('./errors.js');
const { findExecutable } = require('./executable.js');
const { Handle } = require('./handle.js');
const { MAX_VALUE_BYTES, parse, stringify } = require('./json.js');
const { checkOptions } = require('./options.js');
const { Pipe } = require('./pipe.js');
const { checkReply, checkWorkflowId, toStatus } = require('./tables.js');
const { fromSql, statement, toMs } = require('./values.js');
const { useUtc } = require('./zone.js');

/** The node's advice for a statement that writes. It is meant for the command `outrigger sql`. */
const ADVICE_FOR_OPERATORS = 'An admin can allow that with --write';
const ADVICE_FOR_TESTS = 'To prepare rows, call execute() of the sandbox';

class Sandbox {
  #program;
  /** @type {ReturnType<typeof startNode> | undefined} */
  #node;
  /** The node's report after the last order. @type {{ time_ms: number, effects: any[], failed: any[] }} */
  #last = { time_ms: 0, effects: [], failed: [] };

  /** @param {unknown} app @param {{ now?: Date, data?: string }} options */
  constructor(app, options = {}) {
    checkOptions('a sandbox', options, ['now', 'data']);
    const timeMs = (options.now ?? new Date('2026-01-01Z')).getTime?.();
    if (!(timeMs >= 0)) throw new TypeError('now must be a Date from 1970 on');
    this.#program = programOf(app);
    this.#node = startNode();
    try {
      if (options.data !== undefined) this.#order({ load: resolve(options.data) });
      this.#order({ start: [declare(this.#program), timeMs] });
    } catch (error) {
      this.close();
      throw error;
    }
  }

  get now() {
    return new Date(this.#last.time_ms);
  }

  /** @param {unknown} command @param {unknown} [args] @param {any} options */
  call(command, args, options = {}) {
    checkOptions('call', options, ['idempotencyKey', 'caller']);
    const text = Handle.expect(command, 'command').invocation(args, options.idempotencyKey);
    return parse(
      this.#order(options.caller ? { signed: [text, options.caller] } : { submit: text }),
    );
  }

  /** @param {unknown} query @param {unknown} [args] */
  query(query, args) {
    return parse(this.#order({ query: Handle.expect(query, 'query').invocation(args) }));
  }

  /** @param {string} sql @param {unknown[]} values */
  sql(sql, ...values) {
    const query = `outrigger.sql ${statement(sql, values)}`;
    return JSON.parse(this.#order({ query })).rows.map(fromSql);
  }

  /** @param {string} sql @param {unknown[]} values @returns {number} */
  execute(sql, ...values) {
    const request = JSON.parse(statement(sql, values));
    const reply = JSON.parse(this.#order({ execute: [request.sql, request.values] }));
    return checkReply(reply).changes;
  }

  /** @param {unknown} id */
  workflow(id) {
    return toStatus(parse(this.#order({ workflow: checkWorkflowId(id) })));
  }

  /** @param {unknown} time */
  advance(time) {
    this.#order({ advance: toMs(time) });
  }

  /** @param {unknown} [effect] */
  effects(effect) {
    const only = effect === undefined ? undefined : Handle.expect(effect, 'effect').name;
    return this.#last.effects
      .filter(({ name }) => name === (only ?? name))
      .map(({ id, name, args }) => ({
        id,
        name,
        args: this.#program.find(name, 'effect').checkArgs(parse(args)),
      }));
  }

  /** @param {{ id: string }} effect @param {{ result?: unknown, error?: string }} end */
  finish(effect, end = {}) {
    checkOptions('finish', end, ['result', 'error']);
    const { id, name, ...terms } = this.#last.effects.find(({ id }) => id === effect?.id) ?? {};
    if (!id) throw new TypeError('this effect does not wait: take one from effects()');
    this.#program.enter(terms);
    const result =
      end.error === undefined
        ? this.#program.find(name, 'effect').storeResult(end.result)
        : undefined;
    if (Buffer.byteLength(result ?? '') > MAX_VALUE_BYTES) {
      throw new RangeError(
        `the result of ${name} has more than ${MAX_VALUE_BYTES >> 10} KiB: store it outside, and return its address`,
      );
    }
    this.#order({ finish: { effect: id, result, error: end.error } });
  }

  /** @param {unknown} app */
  upgrade(app) {
    const program = programOf(app);
    this.#order({ start: [declare(program), 0] }, program);
  }

  close() {
    this.#node?.stop();
    this.#node = undefined;
  }

  /**
   * Returns the JSON of the result.
   * @param {object} order
   * @param {import('./program.js').Program} program runs the order, and stays if the node accepts it
   * @returns {string}
   */
  #order(order, program = this.#program) {
    if (!this.#node) throw new Error('the sandbox is closed');
    const { pipe } = this.#node;
    /** @type {unknown[]} */
    const errors = [];
    /** @param {unknown} error */
    const report = (error) => {
      errors.push(error);
      return error instanceof Error
        ? safeText(() => error)
        : 'it has thrown a value that is no Error';
    };
    /** @param {Error} refused */
    const notice = ({ constructor: kind }) => {
      if ([...program.refusals, ...REFUSALS].includes(kind)) return;
      report(
        new TypeError(
          `clients cannot get the class ${kind.name}: add it to the refusals of the App`,
        ),
      );
    };
    pipe.send(stringify(order, 'the order for the sandbox'));
    let message = parse(pipe.receive());
    const restoreZone = useUtc();
    try {
      for (; !message.done; message = parse(pipe.receive()))
        program.run(message, pipe, report, notice);
    } finally {
      restoreZone();
    }

    const { done } = message;
    const known = new Set(this.#last.failed.map(({ id }) => id));
    // Timers can have fired before an error.
    if (done.time_ms !== undefined) this.#last = done;
    // Only the node can say which workflow stops an upgrade.
    if (done.error !== undefined && errors.length && 'start' in order)
      throw new Error(done.error, { cause: errors[0] });
    if (done.error !== undefined) throw errors.length ? errors[0] : new Error(done.error);
    this.#program = program;
    if (errors.length) throw errors[0];
    const failed = this.#last.failed.find(({ id }) => !known.has(id));
    if (failed) throw new Error(failed.error);
    if (done.refused === undefined) return done.value;
    const code = done.code ?? 'refused-by-machine'; // Release 0.1.22 gives no code.
    const reason = done.refused.replace(ADVICE_FOR_OPERATORS, ADVICE_FOR_TESTS);
    throw refusal(code, reason, program.refusals);
  }
}

/** A cluster refuses a version with a flaw, too. @param {import('./program.js').Program} program */
function declare(program) {
  const tables = program.declare();
  if (tables.flaws?.length) throw new TypeError(tables.flaws[0]);
  return tables;
}

/** The pipes that `spawn` makes cannot block, so these are named pipes. */
function startNode() {
  const executable = findExecutable();
  const directory = fs.mkdtempSync(join(tmpdir(), 'outrigger-'));
  const [orders, requests, tables] = ['orders', 'requests', 'tables'].map((it) =>
    join(directory, it),
  );
  execFileSync('mkfifo', [orders, requests]);
  fs.mkdirSync(tables);
  const [[itsInput, output], [input, itsOutput]] = [openEnds(orders), openEnds(requests)];
  const child = spawn(executable, ['simulate-tables', tables], {
    stdio: [itsInput, itsOutput, 'inherit'],
    env: { ...process.env, STARTED_WITH_OUTRIGGER_MIGRATED_TABLES: migratedTables() },
  });
  child.on('error', () => {}).unref(); // The missing pid tells it earlier.
  for (const it of [itsInput, itsOutput]) fs.closeSync(it);

  function stop() {
    fs.closeSync(output);
    fs.readFileSync(input); // Returns when the process has ended.
    fs.closeSync(input);
    fs.rmSync(directory, { recursive: true });
  }
  if (child.pid) return { pipe: new Pipe(input, output), stop };
  stop();
  throw new Error(`cannot start ${executable}`);
}

/** @type {string | undefined} */
let migrated;

/** The node keeps migrated tables there for the next test. It creates the directory only if it needs it. */
function migratedTables() {
  if (migrated) return migrated;
  const directory = join(tmpdir(), `outrigger-${crypto.randomUUID()}`);
  process.once('exit', () => fs.rmSync(directory, { recursive: true, force: true }));
  migrated = directory;
  return directory;
}

/** Returns the ends for reading and for writing. @param {string} fifo */
function openEnds(fifo) {
  const both = fs.openSync(fifo, 'r+'); // Without it, each end would wait for the other one.
  const ends = [fs.openSync(fifo, 'r'), fs.openSync(fifo, 'w')];
  fs.closeSync(both);
  return ends;
}

module.exports = { Sandbox };
