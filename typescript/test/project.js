// Projects and clusters in temporary directories.

const { execFile } = require('node:child_process');
const fs = require('node:fs');
const { tmpdir } = require('node:os');
const { dirname, join } = require('node:path');
const { setTimeout: sleep } = require('node:timers/promises');
const { promisify } = require('node:util');

const PORT_BASE = Number(process.env.PORT_BASE ?? 26_000);

/** A directory for one test. At its end, the cluster in `data` is stopped. */
class Project {
  constructor(t) {
    this.root = fs.mkdtempSync(join(tmpdir(), 'outrigger-test-'));
    this.data = join(this.root, 'data');
    t.after(async () => {
      if (fs.existsSync(this.data)) await this.sh(`outrigger stop --data ${this.data} || true`);
      await this.sh('chmod -R u+w .');
      fs.rmSync(this.root, { recursive: true });
    });
  }

  write(files) {
    for (const [name, text] of Object.entries(files)) {
      fs.mkdirSync(dirname(join(this.root, name)), { recursive: true });
      fs.writeFileSync(join(this.root, name), text);
    }
  }

  /** Copies the package into the `node_modules` of a directory. */
  install(directory) {
    const from = dirname(require.resolve('outrigger/package.json'));
    for (const name of ['package.json', 'src']) {
      fs.cpSync(join(from, name), join(this.root, directory, 'node_modules/outrigger', name), {
        recursive: true,
      });
    }
  }

  /** Returns the standard output. Fails if one of the commands does. */
  async sh(script, directory = '.') {
    // With this variable, a `node --test` in the script would run no test.
    const env = { ...process.env, NODE_TEST_CONTEXT: undefined };
    const options = { cwd: join(this.root, directory), env };
    return (await promisify(execFile)('bash', ['-eo', 'pipefail', '-c', script], options)).stdout;
  }
}

/** Waits until `find` gives something. */
async function until(what, find) {
  for (const deadline = Date.now() + 60_000; Date.now() < deadline; await sleep(20)) {
    const found = await find();
    if (found) return found;
  }
  throw new Error(`not within a minute: ${what}`);
}

module.exports = { PORT_BASE, Project, until };
