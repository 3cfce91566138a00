// Finds the executable of Outrigger: in this package, or else on the PATH.

const { fs } = require('./builtins.js');
const { basename, delimiter, dirname, join } = require('./builtins.js').path;

const PLATFORM = `${process.platform}-${process.arch}`;

/** Returns the real path of a file that can be run. @param {string} file */
function runnable(file) {
  try {
    fs.accessSync(file, fs.constants.X_OK);
    return fs.statSync(file).isFile() ? fs.realpathSync(file) : undefined;
  } catch {
    return undefined;
  }
}

/** Only a package of `scripts/package.sh` has executables. @param {string} bin */
const packed = (bin) => runnable(join(bin, PLATFORM, 'outrigger'));

function findExecutable() {
  // A bundle has no directory of its own.
  const own = typeof __dirname === 'string' ? packed(join(__dirname, '../bin')) : undefined;
  if (own) return own;
  for (const directory of (process.env.PATH ?? '').split(delimiter)) {
    const file = runnable(join(directory, 'outrigger'));
    // The launcher of a package without executables would only search again.
    const found = file && basename(file) === 'outrigger.js' ? packed(dirname(file)) : file;
    if (found) return found;
  }
  const advice =
    process.platform === 'win32'
      ? 'on Windows, work in WSL 2'
      : `install it for ${PLATFORM}, and put it on the PATH`;
  throw new Error(`cannot start the command outrigger: ${advice}`);
}

module.exports = { findExecutable };
