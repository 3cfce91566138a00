// The attributes of a refusal, on their way from a step or a child to its workflow, or from a command to its client.

const { Refused, messageOf, namesForClients } = require('./errors.js');
const { MAX_VALUE_BYTES, parse, stringify } = require('./json.js');
const { findLoss } = require('./losses.js');
const { setAt } = require('./trees.js');

const OF_EACH_ERROR = ['name', 'message', 'stack', 'cause'];
/** Lists the attributes that the class did not know, so that no version can drop them from the class. */
const FOREIGN = 'outrigger.foreign';
const OF_THE_PACKAGE = ['Refused', 'CommandFailed', 'Unavailable'];

/** Whether the source of a class, or of one of its bases, has this attribute. @param {any} kind @param {string} key @returns {boolean} */
function declares(kind, key) {
  if (!(kind.prototype instanceof Refused) || !/^\w+$/.test(key)) return false;
  const pattern = new RegExp(`this\\.${key}\\b|[\\n;{]\\s*${key}\\s*[;=]`);
  return pattern.test(`${kind}`) || declares(Object.getPrototypeOf(kind), key);
}

/** Throws if this version lacks the class of a stored refusal, or one of its attributes. @param {Error} refusal @param {any} data */
function checkKnown({ name, constructor: kind }, data = {}) {
  if (kind === Refused && !OF_THE_PACKAGE.includes(name)) {
    throw new TypeError(
      `this version has no refusal ${name}, which the journal has. Give the App refusals: { ${name}: ItsClass }`,
    );
  }
  const { dropped = [] } = /** @type {any} */ (kind);
  const known = [FOREIGN, ...(data?.[FOREIGN] ?? []), ...dropped];
  const lost = Object.keys(data ?? {}).find((it) => !known.includes(it) && !declares(kind, it));
  if (lost === undefined) return;
  throw new TypeError(
    `the stored attribute ${lost} of ${name} would be dropped. If it has a new name, keep it, and write ` +
      `get NEW_NAME() { return this.${lost}; } in the class. If it is no longer needed, write static dropped = ['${lost}'] there`,
  );
}

/**
 * Returns the member `data` with a comma before it, or an empty text.
 * @param {Error} refusal @param {import('./program.js').Program} program
 */
function writeAttributes(refusal, program) {
  const owner = `the refusal ${refusal.constructor.name}`;
  const members = Object.entries(refusal).flatMap(([key, value]) => {
    if (OF_EACH_ERROR.includes(key) || value === undefined) return [];
    let json;
    try {
      json = stringify({ [key]: value }, owner);
    } catch (error) {
      program.complain(`a workflow would not get an attribute of ${messageOf(error)}`);
      return [];
    }
    program.complain(findLoss({ [key]: value }, parse(json), owner));
    return json.slice(1, -1);
  });
  const foreign = Object.keys(parse(`{${members}}`)).filter(
    (it) => !declares(refusal.constructor, it),
  );
  if (foreign.length) members.push(`"${FOREIGN}":${JSON.stringify(foreign)}`);
  const data = `{${members}}`;
  if (Buffer.byteLength(data) <= MAX_VALUE_BYTES) return members.length ? `,"data":${data}` : '';
  program.complain(
    `the attributes of ${owner} have more than ${MAX_VALUE_BYTES >> 10} KiB: give it the id of a row in their place`,
  );
  return '';
}

/**
 * Returns the member `attributes` with a comma before it, or an empty text. A client can be a browser, so it gets only
 * what the class lists.
 * @param {any} refusal
 */
function writeForClient(refusal) {
  const names = namesForClients(refusal.constructor).filter((name) => refusal[name] !== undefined);
  if (!names.length) return '';
  const values = Object.fromEntries(names.map((name) => [name, refusal[name]]));
  const owner = `the refusal ${refusal.constructor.name}`;
  const json = stringify(values, owner);
  const loss = findLoss(values, JSON.parse(json), owner);
  if (loss) throw new TypeError(loss);
  return `,"attributes":${json}`;
}

/** @template {Error} E @param {E} refusal @param {object | undefined} data */
function withAttributes(refusal, data) {
  for (const [key, value] of Object.entries(data ?? {}))
    if (key !== FOREIGN) setAt(refusal, [key], value);
  return refusal;
}

module.exports = { checkKnown, withAttributes, writeAttributes, writeForClient };
