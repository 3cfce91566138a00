// Runs the functions of an app, for a node or for a sandbox.

const { isGeneratorObject } = require('./builtins.js').types;
const { writeAttributes, writeForClient } = require('./attributes.js');
const { NotFound, Refused, isByAuthor, messageOf, safeText, toReason } = require('./errors.js');
const { parse } = require('./json.js');
const { HIGHEST, checkLevel, isOldEntry, namesAuthor, runsOnce } = require('./levels.js');
const { Promises } = require('./promises.js');
const { Replay } = require('./replay.js');
const { surveyWorkflow } = require('./source.js');
const { Reader, Transaction } = require('./tables.js');
const { tracebackOf } = require('./tracebacks.js');
const { jsonSchemaOf, rejectPromise } = require('./validators.js');

/**
 * @typedef {import('./handle.js').Handle} Handle
 * @typedef {{ id?: number, kind: string, name: string, args: object, index: number, time_ms: number,
 *   level?: number, caller?: string, work?: string, outcome?: { result?: string, error?: string },
 *   workflow?: any, without_edition?: boolean, repeatable?: boolean, proof?: Proof }} Run
 * @typedef {{ messages?: { name: string, value: unknown }[] }} Proof
 */

const SHORTAGES = ['EIO', 'EMFILE', 'ENFILE', 'ENOMEM', 'ENOSPC'];
/** For errors with these codes, this machine is to blame, and not the code. */
const TROUBLES = [...SHORTAGES, 'MODULE_NOT_FOUND', 'ERR_MODULE_NOT_FOUND'];
const EDITION = 2027;
const OLDER_TIMES =
  "times: 'rfc3339' asks for a form of times that this package does not write. " +
  `Replace it with edition: ${EDITION}, and convert the stored times, by the steps of docs/reference/editions.md`;

/** Whether the node gets an exception as a refusal. @param {Run} run @param {unknown} error @returns {error is Refused} */
function isRefusal(run, error) {
  const { kind, work } = run;
  // The refusal of a workflow's function is part of the value of its replay.
  if (!(error instanceof Refused) || kind === 'workflow') return false;
  // A missing row may be a bug. As an error, it is kept at each level, with its traceback.
  const isMissingRow = work && error instanceof NotFound;
  return kind === 'step' || !isMissingRow || (namesAuthor(run) && isByAuthor(error));
}

class Program {
  cluster = '';
  /** @type {Map<string, Handle>} */
  functions = new Map();
  /** @type {Map<string, Handle>} */
  messages = new Map();
  /** Whether the node is of release 0.1.22 or earlier. */
  hasOlderNode = false;
  /** Whether the answer to a run may come in a later turn of the event loop. In a sandbox, it may not. */
  canWait = false;
  /** Whether the present request applies an entry by the rules of release 0.1.12; see levels.js. */
  isOldEntry = false;
  /** False for an old entry, and for a workflow that began without the edition. Their values are converted, and not refused. */
  isStrict = true;
  /** Whether the present request tells whether this version fits what is stored. */
  isProof = false;
  #migrations;
  #times;

  /**
   * @param {object} migrations their field of `hello`
   * @param {readonly Function[]} refusals
   * @param {import('../outrigger.js').AppOptions} options
   */
  constructor(migrations, refusals, { edition, times }) {
    this.#migrations = migrations;
    this.#times = times;
    this.namesEdition = edition !== undefined;
    this.refusals = refusals;
  }

  /**
   * Follows the rules of a request.
   * @param {{ workflow?: any, without_edition?: boolean, proof?: Proof }} request
   */
  enter({ workflow, proof, without_edition: isOfOlderWorkflow }, isOld = false) {
    this.isOldEntry = isOld;
    // A workflow keeps the rules with which it began, because they make its steps and the ids of its effects.
    this.isStrict = !isOld && !isOfOlderWorkflow && (!workflow || Boolean(workflow.edition));
    this.isProof = Boolean(proof);
  }

  /** Whether a stored field or refusal that this version does not know is an error. */
  get dropsNothing() {
    return this.isStrict || this.isProof;
  }

  /** Whether a `Date` becomes `2026-01-01 12:00:00.000000Z` in SQL. */
  get writesOlderTimes() {
    return this.isOldEntry && this.#times !== 'sqlite';
  }

  /** Refuses a value that would arrive changed. @param {string} [problem] */
  complain(problem) {
    if (problem !== undefined && this.isStrict) throw new TypeError(problem);
  }

  /** Returns the field `tables` of `hello`. */
  declare() {
    /** @type {Record<string, any>} */
    const tables = {
      ...this.#migrations,
      edition: EDITION,
      level: HIGHEST,
      // Tables that have run without the edition wait for a version that names it.
      assumes_edition: !this.namesEdition || undefined,
      lacks_models: true,
      ...this.#declareEffects(),
      ...this.#declareWorkflows(),
    };
    // It is no error, because a kept version with this option must still start.
    if (this.#times === 'rfc3339') tables.flaws = [OLDER_TIMES, ...(tables.flaws ?? [])];
    for (const list of ['commands', 'queries', 'schedules', 'schemas'])
      tables[list] = Object.create(null);
    tables.functions = { timer: [], outcome: [], effect: [] };
    for (const it of this.functions.values()) {
      const { kind, name, options } = it;
      tables.functions[kind]?.push(name);
      if (options.cron)
        tables.schedules[name] = { cron: options.cron, zone: options.zone ?? 'UTC' };
      if (kind !== 'command' && kind !== 'query') continue;
      const args = it.argsSchema;
      const result = options.resultSchema ?? jsonSchemaOf(options.result, 'output');
      tables[kind === 'command' ? 'commands' : 'queries'][name] = {
        description: options.description,
        args: args && addSchema(tables.schemas, `${name}_arguments`, args),
        result: result && addSchema(tables.schemas, `${name}_result`, result),
      };
    }
    return tables;
  }

  #declareEffects() {
    const shared = [...this.functions.values()].filter((it) => it.limits);
    return shared.length
      ? { effects: Object.fromEntries(shared.map((it) => [it.name, it.limits])) }
      : {};
  }

  #declareWorkflows() {
    const [workflows, flaws] = [Object.create(null), /** @type {string[]} */ ([])];
    for (const { kind, name, keepMs, run } of this.functions.values()) {
      if (kind !== 'workflow') continue;
      const found = surveyWorkflow(name, run);
      workflows[name] = { keep_ms: keepMs, changes: found.changes };
      flaws.push(...found.flaws);
    }
    return Object.keys(workflows).length ? { workflows, flaws } : {};
  }

  /**
   * Holds the conversation of one request `run`.
   * @param {Run} run
   * @param {import('./pipe.js').Pipe} pipe
   * @param {(error: unknown) => string} report gets each exception, and returns its text
   * @param {(refusal: Refused) => void} [notice] gets each refusal
   */
  run(run, pipe, report, notice) {
    this.enter(run, isOldEntry(run));
    let hasEnded = false;
    const promises = new Promises(run.name);
    /** @param {string} members */
    const send = (members) => pipe.send(`{"id":${run.id ?? 0},${members}}`);
    /** @type {import('./tables.js').Ask} */
    const ask = (json, read = JSON.parse) => {
      if (hasEnded) {
        const error = new TypeError(`${run.name} has ended, and so has its access to the tables`);
        promises.blame(error); // Even if the helper catches it, only half of its work is done.
        throw error;
      }
      send(`"ask":${json}`);
      return read(pipe.receive());
    };
    // The node repeats a timeless query for its watchers only after a write.
    let isTimeless = run.kind === 'query';
    const noteTime = () => {
      isTimeless = false;
    };
    /** @param {string} end */
    const finish = (end) => {
      hasEnded = true;
      send(isTimeless ? `${end},"timeless":true` : end);
    };
    /** @param {unknown} thrown */
    const fail = (thrown) => {
      let [error, data] = [thrown, ''];
      try {
        if (run.kind === 'step' && error instanceof Refused) data = writeAttributes(error, this);
        const hasClient = ['command', 'query'].includes(run.kind) && !run.work;
        if (hasClient && error instanceof Refused) data = writeForClient(error);
      } catch (problem) {
        error = problem;
      }
      if (isRefusal(run, error)) {
        notice?.(error);
        const by_author = run.work && namesAuthor(run) ? isByAuthor(error) : undefined;
        const kind = error.constructor.name;
        return finish(membersOf({ refused: toReason(messageOf(error)), kind, by_author }) + data);
      }
      isTimeless = false;
      const kind = runsOnce(run) && TROUBLES.includes(codeOf(error)) ? 'machine' : undefined;
      finish(membersOf({ error: toReason(report(error)), traceback: tracebackOf(error), kind }));
    };

    let value;
    try {
      checkLevel(run, this);
      const call = () => this.#call(run, ask, noteTime);
      if (run.kind === 'workflow')
        value = new Replay(this.find(run.name, 'workflow'), run.workflow, notice).run(run.args);
      else value = this.isOldEntry ? call() : promises.collect(call);
      for (const it of run.proof?.messages ?? []) this.#checkKept(run.name, it);
      if (!this.canWait) promises.checkAtOnce();
    } catch (thrown) {
      return fail(thrown);
    }

    const end = `"value":${value}`;
    if (!this.canWait || promises.isEmpty) return finish(end);
    hasEnded = true;
    promises.afterTurn((mistake) => (mistake ? fail(mistake) : finish(end)));
  }

  /** Throws unless a later step could receive this message whole. @param {string} workflow @param {{ name: string, value: unknown }} message */
  #checkKept(workflow, { name, value }) {
    try {
      const it = this.messages.get(name);
      if (it) return it.readArgs(value);
      throw new Error(
        `this version has no such message. Its variable can have any name, but keep app.message('${name}')`,
      );
    } catch (error) {
      throw new TypeError(
        `workflow ${workflow} has not yet received its message ${name}: ${messageOf(error)}`,
      );
    }
  }

  /** Returns the JSON of the result. @param {Run} run @param {import('./tables.js').Ask} ask @param {() => void} noteTime */
  #call(run, ask, noteTime) {
    const { kind, name, work } = run;
    const it = this.find(name, kind);
    const isFromProgram = work || kind === 'step';
    const args = isFromProgram ? (it.effect ?? it).readArgs(run.args) : it.acceptArgs(run.args);
    const tables =
      kind === 'query'
        ? new Reader(ask, run.time_ms, this, noteTime)
        : new Transaction(ask, run, this);
    const result = it.run(tables, ...(it.effect ? [outcomeOf(run, it.effect), args] : [args]));
    const problem = `${name} has returned a promise: only an effect can be async`;
    rejectPromise(result, problem, this.isOldEntry);
    if (isGeneratorObject(result)) throw new TypeError(`${name} must not use yield`);
    if (it.kind !== 'command' && it.kind !== 'query') return 'null';
    return kind === 'step' ? it.storeResult(result) : it.writeResult(result);
  }

  /**
   * Returns the answer to a request `inspect`: whether this version could begin waiting work.
   * @param {{ kind: string, name: string, args: object, without_edition?: boolean, proof?: Proof }} request
   */
  inspect(request) {
    const { kind, name, args } = request;
    this.enter(request);
    try {
      const it = this.find(name, kind);
      (it.effect ?? it).readArgs(args);
      return {};
    } catch (error) {
      return { error: toReason(messageOf(error)) };
    }
  }

  /** A command can be a timer, too, and a step can be either. @param {string} name @param {string} kind */
  find(name, kind) {
    const it = this.functions.get(name);
    const kinds = kind === 'timer' || kind === 'step' ? ['command', 'timer'] : [kind];
    if (it && kinds.includes(it.kind)) return it;
    const word = kind === 'step' ? 'command' : kind;
    throw new Error(
      `this version has no ${word} ${name}. Its variable can have any name, but keep app.${word}('${name}', …)`,
    );
  }
}

/** @param {any} error */
const codeOf = (error) => safeText(() => error?.code);

/** @param {object} fields */
const membersOf = (fields) => JSON.stringify(fields).slice(1, -1);

/** @param {Run} run @param {Handle} effect */
function outcomeOf({ work: id, outcome: { result, error } = {} }, effect) {
  // Only the trial of an upgrade sends an empty result. It cannot know a value of the type.
  if (!result) return { id, result: null, error: error || 'the effect has no result' };
  const stored = parse(result);
  effect.checkWhole('result', stored);
  return {
    id,
    result: effect.program.isOldEntry ? stored : effect.readResult(stored),
    error: null,
  };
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

module.exports = { EDITION, Program, SHORTAGES, codeOf };
