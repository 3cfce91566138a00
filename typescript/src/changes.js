// The answers of `flow.changed` in one replay.

const { callersOf } = require('./files.js');

const MAX_FRAMES = 100;

class Changes {
  #journal;
  /** The first answer for each name. @type {Map<string, boolean>} */
  #first = new Map();
  /** For each name that a later round of a loop can turn true: the earliest place that has asked. @type {Map<string, number[]>} */
  #places = new Map();
  /** For each name that has turned true: how many waits had been passed. @type {Map<string, number>} */
  #turned = new Map();

  /** @param {import('./replay.js').Journal} journal */
  constructor(journal) {
    this.#journal = journal;
  }

  /** @param {string} name @param {number} passed */
  answer(name, passed) {
    const { changes = [], changed_at: changedAt = {}, waits } = this.#journal;
    const hasTurned = Object.hasOwn(changedAt, name);
    const isDue = hasTurned ? passed >= changedAt[name] : passed === waits.length;
    if (!this.#first.has(name)) {
      const isNew = changes.includes(name) || isDue;
      this.#first.set(name, isNew);
      if (!isNew) this.#places.set(name, placeOfCall());
    } else if (this.#places.has(name)) {
      // Only a new round comes back to the earliest place. So all places of one round get the same answer.
      const place = placeOfCall();
      if (!isAfter(place, this.#places.get(name) ?? [])) {
        this.#places.set(name, place);
        if (isDue) {
          this.#places.delete(name);
          this.#turned.set(name, passed);
        }
      }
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

/** Returns where all callers are, the outermost first. It has the columns, because a minified bundle has few lines. */
function placeOfCall() {
  return callersOf(Changes.prototype.answer, MAX_FRAMES)
    .filter((it) => it.getLineNumber())
    .reverse()
    .flatMap((it) => [it.getLineNumber() ?? 0, it.getColumnNumber() ?? 0]);
}

/** @param {number[]} place @param {number[]} other */
function isAfter(place, other) {
  const at = place.findIndex((it, index) => it !== other[index]);
  return at >= 0 && !(place[at] < other[at]);
}

module.exports = { Changes };
