// What a workflow yields. Making a step does nothing: the node begins it when the workflow waits for it.

const { isDeepStrictEqual } = require('./builtins.js').util;
const { MEMBER, unpack } = require('./defaults.js');
const { keyOf } = require('./effects.js');
const { parse, stringify } = require('./json.js');

/**
 * @typedef {import('./handle.js').Handle} Handle
 * @typedef {import('./handle.js').Args} Args
 * @typedef {{ kind: string, name: string, args: object, value?: unknown,
 *   refused?: { kind: string, detail: string, data?: object } }} StoredStep
 */

class Yieldable {
  /** @param {string} title for errors, such as `flow.call(reserve)` */
  constructor(title) {
    this.title = title;
  }

  /** Only `yield*` gives each step its own type of result. @returns {Generator<this, any, any>} */
  *[Symbol.iterator]() {
    return yield this;
  }
}

/** One row of the journal. */
class Step extends Yieldable {
  /** Only on demand, so that a result which nobody reads need not fit this version. @type {(() => unknown) | undefined} */
  #readResult;

  /**
   * @param {'call' | 'effect' | 'sleep' | 'receive' | 'child'} kind
   * @param {Handle | undefined} handle a sleep has none
   * @param {Args | undefined} args only a function has them
   * @param {object} plan further fields for the node, which no replay compares
   */
  constructor(kind, handle, args, plan) {
    super(`flow.${kind}(${handle?.name ?? '…'})`);
    this.kind = kind;
    this.name = handle?.name ?? '';
    this.handle = handle;
    this.args = args;
    this.plan = plan;
  }

  get hasSucceeded() {
    return this.#readResult !== undefined;
  }

  get result() {
    if (this.#readResult) return this.#readResult();
    throw new TypeError(`${this.title} has no result: wait for it, and look at hasSucceeded first`);
  }

  /** @param {() => unknown} readResult */
  succeed(readResult) {
    this.#readResult = readResult;
  }

  /** @param {boolean} isNew whether the node will store it */
  toJson(isNew) {
    const args = isNew && this.args ? this.handle?.storeArgs(this.args) : this.args?.json;
    const key = this.handle && this.args && keyOf(this.handle, this.args);
    const members = stringify(
      { kind: this.kind, name: this.name, ...this.plan, key },
      this.title,
    ).slice(1, -1);
    return `{${members},"args":${args ?? '{}'}}`;
  }

  /** Only an open step still needs its stored defaults. @param {StoredStep} stored @param {boolean} isOpen */
  matches({ kind, name, args }, isOpen) {
    if (kind !== this.kind || name !== this.name) return false;
    if (!this.args) return true;
    const { [MEMBER]: _, ...given } = /** @type {any} */ (args);
    if (isOpen || !isDeepStrictEqual(given, parse(this.args.json)))
      this.handle?.checkWhole('args', isOpen ? unpack(args) : given);
    try {
      return this.handle?.defaults.match(this.args.json, args) ?? false;
    } catch {
      return false;
    }
  }

  /** Returns the line to write, if this step looks like the stored step under another name. @param {StoredStep | undefined} stored */
  advice(stored) {
    if (!this.handle || stored?.kind !== this.kind) return undefined;
    const { kind, program } = this.handle;
    if (stored.name !== this.name) {
      if (program[kind === 'message' ? 'messages' : 'functions'].has(stored.name)) return undefined;
      return `If ${this.name} is the former ${stored.name}, rename only its variable, and keep app.${kind}('${stored.name}', …)`;
    }
    const asked = parse(this.args?.json ?? '{}');
    const old = Object.keys(stored.args).find((it) => it !== MEMBER && !Object.hasOwn(asked, it));
    const now = Object.keys(asked).find((it) => !Object.hasOwn(stored.args, it));
    if (!old) return undefined;
    return now
      ? `If ${now} is the former ${old}, go on passing ${old}, and rename it in the parameter of ${this.name}: { ${old}: ${now} }`
      : `If ${old} is no longer needed, give ${this.name} a validator args that leaves it out, and dropped: ['${old}']`;
  }

  /** Returns what the workflow gets. Throws if the value does not fit. @param {StoredStep} stored */
  read({ value = null }) {
    if (!this.handle) return null;
    if (this.kind === 'receive') return this.handle.readArgs(value);
    this.handle.checkWhole('result', value);
    return this.handle.readResult(value);
  }
}

/** The steps of `all` or `first`. */
class Group extends Yieldable {
  /** @param {'all' | 'first'} kind @param {Step[]} steps */
  constructor(kind, steps) {
    super(`flow.${kind}(…)`);
    this.kind = kind;
    this.steps = steps;
  }
}

class Again extends Yieldable {
  /** @param {Args} args */
  constructor(args) {
    super('flow.again(…)');
    this.args = args;
  }
}

module.exports = { Again, Group, Step, Yieldable };
