// Draws validators, and values for them, for judge.test.js.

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
const BIGINTS = [0n, 5n, -5n, 2n ** 53n - 1n, 2n ** 53n, -(2n ** 63n), 2n ** 64n, 10n ** 40n];
const TEXTS = ['', ' a ', '7', 'null', '"\\\n\0\u2028', '€😀', '12345678901234567890', '\ufffd'];
const KEYS = ['a', 'b', '', '0', '__proto__', 'constructor', 'toJSON', 'then', 'refused', 'int'];
const ODD = [
  ...[undefined, Number.NaN, Number.POSITIVE_INFINITY, Number.MAX_VALUE, '\ud800', '\ud8005'],
  ...[new Date(7), Uint8Array.of(1), Buffer.of(1), new Map([[1, 2]]), new Set([1]), Array(2)],
  ...[new Money(1), { toJSON: () => 1 }, Object(1), /a/, () => 1, Symbol('a'), new Error('a')],
  ...[Rows.of(1), /a/.exec('a'), { [Symbol('a')]: 1 }, Object.create(null), { '\udc00': 1 }],
];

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
    const plain = [null, true, false];
    return this.pick([NUMBERS, NUMBERS, TEXTS, TEXTS, plain, plain, BIGINTS, ODD][kind]);
  }

  /** Returns the text of a schema, the schema, and a function that draws a value for it. */
  field(depth, isMoved) {
    const of = (list) => () => this.pick(list);
    const perhaps = (list) => () => (this.below(3) ? undefined : this.pick(list));
    const times = ['2026-01-01T00:00:00.007Z', 7];
    const kind = this.below(depth ? 8 : 6);
    if (kind === 7) return this.object(depth - 1, isMoved);
    if (kind === 6) {
      const [text, item, draw] = this.object(depth - 1, isMoved);
      return [`array(${text})`, z.array(item), () => this.several(draw)];
    }
    const plain = [
      [() => z.any, () => this.value()],
      [() => z.number, of(NUMBERS)],
      [() => z.string.optional(), perhaps(TEXTS)],
      [() => z.bigint, of(BIGINTS)],
      [() => z.coercedBigint, of([...BIGINTS, '5', 7])],
      [() => z.coercedNumber, of(['7', 1.5])],
      [() => z.string.default(() => 'kg'), perhaps(TEXTS)],
      [() => z.bigint.default(() => 5n), perhaps(BIGINTS)],
      [() => z.string.default(uuid), perhaps(TEXTS)],
      [() => z.number.default(clock), perhaps(NUMBERS)],
      [() => z.number.default(isMoved ? clock : () => world.day), perhaps(NUMBERS)],
      [() => z.any.default(() => ({ tags: [uuid()] })), perhaps(TEXTS)],
      [() => z.number.transform((it) => it * 100), of(NUMBERS)],
      [() => z.string.transform((it) => it.trim()), of(TEXTS)],
      [() => z.number.default(() => 5).transform((it) => it * 100), perhaps(NUMBERS)],
    ];
    const hard = [
      [() => z.date, of([new Date(7)])],
      [() => z.date.default(() => new Date(0)), of([undefined])],
      [() => z.date.default(now), of([undefined])],
      [() => z.coercedDate, of(times)],
      [() => z.coercedDate.default(now), perhaps(times)],
      [() => z.string.default(() => '5').transform((it) => it.length), perhaps(TEXTS)],
      [() => z.string.default(uuid).transform(unlessMade((it) => `r-${it}`)), perhaps(TEXTS)],
      [() => z.number.transform((it) => new Money(it)), of(NUMBERS)],
      [() => z.number.transform(clock), of(NUMBERS)],
      [() => z.any.transform((it) => it ?? uuid()), perhaps([null, 'a'])],
    ];
    const [make, draw] = this.pick(kind ? plain : hard);
    return [`${make}`.slice('() => '.length), make(), draw];
  }

  /** `isMoved`: whether a transform around it gives its fields other places. */
  object(depth, isMoved) {
    const moving = [(it) => ({ wrapped: it }), ({ r, ...rest }) => ({ ...rest, renamed: r })];
    const convert = this.pick([
      ...Array(12),
      ...moving,
      (it) => ({ ...it, hasQ: it.q !== undefined }),
      (it) => Object.assign(new Money(0), it),
    ]);
    const field = (key) => [key, ...this.field(depth, isMoved || moving.includes(convert))];
    const fields = ['p', 'q', 'r'].slice(this.below(3)).map(field);
    const unknown = this.pick(['strip', 'strip', 'keep', 'refuse']);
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
    if (!canHaveValidator || !this.below(4)) {
      const sent = { v: this.value() };
      return { text: 'no validator', sent, expect: () => sent };
    }
    const [text, schema, draw] = this.object(2);
    const [sent, isFunction] = [draw(), !this.below(3)];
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
}

module.exports = { Draws, MADE, world };
