// What a workflow yields. Making a step does nothing: the node begins it when the workflow waits for it.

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

  /** @param {boolean} isNew whether the node will store it */
  toJson(isNew) {
    const args = isNew && this.args ? this.handle?.storeArgs(this.args) : this.args?.json;
    const members = JSON.stringify({ kind: this.kind, name: this.name, ...this.plan }).slice(1, -1);
    return `{${members},"args":${args ?? '{}'}}`;
  }

  /** @param {StoredStep} stored */
  matches({ kind, name, args }) {
    if (kind !== this.kind || name !== this.name) return false;
    if (!this.args) return true;
    try {
      return this.handle?.defaults.match(this.args.json, args) ?? false;
    } catch {
      return false;
    }
  }

  /** Returns what the workflow gets. Throws if the value does not fit. @param {StoredStep} stored */
  read({ value = null }) {
    if (!this.handle) return null;
    return this.kind === 'receive' ? this.handle.checkArgs(value) : this.handle.readResult(value);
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
