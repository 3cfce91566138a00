const { fs } = require('./builtins.js');

const NEVER_CHANGES = new Int32Array(new SharedArrayBuffer(4));

/** Lines to and from the node. It blocks, because a command waits for each reply. */
class Pipe {
  #input;
  #output;
  #chunk = Buffer.alloc(1 << 16);
  /** The beginning of the next line. @type {Buffer[]} */
  #parts = [];
  /** @type {string[]} */
  #lines = [];

  /** @param {number} input @param {number} output file descriptors */
  constructor(input, output) {
    this.#input = input;
    this.#output = output;
  }

  get hasLine() {
    return this.#lines.length > 0;
  }

  /** Takes bytes of the input. @param {Buffer} bytes */
  add(bytes) {
    let start = 0;
    for (let end = bytes.indexOf('\n'); end >= 0; end = bytes.indexOf('\n', start)) {
      this.#lines.push(
        Buffer.concat([...this.#parts.splice(0), bytes.subarray(start, end)]).toString(),
      );
      start = end + 1;
    }
    if (start < bytes.length) this.#parts.push(Buffer.from(bytes.subarray(start)));
  }

  receive() {
    while (!this.hasLine) {
      const length = whenReady(() => fs.readSync(this.#input, this.#chunk));
      if (length === 0) throw new Error('outrigger has ended');
      this.add(this.#chunk.subarray(0, length));
    }
    return /** @type {string} */ (this.#lines.shift());
  }

  /** @param {string} line */
  send(line) {
    const bytes = Buffer.from(`${line}\n`);
    for (let sent = 0; sent < bytes.length; )
      sent += whenReady(() => fs.writeSync(this.#output, bytes, sent));
  }
}

/** A signal can interrupt a call, and not each runtime can make a pipe block. @param {() => number} call */
function whenReady(call) {
  for (;;) {
    try {
      return call();
    } catch (error) {
      if (!['EAGAIN', 'EINTR'].includes(/** @type {any} */ (error).code)) throw error;
      Atomics.wait(NEVER_CHANGES, 0, 0, 0.1);
    }
  }
}

module.exports = { Pipe };
