// Runs the executable of Outrigger in place of this process, for the commands in `bin`.

const { spawn } = require('./builtins.js').childProcess;
const { constants } = require('./builtins.js').os;
const { findExecutable } = require('./executable.js');

/** @param {string} argv0 the name by which the executable chooses its program, and which it repeats in its advice */
function launch(argv0) {
  /** @param {any} error */
  function fail(error) {
    console.error(`${argv0}: ${error.message}`);
    process.exit(1);
  }

  try {
    const file = findExecutable();
    const words = process.argv.slice(2);
    // Node.js has it from 22.15 on, and warns that it is experimental only after it has returned.
    /** @type {any} */ (process).execve?.(file, [argv0, ...words], process.env);

    const child = spawn(file, words, { argv0, stdio: 'inherit' });
    for (const signal of /** @type {const} */ (['SIGINT', 'SIGTERM', 'SIGHUP']))
      process.on(signal, () => child.kill(signal));
    child.on('error', fail);
    child.on('exit', (code, signal) =>
      process.exit(signal ? 128 + constants.signals[signal] : (code ?? 1)),
    );
  } catch (error) {
    fail(error);
  }
}

module.exports = { launch };
