// What becomes of an exception in a command: in its answer, and in the log.

const assert = require('node:assert/strict');
const { test } = require('node:test');
const { App } = require('outrigger');

const { Tracebacks } = require(require.resolve('outrigger').replace(/index.js$/, 'tracebacks.js'));

test('program blames its machine only where a command runs once', () => {
  const app = new App('test', { migrations: { 1: 'CREATE TABLE t (v)' } });
  const { program } = app.command('load', (_tx, { name }) => require(name));
  const kindOf = (level, name) => {
    let end;
    const pipe = { send: (line) => (end = JSON.parse(line)) };
    program.run({ kind: 'command', name: 'load', args: { name }, time_ms: 0, level }, pipe, String);
    assert.ok(end.error);
    return end.kind;
  };
  assert.deepEqual(
    [kindOf(9, 'nowhere'), kindOf(9, 7), kindOf(8, 'nowhere')],
    ['machine', undefined, undefined],
  );
});

test('exceptions from one place are logged once a minute', () => {
  const [logged, times] = [[], [0, 1, 59_999, 60_000, 60_000]];
  const tracebacks = new Tracebacks(
    (it) => logged.push(`${it}`),
    () => times.shift(),
  );
  for (const key of 'abcd') tracebacks.log(new Error(key));
  tracebacks.log(new Error('elsewhere'));
  assert.deepEqual(logged, [
    'Error: a',
    'Error: d',
    '(and 2 more like it since the last one in this log)',
    'Error: elsewhere',
  ]);
});
