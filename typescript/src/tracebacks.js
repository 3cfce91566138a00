// Keeps a bug that each client meets from filling the log.

const QUIET_MS = 60_000;
const MAX_PLACES = 1000;

/** Logs exceptions of one class from one place once a minute. */
class Tracebacks {
  /** @type {Map<string, { loggedAt: number, leftOut: number }>} */
  #places = new Map();

  /** @param {(...all: unknown[]) => void} write */
  constructor(write = (...all) => console.error(...all), clock = () => performance.now()) {
    this.write = write;
    this.clock = clock;
  }

  /** @param {unknown} error */
  log(error) {
    const frames = error instanceof Error && `${error.stack}`.match(/^ +at .*/gm);
    const place = frames ? `${error.name}${frames}` : typeof error;
    const [now, last] = [this.clock(), this.#places.get(place)];
    if (last && now - last.loggedAt < QUIET_MS) {
      last.leftOut += 1;
      return;
    }
    if (this.#places.size >= MAX_PLACES) this.#places.clear();
    this.#places.set(place, { loggedAt: now, leftOut: 0 });
    this.write(error);
    if (last?.leftOut)
      this.write(`(and ${last.leftOut} more like it since the last one in this log)`);
  }
}

module.exports = { Tracebacks };
