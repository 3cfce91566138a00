// Reads the variables around a function. Only the debugger can. A session inside the process opens no port.

const { loadInspector } = require('./builtins.js');

/** The debugger reaches a value only by an expression, so the value lies in this global for a moment. */
const KEY = 'outrigger.scopes';

/**
 * Returns the object that `path`, such as `['helpers', 'refund']`, names where the function was written.
 * Returns nothing for a global, and if Node.js has no inspector, or its permissions forbid it.
 * @param {Function} within @param {string[]} path @returns {unknown}
 */
function lookUp(within, [name, ...members]) {
  /** @type {{ within: Function, found?: any }} */
  const box = { within };
  let session;
  try {
    Reflect.set(globalThis, Symbol.for(KEY), box);
    session = new (loadInspector().Session)();
    session.connect();
    fill(session, name);
    return members.reduce((holder, member) => holder?.[member], box.found);
  } catch {
    return undefined;
  } finally {
    session?.disconnect();
    Reflect.deleteProperty(globalThis, Symbol.for(KEY));
  }
}

/** Puts the value of the innermost variable with this name into the box. @param {any} session @param {string} name */
function fill(session, name) {
  /** The session answers before `post` returns. @param {string} method @param {object} params @returns {any} */
  const ask = (method, params) => {
    let answer;
    session.post(method, params, (/** @type {unknown} */ _, /** @type {unknown} */ result) => {
      answer = result;
    });
    return answer;
  };
  /** @param {{ objectId: string }} holder @returns {{ name: string, value: any }[]} */
  const propertiesOf = ({ objectId }) => {
    const answer = ask('Runtime.getProperties', { objectId, ownProperties: true });
    return [...answer.result, ...(answer.internalProperties ?? [])];
  };
  /** @param {{ objectId: string }} holder @param {string} key */
  const read = (holder, key) => propertiesOf(holder).find((it) => it.name === key)?.value;

  const box = ask('Runtime.evaluate', { expression: `globalThis[Symbol.for('${KEY}')]` }).result;
  for (const { value: scope } of propertiesOf(read(read(box, 'within'), '[[Scopes]]'))) {
    const variable = scope.objectId && scope.description !== 'Global' && read(scope, name);
    if (!variable) continue;
    ask('Runtime.callFunctionOn', {
      objectId: box.objectId,
      functionDeclaration: 'function (value) { this.found = value; }',
      arguments: [{ objectId: variable.objectId }],
    });
    return;
  }
}

module.exports = { lookUp };
