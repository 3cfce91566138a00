// The hook for validators: Standard Schema, or a function.

const { isPromise } = require('node:util').types;
const { Refused } = require('./errors.js');

/** @param {any} it */
const isValidator = (it) =>
  typeof it === 'function' || typeof it?.['~standard']?.validate === 'function';

/**
 * Returns the checked value.
 * @param {any} validator without one, each value is valid
 * @param {unknown} value
 * @param {(problem: string, refusal?: Refused) => Error} toError `refusal`: if a function threw one
 */
function validate(validator, value, toError) {
  if (validator === undefined) return value;
  let found;
  try {
    // A schema can be a function, too.
    found = validator['~standard']
      ? validator['~standard'].validate(value)
      : { value: validator(value) };
  } catch (error) {
    throw toError(
      error instanceof Error ? error.message : `${error}`,
      error instanceof Refused ? error : undefined,
    );
  }
  for (const it of [found, found.value]) rejectPromise(it, 'a validator must not be async');
  if (found.issues) throw toError(found.issues.map(describeIssue).join('; '));
  return found.value;
}

/** @param {{ message: string, path?: any[] }} issue */
function describeIssue({ message, path = [] }) {
  const place = Array.from(path, (it) => String(it?.key ?? it)).join('.');
  return place ? `${place}: ${message}` : message;
}

/** @param {unknown} value @param {string} problem */
function rejectPromise(value, problem) {
  if (!isPromise(value)) return;
  value.catch(() => {}); // Otherwise its error would end the process later.
  throw new TypeError(problem);
}

/**
 * Returns the JSON Schema of a validator that has Standard JSON Schema.
 * @param {any} validator
 * @param {'input' | 'output'} side
 * @returns {object | undefined}
 */
function jsonSchemaOf(validator, side) {
  try {
    return validator?.['~standard']?.jsonSchema?.[side]({ target: 'draft-2020-12' });
  } catch {
    return undefined; // Not each type has one, and it only describes the route.
  }
}

module.exports = { isValidator, jsonSchemaOf, rejectPromise, validate };
