// Fills in the defaults of arguments once, when they are stored.
//
// Each use of stored arguments runs their validator, so a default such as a new UUID would change at
// each use. To store the validator's output would apply its transforms twice. So the stored arguments
// are the input, and a last member with each added field that the validator takes back unchanged. The node
// leaves that member out of the id of an effect, so that a random default changes no id after a restore.

const { isDeepStrictEqual } = require('./builtins.js').util;
const { isDate } = require('./builtins.js').types;
const { isPlainObject, parse, stringify } = require('./json.js');
const { getAt, isObject, mapLeaves, setAt } = require('./trees.js');

const MEMBER = 'outrigger.exact';
/** Each name costs two runs of the validator. */
const MAX_NAMES = 100;
const MAX_TIMED_FIELDS = 1000;
const NEVER_CHANGES = new Int32Array(new SharedArrayBuffer(4));

/** @typedef {import('./trees.js').Path} Path */

/**
 * Yields the fields that only `checked` has.
 * @param {unknown} input @param {unknown} checked @param {Path} path @returns {Generator<Path>}
 */
function* addedPaths(input, checked, path = []) {
  if (!isObject(input) || !isObject(checked)) return;
  if (Array.isArray(input) !== Array.isArray(checked)) return;
  for (const [key, it] of Object.entries(checked)) {
    if (Object.hasOwn(input, key)) yield* addedPaths(getAt(input, [key]), it, [...path, key]);
    else if (it !== undefined && !Array.isArray(input)) yield [...path, key];
  }
}

/** Returns arguments as they are stored. @param {string} json @param {Path[]} paths @param {(path: Path) => unknown} valueAt */
function withFields(json, paths, valueAt) {
  if (!paths.length) return json;
  const fields = stringify(
    paths.map((it) => [it, valueAt(it)]),
    'a default',
  );
  return `${json.slice(0, -1)}${json === '{}' ? '' : ','}"${MEMBER}":${fields}}`;
}

/** Returns stored arguments with their defaults in place. @param {any} stored */
function unpack(stored) {
  if (!Array.isArray(stored?.[MEMBER])) return stored;
  const { [MEMBER]: fields, ...args } = mapLeaves(stored, (it) => it);
  for (const [path, value] of fields) {
    if (isObject(getAt(args, path.slice(0, -1))) && getAt(args, path) === undefined)
      setAt(args, path, value);
  }
  return args;
}

/** The defaults of one validator. */
class Defaults {
  #check;
  /** The fields that have stayed the same while the clock has moved. @type {Set<string>} */
  #timed = new Set();

  /** @param {(args: unknown) => any} check runs the validator on stored arguments */
  constructor(check) {
    this.#check = check;
  }

  /**
   * Returns the JSON to store, and whether the validator makes `checked` of it each time.
   * @param {string} json @param {any} checked what the validator has made of `json`
   * @returns {[json: string, isStable: boolean]}
   */
  fill(json, checked) {
    const input = parse(json);
    if (isDeepStrictEqual(input, checked)) return [json, true];
    const untimed = Object.keys(checked ?? {}).filter(
      (key) => !this.#timed.has(key) && !isDeepStrictEqual(input[key], checked[key]),
    );
    // Within one millisecond, a field that comes from the clock looks like a constant.
    if (untimed.length) Atomics.wait(NEVER_CHANGES, 0, 0, 1.1);

    /** @param {Path} path */
    const valueAt = (path) =>
      mapLeaves(getAt(checked, path), (it) => (isDate(it) ? it.toJSON() : it));
    const defaults = byName(addedPaths(input, checked)).filter((paths) => {
      /** @param {(path: Path) => unknown} given */
      const stays = (given) => {
        const again = this.#try(() => withFields(json, paths, given));
        return paths.every((it) => isDeepStrictEqual(getAt(again, it), getAt(checked, it)));
      };
      // A field that stays whatever is given was computed from other fields.
      return stays(valueAt) && !stays(() => ['another value']);
    });
    const filled = withFields(json, defaults.flat(), valueAt);
    const stable = [filled, json].find((it) =>
      isDeepStrictEqual(
        this.#try(() => it),
        checked,
      ),
    );
    if (stable && this.#timed.size < MAX_TIMED_FIELDS)
      for (const it of untimed) this.#timed.add(it);
    return [stable ?? filled, stable !== undefined];
  }

  /** Whether stored arguments are these, apart from defaults. @param {string} json @param {any} stored */
  match(json, stored) {
    const asked = parse(json);
    if (Object.hasOwn(stored, MEMBER)) asked[MEMBER] = stored[MEMBER];
    // Only the validator knows that a new argument has the value of its default.
    return (
      isDeepStrictEqual(asked, stored) || isDeepStrictEqual(this.#check(asked), this.#check(stored))
    );
  }

  /** Returns nothing if JSON or the validator refuses the value. @param {() => string} write */
  #try(write) {
    try {
      return this.#check(parse(write()));
    } catch {
      return undefined;
    }
  }
}

/** Groups the paths that differ only in positions, so that all items of a list are tried together. @param {Iterable<Path>} paths */
function byName(paths) {
  /** @type {Map<string, Path[]>} */
  const groups = new Map();
  for (const path of paths) {
    const name = JSON.stringify(path.map((key) => (/^\d+$/.test(key) ? 0 : key)));
    if (!groups.has(name) && groups.size < MAX_NAMES) groups.set(name, []);
    groups.get(name)?.push(path);
  }
  return [...groups.values()];
}

/**
 * Returns a stored result with the fields that only `checked` has.
 * @param {any} stored @param {any} checked @param {boolean} takesBigints whether 5n replaces 5
 * @returns {unknown}
 */
function withDefaults(stored, checked, takesBigints) {
  if (takesBigints && typeof checked === 'bigint' && Number.isSafeInteger(stored))
    return BigInt(stored);
  if (Array.isArray(stored) && Array.isArray(checked))
    return stored.map((it, at) => withDefaults(it, checked[at], takesBigints));
  if (!isPlainObject(stored) || !isPlainObject(checked)) return stored;
  const kept = Object.entries(stored).map(([key, it]) => [
    key,
    withDefaults(it, checked[key], takesBigints),
  ]);
  const added = Object.entries(checked).filter(
    ([key, it]) => it !== undefined && !Object.hasOwn(stored, key),
  );
  return Object.fromEntries([...kept, ...added]);
}

module.exports = { Defaults, MEMBER, byName, unpack, withDefaults };
