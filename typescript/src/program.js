// Runs the functions of an app, for a node or for a sandbox.

const { isGeneratorObject } = require('node:util').types;
const { NotFound, QueryFailed, Refused, Unavailable } = require('./errors.js');
const { parse } = require('./json.js');
const { Reader, Transaction } = require('./tables.js');
const { jsonSchemaOf, rejectPromise } = require('./validators.js');

/**
 * @typedef {import('./handle.js').Handle} Handle
 * @typedef {{ id?: number, kind: string, name: string, args: object, index: number, time_ms: number,
 *   level?: number, caller?: string, work?: string, outcome?: { result?: string, error?: string } }} Run
 */

/** The node takes only valid text. @param {string} text */
const toReason = (text) => Buffer.from(text.slice(0, 1 << 16)).toString();

const SHORTAGES = ['EIO', 'EMFILE', 'ENFILE', 'ENOMEM', 'ENOSPC'];
/** For errors with these codes, this machine is to blame, and not the code. */
const TROUBLES = [...SHORTAGES, 'MODULE_NOT_FOUND', 'ERR_MODULE_NOT_FOUND'];
const LEVEL_OF_RESULTS = 9;

/** Whether only this node runs it. @param {Run} run */
const runsOnce = (run) => (run.level ?? 0) >= LEVEL_OF_RESULTS;

class Program {
  cluster = '';
  /** @type {Map<string, Handle>} */
  functions = new Map();

  /**
   * @param {object} declared the migrations and the warnings, as fields of `hello`
   * @param {readonly Function[]} refusals
   * @param {import('./values.js').Times} times
   */
  constructor(declared, refusals, times) {
    this.declared = declared;
    this.times = times;
    this.refusals = refusals;
  }

  /** Returns the field `tables` of `hello`. */
  declare() {
    /** @type {Record<string, any>} */
    const tables = { ...this.declared };
    for (const list of ['commands', 'queries', 'schedules', 'schemas'])
      tables[list] = Object.create(null);
    for (const { kind, name, options } of this.functions.values()) {
      if (options.cron)
        tables.schedules[name] = { cron: options.cron, zone: options.zone ?? 'UTC' };
      if (kind !== 'command' && kind !== 'query') continue;
      const args = options.argsSchema ?? jsonSchemaOf(options.args, 'input');
      const result = options.resultSchema ?? jsonSchemaOf(options.result, 'output');
      tables[kind === 'command' ? 'commands' : 'queries'][name] = {
        description: options.description,
        args: args && addSchema(tables.schemas, `${name}_arguments`, args),
        result: result && addSchema(tables.schemas, `${name}_result`, result),
      };
    }
    return tables;
  }

  /**
   * Holds the conversation of one request `run`.
   * @param {Run} run
   * @param {import('./pipe.js').Pipe} pipe
   * @param {(error: unknown) => string} report gets each exception, and returns its text
   * @param {(refusal: Refused) => void} [notice] gets each refusal
   */
  run(run, pipe, report, notice) {
    let hasEnded = false;
    /** @param {string} members */
    const send = (members) => pipe.send(`{"id":${run.id ?? 0},${members}}`);
    /** @param {string} json */
    const ask = (json) => {
      if (hasEnded)
        throw new TypeError(`${run.name} has ended, and so has its access to the tables`);
      send(`"ask":${json}`);
      return JSON.parse(pipe.receive());
    };
    let end;
    try {
      end = `"value":${this.#call(run, ask)}`;
    } catch (error) {
      // Work that is refused is dropped. A row that is missing may be a bug.
      const isRefused = error instanceof Refused && !(run.work && error instanceof NotFound);
      if (isRefused) notice?.(error);
      const isTrouble = runsOnce(run) && TROUBLES.includes(/** @type {any} */ (error)?.code);
      const failure = isRefused
        ? { refused: toReason(error.message), kind: error.constructor.name }
        : { error: toReason(report(error)), kind: isTrouble ? 'machine' : undefined };
      end = JSON.stringify(failure).slice(1, -1);
    }
    hasEnded = true;
    send(end);
  }

  /** Returns the JSON of the result. @param {Run} run @param {import('./tables.js').Ask} ask */
  #call(run, ask) {
    const { kind, name, work } = run;
    const it = this.find(name, kind);
    const args = work ? (it.effect ?? it).checkArgs(run.args) : it.acceptArgs(run.args);
    const tables =
      kind === 'query' ? new Reader(ask, run.time_ms, this.times) : new Transaction(ask, run, this);
    const result = it.run(tables, ...(kind === 'outcome' ? [outcomeOf(run), args] : [args]));
    rejectPromise(result, `${name} has returned a promise: only an effect can be async`);
    if (isGeneratorObject(result)) throw new TypeError(`${name} must not use yield`);
    return it.kind === 'command' || it.kind === 'query' ? it.writeResult(result) : 'null';
  }

  /**
   * Returns the answer to a request `perform`.
   * @param {{ effect: { id: string, name: string, time_ms: number, data: object }, attempt: number }} request
   * @param {(error: unknown) => string} report
   */
  async perform({ effect: { id, name, time_ms, data }, attempt }, report) {
    let it, result;
    try {
      it = this.find(name, 'effect');
      result = await it.run({ id, attempt, time: new Date(time_ms) }, it.checkArgs(data));
    } catch (error) {
      // These two come from a client that the effect uses, and can pass.
      const canPass = error instanceof Unavailable || error instanceof QueryFailed;
      if (error instanceof Refused && !canPass)
        return { result: { refused: toReason(error.message) } };
      return { error: toReason(report(error)) };
    }
    try {
      return { result: it.writeResult(result) };
    } catch (error) {
      // Another try would repeat the effect.
      return { result: { refused: toReason(`done, but ${report(error)}`) } };
    }
  }

  /**
   * Returns the answer to a request `inspect`: whether this version could begin waiting work.
   * @param {{ kind: string, name: string, args: object }} request
   */
  inspect({ kind, name, args }) {
    try {
      const it = this.find(name, kind);
      (it.effect ?? it).checkArgs(args);
      return {};
    } catch (error) {
      return { error: toReason(/** @type {Error} */ (error).message) };
    }
  }

  /** A command can be a timer, too. @param {string} name @param {string} kind */
  find(name, kind) {
    const it = this.functions.get(name);
    if (it && (it.kind === kind || (it.kind === 'command' && kind === 'timer'))) return it;
    throw new Error(`this version has no ${kind} ${name}`);
  }
}

/** @param {Run} run */
function outcomeOf({ work: id, outcome: { result, error } = {} }) {
  // Only the trial of an upgrade sends an empty result. It cannot know a value of the type.
  if (!result) return { id, result: null, error: error || 'the effect has no result' };
  return { id, result: parse(result), error: null };
}

/**
 * Returns a reference to the schema. Its own references now begin at the root of the OpenAPI document.
 * @param {Record<string, object>} schemas @param {string} name @param {object} schema
 */
function addSchema(schemas, name, schema) {
  const $ref = `#/components/schemas/${name}`;
  schemas[name] = JSON.parse(JSON.stringify({ ...schema, $schema: undefined }), (key, it) =>
    key === '$ref' && /^#(\/|$)/.test(it) ? $ref + it.slice(1) : it,
  );
  return { $ref };
}

module.exports = { Program, SHORTAGES, runsOnce };
