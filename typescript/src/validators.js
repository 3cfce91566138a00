// The hook for validators: Standard Schema, or a function.

const { isPromise } = require('./builtins.js').types;
const { Refused, messageOf, safeText } = require('./errors.js');
const { logStray } = require('./tracebacks.js');
const { mapLeaves } = require('./trees.js');

/** @param {any} it */
const isValidator = (it) =>
  typeof it === 'function' || typeof it?.['~standard']?.validate === 'function';

/** @typedef {{ message: string, path?: any[], expected?: unknown }} Issue */

/**
 * Returns the checked value.
 * @param {any} validator without one, each value is valid
 * @param {unknown} value
 * @param {(problem: string, refusal?: Refused) => Error} toError `refusal`: if a function threw one
 * @param {boolean} isOldEntry
 * @returns {any}
 */
function validate(validator, value, toError, isOldEntry) {
  if (validator === undefined) return value;
  let found;
  try {
    // A schema can be a function, too.
    found = validator['~standard']
      ? validator['~standard'].validate(value)
      : { value: validator(value) };
  } catch (error) {
    throw toError(
      error instanceof Error ? messageOf(error) : safeText(() => error),
      error instanceof Refused ? error : undefined,
    );
  }
  for (const it of [found, found.value])
    rejectPromise(it, 'a validator must not be async', isOldEntry);
  if (!found.issues) return found.value;
  const widened = isOldEntry ? undefined : withBigints(value, found.issues);
  if (widened !== undefined) return validate(validator, widened, toError, isOldEntry);
  throw toError(found.issues.map(describeIssue).join('; '));
}

/**
 * JSON and SQL have one kind of integer, so 5n arrives as 5. Returns the value with a `bigint` for each
 * integer where a schema has asked for one, if there is such an integer.
 * @param {unknown} value @param {Issue[]} issues
 */
function withBigints(value, issues) {
  const asking = issues.filter((it) => /bigint/i.test(`${it.expected ?? it.message}`));
  if (!asking.length) return undefined;
  const paths = new Set(asking.map((it) => JSON.stringify(pathOf(it))));
  let hasChanged = false;
  const widened = mapLeaves(value, (it, path) => {
    if (!Number.isSafeInteger(it) || !paths.has(JSON.stringify(path))) return it;
    hasChanged = true;
    return BigInt(it);
  });
  return hasChanged ? widened : undefined;
}

/** @param {Issue} issue */
const pathOf = ({ path = [] }) => Array.from(path, (it) => String(it?.key ?? it));

/** @param {Issue} issue */
function describeIssue(issue) {
  const place = pathOf(issue).join('.');
  return place ? `${place}: ${issue.message}` : issue.message;
}

/** Such as the query of a builder, which runs only when it is awaited. @param {any} it */
const isThenable = (it) => typeof it?.then === 'function' && !isPromise(it);

/** @param {unknown} value @param {string} problem */
function rejectPromise(value, problem, isOldEntry = false) {
  if (isPromise(value)) {
    value.catch(logStray); // In a test, its error would otherwise end the process later.
    throw new TypeError(problem);
  }
  if (!isOldEntry && (Array.isArray(value) ? value.some(isThenable) : isThenable(value))) {
    throw new TypeError(
      `${problem}. An object with then() counts as a promise: run such a query at once, as with its run() or all()`,
    );
  }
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
