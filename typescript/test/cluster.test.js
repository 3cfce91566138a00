// One real cluster. Its program is installed as in an image: read-only, and far from the data.

const assert = require('node:assert/strict');
const { once } = require('node:events');
const fs = require('node:fs');
const net = require('node:net');
const { join } = require('node:path');
const { test } = require('node:test');
const { App, AppClient, Sandbox } = require('outrigger');
const counter = require('./counter.js');
const { PORT_BASE, Project, until } = require('./project.js');

const BASE = PORT_BASE + 50; // manual.test.js has the ports below.
const PORTS = [BASE + 3, BASE + 13, BASE + 23];
const SOURCE = fs.readFileSync(`${__dirname}/counter.js`, 'utf8');
const TABLES = `CREATE TABLE counter (n INTEGER); INSERT INTO counter VALUES (0);
  CREATE TABLE mails (address TEXT PRIMARY KEY, outcome)`;
const CERTIFICATE = `openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 1 \
  -subj /CN=test -addext subjectAltName=IP:127.0.0.1 -keyout node.key -out node.pem`;

/** Like a Service of Kubernetes: each connection goes to the next node, even if that is down. */
async function startService(t) {
  let turn = 0;
  const server = net.createServer((client) => {
    const node = net.connect(PORTS[turn++ % PORTS.length], '127.0.0.1');
    client.on('error', () => node.destroy()).pipe(node);
    node.on('error', () => client.destroy()).pipe(client);
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  t.after(() => server.close());
  return `127.0.0.1:${server.address().port}`;
}

test('program on a cluster', async (t) => {
  const project = new Project(t);
  const outrigger = (words) => project.sh(`outrigger ${words} --data data`);
  async function installImage(files) {
    await project.sh('mkdir -p app; chmod -R u+w app; rm -r app');
    project.write({ 'app/package.json': '{}', 'app/migrations/1.sql': TABLES, ...files });
    project.install('app');
    await project.sh('chmod -R a-w app');
  }
  await installImage({ 'app/dist/main.js': SOURCE });
  await project.sh(`${CERTIFICATE}
    outrigger dev --detach --data data --port-base ${BASE} \
      --raft-flags="--http-certificate $PWD/node.pem --http-certificate-key $PWD/node.key" -- node app/dist/main.js`);
  const service = await startService(t);
  const token = await outrigger('token write --name kiosk');
  const ca = fs.readFileSync(join(project.root, 'node.pem'));
  const client = new AppClient(service, { token, ca, timeoutMs: 240_000 });
  t.after(() => client.close());

  await t.test('client has its name, and output does not reach the pipe', async () => {
    assert.deepEqual(await client.call(counter.about), {
      rules: 'old',
      columns: ['n'],
      caller: 'kiosk',
    });
  });

  await t.test(
    'unknown certificate, a bad token and a large command are refused at once',
    async () => {
      const refused = (message) => ({ name: 'Refused', message });
      await assert.rejects(
        new AppClient(`https://${service}`).call(counter.about),
        refused(/check the option ca/),
      );
      await assert.rejects(
        new AppClient(service, { ca, token: 'bad' }).query(counter.file),
        refused(/token/),
      );
      await assert.rejects(
        client.call(counter.send, { to: 'a'.repeat(2 << 20) }),
        refused(/large/),
      );
    },
  );

  await t.test('text of a refusal does not choose its class', async () => {
    for (const tag of ['no room for writes', 'paused', 'replaced', 'not applied', 'too large']) {
      const text = `${tag}: mine`;
      const refused = { name: 'NotFound', message: text };
      await assert.rejects(client.call(counter.refuse, { text }), refused);
    }
  });

  await t.test('effect is tried again, or given up', async () => {
    for (const to of ['date', 'ann', 'nobody', 'down']) await client.call(counter.send, { to });
    await until(
      'three outcomes',
      async () => Object.keys(await client.query(counter.mails)).length >= 3,
    );
    const { ann, nobody, down, date } = await client.query(counter.mails);
    assert.deepEqual([ann, nobody], [2, 'no such address']);
    assert.match(down, /no connection/);
    await until('the error of the result that JSON lacks', async () =>
      /JSON has no Date/.test(await outrigger('effects')),
    );
    assert.equal(date, undefined, 'an effect that has happened is not given up');
  });

  await t.test('workflow has many effects at once, and one that reaches its timeout', async () => {
    const id = await client.call(counter.invite);
    const [last, kind, detail] = await until(
      'the result',
      async () => (await client.query(counter.progress, { id })).result,
    );
    assert.deepEqual([last, kind], [19, 'GivenUp']);
    assert.match(detail, /timeout of 50 ms/);
  });

  await t.test('OpenAPI has the schemas, with references from its root', async () => {
    const { paths, components } = await (await fetch(`http://${service}/v1/openapi.json`)).json();
    const $ref = '#/components/schemas/add_arguments';
    assert.deepEqual(paths['/v1/call/add'].post.requestBody.content['application/json'].schema, {
      $ref,
    });
    assert.deepEqual(components.schemas.add_arguments.properties.n, { $ref: `${$ref}.n` });
    assert.deepEqual(components.schemas['add_arguments.n'], { type: 'integer' });
    assert.equal(paths['/v1/query/file'].get.operationId, 'file_by_get');
    assert.deepEqual(components.schemas.add_result, { type: 'integer' });
  });

  await t.test(
    'changed package is no new version, and no command fails in the rolling restart',
    async () => {
      await installImage({ 'app/dist/main.js': SOURCE });
      await project.sh('chmod -R u+w app; echo // >>app/node_modules/outrigger/src/index.js');
      const counts = [];
      let hasEnded = false;
      const restart = outrigger('upgrade').finally(() => {
        hasEnded = true;
      });
      async function count() {
        while (!hasEnded) counts.push(await client.call(counter.add, { n: 1 }));
      }
      const [output] = await Promise.all([restart, count(), count()]);
      assert.doesNotMatch(output, /new version/);
      assert.deepEqual(
        counts.sort((a, b) => a - b),
        counts.map((_, at) => at + 1),
      );
      assert.equal(await client.call(counter.add, { n: 0 }), counts.length);
    },
  );

  await t.test('sandbox begins with an export', async (t) => {
    await outrigger('export counter.sqlite');
    const app = new App('counter', { migrations: { '1.sql': TABLES } });
    const box = new Sandbox(app, { data: join(project.root, 'counter.sqlite') });
    t.after(() => box.close());
    assert.deepEqual(box.sql('SELECT n FROM counter'), [
      [await client.call(counter.add, { n: 0 })],
    ]);
  });

  await t.test('copy of the old version runs beside new files, until the upgrade', async () => {
    await installImage({
      'app/dist/main.js': SOURCE.replace("'old'", "'new'"),
      'app/migrations/2.sql': 'ALTER TABLE counter ADD COLUMN added',
    });
    await outrigger('stop 2');
    await outrigger('start 2');
    const ownAnswer = `curl -s -d '' '127.0.0.1:${PORTS[1]}/v1/query/file?max_stale_ms=60000' || true`;
    await until('an answer from the copy of node 2', async () =>
      (await project.sh(ownAnswer)).includes('data/node2/machine/versions/'),
    );
    assert.deepEqual(await client.call(counter.about), {
      rules: 'old',
      columns: ['n'],
      caller: 'kiosk',
    });
    await outrigger('upgrade');
    assert.deepEqual(await client.call(counter.about), {
      rules: 'new',
      columns: ['n', 'added'],
      caller: 'kiosk',
    });
  });

  await t.test('watch waits for a workflow', async () => {
    const id = await client.call(counter.invite);
    let last;
    for await (last of client.watch(counter.progress, { id })) if (last.state !== 'running') break;
    assert.deepEqual([last.state, last.result[0]], ['done', 19]);
  });

  await t.test('watches go on after a failover, until their token is revoked', async () => {
    const options = { ca, token: await outrigger('token read --name watcher'), timeoutMs: 240_000 };
    // Each watch begins at another node, so one of them is at the leader.
    const watches = PORTS.map((it) =>
      new AppClient([`127.0.0.1:${it}`, service], options).watch(counter.total),
    );
    const next = () => Promise.all(watches.map(async (it) => (await it.next()).value));
    const [total] = await next();
    await client.call(counter.add, { n: 1 });
    assert.deepEqual(await next(), Array(3).fill(total + 1));
    await outrigger('kill leader');
    await client.call(counter.add, { n: 1 });
    assert.deepEqual(await next(), Array(3).fill(total + 2));
    await outrigger('revoke watcher');
    for (const it of watches)
      await assert.rejects(it.next(), { name: 'Refused', message: /revoked/ });
  });
});
