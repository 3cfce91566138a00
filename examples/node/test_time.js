// Timers, effects and `Simulation`. Run with: node --test examples/node/test_*.js
'use strict';

const assert = require('node:assert/strict');
const fs = require('node:fs');
const test = require('node:test');
const { Program, program, temporaryFile } = require('./harness');
const { Simulation, Refused } = require('./outrigger');

/** Commands, queries and the data of effects are code. `s` is the state, and `e` the entry. */
function evaluator(fields) {
  return {
    state: { log: [] },
    apply(code, e) { const s = this.state; return eval(code); },
    queryWithTime(code, timeMs) { const s = this.state; return eval(code); },
    async perform(effect) { return eval(effect.data); },
    performed(effect, e) { const s = this.state; return eval(effect.data); },
    ...fields,
  };
}

const simulate = (fields) => new Simulation(evaluator(fields), { timeMs: 1000 });

async function start(t, fields = '{}', helper = './outrigger') {
  const machine = new Program(t, '-e',
    `const { run, Refused } = require(${JSON.stringify(helper)}); run((${evaluator})(${fields}))`);
  await machine.ask('hello', { cluster: '9f3a51c2ffffffff' });
  let index = 0;
  /** Applies commands and events at this time. The first index is 1. */
  machine.at = (time_ms, ...contents) => machine.ask('apply', {
    entries: contents.map((one) => ({ index: ++index, time_ms, [typeof one === 'string' ? 'command' : 'event']: one })),
  }).then(({ worked, ...answer }) => ((machine.worked = worked), answer));
  machine.look = async (query) => (await machine.ask('query', { query, time_ms: 77 })).result;
  machine.save = async (file) => {
    assert.deepEqual(await machine.ask('snapshot', { file }), { file: true });
    return fs.readFileSync(file, 'utf8');
  };
  return machine;
}

const log = (value) => JSON.stringify(`s.log.push(${value})`);
const GROW = 's.large = Array(300).fill(0), 0';

// ---- Timers ----

test('timers and effects of an entry share one counter', async (t) => {
  const machine = await start(t);
  const ids = `[e.after("s.log.push(e.effect('b'))", 5), e.effect('a'), e.after("s.log.push(e.after('', 9))", 5)]`;
  assert.deepEqual(await machine.at(10, ids), { results: ['["1-0","1-1-9f3a51c2","1-2"]'], wake_at_ms: 15, effects: 1 });
  assert.deepEqual(await machine.at(14, {}), { results: [], wake_at_ms: 15, effects: 1 });
  assert.deepEqual(await machine.at(15, '[...s.log, e.after("", 20)]'),
    { results: ['["3-0-9f3a51c2","3-1","3-2"]'], wake_at_ms: 24, effects: 2 });
});

test('timer has the index and time of its entry, no session, and its own random numbers', async (t) => {
  const machine = await start(t);
  const seen = '[e.index, e.timeMs, e.session, e.timer, e.random()]';
  await machine.at(0, `e.after(${log(seen)}, 1), e.after(${log(seen)}, 1)`);
  const entries = [{ index: 5, time_ms: 9, session: 'ab', command: `[...s.log, ${seen}]` }];
  const rows = JSON.parse((await machine.ask('apply', { entries })).results[0]);
  assert.equal(new Set(rows.map((row) => row.pop())).size, 3);
  assert.deepEqual(rows, [[5, 9, null, '1-0'], [5, 9, null, '1-1'], [5, 9, 'ab', null]]);
});

test('timers fire by time and position, unless they are cancelled', () => {
  const [fired, expected] = [[], []];
  const simulation = simulate({
    apply(command, entry) {
      if (entry.timer) return fired.push([entry.timeMs - 1000, entry.timer]);
      for (let i = 0; i < 30; i++) {
        const ms = 1 + Math.floor(entry.random() * 50);
        expected.push([ms, entry.after('', ms)]);
        if (i % 3 === 0) entry.cancel(expected.splice(entry.random() * expected.length, 1)[0][1]);
      }
      for (const unknown of ['0-0', '', undefined]) entry.cancel(unknown);
    },
  });
  for (let i = 0; i < 12; i++) simulation.submit('');
  simulation.restart();
  simulation.advance(50);
  assert.deepEqual(fired, expected.sort(([a], [b]) => a - b));
});

test('timer can cancel another one that is due', async (t) => {
  const machine = await start(t);
  await machine.at(0, `e.after('e.cancel("1-1")', 1), e.after(${log(1)}, 1)`);
  assert.deepEqual(await machine.at(1, 's.log'), { results: ['[]'] });
});

test('entry fires at most 1000 timers, and none that it has set', async (t) => {
  const machine = await start(t);
  await machine.at(10, 's.n = 0; for (let i = 0; i < 1001; i++) e.after("s.n++", -5)');
  assert.deepEqual(await machine.at(10, 's.n'), { results: ['1000'], wake_at_ms: 10 });
  await machine.at(10, 'e.after("s.n++; e.after(code, 0)", 0)');
  assert.deepEqual(await machine.at(10, 's.n', 's.n'), { results: ['1002', '1003'], wake_at_ms: 10 });
});

test('timers follow a clock that is set back or jumps ahead', async (t) => {
  const machine = await start(t);
  await machine.at(100, `e.after(${log(1)}, 20), e.after(${log(2)}, 10), e.after(${log(3)}, 900)`);
  assert.deepEqual(await machine.at(0, { back_ms: 150 }), { results: [], wake_at_ms: 850 });
  assert.deepEqual(await machine.at(2 ** 50, 's.log'), { results: ['[1,2,3]'] });
});

test('refused or undone command leaves no timer, cancellation or effect', async (t) => {
  const machine = await start(t);
  const changes = 'e.after("", 1), e.cancel("1-0"), e.effect("a")';
  const { results, ...rest } = await machine.at(0,
    'e.after("", 9)', `${changes}; throw new Refused('')`, `${changes}; s.f = Symbol(); 0`);
  assert.deepEqual([results.map((result) => typeof result.refused), rest],
    [['undefined', 'string', 'string'], { wake_at_ms: 9 }]);
});

test('bad arguments are clear errors', () => {
  for (const [code, message] of [
    ...['', 'NaN', 'Infinity', '"5"', '{ minute: 5 }', '{}', 'null', 'new Date()']
      .map((delay) => [`e.after("", ${delay})`, /a delay is a finite number/]),
    ['e.after("", 2 ** 53)', /too long/],
    ['e.after("é".repeat(32769), 1)', /has 65538 bytes; the limit is 65536/],
    ['e.after(Buffer.from([255]), 1)', /not UTF-8/],
    ['e.effect("")', /1 to 100/],
    ['e.effect("a".repeat(101))', /1 to 100/],
    ['e.effect("a", "a".repeat(65535))', /has 65537 bytes/],
    ['e.effect("a", { b: new Map() })', /as JSON/],
    ['e.effect("a", () => 1)', /as JSON/],
    ['e.effect("a", JSON.parse("[".repeat(101) + "]".repeat(101)))', /more than 100 levels/],
    ['delete this.perform; e.effect("a")', /needs the method "perform"/],
  ]) {
    assert.throws(() => simulate().submit(code), message, code);
  }
});

test('entry sets nothing after its command has ended', () => {
  let old;
  new Simulation({ state: 0, perform() {}, apply(_, entry) { old = entry; } }).submit('');
  for (const method of ['after', 'cancel', 'effect']) assert.throws(() => old[method]('a', 1), /entry 1 has ended/);
});

test('answer names the entries at which timers have run', async (t) => {
  const machine = await start(t);
  await machine.at(0, 'e.after("0", 0), e.after("0", 0)', '0', '0');
  assert.deepEqual(machine.worked, [2]);
});

test('timer that fails is undone and dropped, with a warning', async (t) => {
  const machine = await start(t);
  const fire = async (code) => (await machine.at(0, `e.after(${JSON.stringify(code)}, 0)`, 's.log'));
  const broken = 's.log.push(e.after("", 5)); x';
  const warning = `the timer ${JSON.stringify(broken)} failed and was dropped: ReferenceError: x is not defined`;
  assert.deepEqual(await fire(broken), { results: ['1-0', '[]'], warning });
  const { refusals, ...rest } = await fire('e.effect("a"); throw new Refused("no")');
  assert.deepEqual([refusals[0].error, rest], ['no', { results: ['3-0', '[]'] }]);
  assert.match((await fire('s.log.push(Symbol())')).warning, /dropped: symbol in the state/);
  assert.match((await fire('Promise.reject(1)')).warning, /must not be async/);
  await machine.at(0, GROW);
  assert.deepEqual(await fire(broken), { results: ['10-0', '["11-0"]'], warning: `${warning}; its changes stay` });
  assert.equal(await machine.end(), 0);
  assert.ok(machine.stderr.includes(warning));
});

test('mistake in a statement of SQLite is none of the machine', async (t) => {
  const machine = await start(t);
  const failing = (text) => `throw Object.assign(new Error('${text}'), { code: 'ERR_SQLITE_ERROR' })`;
  const fire = (text) => machine.at(0, `e.after(${JSON.stringify(failing(text))}, 0)`, '1');
  assert.match((await fire('no such column: prise')).warning, /was dropped: Error: no such column/);
  assert.equal(await Promise.race([fire('database or disk is full'), machine.end()]), 1);
});

test('error of the machine in a timer ends the program and names no entry', async (t) => {
  const machine = await start(t);
  const answered = machine.at(0, `e.after("require('fs').writeFileSync('/dev/full', 'x')", 0)`, '1');
  assert.equal(await Promise.race([answered, machine.end()]), 1);
  assert.match(machine.stderr, /ENOSPC/);
});

test('text in the error of a timer does not make it one of the machine', async (t) => {
  for (const code of ['throw new Refused("allocation failed")', 's.none["allocation failed"]',
    'throw new Refused("no", { cause: { syscall: "open" } })']) {
    const machine = await start(t);
    const answered = machine.at(0, `e.after(${JSON.stringify(code)}, 0)`, '7');
    assert.equal(await machine.end(), 0, code);
    assert.deepEqual((await answered).results, ['1-0', '7']);
  }
  const machine = await start(t);
  machine.at(0, 'e.after("new ArrayBuffer(2 ** 52)", 0)', '7');
  assert.equal(await machine.end(), 1);
});

test('query gets the time only if it declares the parameter', async (t) => {
  assert.equal(await (await start(t)).look('timeMs'), '77');
  assert.equal(await (await start(t, '{ queryWithTime: null, query: (query, limit) => limit ?? 10 }')).look(''), '10');
});

// ---- Effects ----

test('effects are copied at the call, and listed by position', async (t) => {
  const machine = await start(t);
  await machine.at(5, 's.a = ["😀"[0] + "\\\\ud800"]; e.effect("a", s.a); s.a.pop()');
  await machine.at(6, 'for (let i = 0; i < 12; i++) e.effect("b")', 'e.effect("c")');
  const list = async (from, limit) => (await machine.ask('effects', { from, limit })).result;
  assert.deepEqual(await list([0, 0], 1), [{ id: '1-0-9f3a51c2', name: 'a', time_ms: 5, data: ['\ufffd\\ud800'] }]);
  assert.deepEqual((await list([2, 10], 9)).map(({ id }) => id.slice(0, -9)), ['2-10', '2-11', '3-0']);
  assert.deepEqual(await list([3, 1], 9), []);
});

test('perform is done, gives up, or is repeated', async (t) => {
  const machine = await start(t);
  const perform = (to, data) => to.ask('perform', { effect: { id: '1-0-a', name: 'n', time_ms: 5, data }, attempt: 2 });
  for (const [code, answer] of [
    ['[effect.id, effect.name, effect.timeMs, effect.attempt]', { result: '["1-0-a","n",5,2]' }],
    ['new Promise((resolve) => setImmediate(resolve, "later"))', { result: 'later' }],
    ['undefined', { result: '' }],
    ['({ toJSON() { throw new TypeError("circular"); } })',
      { result: { refused: 'done, but the result is not JSON: TypeError: circular' } }],
    ['(function* () {})()', { error: 'TypeError: a method of the machine must not be a generator: it would never run' }],
    ['"x".repeat(65535) + "😀".repeat(5e6)', { result: `${'x'.repeat(65535)}\ufffd` }],
    ['throw new Refused("no")', { result: { refused: 'no' } }],
    ['throw new Error("fetch failed", { cause: new Error("down") })', { error: 'Error: fetch failed: down' }],
    ['this.state', { error: 'TypeError: perform has no state: put what it needs into the data of the effect' }],
  ]) {
    assert.deepEqual(await perform(machine, code), answer);
  }
  assert.match((await perform(program(t, '{ state: 0 }'), '')).error, /no method "perform"/);
  perform(machine, 'new Promise(() => setInterval(() => {}, 1000))');
  assert.equal(await machine.end(), 0); // Although the effect hangs.
});

test('outcome removes its effect once, after the timers that are due', async (t) => {
  const machine = await start(t);
  const note = log('[effect.result, effect.error, e.after("", 50)]');
  await machine.at(0, `e.effect("a", ${note}), e.effect("b", ${note}), e.effect("c", "s.log.pop(); x"), e.after(${log(0)}, 1)`);
  const [a, b, c] = [0, 1, 2].map((number) => `1-${number}-9f3a51c2`);
  assert.deepEqual(
    await machine.at(1, { effect: b, error: '' }, { effect: a, result: 'ok' }, { effect: a, result: 'ok' },
      { effect: 'unknown', error: 'x' }, { effect: c, result: '' }, 's.log'),
    {
      results: ['[0,[null,"","2-0"],["ok",null,"3-0"]]'],
      wake_at_ms: 51,
      warning: 'the outcome of the effect "c" failed and was dropped: ReferenceError: x is not defined',
    });
});

// ---- Limits ----

const FILL = 'for (let i = 0; i < 10000; i++) e.effect("a", "")';
const FULL = new Refused('10000 effects are waiting: see `outrigger effects`');

test('at the limit, only a command that adds an effect is undone and refused', () => {
  const simulation = simulate();
  for (const command of [GROW, FILL, `s.log.push(1), e.after('e.effect("b", "")', 1)`]) simulation.submit(command);
  assert.throws(() => simulation.submit('s.log.push(2), e.cancel("3-0"), e.effect("a"), s.log.push(3)'), FULL);
  assert.equal(simulation.query('s.log'), '[1]');
  simulation.advance(1);
  const { effects } = simulation;
  assert.equal(effects.length, 10_001);
  effects.slice(0, 2).forEach((effect) => simulation.finish(effect));
  assert.equal(simulation.submit('e.effect("a")'), '8-0-00000000');
});

test('at the limit, no command runs if it could not be undone', () => {
  for (const [fields, first] of [[{}, 's.large = Array(100001).fill(0)'], [{ snapshot() { return this.state; } }, '']]) {
    const simulation = simulate(fields);
    simulation.submit(`${first}; ${FILL}`);
    assert.throws(() => simulation.submit('s.log.push(1)'), FULL);
    assert.equal(simulation.query('s.log'), '[]');
  }
});

test('at the limit of timers, a command can still replace one', async (t) => {
  const helper = temporaryFile(t); // A million would take seconds.
  fs.writeFileSync(helper, fs.readFileSync(require.resolve('./outrigger'), 'utf8').replace('TIMERS = 1_000_000', 'TIMERS = 2'));
  const machine = await start(t, '{}', helper);
  const { results } = await machine.at(0, 'e.after("", 5), e.after("", 5)',
    's.log.push(e.after("", 5)), e.cancel("0-0")', 'e.cancel("1-0"), e.after("", 5)', 'e.effect("a"), s.log');
  assert.deepEqual(results, ['1-1', { refused: '2 timers are waiting' }, '3-0', '[]']);
});

// ---- Snapshots ----

test('timers and effects are saved in a trailer', async (t) => {
  const binary = '{ binary: true, apply: (code, e) => (e.timer ? e.effect(code.toString("hex")) : eval(String(code))) }';
  const [old, fresh, file] = [await start(t, binary), await start(t, binary), temporaryFile(t)];
  await old.at(1, 'e.after({ a: 1 }, 9), e.after(Buffer.from([255]), 2), e.effect("é", [1]), e.cancel(e.after("", 1))');
  const saved = '{"log":[]}\n{"timers":[[3,"1-1",{"base64":"/w=="}],[10,"1-0","{\\"a\\":1}"]],' +
    '"effects":[{"id":"1-2-9f3a51c2","name":"é","time_ms":1,"data":[1]}]}\n["outrigger-agenda-1",                 134]\n';
  assert.equal(await old.save(file), saved);
  await fresh.at(0, 'e.after("", 1), e.effect("other")');
  assert.deepEqual(await fresh.ask('restore', { file }), { wake_at_ms: 3, effects: 1 });
  assert.equal(await fresh.save(file), saved);
  await fresh.at(3, {});
  assert.equal((await fresh.ask('effects', { from: [2, 0], limit: 1 })).result[0].name, 'ff');
  assert.deepEqual(await fresh.ask('restore', { state: 0 }), {});
});

test('without timers and effects, snapshots and entries are those of commit 57716b2a', async (t) => {
  const [machine, file] = [await start(t), temporaryFile(t)];
  for (const [saved, value] of [
    ['{"a":[1,"é"]}', '[1,"é"]'],
    ['"outrigger-node-1"\n[[0],["Object",null,[["a",[1]]],true],["Map",[[1,["bigint","2"]]],[],true]]', '[[1,"2"]]'],
  ]) {
    await machine.at(0, 'e.after("", 1), e.effect("a")');
    fs.writeFileSync(file, saved);
    assert.deepEqual(await machine.ask('restore', { file }), {});
    assert.equal(await machine.look('s.a'), value);
    await machine.at(0, 'e.after("", 0)', {});
    assert.equal(await machine.save(file), saved);
  }
  await machine.hello();
  assert.deepEqual(await machine.apply('[e.random(), e]'), ['[0.5167110511986444,{"index":5,"timeMs":99}]']);
});

// ---- The simulation ----

test('simulation fires each timer at its own time', () => {
  const simulation = simulate();
  simulation.submit('s.map = new Map(), e.after("s.log.push(e.timeMs), e.after(code, { days: 1, seconds: 1.1 })", { hours: 1, minutes: 1 })');
  simulation.advance({ minutes: 61, ms: -1 });
  assert.equal(simulation.query('[timeMs, s.log]'), '[3660999,[]]');
  simulation.restart();
  simulation.advance({ days: 2 });
  assert.equal(simulation.query('s.log'), '[3661000,90062100]');
});

test('simulation records effects until the test finishes them', () => {
  const simulation = simulate({ perform: assert.fail });
  const data = 's.log.push(effect.result ?? [effect.error])';
  simulation.submit(`e.effect("a", "${data}"), e.effect("b", "${data}")`);
  simulation.restart();
  const [a, b] = simulation.effects;
  assert.deepEqual(a, { id: '1-0-00000000', name: 'a', timeMs: 1000, data });
  simulation.finish(b, { error: 'no' });
  simulation.finish(a, { result: { sent: 1 } });
  assert.deepEqual([JSON.parse(simulation.query('s.log')), simulation.effects], [[['no'], '{"sent":1}'], []]);
});

test('simulation throws the error of a timer, and does not hang', () => {
  for (const [code, error] of [['x', ReferenceError], ['e.after(code, 0)', /again and again without a delay/]]) {
    const simulation = simulate();
    simulation.submit(`e.after("${code}", 5)`);
    assert.throws(() => simulation.advance(9), error);
  }
  const ticking = simulate();
  ticking.submit('s.n = 0, e.after("s.n++, e.after(code, s.n % 2)", 0)');
  ticking.advance(1500);
  assert.equal(ticking.query('s.n'), '3001');
});

// ---- Failed work ----

async function keeping(t, ...commands) {
  const machine = await start(t);
  await machine.ask('keep', { keep: true });
  await machine.at(10, ...commands);
  machine.failed = async (only) => (await machine.ask('timers', { waiting: 0, skip: 0, failed: 9, only })).result.failed;
  return machine;
}

test('a large state is rebuilt once, and the command of the entry is applied', async (t) => {
  const setup = `${GROW}, [1, 2].map(() => e.after("s.log.push(e.after('', 0)); throw 'bug'", 1))`;
  const command = 's.log.push(e.after("", 9))';
  assert.deepEqual(await (await keeping(t, setup)).at(11, command), { error: 'bug', entry: 2, work: '1-0' });
  const again = await keeping(t, setup);
  await again.ask('failing', { index: 2, work: '1-0' });
  const { failed, failures } = await again.at(11, command);
  assert.deepEqual([failed, failures.map(({ id }) => id), await again.look('s.log')], [2, ['1-1'], '["2-0"]']);
});

test('failed work is saved, listed, retried, dropped and cancelled', async (t) => {
  const [file, id] = [temporaryFile(t), '1-3-9f3a51c2'];
  const setup = '[1, 2, 3].map(() => e.after("s.a.b", 0)), e.effect("m", "s.log.push(effect.result), s.a.b")';
  await (await keeping(t, setup, { effect: id, result: 'sent' }, { failed: id, reason: 'a bug' })).save(file);
  const machine = await keeping(t, {}, {}, {});
  assert.deepEqual(await machine.ask('restore', { file }), { failed: 4 });
  const outcome = { id, effect: 'm', index: 2, time_ms: 10, attempts: 1, error: 'a bug' };
  assert.deepEqual(await machine.failed(id), [outcome]);
  await machine.at(20, { retry: '1-0' }, { drop: '1-1' }, `e.cancel('1-2'), e.cancel('${id}')`);
  assert.deepEqual(await machine.failed(), [outcome, { id: '1-0', command: 's.a.b', index: 4, time_ms: 20, attempts: 2 }]);
  await machine.at(20, 's.a = {}', { retry: '1-0' }, { retry: id }, { retry: id });
  assert.deepEqual([await machine.failed(), await machine.look('s.log')], [[], '["sent"]']);
});

test('an entry ends its timers at the tenth failure', async (t) => {
  const machine = await keeping(t, 'for (let i = 0; i < 11; i++) e.after("throw 1", 0)');
  const { failed, wake_at_ms } = await machine.at(10, {});
  assert.deepEqual([failed, wake_at_ms], [10, 10]);
});

test('a waiting timer is listed, and a trial sees its refusal', async (t) => {
  const timer = { id: '1-1', command: 'throw new Refused(7)' };
  const machine = await keeping(t, `e.after('', 1), e.after('${timer.command}', 2)`);
  assert.deepEqual((await machine.ask('timers', { waiting: 5, skip: 1, failed: 0 })).result,
    { waiting_count: 2, failed_count: 0, waiting: [{ ...timer, at_ms: 12 }], failed: [] });
  assert.deepEqual(await machine.at(10, { fire: '1-1' }),
    { results: [], wake_at_ms: 11, refusals: [{ ...timer, index: 2, time_ms: 10, error: '7' }] });
});
