// The project of `outrigger init`, used with the commands that it prints.

const assert = require('node:assert/strict');
const { spawn } = require('node:child_process');
const { once } = require('node:events');
const { readFileSync } = require('node:fs');
const { join } = require('node:path');
const { test } = require('node:test');
const { PORT_BASE, Project, until } = require('./project.js');

const PORT = PORT_BASE + 90;

test('project of init passes its tests, runs, and answers the printed calls', async (t) => {
  const project = new Project(t);
  const output = await project.sh(`outrigger init "Ann's shop" --language typescript`);
  const [enter, install, check, dev, ...calls] = output.match(/^ {2}.*/gm);
  const inProject = (command) => project.sh(`${enter}\n${command}`);

  await inProject(install);
  assert.match(await inProject(check), /pass 2\n/);
  await inProject('npm run check');

  const flags = `--detach --nodes 1 --data ${project.data} --port-base ${PORT}`;
  assert.doesNotMatch(await inProject(`npx ${dev.replace(' -- ', ` ${flags} -- `)}`), /warning/);
  const answers = [];
  for (const call of calls) {
    answers.push(JSON.parse(await project.sh(call.replace(':6003', `:${PORT + 3}`))));
  }
  const note = { id: 1, text: 'hello' };
  assert.deepEqual(answers, [note, [note]]);
});

test('site of init passes its tests, runs, and follows a saved file', async (t) => {
  const project = new Project(t);
  const output = await project.sh('outrigger init site --web --language typescript');
  const [enter, install, check, dev] = output.match(/^ {2}.*/gm);
  assert.match(await project.sh(`${enter}\n${install}\n${check}\nnpm run check`), /pass 4\n/);

  const cwd = join(project.root, 'site');
  const flags = `=${PORT + 9} --nodes 1 --data ${project.data} --port-base ${PORT}`;
  const running = spawn('bash', ['-c', `exec ${dev}${flags}`], { cwd });
  t.after(() => running.kill());
  let said = '';
  for (const pipe of [running.stdout, running.stderr]) pipe.on('data', (text) => (said += text));
  const url = `http://127.0.0.1:${PORT + 9}/`;
  await until('the server answers', () => said.includes(`answers at ${url}`));

  const headers = { 'Content-Type': 'application/json' };
  const request = { method: 'POST', headers, body: '{"text": "hello"}' };
  assert.equal((await (await fetch(`${url}api/call/add`, request)).json()).id, 1);

  const code = readFileSync(join(cwd, 'web.ts'), 'utf8');
  project.write({ 'site/web.ts': `throw new Error('a typo');\n${code}` });
  await until('the error shows', () => /a typo.*when you save a file/s.test(said));
  project.write({ 'site/web.ts': code, 'site/index.html': 'saved' });
  const page = () => fetch(url).then((it) => it.text(), String);
  await until('the new page shows', async () => (await page()) === 'saved');

  running.kill('SIGINT');
  await once(running, 'exit');
  assert.match(await page(), /fetch failed/);
});

test('query says so if the program itself listens on a port', async (t) => {
  const project = new Project(t);
  await project.sh('outrigger init site --language typescript; cd site; npm ci');
  const server = `(await import('node:http')).createServer().listen(${PORT + 9}, '127.0.0.1');`;
  const code = readFileSync(join(project.root, 'site/app.ts'), 'utf8');
  project.write({ 'site/app.ts': `${server}\n${code}` });

  const data = `--data ${project.data}`;
  await project.sh(
    `outrigger dev --detach -n 1 ${data} --port-base ${PORT} -- node app.ts`,
    'site',
  );
  await assert.rejects(project.sh(`outrigger query notes ${data}`), /EADDRINUSE.*`web` in/);
});
