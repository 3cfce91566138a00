// The node creates the stop file of an attempt when the attempt's workflow no longer wants it.

const { existsSync } = require('./builtins.js').fs;
const { Cancelled } = require('./errors.js');

const POLL_MS = 100;

/** The attempts that have read their signal, and still run. @type {Set<Stop>} */
const watched = new Set();
/** @type {NodeJS.Timeout | undefined} */
let timer;

/** Tells one attempt that it should end. */
class Stop {
  #controller = new AbortController();
  #name;
  #file;

  /** @param {string} name of the effect @param {string | undefined} file */
  constructor(name, file) {
    this.#name = name;
    this.#file = file;
  }

  /** Only an attempt that reads it costs a look at its file. */
  get signal() {
    if (this.#file) {
      watched.add(this);
      timer ??= setInterval(() => {
        for (const it of watched) it.#look();
      }, POLL_MS).unref();
      this.#look();
    }
    return this.#controller.signal;
  }

  /** @param {Error} reason */
  abort(reason) {
    this.end();
    this.#controller.abort(reason);
  }

  end() {
    this.#file = undefined;
    watched.delete(this);
    if (watched.size) return;
    clearInterval(timer);
    timer = undefined;
  }

  #look() {
    if (this.#file && existsSync(this.#file))
      this.abort(new Cancelled(`the workflow no longer waits for ${this.#name}`));
  }
}

module.exports = { Stop };
