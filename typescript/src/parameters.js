// Gives a statement its values by name, and a list to `IN (?)`.

const { isSet } = require('./builtins.js').types;
const { isPlainObject } = require('./json.js');

const TOKEN =
  /'[^']*'?|"[^"]*"?|`[^`]*`?|\[[^\]]*\]?|--[^\n]*|\/\*.*?(?:\*\/|$)|\?\d*|[:@$][\p{L}\d_]+(?:::\w+)*|[\p{L}\d_$]+|\S/gsu;
const MAX_VALUES = 32_766;

/** @param {unknown} it @returns {it is Iterable<unknown>} */
const isList = (it) => Array.isArray(it) || isSet(it);

/** @param {unknown} it */
const isCompound = (it) => isList(it) || isPlainObject(it);

/** Returns the parameters of a statement. `number` is that of its value, from 0. @param {string} sql */
function places(sql) {
  const tokens = [...sql.matchAll(TOKEN)].filter(([it]) => !/^(--|\/\*)/.test(it));
  const text = (/** @type {number} */ at) => tokens[at]?.[0].toLowerCase() ?? '';
  const numbers = new Map();
  let count = 0;
  /** The word before each open one. @type {string[]} */
  const brackets = [];
  return tokens.flatMap((token, at) => {
    if (token[0] === '(') brackets.push(text(at - 1));
    if (token[0] === ')') brackets.pop();
    if (!/^(\?|[:@$].)/u.test(token[0])) return [];
    const [word = ''] = token[0].slice(1).split('::');
    const name = /^\d*$/.test(word) ? null : word;
    if (name && !numbers.has(name)) numbers.set(name, count);
    const number = name ? numbers.get(name) : word ? Number(word) - 1 : count;
    count = Math.max(count, number + 1);
    const [start, end] = [token.index, token.index + token[0].length];
    const [first, last] = [text(at - 2), text(at - 1)];
    const isItem = brackets.at(-1) === 'in' && /^[(,][),]$/.test(last + text(at + 1));
    return { start, end, name, number, first, last, isItem };
  });
}

/** @param {any} record @param {string | null} name */
function named(record, name) {
  if (name === null) {
    throw new TypeError('a statement that takes its values by name cannot have ? or a number');
  }
  if (!Object.hasOwn(record, name)) throw new TypeError(`no value has the name ${name}`);
  return record[name];
}

/**
 * Returns a statement that takes one value for each parameter, and these values.
 * @param {string} sql
 * @param {unknown[]} values
 * @param {boolean} [keepsIdentity] a parameter that stands twice stays one, so it is an amount in both places or in none
 * @returns {[string, unknown[]]}
 */
function byPosition(sql, values, keepsIdentity) {
  if (!values.some(isCompound)) return [sql, values];
  const found = places(sql);
  const isNamed = values.length === 1 && isPlainObject(values[0]) && found.some((it) => it.name);
  const numbers = new Set(found.map((it) => it.number));
  if (!isNamed && (numbers.size !== values.length || !values.every((_, at) => numbers.has(at)))) {
    throw new TypeError(
      `the statement has ${numbers.size} parameters, and has got ${values.length} values: pass each value by itself, and count from 1`,
    );
  }
  let [text, done] = ['', 0];
  let count = 0;
  /** The new number of each parameter that has come. @type {Map<number, number>} */
  const renumbered = new Map();
  const flat = found.flatMap(({ start, end, name, number, first, last, isItem }) => {
    const value = isNamed ? named(values[0], name) : values[number];
    const isIn = isItem || last === 'in';
    const items = isIn && isList(value) ? [...value] : null;
    if (isIn && (isPlainObject(value) || items?.some(isCompound))) {
      throw new TypeError('IN needs a list of plain values, and no rows or objects');
    }
    // Users of other drivers pass all values as one array. That must not become JSON.
    if (!items && isList(value) && values.length === 1 && !isNamed && !first.startsWith('json')) {
      throw new TypeError(
        'pass each value by itself. For a list, write IN (?), or json(?) for JSON text',
      );
    }
    const earlier = keepsIdentity && !items ? renumbered.get(number) : undefined;
    const added = earlier ? [] : (items ?? [value]);
    count += added.length;
    if (!earlier && !items) renumbered.set(number, count);

    const placeholders = items?.map(() => '?').join(', ') ?? `?${earlier ?? ''}`;
    let between = sql.slice(done, start);
    done = end;
    if (isItem && items?.length === 0) {
      // One of its commas must go, too.
      if (between.trimEnd().endsWith(',')) between = between.replace(/,(?=\s*$)/, '');
      else done += /^\s*,/.exec(sql.slice(end))?.[0].length ?? 0;
    }
    text += between + (items && !isItem ? `(${placeholders})` : placeholders);
    return added;
  });
  if (flat.length > MAX_VALUES) {
    throw new TypeError(
      `a statement takes at most ${MAX_VALUES} values. For a longer list, write IN (SELECT value FROM json_each(?))`,
    );
  }
  return [text + sql.slice(done), flat];
}

module.exports = { byPosition, places };
