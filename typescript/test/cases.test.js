// Runs cases.json. python/tests/test_cases.py does the same for the Python package, and describes the steps.

const assert = require('node:assert/strict');
const { readFileSync } = require('node:fs');
const { test } = require('node:test');
const outrigger = require('outrigger');
const notes = require('./notes.js');

// Not the parser of the package: its faults would be on both sides.
const text = readFileSync(`${__dirname}/cases.json`, 'utf8').replace(
  /(?<=[ [])-?\d{16,}/g,
  '{"big": "$&"}',
);
const cases = JSON.parse(text, (_, it) => {
  if (typeof it?.big !== 'string') return it;
  return Number.isSafeInteger(Number(it.big)) ? Number(it.big) : BigInt(it.big);
});

function take(box, step) {
  if ('call' in step)
    return box.call(notes[step.call], step.args, { idempotencyKey: step.key, caller: step.caller });
  if ('query' in step) return box.query(notes[step.query], step.args);
  if ('sql' in step) return box.sql(step.sql);
  if ('advance' in step) return box.advance(step.advance);
  if ('finish' in step)
    return box.finish(box.effects()[step.finish], { result: step.result, error: step.error });
  if ('workflow' in step) {
    const found = box.workflow(step.workflow);
    return found && [found.state, found.result];
  }
  if ('upgrade' in step) return box.upgrade(notes[step.upgrade] ?? notes.nextVersion);
  return box.effects().map(({ name, args }) => [name, args]);
}

function check(box, step) {
  if (!step.refused && !step.throws)
    return assert.deepEqual(take(box, step), step.effects ?? step.gives);
  assert.throws(
    () => take(box, step),
    (error) => {
      assert.match(error.message, new RegExp(step.text ?? step.throws));
      if (step.refused)
        assert.equal(error.constructor, notes[step.refused] ?? outrigger[step.refused]);
      else assert.ok(!(error instanceof outrigger.Refused));
      return true;
    },
  );
}

for (const [name, steps] of Object.entries(cases)) {
  test(name, (t) => {
    const box = new outrigger.Sandbox(notes.app);
    t.after(() => box.close());
    steps.forEach((step, at) => {
      try {
        check(box, step);
      } catch (cause) {
        throw new Error(`step ${at + 1}: ${cause.message}`, { cause });
      }
    });
  });
}
