// Validators, and values for them, for judge.test.js. `covering` and `Draws` read the same tables, so
// both forms of the judge get each new row.

const { createHash, randomUUID } = require('node:crypto');
const z = require('./schemas.js');

/** In an expected value: whatever a factory has made. */
const MADE = Symbol('made by a factory');
/** What the factories see. The judge lets a day pass after each value that it has sent. */
const world = { day: 0, isExpecting: false };

const made = (make) => () => (world.isExpecting ? MADE : make());
const unlessMade = (convert) => (it) => (it === MADE ? it : convert(it));
const [uuid, clock, now] = [randomUUID, Date.now, () => new Date()].map(made);

class Money {
  constructor(cents) {
    this.cents = cents;
  }
}
class Rows extends Array {}

const NUMBERS = [0, -0, 7, -1.5, 0.1 + 0.2, 5e-324, 1e-7, 2 ** 53 - 1, 2 ** 53, -(2 ** 63), 1e21];
/** JSON cannot tell these from numbers. */
const SMALL_BIGINTS = [0n, 5n, -5n, 2n ** 53n - 1n];
const LARGE_BIGINTS = [2n ** 53n, -(2n ** 63n), 2n ** 64n, 10n ** 40n];
const BIGINTS = [...SMALL_BIGINTS, ...LARGE_BIGINTS];
const TEXTS = ['', ' a ', '7', 'null', '"\\\n\0\u2028', '€😀', '12345678901234567890', '\ufffd'];
const KEYS = ['a', 'b', '', '0', '__proto__', 'constructor', 'toJSON', 'then', 'refused', 'int'];
const ODD = [
  ...[undefined, Number.NaN, Number.POSITIVE_INFINITY, Number.MAX_VALUE, '\ud800', '\ud8005'],
  ...[new Date(7), Uint8Array.of(1), Buffer.of(1), new Map([[1, 2]]), new Set([1]), Array(2)],
  ...[new Money(1), { toJSON: () => 1 }, Object(1), /a/, () => 1, Symbol('a'), new Error('a')],
  ...[Rows.of(1), /a/.exec('a'), { [Symbol('a')]: 1 }, Object.create(null), { '\udc00': 1 }],
];

const PLAIN = [null, true, false];
const TIMES = ['2026-01-01T00:00:00.007Z', 7];
const perhaps = (values) => [undefined, ...values];

/** Each row has what makes a schema, and the values for it. Without values, it takes any value. */
const PLAIN_FIELDS = [
  [() => z.any],
  [() => z.number, NUMBERS],
  [() => z.boolean, [true, false]],
  [() => z.string.optional(), perhaps(TEXTS)],
  [() => z.bigint, LARGE_BIGINTS],
  [() => z.coercedBigint, [...BIGINTS, '5', 7]],
  [() => z.coercedNumber, ['7', 1.5]],
  [() => z.string.default(() => 'kg'), perhaps(TEXTS)],
  [() => z.string.default(uuid), perhaps(TEXTS)],
  [() => z.number.default(clock), perhaps(NUMBERS)],
  [(isMoved) => z.number.default(isMoved ? clock : () => world.day), perhaps(NUMBERS)],
  [() => z.any.default(() => ({ tags: [uuid()] })), perhaps(TEXTS)],
  [() => z.number.transform((it) => it * 100), NUMBERS],
  [() => z.string.transform((it) => it.trim()), TEXTS],
  [() => z.number.default(() => 5).transform((it) => it * 100), perhaps(NUMBERS)],
];
/** The package may refuse these. */
const HARD_FIELDS = [
  [() => z.bigint, SMALL_BIGINTS],
  [() => z.bigint.default(() => 5n), perhaps(BIGINTS)],
  [() => z.date, [new Date(7)]],
  [() => z.date.default(() => new Date(0)), [undefined]],
  [() => z.date.default(now), [undefined]],
  [() => z.coercedDate, TIMES],
  [() => z.coercedDate.default(now), perhaps(TIMES)],
  [() => z.string.default(() => '5').transform((it) => it.length), perhaps(TEXTS)],
  [() => z.string.default(uuid).transform(unlessMade((it) => `r-${it}`)), perhaps(TEXTS)],
  [() => z.number.transform((it) => new Money(it)), NUMBERS],
  [() => z.number.transform(clock), NUMBERS],
  [() => z.any.transform((it) => it ?? uuid()), perhaps([null, 'a'])],
];
/** Transforms of an object that give its fields other places. */
const MOVES = [(it) => ({ wrapped: it }), ({ r, ...rest }) => ({ ...rest, renamed: r })];
const TRANSFORMS = [
  ...MOVES,
  (it) => ({ ...it, hasQ: it.q !== undefined }),
  (it) => Object.assign(new Money(0), it),
];
const UNKNOWN_KEYS = ['strip', 'keep', 'refuse'];

const textOf = (make) => `${make}`.replace(/^\(\w*\) => /, '');

function unchecked(value) {
  const sent = { v: value };
  return { text: 'no validator', sent, expect: () => sent };
}

/** `expect` returns what the receiver must get. `isFunction`: the app does not get the schema itself. */
function checked(text, schema, sent, isFunction) {
  function check(it) {
    const { issues, value } = schema['~standard'].validate(it);
    if (issues) throw new Error(issues[0].message);
    return value;
  }
  function expect() {
    world.isExpecting = true;
    const expected = check(sent);
    world.isExpecting = false;
    return expected;
  }
  const validator = isFunction ? check : schema;
  return { text: `${isFunction ? 'function' : 'schema'} ${text}`, validator, sent, expect };
}

/** Yields each value, each schema with each of its values, and each kind of object. */
function* covering() {
  const sure = [...NUMBERS, ...TEXTS, ...PLAIN, ...LARGE_BIGINTS, [], {}];
  for (const value of sure) yield { ...unchecked(value), mustArrive: true };
  const all = Object.fromEntries(KEYS.map((key) => [key, sure]));
  yield { ...unchecked(all), mustArrive: true, takesEachWay: true };
  for (const value of [...SMALL_BIGINTS, ...ODD]) {
    yield unchecked(value);
    yield unchecked([{ inner: value }]);
  }
  yield { ...unchecked(5n), takesEachWay: true };

  let isFunction = false;
  for (const row of [...PLAIN_FIELDS, ...HARD_FIELDS]) {
    const [make, values = [sure]] = row;
    const schema = z.object({ r: make(false) });
    const mustArrive = PLAIN_FIELDS.includes(row);
    for (const value of values) {
      isFunction = !isFunction;
      // The first value is often a missing one, for which the schema has a default.
      const takesEachWay = value === values[0];
      yield {
        ...checked(textOf(make), schema, { r: value }, isFunction),
        mustArrive,
        takesEachWay,
      };
    }
  }

  // These schemas accept their own output, but lose its field at that second check.
  for (const move of MOVES) {
    const schema = z.object({ r: z.any }).transform(move);
    yield { ...checked(`{r: any} ${move}`, schema, { r: 'a' }, false), takesEachWay: true };
  }

  const shape = {
    p: z.coercedBigint,
    q: z.string.default(uuid),
    r: z.number.transform((it) => it * 100),
  };
  for (const unknown of UNKNOWN_KEYS) {
    for (const transform of [undefined, ...TRANSFORMS]) {
      const plain = z.object(shape, unknown);
      const item = transform ? plain.transform(transform) : plain;
      const sent = { p: 5n, r: 7, ...(unknown === 'refuse' ? {} : { more: 'a' }) };
      const text = `${unknown}{…} ${transform ?? ''}`;
      const nested = z.object({ rows: z.array(item) });
      const mustArrive = !transform;
      yield { ...checked(text, item, sent, false), mustArrive };
      yield { ...checked(`array(${text})`, nested, { rows: [sent, sent] }, true), mustArrive };
    }
  }
}

class Draws {
  #count = 0;

  constructor(seed) {
    this.seed = seed;
  }

  below(limit) {
    const hash = createHash('sha256').update(`${this.seed}/${this.#count++}`);
    return hash.digest().readUInt32BE() % limit;
  }

  pick = (list) => list[this.below(list.length)];
  several = (draw) => Array.from({ length: this.below(4) }, draw);

  value(depth = 2) {
    const kind = this.below(depth ? 12 : 8);
    if (kind >= 10) return this.several(() => this.value(depth - 1));
    if (kind >= 8)
      return Object.fromEntries(this.several(() => [this.pick(KEYS), this.value(depth - 1)]));
    return this.pick([NUMBERS, NUMBERS, TEXTS, TEXTS, PLAIN, PLAIN, BIGINTS, ODD][kind]);
  }

  /** Returns the text of a schema, the schema, and a function that draws a value for it. */
  field(depth, isMoved) {
    const kind = this.below(depth ? 8 : 6);
    if (kind === 7) return this.object(depth - 1, isMoved);
    if (kind === 6) {
      const [text, item, draw] = this.object(depth - 1, isMoved);
      return [`array(${text})`, z.array(item), () => this.several(draw)];
    }
    const [make, values] = this.pick(kind ? PLAIN_FIELDS : HARD_FIELDS);
    const isMissing = () => values.includes(undefined) && this.below(2);
    const draw = () => (isMissing() ? undefined : this.pick(values));
    return [textOf(make), make(isMoved), values ? draw : () => this.value()];
  }

  /** `isMoved`: whether a transform around it gives its fields other places. */
  object(depth, isMoved) {
    const convert = this.pick([...Array(12), ...TRANSFORMS]);
    const field = (key) => [key, ...this.field(depth, isMoved || MOVES.includes(convert))];
    const fields = ['p', 'q', 'r'].slice(this.below(3)).map(field);
    const unknown = this.pick(['strip', ...UNKNOWN_KEYS]);
    const members = (get) => Object.fromEntries(fields.map((it) => [it[0], get(it)]));
    const more = () => (unknown === 'refuse' || this.below(3) ? {} : { more: this.value(1) });
    const plain = z.object(
      members((it) => it[2]),
      unknown,
    );
    return [
      `${unknown}{${fields.map(([key, text]) => `${key}: ${text}`).join(', ')}} ${convert ?? ''}`,
      convert ? plain.transform(convert) : plain,
      () => ({ ...members((it) => it[3]()), ...more() }),
    ];
  }

  /** Returns a value, perhaps a validator for it, and what the receiver must get. */
  input(canHaveValidator) {
    if (!canHaveValidator || !this.below(4)) return unchecked(this.value());
    const [text, schema, draw] = this.object(2);
    return checked(text, schema, draw(), !this.below(3));
  }
}

module.exports = { Draws, MADE, covering, world };
