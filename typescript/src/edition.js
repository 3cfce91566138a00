// The edition, and the level from which this package follows the rules that came with it.

const EDITION = 2027;
/** Below it, other nodes can have an older package, and old entries must replay as they ran. */
const LEVEL_OF_EDITION = 13;
const NEEDS_LEVEL = `the edition ${EDITION} needs level ${LEVEL_OF_EDITION}: upgrade all nodes, and release the level if you hold it`;

module.exports = { EDITION, LEVEL_OF_EDITION, NEEDS_LEVEL };
