// Finds what the receiver of a value would not get, although JSON has taken the value.

const { MAX_DEPTH, typeOf } = require('./json.js');
const { getAt, isObject } = require('./trees.js');

/**
 * Returns the first loss, with what to write instead.
 * @param {any} sent @param {any} arrived @param {string} place
 * @returns {string | undefined}
 */
function findLoss(sent, arrived, place, depth = 0) {
  if (typeof sent === 'bigint' && typeof arrived === 'number')
    return `${place} is a small bigint, and would arrive as a number: send Number(…) or a text, or let a validator make it a bigint again`;
  if (sent === arrived || !isObject(sent) || !isObject(arrived) || depth > MAX_DEPTH)
    return undefined;
  const [keys, isList] = [Object.keys(sent), Array.isArray(sent)];
  const hasMore = (/** @type {any} */ it) =>
    Object.keys(it).length > it.length || typeOf(it) !== 'Array';
  if (isList && hasMore(sent) && !hasMore(arrived))
    return `${place} would arrive as a plain array, with only its items: send [...array]`;
  if (Object.getOwnPropertySymbols({ ...sent }).some((it) => !(it in arrived)))
    return `${place} would arrive without its keys that are symbols: use texts as keys`;
  for (const key of keys) {
    const inner = isList ? `${place}[…]` : `${place}.${key}`;
    const loss = findLoss(getAt(sent, [key]), getAt(arrived, [key]), inner, depth + 1);
    if (loss) return loss;
  }
  return undefined;
}

module.exports = { findLoss };
