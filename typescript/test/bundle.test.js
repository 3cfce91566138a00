// A bundler renames classes, and gives all modules one file.

const assert = require('node:assert/strict');
const { test } = require('node:test');
const { Project } = require('./project.js');

const FORMATS = {
  CommonJS: '--out-extension:.js=.cjs',
  'minified CommonJS': '--out-extension:.js=.cjs --minify',
  'an ES module': '--format=esm',
};
const RUN = { op: 'run', kind: 'command', name: 'book', args: {} };
/** What a node says, with its replies to the statements. */
const REQUESTS = [
  { op: 'hello' },
  RUN,
  { error: { kind: 'ConstraintFailed', detail: 'UNIQUE' } },
  RUN,
  { columns: [], rows: [] },
];

const program = (
  refusals,
  rules,
) => `import { App, ConstraintFailed, isMain, Refused } from 'outrigger';
  class Taken extends Refused {}
  export const app = new App('seats', { migrations: {}, refusals: ${refusals}, ${rules} });
  app.command('book', (tx) => {
    try {
      tx.one('SELECT 1');
    } catch (error) {
      throw error instanceof ConstraintFailed ? new Taken('taken') : error;
    }
  });
  if (isMain(import.meta)) app.run();`;

async function bundle(t, flags, refusals, rules = "times: 'sqlite'") {
  const project = new Project(t);
  project.install('.');
  project.write({
    'package.json': '{"type": "module"}',
    requests: REQUESTS.map((it) => `${JSON.stringify(it)}\n`).join(''),
    'seats.js': program(refusals, rules),
    'client.js': "import { app } from './seats.js'; console.log(app.name);",
  });
  await project.sh(`esbuild seats.js client.js --bundle --platform=node --outdir=dist ${flags}`);
  const said = await project.sh('STARTED_AS_OUTRIGGER_PROGRAM=1 node dist/seats.* <requests');
  const answers = said.trim().split('\n').map(JSON.parse);
  return { project, answers, warnings: answers.find((it) => it.tables).tables.warnings };
}

for (const [format, flags] of Object.entries(FORMATS)) {
  test(`as ${format}, refusals keep their names, and a client does not run the program`, async (t) => {
    const { project, answers, warnings } = await bundle(t, flags, '{ Taken }');
    assert.deepEqual(
      answers.flatMap((it) => it.kind ?? []),
      ['Taken', 'NotFound'],
    );
    assert.deepEqual(warnings, []);
    assert.equal(await project.sh('node dist/client.* <requests'), 'seats\n');
  });
}

test('list of refusals causes a warning only if a minifier has renamed them', async (t) => {
  const warnings = async (format) => (await bundle(t, FORMATS[format], '[Taken]')).warnings;
  assert.deepEqual(await warnings('CommonJS'), []);
  assert.match((await warnings('minified CommonJS'))[0], /Write refusals: \{ Taken \}/);
  await assert.rejects(
    bundle(t, FORMATS['minified CommonJS'], '[Taken]', 'edition: 2027'),
    /TypeError: a minifier has renamed/,
  );
});
