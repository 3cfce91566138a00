// The attributes of a refusal, on their way from a step or a child to its workflow.

const { MAX_VALUE_BYTES, parse, stringify } = require('./json.js');
const { findLoss } = require('./losses.js');
const { setAt } = require('./trees.js');

const OF_EACH_ERROR = ['name', 'message', 'stack', 'cause'];

/**
 * Returns the member `data` with a comma before it, or an empty text.
 * @param {Error} refusal @param {import('./program.js').Program} program
 */
function writeAttributes(refusal, program) {
  if (!program.hasNewRules) return '';
  const owner = `the refusal ${refusal.constructor.name}`;
  const members = Object.entries(refusal).flatMap(([key, value]) => {
    if (OF_EACH_ERROR.includes(key) || value === undefined) return [];
    let json;
    try {
      json = stringify({ [key]: value }, owner);
    } catch (error) {
      program.complain(
        `a workflow would not get an attribute of ${/** @type {Error} */ (error).message}`,
      );
      return [];
    }
    program.complain(findLoss({ [key]: value }, parse(json), owner));
    return json.slice(1, -1);
  });
  const data = `{${members}}`;
  if (Buffer.byteLength(data) <= MAX_VALUE_BYTES) return members.length ? `,"data":${data}` : '';
  program.complain(
    `the attributes of ${owner} have more than ${MAX_VALUE_BYTES >> 10} KiB: give it the id of a row in their place`,
  );
  return '';
}

/** @template {Error} E @param {E} refusal @param {object | undefined} data */
function withAttributes(refusal, data) {
  for (const [key, value] of Object.entries(data ?? {})) setAt(refusal, [key], value);
  return refusal;
}

module.exports = { withAttributes, writeAttributes };
