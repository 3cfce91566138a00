// The files and the commands of docs/start/typescript.md work as they are printed.
// They also work if the program is compiled or bundled, as docs/write/typescript-tools.md says.

const assert = require('node:assert/strict');
const { spawnSync } = require('node:child_process');
const fs = require('node:fs');
const { join } = require('node:path');
const { test } = require('node:test');
const { PORT_BASE, Project } = require('./project.js');

const repository = join(__dirname, '../..');
const read = (...path) => fs.readFileSync(join(...path), 'utf8');
const TUTORIAL = read(repository, 'docs/start/typescript.md');
const TOOLS = read(repository, 'docs/write/typescript-tools.md');
const BLOCK = /(?:(Write|core of|above the last line of) `(\S+)`:\n\n)?```\w+\n(.*?)```/gs;

/** Does what the page says, with this `PATH`, and checks the output that the page promises. */
async function follow(project, tutorial, PATH) {
  const page = tutorial
    .replace(/:60(\d3)\b/g, (_, port) => `:${PORT_BASE + Number(port)}`)
    .replace(/outrigger dev/g, `$& --port-base ${PORT_BASE}`)
    .replace(/outrigger (dev|upgrade|stop)/g, `$& --data ${project.data}`);
  const variables = `PATH='${PATH}' npm_config_offline=true npm_config_cache=${project.root}/npm`;

  let [directory, output] = ['.', ''];
  for (const [, how, file, text] of page.matchAll(BLOCK)) {
    if (!file) {
      output += await project.sh(`export ${variables}\n${text}`, directory);
      directory = 'notes';
    } else if (how === 'Write') {
      project.write({ [join(directory, file)]: text });
    } else if (how === 'core of') {
      assert.ok(read(project.root, directory, file).includes(text), `${file} lacks: ${text}`);
    } else {
      const old = read(project.root, directory, file);
      project.write({ [join(directory, file)]: old.replace(/.*\n$/, (last) => text + last) });
    }
  }
  const promised = [...page.matchAll(/^(?:curl|node) .* # (.*)/gm)].map(([, it]) => it);
  assert.equal(promised.length, 3);
  for (const it of [
    ...promised,
    'pass 2',
    'pass 3',
    'only an approved note stays',
    "[ { id: 1, text: 'hello' } ]",
    'The cluster runs version',
  ]) {
    assert.ok(output.includes(it), `${it} is not in: ${output}`);
  }
}

const newPath = [process.env.NEW_NODE, process.env.PATH].filter(Boolean).join(':');
const runsTypeScript = spawnSync('node', ['-p', 'Boolean(process.features.typescript)'], {
  env: { PATH: newPath },
});
const lacksNode = `${runsTypeScript.stdout}` !== 'true\n' && 'it needs Node.js 22.18';
const lacksTsc = spawnSync('tsc', ['--version']).error && 'tsc is not installed';
const lacksEsbuild = spawnSync('esbuild', ['--version']).error && 'esbuild is not installed';

test('tutorial leads from init to an upgraded cluster', { skip: lacksNode }, async (t) => {
  await follow(new Project(t), TUTORIAL, newPath);
});

test('tutorial works with tsc and the packed package', { skip: lacksTsc }, async (t) => {
  const project = new Project(t);
  fs.cpSync(join(repository, 'typescript'), join(project.root, 'package'), { recursive: true });
  const [, compile, dev] = /```sh\n(tsc .*)\n(.*)\n```/.exec(TOOLS);
  const compiled = TUTORIAL.replace(/^npm ci$/m, 'npm install "./$(npm pack --silent ../package)"')
    .replace(/^outrigger dev .*/m, dev.replace(' -- ', ' --nodes 1 -- '))
    .replace(/^(outrigger (dev|upgrade)|node)\b/gm, `${compile}\n$&`)
    .replace(/node (\w+)\.ts/g, 'node dist/$1.js')
    .replace(/^npm test$/gm, `${compile}\nsed -i 's|[.]/app[.]ts|./dist/app.js|' *.test.js\n$&`);
  await follow(project, compiled, process.env.PATH);
});

test('bundle of a new project runs without the package', { skip: lacksEsbuild }, async (t) => {
  const project = new Project(t);
  const [, bundle, dev] = /```sh\n(esbuild .*)\n(.*)\n```/.exec(TOOLS);
  const flags = `--nodes 1 --data ${project.data} --port-base ${PORT_BASE}`;

  await project.sh('outrigger init notes --language typescript');
  await project.sh(`npm ci --offline --cache ../npm\n${bundle}\nrm -r node_modules`, 'notes');
  await project.sh(dev.replace(' -- ', ` ${flags} -- `), 'notes');

  const call = `curl -d '{"text": "hello"}' 127.0.0.1:${PORT_BASE + 3}/v1/call/add`;
  assert.deepEqual(JSON.parse(await project.sh(call)), { id: 1, text: 'hello' });
});
