// A bundler renames classes, and gives all modules one file.

const assert = require('node:assert/strict');
const { test } = require('node:test');
const { Project } = require('./project.js');

const FORMATS = {
  CommonJS: '--out-extension:.js=.cjs',
  'minified CommonJS': '--out-extension:.js=.cjs --minify',
  'an ES module': '--format=esm',
};
const RUN = { op: 'run', kind: 'command', name: 'book', args: {}, level: 14 };
/** What a node says, with its replies to the statements. */
const REQUESTS = [
  { op: 'hello', edition: 2027 },
  RUN,
  { error: { kind: 'ConstraintFailed', detail: 'UNIQUE' } },
  RUN,
  { columns: [], rows: [] },
];

const program = (refusals) => `import { App, ConstraintFailed, isMain, Refused } from 'outrigger';
  class Taken extends Refused {}
  export const app = new App('seats', { migrations: {}, refusals: ${refusals} });
  app.command('book', (tx) => {
    try {
      tx.one('SELECT 1');
    } catch (error) {
      throw error instanceof ConstraintFailed ? new Taken('taken') : error;
    }
  });
  if (isMain(import.meta)) app.run();`;

async function bundle(t, flags, refusals) {
  const project = new Project(t);
  project.install('.');
  project.write({
    'package.json': '{"type": "module"}',
    requests: REQUESTS.map((it) => `${JSON.stringify(it)}\n`).join(''),
    'seats.js': program(refusals),
    'client.js': "import { app } from './seats.js'; console.log(app.name);",
  });
  await project.sh(`esbuild seats.js client.js --bundle --platform=node --outdir=dist ${flags}`);
  const said = await project.sh('STARTED_AS_OUTRIGGER_PROGRAM=1 node dist/seats.* <requests');
  const answers = said.trim().split('\n').map(JSON.parse);
  return { project, answers };
}

for (const [format, flags] of Object.entries(FORMATS)) {
  test(`as ${format}, refusals keep their names, and a client does not run the program`, async (t) => {
    const { project, answers } = await bundle(t, flags, '{ Taken }');
    assert.deepEqual(
      answers.flatMap((it) => it.kind ?? []),
      ['Taken', 'NotFound'],
    );
    assert.equal(await project.sh('node dist/client.* <requests'), 'seats\n');
  });
}

test('list of refusals is an error only if a minifier has renamed them', async (t) => {
  const { answers } = await bundle(t, FORMATS.CommonJS, '[Taken]');
  assert.ok(answers.some((it) => it.kind === 'Taken'));
  await assert.rejects(
    bundle(t, FORMATS['minified CommonJS'], '[Taken]'),
    /TypeError: a minifier has renamed .* Write refusals: \{ Taken \}/,
  );
});
