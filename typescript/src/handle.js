const { InvalidArguments } = require('./errors.js');
const { isPlainObject, parse, stringify, typeOf } = require('./json.js');
const { validate } = require('./validators.js');

/** A function of a program. Clients, `tx.after` and `tx.effect` name it by this object. */
class Handle {
  /** For an effect: how the node is asked for it. @type {Record<string, unknown>} */
  plan = {};
  /** For an effect: the name of its outcome. @type {string | undefined} */
  outcome;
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
    const checked = this.#validate(
      'result',
      result,
      (problem) => new TypeError(`the result of ${this.name} is invalid: ${problem}`),
    );
    return stringify(checked ?? null, `${this.name}: result`);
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

module.exports = { Handle };
