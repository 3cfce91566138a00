// The answers of `flow.changed` in one replay.

const { callersOf } = require('./files.js');

const MAX_FRAMES = 100;

class Changes {
  #journal;
  #program;
  /** The first answer for each name. @type {Map<string, boolean>} */
  #first = new Map();
  /** For each name that a later round of a loop can turn true: where it was first asked. @type {Map<string, string>} */
  #places = new Map();
  /** For each name that has turned true: how many waits had been passed. @type {Map<string, number>} */
  #turned = new Map();

  /** @param {import('./replay.js').Journal} journal @param {import('./program.js').Program} program */
  constructor(journal, program) {
    this.#journal = journal;
    this.#program = program;
  }

  /** @param {string} name @param {number} passed */
  answer(name, passed) {
    const { changes = [], changed_at: changedAt = {}, waits } = this.#journal;
    const hasTurned = Object.hasOwn(changedAt, name);
    const isDue = hasTurned ? passed >= changedAt[name] : passed === waits.length;
    if (!this.#first.has(name)) {
      const isNew = changes.includes(name) || isDue;
      const canTurn = hasTurned || (this.#program.edition && this.#program.hasNewRules);
      this.#first.set(name, isNew);
      if (!isNew && canTurn) this.#places.set(name, placeOfCall());
    } else if (isDue && this.#places.has(name) && this.#places.get(name) === placeOfCall()) {
      // Only the first place decides, so that all places of one round get the same answer.
      this.#places.delete(name);
      this.#turned.set(name, passed);
    }
    return this.#turned.has(name) || this.#first.get(name) === true;
  }

  /** Returns the members of the replay's answer. */
  toJson() {
    const changes = Object.fromEntries(this.#first);
    const turned = this.#turned.size ? Object.fromEntries(this.#turned) : undefined;
    return JSON.stringify({ changes, changed_at: turned }).slice(1, -1);
  }
}

/** It has the columns, because a minified bundle has few lines. */
function placeOfCall() {
  return callersOf(Changes.prototype.answer, MAX_FRAMES)
    .filter((it) => it.getLineNumber())
    .map((it) => `${it.getFileName()}:${it.getLineNumber()}:${it.getColumnNumber()}`)
    .join();
}

module.exports = { Changes };
