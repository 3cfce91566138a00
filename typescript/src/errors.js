// outrigger.d.ts says what each error means.

class Named extends Error {
  name = this.constructor.name;
}

class Refused extends Named {}
class Cancelled extends Refused {}
class CommandFailed extends Refused {}
class ConstraintFailed extends Refused {}
class GivenUp extends Refused {}
class InvalidArguments extends Refused {}
class InvalidValue extends Refused {}
class KeyReused extends Refused {}
class NotFound extends Refused {}
class NoWorkflow extends Refused {}
class QueryFailed extends Refused {}
class TimedOut extends Refused {}
class TooManyMessages extends Refused {}
class Unavailable extends Refused {}
class WorkflowExists extends Refused {}
class Committed extends Named {}
class Unknown extends Named {}
class SqlError extends Named {}

/** A minifier has then renamed the classes of the program, too. */
const IS_MINIFIED = !Named.name.includes('Named');
nameByKeys({ Committed, ConstraintFailed, InvalidArguments, InvalidValue, KeyReused, NotFound });
nameByKeys({ CommandFailed, QueryFailed, Refused, SqlError, Unavailable, Unknown });
nameByKeys({ Cancelled, GivenUp, NoWorkflow, TimedOut, TooManyMessages, WorkflowExists });

/**
 * The name of a class travels to the node and to clients. A bundler changes it, but never a key.
 * @param {Record<string, Function>} classes
 */
function nameByKeys(classes) {
  for (const [value, kind] of Object.entries(classes))
    Object.defineProperty(kind, 'name', { value });
}

/** The refusals that each client knows. @type {Function[]} */
const REFUSALS = [
  Refused,
  Cancelled,
  ConstraintFailed,
  GivenUp,
  InvalidArguments,
  InvalidValue,
  KeyReused,
  NotFound,
  NoWorkflow,
  QueryFailed,
  TimedOut,
  TooManyMessages,
  WorkflowExists,
];

/** Refusals for which neither the program nor the request is to blame, as with a bad token. They have no class. */
const OF_CLUSTER = new WeakSet();

/** @param {string} reason */
function refusedByCluster(reason) {
  const error = new Refused(reason);
  OF_CLUSTER.add(error);
  return error;
}

/** Refusals that a client or a journal has brought. */
const TRAVELLED = new WeakSet();

/**
 * Whether it is `Refused` itself or a class of the program, and has not come from a client. Only that ends work quietly.
 * @param {Refused} error
 */
function isByAuthor(error) {
  const isOurs = [...REFUSALS, CommandFailed, Unavailable].includes(error.constructor);
  const isOwnClass = error.constructor === Refused || !isOurs;
  return isOwnClass && !OF_CLUSTER.has(error) && !TRAVELLED.has(error);
}

/** @param {any} error */
const isOfCluster = (error) => OF_CLUSTER.has(error) || error?.name === 'UnknownName';

/** The node takes only valid text. @param {string} text */
const toReason = (text) => Buffer.from(text.slice(0, 1 << 16)).toString();

/**
 * A request must get its answer, even if a getter or `toString` of the program's exception throws.
 * @param {() => unknown} read
 */
function safeText(read) {
  try {
    return `${read()}`;
  } catch {
    return 'The exception cannot be described, because reading it throws another one';
  }
}

/** A program can throw any value. @param {any} error */
const messageOf = (error) => safeText(() => error?.message ?? error);

/**
 * Returns a refusal in its class.
 * @param {string | undefined} code ends the `type` of a problem document, or comes from the node of a `Sandbox`
 * @param {string} reason as the node gives it
 * @param {readonly Function[]} own the classes of the program
 * @returns {Refused}
 */
function refusal(code, reason, own) {
  if (code === 'refused-by-machine') return storedRefusal(reason, own);
  if (code === 'no-room' || code === 'paused' || code === 'replaced')
    return new Unavailable(reason);
  if (code === 'failed') return new CommandFailed(reason);
  return code === 'too-large' ? refusalOfKind('Refused', reason, []) : refusedByCluster(reason);
}

/**
 * `/v1/submit` and `/v1/query` serve any state machine, so they pass on a result as the log stores it. Its first
 * bytes are a tag that never changes; see protocol/src/tables/rejection.rs. The program's own text is within JSON.
 * @param {string} stored @param {readonly Function[]} own
 * @returns {Refused}
 */
function storedRefusal(stored, own) {
  const tags = { failed: 'not applied: ', paused: 'paused: ', 'no-room': 'no room for writes: ' };
  for (const [code, tag] of Object.entries(tags))
    if (stored.startsWith(tag)) return refusal(code, stored, own);
  const { error: name, detail, attributes } = objectIn(stored);
  if (typeof name !== 'string' || typeof detail !== 'string') return refusedByCluster(stored);
  return refusalOfKind(name, detail, own, objectIn(attributes ?? '{}'));
}

/**
 * Returns the attributes that a class of refusals, or one of its base classes, sends to clients.
 * @param {any} kind
 * @returns {string[]}
 */
function namesForClients(kind) {
  if (!Array.isArray(kind?.forClients)) return [];
  return [...new Set([...namesForClients(Object.getPrototypeOf(kind)), ...kind.forClients])];
}

/**
 * @param {string} name @param {string} detail @param {readonly Function[]} own
 * @param {Record<string, unknown>} [attributes] those that the program has sent for its client
 * @returns {Refused}
 */
function refusalOfKind(name, detail, own, attributes = {}) {
  const kind = [...own, ...REFUSALS].find((it) => it.name === name) ?? Refused;
  // The constructor of the class can have other parameters.
  const error = Reflect.construct(Error, [detail], kind);
  TRAVELLED.add(error);
  const property = { value: name, configurable: true, enumerable: true, writable: true };
  for (const key of namesForClients(kind).filter((key) => Object.hasOwn(attributes, key)))
    Object.defineProperty(error, key, { ...property, value: attributes[key] });
  return Object.defineProperty(error, 'name', property); // The class can have a getter.
}

/** Returns an empty object for a text that is not JSON. @param {string} text */
function objectIn(text) {
  try {
    return JSON.parse(text) ?? {};
  } catch {
    return {};
  }
}

module.exports = {
  Cancelled,
  CommandFailed,
  Committed,
  ConstraintFailed,
  GivenUp,
  IS_MINIFIED,
  InvalidArguments,
  InvalidValue,
  KeyReused,
  NotFound,
  NoWorkflow,
  QueryFailed,
  REFUSALS,
  Refused,
  SqlError,
  TimedOut,
  TooManyMessages,
  Unavailable,
  Unknown,
  WorkflowExists,
  isByAuthor,
  isOfCluster,
  messageOf,
  nameByKeys,
  namesForClients,
  objectIn,
  refusal,
  refusalOfKind,
  refusedByCluster,
  safeText,
  toReason,
};
