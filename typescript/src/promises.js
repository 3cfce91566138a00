// Notices an `async` helper that fails behind the back of a command, which cannot await it.

const { loadV8 } = require('./builtins.js');
const { inspect } = require('./builtins.js').util;

/** The promises that one run makes. One that succeeds, or waits for the outside as a logger's does, is harmless. */
class Promises {
  #name;
  /** Each with the promise on which `then`, `catch` or `await` has made it. @type {Map<Promise<unknown>, Promise<unknown> | undefined>} */
  #made = new Map();
  /** @type {TypeError | undefined} */
  #mistake;

  /** @param {string} name of the function that runs */
  constructor(name) {
    this.#name = name;
  }

  get isEmpty() {
    return this.#made.size === 0;
  }

  /** @template T @param {() => T} call @returns {T} */
  collect(call) {
    const stop = loadV8().promiseHooks.onInit((promise, parent) => this.#made.set(promise, parent));
    try {
      return call();
    } finally {
      stop();
    }
  }

  /** @param {unknown} cause what a helper has thrown, or has got from `tx` after the end of the run */
  blame(cause) {
    this.#mistake ??= new TypeError(this.#advice, { cause });
  }

  /** Lets the helpers go on until they need the outside. @param {(mistake?: TypeError) => void} then */
  afterTurn(then) {
    /** @param {unknown} reason @param {Promise<unknown>} promise */
    const onRejection = (reason, promise) => this.#made.has(promise) && this.blame(reason);
    process.on('unhandledRejection', onRejection);
    setImmediate(() => {
      process.off('unhandledRejection', onRejection);
      then(this.#mistake);
    });
  }

  /** For a sandbox, whose calls cannot wait for a turn. Throws if a helper has failed already. */
  checkAtOnce() {
    /** @type {Promise<unknown>[]} */
    let failed = [];
    const order = new Map([...this.#made.keys()].map((promise, at) => [promise, at]));
    for (const [promise, parent] of this.#made) {
      if (parent && order.has(parent)) {
        // A pending parent can have returned a promise that was made after it, and then gets its error in the next turn.
        const from = stateOf(parent) === 'pending' ? Number(order.get(parent)) : order.size;
        failed = failed.filter((other) => other !== parent && Number(order.get(other)) < from);
      }
      if (stateOf(promise) === 'rejected') failed.push(promise);
    }
    if (!failed.length) return;

    for (const promise of failed) promise.catch(() => {}); // Or the test fails a second time.
    const reason = inspect(failed[0], { colors: false }).match(/<rejected> (.*?)( }|,)?$/m)?.[1];
    throw new TypeError(`${this.#advice}: ${reason}`);
  }

  get #advice() {
    return (
      `${this.#name} cannot await its helpers, so remove their async and await, ` +
      'or do their work in an effect. An async helper has failed'
    );
  }
}

/** Only `inspect` can tell the state without waiting. @param {Promise<unknown>} promise */
function stateOf(promise) {
  const text = inspect(promise, { depth: 0, colors: false, customInspect: false });
  return /^[^{]*\{\s*<(pending|rejected)>/.exec(text)?.[1];
}

module.exports = { Promises };
