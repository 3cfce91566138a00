// Checks of options, for users whom no compiler helps.

const { isPlainObject } = require('./json.js');
const { isValidator } = require('./validators.js');

/** @param {string} owner @param {any} options @param {string[]} known */
function checkOptions(owner, options, known) {
  const isOptions = isPlainObject(options) && !isValidator(options);
  const unknown = isOptions && Object.keys(options).find((it) => !known.includes(it));
  if (isOptions && !unknown) return;
  const problem = unknown ? `has no option ${unknown}` : 'needs an object of options';
  throw new TypeError(`${owner} ${problem}; it takes { ${known.join(', ')} }`);
}

module.exports = { checkOptions };
