// What the level of a run means. No other module names a level.
//
// The log has no writes for an entry below level 9, as release 0.1.12 has stored them. Only the program can apply such an
// *old entry*, and it must write what it wrote then. So `Program.isOldEntry` turns off each later rule for values.

/** From here on, only the leader runs an entry, and the log has its writes. */
const LEVEL_OF_RESULTS = 9;
/** A node writes no new entry below it, unless that node is of release 0.1.22. */
const FLOOR = 14;
/** From here on, the node keeps refused work unless the author has raised the refusal. */
const LEVEL_OF_MISTAKES = 15;
/** This package has the rules of all levels up to this one. */
const HIGHEST = 15;
const ADVICE = 'upgrade all nodes, and release the level if you hold it';
/** Old entries have failed with this text, and failed work keeps its text in the tables. @param {string} effect */
const oldErrorOfKey = (effect) => `the key of ${effect} needs level 13: ${ADVICE}`;

/** @typedef {{ kind: string, level?: number }} Run */

/** Whether only this node runs it. @param {Run} run */
const runsOnce = ({ level = 0 }) => level >= LEVEL_OF_RESULTS;

/** Whether the node wants to hear who has raised a refusal. @param {Run} run */
const namesAuthor = ({ level = 0 }) => level >= LEVEL_OF_MISTAKES;

/** A query has no level, because it writes nothing. @param {Run} run */
const isOldEntry = (run) => run.kind !== 'query' && !runsOnce(run);

/**
 * Throws unless this package has the rules for the run.
 * @param {Run} run
 * @param {{ hasOlderNode: boolean }} program
 */
function checkLevel(run, { hasOlderNode }) {
  if (hasOlderNode && runsOnce(run) && Number(run.level) < FLOOR) {
    throw new Error(
      `this package needs level ${FLOOR}, but the cluster has level ${run.level}: ${ADVICE}. ` +
        'Until then, install the package of the same release as the nodes',
    );
  }
}

module.exports = { HIGHEST, checkLevel, isOldEntry, namesAuthor, oldErrorOfKey, runsOnce };
