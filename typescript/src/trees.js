// Walks through the objects and arrays of a value. A key can be any text, also `__proto__`.

const { isPlainObject } = require('./json.js');

/** @typedef {string[]} Path */

/** @param {unknown} it @returns {it is Record<string, any>} */
const isObject = (it) => typeof it === 'object' && it !== null && !ArrayBuffer.isView(it);

/** @param {any} root @param {Path} path */
const getAt = (root, path) =>
  path.reduce((it, key) => (isObject(it) && Object.hasOwn(it, key) ? it[key] : undefined), root);

/** Unlike an assignment, it calls no setter. @param {any} root @param {Path} path @param {unknown} value */
function setAt(root, path, value) {
  const property = { value, configurable: true, enumerable: true, writable: true };
  Object.defineProperty(getAt(root, path.slice(0, -1)), path[path.length - 1], property);
}

/**
 * Returns a copy in which `convert` has replaced everything except arrays and plain objects.
 * @param {any} value @param {(leaf: any, path: Path) => unknown} convert @param {Path} path @returns {any}
 */
function mapLeaves(value, convert, path = []) {
  if (Array.isArray(value))
    return value.map((it, at) => mapLeaves(it, convert, [...path, `${at}`]));
  if (!isPlainObject(value)) return convert(value, path);
  return Object.fromEntries(
    Object.entries(value).map(([key, it]) => [key, mapLeaves(it, convert, [...path, key])]),
  );
}

module.exports = { getAt, isObject, mapLeaves, setAt };
