// Stand-ins for the schemas of Zod and Valibot, with the same order of defaults, checks and transforms.

const wrong = (expected, value, path) => ({
  expected,
  path,
  message: `Invalid input: expected ${expected}, received ${typeof value}`,
});

/** `run(value, path, issues)` returns the output, and adds its issues to the list. */
function schema(run) {
  function validate(input) {
    const issues = [];
    const value = run(input, [], issues);
    return issues.length ? { issues } : { value };
  }
  return {
    run,
    '~standard': { version: 1, validate },
    optional: () => schema((it, ...rest) => (it === undefined ? it : run(it, ...rest))),
    default: (make) => schema((it, ...rest) => (it === undefined ? make() : run(it, ...rest))),
    transform: (convert) =>
      schema((it, path, issues) => {
        const [before, value] = [issues.length, run(it, path, issues)];
        return issues.length > before ? value : convert(value);
      }),
  };
}

const leaf = (expected, fits, coerce = (it) => it) =>
  schema((input, path, issues) => {
    const value = coerce(input);
    if (!fits(value)) issues.push(wrong(expected, value, path));
    return value;
  });

const isDate = (it) => it instanceof Date && !Number.isNaN(+it);

/** `unknown` says what becomes of other keys: 'strip', 'keep' or 'refuse'. */
const object = (shape, unknown = 'strip') =>
  schema((input, path, issues) => {
    if (typeof input !== 'object' || !input) return issues.push(wrong('object', input, path));
    const others = Object.entries(input).filter(([key]) => !Object.hasOwn(shape, key));
    if (unknown === 'refuse' && others.length) issues.push({ path, message: 'Unrecognized key' });
    const known = Object.entries(shape)
      .map(([key, it]) => [key, it.run(input[key], [...path, { key }], issues)])
      .filter(([key, it]) => it !== undefined || key in input);
    return Object.fromEntries(unknown === 'keep' ? [...known, ...others] : known);
  });

const array = (item) =>
  schema((input, path, issues) =>
    Array.isArray(input)
      ? Array.from(input, (it, at) => item.run(it, [...path, at], issues))
      : issues.push(wrong('array', input, path)),
  );

module.exports = {
  any: schema((it) => it),
  array,
  bigint: leaf('bigint', (it) => typeof it === 'bigint'),
  boolean: leaf('boolean', (it) => typeof it === 'boolean'),
  coercedBigint: leaf('bigint', () => true, BigInt),
  coercedDate: leaf('date', isDate, (it) => new Date(it)),
  coercedNumber: leaf('number', Number.isFinite, Number),
  date: leaf('date', isDate),
  number: leaf('number', Number.isFinite),
  object,
  string: leaf('string', (it) => typeof it === 'string'),
};
