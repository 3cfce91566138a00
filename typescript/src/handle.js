const { InvalidArguments } = require('./errors.js');
const { isPlainObject, parse, stringify, typeOf } = require('./json.js');
const { validate } = require('./validators.js');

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

  /** For the arguments of a client. @param {unknown} args */
  acceptArgs(args) {
    return this.#validate(
      'args',
      args,
      (problem, refusal) => refusal ?? new InvalidArguments(`${this.name}: ${problem}`),
    );
  }

  /** For arguments that the program has written. A refusal would drop their work. @param {unknown} args */
  checkArgs(args) {
    return this.#validate(
      'args',
      args,
      (problem) => new TypeError(`the arguments of ${this.name} are invalid: ${problem}`),
    );
  }

  /** Returns the JSON of arguments for later. A mistake shows now. @param {unknown} args */
  writeCheckedArgs(args) {
    const json = this.writeArgs(args);
    this.checkArgs(parse(json));
    return json;
  }

  /** @param {unknown} result */
  writeResult(result) {
    return stringify(this.#checkResult(result) ?? null, `${this.name}: result`);
  }

  /**
   * For a result in a journal. The validator has already converted it once, so now the validator
   * only checks it, and adds the defaults of new fields.
   * @param {unknown} stored
   */
  readResult(stored) {
    if (!this.options.result) return stored;
    try {
      return withDefaults(stored, this.#checkResult(structuredClone(stored)));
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
    const checked = validate(validator, value, toError);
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

/** Returns `stored` with the fields that only `checked` has. @param {any} stored @param {any} checked @returns {unknown} */
function withDefaults(stored, checked) {
  if (Array.isArray(stored) && Array.isArray(checked))
    return stored.map((it, at) => withDefaults(it, checked[at]));
  if (!isPlainObject(stored) || !isPlainObject(checked)) return stored;
  const kept = Object.entries(stored).map(([key, it]) => [key, withDefaults(it, checked[key])]);
  const added = Object.entries(checked).filter(
    ([key, it]) => it !== undefined && !Object.hasOwn(stored, key),
  );
  return Object.fromEntries([...kept, ...added]);
}

module.exports = { Handle };
