// Finds the fields of a stored value that a validator drops. A validator can also rename a field or
// compute with it, so a field that the output lacks is dropped only if other values in it change nothing.

const { isDeepStrictEqual } = require('./builtins.js').util;
const { byName } = require('./defaults.js');
const { isPlainObject } = require('./json.js');
const { getAt, isObject, mapLeaves, setAt } = require('./trees.js');

/** @typedef {import('./trees.js').Path} Path */

const OTHER_VALUES = [['another value'], true, false, undefined];

/** Yields the fields that only `stored` has. @param {any} stored @param {any} checked @param {Path} path @returns {Generator<Path>} */
function* missingPaths(stored, checked, path = []) {
  if (!isObject(stored) || stored === checked) return;
  for (const [key, it] of Object.entries(stored)) {
    const own = getAt(checked, [key]);
    if (own === undefined && !Array.isArray(stored)) yield [...path, key];
    yield* missingPaths(it, own, [...path, key]);
  }
}

/** @param {any} a @param {any} b @returns {number} */
function countDifferences(a, b) {
  if (![a, b].every(isPlainObject) && ![a, b].every(Array.isArray))
    return isDeepStrictEqual(a, b) ? 0 : 1;
  const keys = Object.keys({ ...a, ...b });
  return keys.reduce((sum, key) => sum + countDifferences(a[key], b[key]), 0);
}

/**
 * @param {unknown} stored
 * @param {unknown} checked what the validator has made of it
 * @param {(value: unknown) => unknown} check runs the validator
 * @returns {Path[]}
 */
function findUnread(stored, checked, check) {
  /** @param {Path[]} paths @param {unknown} [other] */
  const differences = (paths, other) => {
    const copy = mapLeaves(stored, (it) => it);
    for (const it of paths) setAt(copy, it, other);
    try {
      return countDifferences(checked, check(copy));
    } catch {
      return Number.POSITIVE_INFINITY;
    }
  };
  // A default can be random, or can come from the clock. So the unchanged value is tried afterwards.
  const isUnread = (/** @type {Path[]} */ paths) =>
    OTHER_VALUES.every((it) => {
      const count = differences(paths, it);
      return !count || count <= differences([]);
    });
  return byName(missingPaths(stored, checked)).filter(isUnread).flat();
}

/** @param {string} option @param {string} old @param {string} now */
const lineToRename = (option, old = 'OLD_NAME', now = 'NEW_NAME') =>
  `let the validator ${option} read both: ({ ${old}, ${now} = ${old} }) => ({ ${now} })`;

/** Returns the text of the error. @param {string} owner @param {string} option @param {Path} path @param {unknown} stored @param {unknown} checked */
function describeUnread(owner, option, path, stored, checked) {
  const [old, [was, now]] = [
    path.at(-1),
    [stored, checked].map((it) => getAt(it, path.slice(0, -1))),
  ];
  const added = Object.keys(now ?? {}).filter((it) => !Object.hasOwn(was, it));
  return (
    `the stored field ${path.filter((it) => !/^\d+$/.test(it)).join('.')} of ${owner} would be dropped. ` +
    `If it has a new name, ${lineToRename(option, old, added.length === 1 ? added[0] : undefined)}. ` +
    `If it is no longer needed, give ${owner} the option dropped: ['${old}']`
  );
}

module.exports = { describeUnread, findUnread, lineToRename };
