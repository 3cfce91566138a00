// `GET /v1/query/NAME` gives each argument as a text, although OpenAPI offers numbers and booleans there.

const { parse } = require('./json.js');
const { getAt } = require('./trees.js');

/** References can form a cycle. */
const MAX_DEPTH = 4;
const LITERAL = /^(true|false|null|-?(0|[1-9]\d*)(\.\d+)?([eE][+-]?\d{1,2})?)$/;

/** Returns a schema with all that it refers to, or combines. @param {any} schema @param {object} root @returns {any[]} */
function partsOf(schema, root, depth = MAX_DEPTH) {
  if (!schema || !depth) return [];
  const target = schema.$ref?.startsWith('#') && getAt(root, schema.$ref.split('/').slice(1));
  const inner = [target, schema.allOf, schema.anyOf, schema.oneOf].flat();
  return [schema, ...inner.flatMap((it) => partsOf(it, root, depth - 1))];
}

/** Whether a schema says what it takes, and this text is not among that. @param {any[]} parts @param {string} text */
function rejects(parts, text) {
  const values = parts.flatMap((it) => it.enum ?? ('const' in Object(it) ? [it.const] : []));
  const types = parts.flatMap((it) => it.type ?? []);
  return values.length + types.length > 0 && !values.includes(text) && !types.includes('string');
}

/**
 * Returns the arguments with the types of their JSON Schema, if all of them are texts and one changes.
 * @param {object} args @param {object | undefined} schema
 */
function fromTexts(args, schema = {}) {
  const entries = Object.entries(args);
  if (!entries.every(([, it]) => typeof it === 'string')) return undefined;
  const objects = partsOf(schema, schema);
  const typed = entries.map(([key, text]) => {
    const parts = objects.flatMap((it) => partsOf(getAt(it, ['properties', key]), schema));
    return [key, LITERAL.test(text) && rejects(parts, text) ? parse(text) : text];
  });
  return typed.some(([, it]) => typeof it !== 'string') ? Object.fromEntries(typed) : undefined;
}

module.exports = { fromTexts };
