// The judge for values between a program's functions. The right answer is the value that was sent, as
// its validator converts that value once. The short form has the covering inputs. The long form adds
// JUDGE_INPUTS inputs that JUDGE_SEED draws.
//
// -0 counts as 0, and a property that is `undefined` as a missing property. A JSON column has the
// values of SQL, so there, 5n counts as 5, and only the items of arrays and the keys that are texts count.
// No value of a clock that is coarser than milliseconds passes through a transform here, because the
// package cannot tell that value from a constant.

const assert = require('node:assert/strict');
const { after, test } = require('node:test');
const { inspect } = require('node:util');
const { App, InvalidValue, Refused, Sandbox, fromJson } = require('outrigger');
const { Draws, MADE, covering, world } = require('./draws.js');

const DRAWN_INPUTS = Number(process.env.JUDGE_INPUTS || 0);
const SEED = process.env.JUDGE_SEED || '1';
const INPUTS_OF_AN_APP = 60;
const MIN_EQUAL_SHARE = 0.5;
const MOST_SHOWN = 5;
/** These errors come from the receiver, so they are too late. */
const LATE = /stored value of step|but the code now/;

class Declined extends Refused {}

function isSame(expected, got) {
  if (expected === MADE) return got !== undefined;
  if (typeof expected !== 'object' || !expected || typeof got !== 'object' || !got)
    return expected === got || Object.is(expected, got);
  const kindOf = (it) => Object.getPrototypeOf(it) ?? Object.prototype;
  const own = (it, key) => Object.getOwnPropertyDescriptor(it, key)?.value;
  const keys = [expected, got].flatMap(Reflect.ownKeys);
  return (
    kindOf(expected) === kindOf(got) &&
    (!(expected instanceof Date) || +expected === +got) &&
    keys.every((key) => isSame(own(expected, key), own(got, key)))
  );
}

function inColumn(it) {
  if (typeof it === 'bigint') return Number.isSafeInteger(Number(it)) ? Number(it) : it;
  if (Array.isArray(it)) return Array.from(it, inColumn);
  if (Object.prototype.toString.call(it) !== '[object Object]') return it;
  const members = Object.entries(it).map(([key, value]) => [key, inColumn(value)]);
  return Object.setPrototypeOf(Object.fromEntries(members), Object.getPrototypeOf(it));
}

/**
 * Each way adds its functions to the app. It returns the command's body that sends the value, and
 * perhaps what the test does next, in `hand` (still a part of sending) and in `later`.
 */
const WAYS = {
  'timer argument': ({ add, args, sent, see }) => {
    const timer = add('timer', args, (_, it) => see(it));
    return { send: (tx) => tx.after(1, timer, sent) };
  },
  'effect argument': ({ add, args, sent, see }) => {
    const effect = add('effect', args, () => {});
    add('outcome', effect, (_tx, _outcome, it) => see(it));
    return { send: (tx) => tx.effect(effect, sent), later: (box) => attempt(box, effect, see) };
  },
  'result for an outcome': ({ add, result, sent, see }) => {
    const effect = add('effect', result, () => {});
    add('outcome', effect, (_, it) => see(it.result));
    return { send: (tx) => tx.effect(effect), hand: (box) => finish(box, effect, sent) };
  },
  'workflow argument': ({ add, args, sent, see }) => {
    const workflow = add('workflow', args, sleeper(see));
    return { send: (tx) => tx.start(workflow, sent) };
  },
  'call argument': ({ add, args, sent, see, start }) => {
    const command = add('command', args, (_, it) => see(it));
    return { send: start((flow) => flow.call(command, sent)) };
  },
  'call result': ({ add, result, sent, see, start }) => {
    const command = add('command', result, () => sent);
    return { send: start((flow) => flow.call(command), see) };
  },
  'effect step argument': ({ add, args, sent, see, start }) => {
    const effect = add('effect', args, () => {});
    const send = start((flow) => flow.effect(effect, sent));
    return { send, later: (box) => attempt(box, effect, see) };
  },
  'effect step result': ({ add, result, sent, see, start }) => {
    const effect = add('effect', result, () => {});
    const send = start((flow) => flow.effect(effect), see);
    return { send, hand: (box) => finish(box, effect, sent) };
  },
  'child argument': ({ add, args, sent, see, start }) => {
    const child = add('workflow', args, sleeper(see));
    return { send: start((flow) => flow.child(child, sent)) };
  },
  'child result': ({ add, result, sent, see, start }) => {
    const child = add('workflow', result, function* (flow) {
      yield* flow.all();
      return sent;
    });
    return { send: start((flow) => flow.child(child), see) };
  },
  again: ({ add, args, sent, see }) => {
    let isFirst = true;
    const workflow = add('workflow', args, function* (flow, it) {
      if (!isFirst) return yield* sleeper(see)(flow, it);
      isFirst = false;
      yield* flow.again(sent);
    });
    return { send: (tx) => tx.start(workflow, args.args ? sent : {}) };
  },
  message: ({ add, args, sent, see, start }) => {
    const message = add('message', args);
    const begin = start((flow) => flow.receive(message), see);
    return { send: (tx) => tx.send(begin(tx), message, sent) };
  },
  'attributes of a refusal': ({ add, sent, see, start }) => {
    const command = add('command', () => {
      throw Object.assign(new Declined('no'), sent);
    });
    return { send: start((flow) => caught(flow, flow.call(command)), see) };
  },
  'attributes of the refusal of a child': ({ add, sent, see, start }) => {
    const child = add('workflow', function* (flow) {
      yield* flow.all();
      throw Object.assign(new Declined('no'), sent);
    });
    return { send: start((flow) => caught(flow, flow.child(child)), see) };
  },
  'JSON column': ({ sent, see }) => ({
    send: (tx) => see(fromJson(tx.sql('INSERT INTO t VALUES (json(?)) RETURNING v', sent)[0][0])),
  }),
};

const sleeper = (see) =>
  function* (flow, args) {
    see(args);
    yield* flow.sleep(1);
  };

function* caught(flow, step) {
  try {
    yield* step;
  } catch (error) {
    flow.endCompensation();
    return { v: error.v };
  }
}

function finish(box, effect, result) {
  box.finish(box.effects(effect)[0], { result });
}

function attempt(box, effect, see) {
  for (const _ of [1, 2]) see(box.effects(effect)[0].args);
  finish(box, effect);
}

/** Adds the functions for one input, and returns a function that gives the verdict. */
function prepare(app, number, way, { validator, sent, expect, mustArrive }) {
  const seen = [];
  let [count, hasEnded, isRefused] = [0, true, false];
  const add = (kind, ...rest) => app[kind](`f${number}_${count++}`, ...rest);
  const see = (it) => void seen.push(it);
  /** The sleep makes the workflow replay its step on another day. */
  function start(step, take = () => {}) {
    hasEnded = false;
    const workflow = add('workflow', function* (flow) {
      try {
        take(yield* step(flow));
      } catch (error) {
        isRefused = error instanceof InvalidValue; // The step has refused its own result.
        throw error;
      }
      yield* flow.sleep(1);
      hasEnded = true;
    });
    return (tx) => tx.start(workflow);
  }
  const [args, result] = validator ? [{ args: validator }, { result: validator }] : [{}, {}];
  const { send, hand, later } = WAYS[way]({ add, args, result, sent, see, start });
  const command = add('command', (tx) => void send(tx));

  return (box) => {
    const expected = way === 'JSON column' ? inColumn(sent) : expect();
    try {
      box.call(command);
      hand?.(box);
    } catch (error) {
      return LATE.test(error.message) || mustArrive ? { error } : 'refused';
    }
    if (isRefused) return mustArrive ? { isRefused } : 'refused';
    world.day += 1;
    try {
      later?.(box);
      box.advance(2);
    } catch (error) {
      return { error };
    }
    const isRight = (it) => isSame(expected, it) && isSame(seen[0], it);
    return hasEnded && seen.length && seen.every(isRight) ? 'equal' : { expected, seen };
  };
}

const takesValidator = (way) => !/refusal|column/.test(way);

/** Most inputs take turns at the ways. */
function* coveringTrips() {
  let turn = 0;
  for (const input of covering()) {
    const ways = Object.keys(WAYS).filter((way) => !input.validator || takesValidator(way));
    for (const way of input.takesEachWay ? ways : [ways[turn++ % ways.length]])
      yield { way, input };
  }
}

function* drawnTrips() {
  const draws = new Draws(SEED);
  for (let done = 0; done < DRAWN_INPUTS; done++) {
    const way = draws.pick(Object.keys(WAYS));
    yield { way, input: draws.input(takesValidator(way)) };
  }
}

const counts = { equal: 0, refused: 0, different: 0 };

// The record of the long stages collects this line.
after(() => {
  const counted = Object.entries(counts).filter(([, count]) => count);
  const listed = counted.map(([verdict, count]) => `${count} ${verdict}`).join(', ');
  console.log(`counted: typescript ${listed}`);
});

/** Each failure of the long form says how to repeat it. */
const repetition = DRAWN_INPUTS ? ` (JUDGE_SEED=${SEED} JUDGE_INPUTS=${DRAWN_INPUTS})` : '';

test(`value arrives equal, or is refused where it is sent${repetition}`, () => {
  const trips = [...coveringTrips(), ...drawnTrips()];
  const examples = [];
  for (let done = 0; done < trips.length; done += INPUTS_OF_AN_APP) {
    const migrations = { 1: 'CREATE TABLE t (v)' };
    const app = new App('judge', { migrations, refusals: { Declined } });
    const prepared = trips
      .slice(done, done + INPUTS_OF_AN_APP)
      .map(({ way, input }, at) => ({ way, input, run: prepare(app, at, way, input) }));

    const box = new Sandbox(app);
    for (const { way, input, run } of prepared) {
      const verdict = run(box);
      if (typeof verdict === 'string') counts[verdict] += 1;
      else if (counts.different++ < MOST_SHOWN)
        examples.push(inspect({ way, type: input.text, sent: input.sent, ...verdict }, false, 9));
    }
    box.close();
  }

  assert.equal(counts.different, 0, examples.join('\n'));
  assert.ok(counts.equal >= trips.length * MIN_EQUAL_SHARE, 'too few values have arrived');
});
