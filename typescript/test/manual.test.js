// The files and the commands of docs/typescript.md work as they are printed.

const assert = require('node:assert/strict');
const { spawnSync } = require('node:child_process');
const fs = require('node:fs');
const { join } = require('node:path');
const { test } = require('node:test');
const { PORT_BASE, Project } = require('./project.js');

const repository = join(__dirname, '../..');
const skip = spawnSync('tsc', ['--version']).error && 'tsc is not installed';

test('page leads from npm pack to an upgraded cluster', { skip }, async (t) => {
  const project = new Project(t);
  fs.cpSync(join(repository, 'typescript'), join(project.root, 'clone/typescript'), {
    recursive: true,
  });
  const page = fs
    .readFileSync(join(repository, 'docs/typescript.md'), 'utf8')
    .replace(/:60(\d3)\b/g, (_, port) => `:${PORT_BASE + Number(port)}`)
    .replace('outrigger dev', `$& --port-base ${PORT_BASE}`)
    .replace(/outrigger (dev|upgrade|stop)/g, `$& --data ${project.data}`);

  let [directory, output] = ['clone', ''];
  for (const [, file, text] of page.matchAll(/(?:`(\S+)`:\n\n)?```\w+\n(.*?)```/gs)) {
    if (file) {
      project.write({ [join(directory, file)]: text });
      continue;
    }
    // A shell goes on after `false && true`.
    const script = text.replaceAll(' && ', '\n');
    output += await project.sh(
      `export npm_config_offline=true npm_config_cache=${project.root}/npm\n${script}`,
      directory,
    );
    directory = 'cinema';
  }
  const promised = [...page.matchAll(/^(?:curl|node) .* # (.*)/gm)].map(([, it]) => it);
  assert.equal(promised.length, 3);
  for (const it of [
    ...promised,
    'pass 1',
    'only a paid seat is sold',
    "[ { seat: 7, guest: 'ann' } ]",
    'The cluster runs version',
  ]) {
    assert.ok(output.includes(it), `${it} is not in: ${output}`);
  }
});
