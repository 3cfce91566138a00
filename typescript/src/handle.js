const { isDeepStrictEqual } = require('./builtins.js').util;
const { Defaults, MEMBER, unpack, withDefaults } = require('./defaults.js');
const { InvalidArguments, Refused, messageOf } = require('./errors.js');
const { isPlainObject, parse, stringify, typeOf } = require('./json.js');
const { findLoss } = require('./losses.js');
const { fromTexts } = require('./texts.js');
const { getAt, isObject, mapLeaves } = require('./trees.js');
const { describeUnread, findUnread, lineToRename } = require('./unread.js');
const { jsonSchemaOf, validate } = require('./validators.js');

/**
 * Arguments that the program has given: their JSON, what their validator makes of it, and what they lose.
 * @typedef {{ json: string, checked: unknown, loss?: string }} Args
 */

/** A function or a message of a program. Clients, `tx` and `flow` name it by this object. */
class Handle {
  /** For an effect: how the node is asked for it. @type {Record<string, unknown>} */
  plan = {};
  /** For an effect that shares a process: its entry in `hello`. @type {object | undefined} */
  limits;
  /** For a workflow. @type {number | undefined} */
  keepMs;
  /** For an outcome. @type {Handle | undefined} */
  effect;
  defaults = new Defaults((args) => this.checkArgs(args));

  /**
   * @param {import('./program.js').Program} program
   * @param {any} kind
   * @param {string} name
   * @param {Record<string, any>} options
   * @param {Function} run
   */
  constructor(program, kind, name, options, run) {
    this.program = program;
    this.kind = kind;
    this.name = name;
    this.options = options;
    this.run = run;
  }

  /** @param {any} it @param {string[]} kinds @returns {Handle} */
  static expect(it, ...kinds) {
    if (it instanceof Handle && kinds.includes(it.kind)) return it;
    const found = it instanceof Handle ? `the ${it.kind} ${it.name}` : typeOf(it);
    throw new TypeError(`this needs what app.${kinds[0]}() returns, not ${found}`);
  }

  /** Returns this handle, if it belongs to the program. @param {import('./program.js').Program} program */
  of(program) {
    if (this.program !== program) throw new TypeError(`${this.name} belongs to another app`);
    return this;
  }

  /** Returns a command or query as the node takes it. @param {unknown} args @param {unknown} [key] */
  invocation(args, key) {
    if (key !== undefined && typeof key !== 'string') {
      throw new TypeError(`an idempotency key is a string, not ${typeOf(key)}`);
    }
    const options = key === undefined ? '' : ` ${stringify({ key }, 'options')}`;
    return `${this.name} ${this.writeArgs(args)}${options}`;
  }

  /** @param {unknown} args */
  writeArgs(args = {}) {
    if (!isPlainObject(args)) {
      throw new TypeError(
        `the arguments of ${this.name} are one plain object, not ${typeOf(args)}`,
      );
    }
    return stringify(args, `${this.name}: args`);
  }

  /** The JSON Schema of the arguments, if there is one. */
  get argsSchema() {
    return this.options.argsSchema ?? jsonSchemaOf(this.options.args, 'input');
  }

  /** For the arguments of a client. @param {object} args */
  acceptArgs(args) {
    /** @param {unknown} it */
    const accept = (it) =>
      this.#validate(
        'args',
        it,
        (problem, refusal) => refusal ?? new InvalidArguments(`${this.name}: ${problem}`),
      );
    if (this.kind !== 'query') return accept(args);
    if (!this.options.args) return fromTexts(args, this.argsSchema) ?? args;
    try {
      return accept(args);
    } catch (error) {
      const typed = error instanceof Refused && fromTexts(args, this.argsSchema);
      if (!typed) throw error;
      return accept(typed);
    }
  }

  /** For arguments that the program has written. A refusal would drop their work. @param {unknown} args */
  checkArgs(args) {
    return this.#validate(
      'args',
      unpack(args),
      (problem) => new TypeError(`the arguments of ${this.name} are invalid: ${problem}`),
    );
  }

  /** For arguments that have been stored, perhaps by another version. @param {unknown} stored */
  readArgs(stored) {
    this.checkWhole('args', unpack(stored));
    return this.checkArgs(stored);
  }

  /** Throws if the validator would drop a stored field that must be read. @param {string} option @param {unknown} stored */
  checkWhole(option, stored) {
    if (!this.program.dropsNothing || !this.options[option]) return;
    /** @param {unknown} value */
    const check = (value) => this.#validate(option, value, (it) => new TypeError(it));
    let checked;
    try {
      checked = check(structuredClone(stored));
    } catch (error) {
      if (!isObject(stored)) return; // The reader says more about it.
      const subject =
        option === 'args' ? `arguments of ${this.name} are` : `result of ${this.name} is`;
      const advice = this.program.isProof
        ? `. If a field has a new name, ${lineToRename(option)}`
        : '';
      throw new TypeError(`the ${subject} invalid: ${messageOf(error)}${advice}`);
    }
    const { dropped = [] } = this.options;
    const lost = findUnread(stored, checked, check).find(
      (path) => !path.some((it) => dropped.includes(it)),
    );
    if (lost) throw new TypeError(describeUnread(this.name, option, lost, stored, checked));
  }

  /** What the validator drops already is not stored, or it would look like the loss of a later version. @param {Args} args */
  #withoutUnread({ json, checked }) {
    const input = parse(json);
    const unread = findUnread(input, checked, (it) => this.checkArgs(it));
    for (const path of unread) delete getAt(input, path.slice(0, -1))?.[path[path.length - 1]];
    return unread.length ? this.writeArgs(input) : json;
  }

  /** For arguments that are used later. A mistake shows now. @param {unknown} args @returns {Args} */
  takeArgs(args = {}) {
    const json = this.writeArgs(args);
    if (Object.hasOwn(Object(args), MEMBER))
      throw new TypeError(
        `${this.name}: the package needs the name ${MEMBER}: rename that argument`,
      );
    const checked = this.checkArgs(parse(json));
    const place = `${this.name}: args`;
    let loss = findLoss(args, parse(json), place);
    try {
      // The validator can make up for the loss, or drop the field anyway.
      loss &&= findLoss(this.checkArgs(args), checked, place);
    } catch {
      // It accepts only the changed value.
    }
    return { json, checked, loss };
  }

  /** Returns the JSON to store. A replay does not call it for a stored step. @param {Args} args */
  storeArgs(args) {
    const { json, checked, loss } = args;
    if (this.program.isOldEntry) return json;
    this.program.complain(loss);
    if (!this.options.args) return json;
    const [filled, isStable] = this.defaults.fill(
      this.program.isStrict ? this.#withoutUnread(args) : json,
      checked,
    );
    if (!isStable) {
      this.program.complain(
        `the validator of ${this.name} gives other arguments at each use, and does not take them back unchanged: ` +
          'make the time or the random value in the caller, and pass it',
      );
    }
    return filled;
  }

  /** For a client. @param {unknown} result */
  writeResult(result) {
    return stringify(this.#checkResult(result) ?? null, `${this.name}: result`);
  }

  /** For a workflow or an outcome function. @param {unknown} result */
  storeResult(result) {
    const [sent, place] = [this.#checkResult(result) ?? null, `${this.name}: result`];
    const json = stringify(sent, place);
    let [arrived, problem] = [undefined, 'it adds other fields'];
    try {
      // The receiver makes this check, too, but then the result is stored, and its workflow fails.
      if (this.program.isStrict) this.checkWhole('result', parse(json));
      arrived = this.readResult(parse(json));
    } catch (error) {
      problem = messageOf(error);
    }
    if (this.options.result && !isDeepStrictEqual(withNumbers(arrived), withNumbers(parse(json)))) {
      this.program.complain(
        `the validator result of ${this.name} must accept its own output unchanged, because a replay checks the ` +
          `stored result again: convert the result in the function (${problem})`,
      );
    }
    this.program.complain(findLoss(sent, arrived, place));
    return json;
  }

  /**
   * For a result in a journal. The validator has already converted it once, so now the validator
   * only checks it, and adds the defaults of new fields.
   * @param {unknown} stored
   * @returns {any}
   */
  readResult(stored) {
    if (!this.options.result) return stored;
    try {
      const checked = this.#checkResult(structuredClone(stored));
      return withDefaults(stored, checked, this.program.isStrict);
    } catch (error) {
      if (stored !== null) throw error;
      this.#checkResult(undefined); // No result is stored as null, too.
      return null;
    }
  }

  /** @param {unknown} result */
  #checkResult(result) {
    return this.#validate(
      'result',
      result,
      (problem) => new TypeError(`the result of ${this.name} is invalid: ${problem}`),
    );
  }

  /** @param {string} option @param {unknown} value @param {Parameters<typeof validate>[2]} toError */
  #validate(option, value, toError) {
    const validator = this.options[option];
    const checked = validate(validator, value, toError, this.program.isOldEntry);
    // What a type guard or an assertion returns would take the place of the value.
    const isVerdict =
      checked === undefined || (typeof checked === 'boolean' && typeof value === 'object');
    if (isVerdict && value !== undefined && value !== null && !validator['~standard']) {
      throw new TypeError(
        `${this.name}: ${option} must return the checked value, or throw; it has returned ${checked}`,
      );
    }
    return checked;
  }
}

/** @param {unknown} value */
const withNumbers = (value) => mapLeaves(value, (it) => (typeof it === 'bigint' ? Number(it) : it));

module.exports = { Handle };
