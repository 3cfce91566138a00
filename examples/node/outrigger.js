// Outrigger for Node 18 and newer, without other packages. Copy this file beside your program.
// If your package.json has "type": "module", name the copy outrigger.cjs.
//
//   run(machine)   makes your program the replicated state machine; see docs/machine-protocol.md
//   new Client()   sends commands and queries to the cluster; see docs/http.md
'use strict';

const { createHash } = require('node:crypto');
const fs = require('node:fs');
const http = require('node:http');
const https = require('node:https');
const { sep } = require('node:path');
const { unescape } = require('node:querystring');
const { setTimeout: sleep } = require('node:timers/promises');
const { fileURLToPath } = require('node:url');

/** The command was not applied, and will not be. `apply` and `query` throw it for a bad request. */
class Refused extends Error {
  get name() { return 'Refused'; }
}

/**
 * The command is in the log, but its result is not available. Do not send the command again. If it
 * breaks the program, an operator can still skip it.
 */
class Committed extends Error {
  get name() { return 'Committed'; }
}

/** The command may have been applied, or may be applied later. Read the data to find out. */
class Unknown extends Error {
  get name() { return 'Unknown'; }
}

// ---- The state machine ----

/**
 * Runs a state machine until standard input ends. The machine is an object with:
 *
 * - `state`: all its data: JSON values, undefined, NaN, BigInt, Map, Set, Date, Buffer, Uint8Array.
 *   They are saved and restored exactly, also an object that the state holds twice. A command that
 *   stores anything else is undone and refused; in a state of more than 200 values, snapshots fail
 *   instead.
 * - `apply(command, entry)`: changes the state and returns the result: a string, bytes, or any JSON
 *   value. For a bad command, it throws `Refused` before it changes the state. Any other error
 *   restarts the program, on every node. The command is then skipped, and its client gets the error.
 *   After an error of a system call, the command is repeated until it works.
 * - `query(query)` (optional): reads the state and returns a result. An error refuses the query.
 * - `binary` (optional): if true, commands and queries are Buffers. Otherwise they are strings, and
 *   bytes that are not UTF-8 text are refused.
 * - `compareAs` (optional): how saved states are compared; see docs/copies.md.
 * - `snapshot()` and `restore(value)` (optional): convert the data to such values and back, for
 *   example if it has instances of your classes. If you keep a cache, build it again in `restore`.
 *
 * All nodes must get the same results. So use `entry.timeMs` instead of the clock, and
 * `entry.random()` instead of `Math.random()`. `entry` also has `index` and `session`.
 *
 * Returns the machine. In a test under `node --test`, it does nothing else.
 */
function run(machine) {
  if (process.env.NODE_TEST_CONTEXT || process.execArgv.includes('--test')) {
    // A program that a test starts inherits the variable, but does not load node:test.
    setImmediate(() => process.moduleLoadList.includes('NativeModule test') || serve(machine));
  } else {
    serve(machine);
  }
  return machine;
}

function serve(machine) {
  const data = () => (machine.snapshot ? machine.snapshot() : machine.state);
  try {
    if (data() === undefined) throw new TypeError('the machine has no field "state"');
    stateToText(data()); // If the state cannot be saved, fail now, not at the first snapshot.
  } catch (error) {
    report(error);
    process.exit(1);
  }

  // Standard output is for answers only. `console.log` writes to standard error.
  const write = process.stdout.write.bind(process.stdout);
  process.stdout.write = process.stderr.write.bind(process.stderr);

  let cluster, guard, applying;
  function answer(request) {
    guard ??= new Guard(machine); // Not earlier: the program can set fields after `run` returns.
    switch (request.op) {
      case 'hello':
        cluster = request.cluster;
        return {
          max_line_bytes: 16 << 20,
          modules: ownModules(),
          compare: machine.compareAs ?? (machine.snapshot ? 'unordered' : 'json'),
        };
      case 'apply':
        return {
          results: request.entries.map((entry) => guard.apply(entry.index, () => {
            applying = entry.index;
            return machine.apply(decode(entry.command), new Entry(entry, cluster));
          })),
        };
      case 'query':
        try {
          return { result: result(() => query(decode(request.query))) };
        } catch (error) {
          return { result: { refused: report(error) } };
        }
      case 'snapshot':
        try {
          fs.writeFileSync(request.file, stateToText(data()));
          return { file: true };
        } catch (error) {
          return { error: report(error) };
        }
      case 'restore':
        guard.restore(
          request.file ? stateFromText(fs.readFileSync(request.file, 'utf8')) : request.state);
        return {};
      default:
        return {};
    }
  }

  function query(text) {
    if (!machine.query) throw new Refused('this program has no queries');
    return machine.query(text);
  }

  function decode(value) {
    const isText = typeof value === 'string';
    if (machine.binary) return isText ? Buffer.from(value) : Buffer.from(value.base64, 'base64');
    if (!isText) throw new Refused('not UTF-8 text');
    return value;
  }

  // Not `readline`: it also splits at U+2028, which JSON strings may contain.
  let parts = [];
  process.stdin.setEncoding('utf8');
  process.stdin.on('data', (chunk) => {
    const [end, ...starts] = chunk.split('\n');
    parts.push(end);
    for (const start of starts) {
      const request = JSON.parse(parts.join(''));
      try {
        applying = undefined;
        write(JSON.stringify({ id: request.id, ...answer(request) }) + '\n');
      } catch (error) {
        const text = report(error);
        if (applying !== undefined && !isOfTheMachine(error)) {
          write(JSON.stringify({ id: request.id, error: text, entry: applying }) + '\n');
        }
        process.exit(1);
      }
      parts = [start];
    }
  });
  process.stdin.on('end', () => process.exit());
}

/** Returns the files of the loaded modules that are not installed. */
function ownModules() {
  // A bundler can remove `require.cache`.
  const files = new Set([...Object.keys(require.cache ?? {}), ...esModules()]);
  const isText = (file) => Buffer.from(file).toString() === file;
  const isOwn = (file) => !file.split(sep).includes('node_modules') && fs.existsSync(file);
  return [...files].filter(isText).filter(isOwn).sort();
}

/** Only the debugger lists ES modules. A session inside the process opens no port. */
function esModules() {
  const urls = [];
  try {
    const session = new (require('node:inspector').Session)();
    session.connect();
    session.on('Debugger.scriptParsed', ({ params }) => params.isModule && urls.push(params.url));
    session.post('Debugger.enable'); // Reports all scripts before it returns.
    session.disconnect();
    return urls.filter((url) => url.startsWith('file:')).map((url) => fileURLToPath(url));
  } catch {
    return []; // Node.js was built without the inspector, or its permissions forbid it.
  }
}

/** Describes a command. It is the same on all nodes. */
class Entry {
  #cluster;
  #draws = 0;

  constructor({ index, time_ms, session }, cluster) {
    this.index = index;
    this.timeMs = time_ms;
    this.session = session;
    this.#cluster = cluster;
  }

  /** `timeMs` under the name that it has in the protocol and in Python. */
  get time_ms() {
    return this.timeMs;
  }

  /**
   * Returns a number from 0 to 1, like `Math.random()`, but the same on every node: the first 48
   * bits of the SHA-256 of the cluster id, the index, and the number of earlier calls. Clients can
   * predict them.
   */
  random() {
    const seed = `${this.#cluster} ${this.index} ${this.#draws++}`;
    return createHash('sha256').update(seed).digest().readUIntBE(0, 6) / 2 ** 48;
  }
}

/** Replaces halves of surrogate pairs, which are not valid in UTF-8. */
const wellFormed = (text) => Buffer.from(text).toString();

/** Logs an error and returns its short text. That is the last line, which Outrigger shows. */
function report(error) {
  console.error(error);
  console.error(String(error));
  return wellFormed(String(error));
}

/** Whether the error, or one behind it, may come from the disk, the memory or the setup. */
function isOfTheMachine(error) {
  const errors = new Set([error]);
  for (const cause of errors) { // The set grows meanwhile.
    const text = `${cause?.code} ${cause?.message}`;
    if (cause?.syscall || /^\w*(SQLITE|MODULE_NOT_FOUND)|allocation.failed/i.test(text)) return true;
    if (cause?.cause) errors.add(cause.cause);
    if (cause instanceof AggregateError) cause.errors.forEach((other) => errors.add(other));
  }
  return false;
}

/** JSON would write a Set or a Map as `{}`, and fail at a BigInt. */
function toJson(key, value) {
  if (value instanceof Set || value instanceof Map) return [...value];
  return typeof value === 'bigint' ? String(value) : value;
}

/** Calls a function of the machine and encodes its result for the protocol. */
function result(call) {
  try {
    const value = call();
    if (value instanceof Promise) throw new TypeError('apply and query must not be async');
    if (value instanceof Uint8Array) return { base64: Buffer.from(value).toString('base64') };
    return typeof value === 'string' ? wellFormed(value) : JSON.stringify(value, toJson) ?? '';
  } catch (error) {
    if (error instanceof Refused) return { refused: wellFormed(error.message) };
    throw error;
  }
}

// ---- Saving the state ----

const SMALL_STATE_VALUES = 200; // Must be the same on all nodes.
const MAX_JSON_DEPTH = 100; // Far below the limit of recursion.
const TABLE_HEADER = '"outrigger-node-1"\n'; // A reader that expects plain JSON fails after it.
const KINDS = new Map([Object, Array, Map, Set, Date, Buffer, Uint8Array]
  .map((type) => [type.prototype, type.name])).set(null, 'Dictionary');

class Unsavable extends TypeError {}

/**
 * Undoes and refuses a command that makes a small state impossible to save. That needs a copy for
 * each command, which is too slow for a large state. Only the state decides whether there is a
 * copy, so all nodes refuse the same commands.
 */
class Guard {
  #machine;
  #firstFields;
  #isOn;
  #copy;

  constructor(machine) {
    this.#machine = machine;
    this.#firstFields = Object.getOwnPropertyDescriptors(machine);
    delete this.#firstFields.state;
    const mayHaveCache = Object.values(this.#firstFields).some(({ value }) => value && typeof value === 'object');
    this.#isOn = !machine.snapshot && (machine.restore || !mayHaveCache);
    this.#remember();
  }

  /** Returns the result for the protocol. */
  apply(index, call) {
    const [before, answer] = [this.#copy, result(call)];
    this.#remember();
    try {
      if (before && !this.#copy) toTable(this.#machine.state);
      return answer;
    } catch (error) {
      if (!(error instanceof Unsavable)) throw error;
      console.error(`entry ${index} is refused: ${error.message}`);
      if (!this.#machine.restore) { // Drops caches that were built on demand, as a restart does.
        for (const name of Object.keys(this.#machine)) {
          if (name !== 'state') Reflect.deleteProperty(this.#machine, name);
        }
        Object.defineProperties(this.#machine, this.#firstFields);
      }
      this.restore(fromTable(before));
      return { refused: wellFormed(error.message) };
    }
  }

  restore(state) {
    if (this.#machine.restore) this.#machine.restore(state);
    else this.#machine.state = state;
    this.#remember();
  }

  #remember() {
    this.#copy = null;
    try {
      if (this.#isOn) this.#copy = toTable(this.#machine.state, SMALL_STATE_VALUES);
    } catch (error) {
      if (!(error instanceof Unsavable)) throw error;
    }
  }
}

/** Returns plain JSON if that is exact, and otherwise a table. */
function stateToText(state) {
  return isJson(state) ? JSON.stringify(state) : TABLE_HEADER + JSON.stringify(toTable(state));
}

function stateFromText(text) {
  if (!text.startsWith(TABLE_HEADER)) return JSON.parse(text);
  return fromTable(JSON.parse(text.slice(TABLE_HEADER.length)));
}

const isJsonScalar = (value) => value === null || typeof value === 'string' ||
  typeof value === 'boolean' || (Number.isFinite(value) && !Object.is(value, -0));
const isOrdinary = (property) => property.writable && property.enumerable && property.configurable;

function isJson(value, seen = new Set(), depth = 0) {
  if (typeof value !== 'object' || value === null) return isJsonScalar(value);
  const kind = KINDS.get(Object.getPrototypeOf(value));
  if (kind !== 'Object' && kind !== 'Array') return false;
  if (seen.has(value) || depth > MAX_JSON_DEPTH || !Object.isExtensible(value)) return false;
  seen.add(value);
  const keys = Reflect.ownKeys(value);
  if (kind === 'Array' && (keys.pop() !== 'length' || keys.length !== value.length)) return false;
  return keys.every((key) => {
    const property = Object.getOwnPropertyDescriptor(value, key);
    return typeof key === 'string' && isOrdinary(property) && isJson(property.value, seen, depth + 1);
  });
}

/**
 * Returns the state and then a row for each object, or null if there are more than `limit` values.
 * A row is [kind, content, properties, is extensible]. A value that is not plain JSON is
 * [type, text], or [number of a row].
 */
function toTable(state, limit = Infinity) {
  const numbers = new Map();
  function refuse(what, key) {
    const place = key === undefined ? '' : ` at the key "${String(key)}"`;
    throw new Unsavable(`${what} in the state${place} cannot be saved: ` +
      'use plain objects, or convert it in snapshot() and restore()');
  }
  function cell(value, key) {
    if (isJsonScalar(value)) return value;
    const type = typeof value;
    if (type === 'function' || type === 'symbol') refuse(type, key);
    if (type !== 'object') return [type, Object.is(value, -0) ? '-0' : String(value)];
    if (!KINDS.has(Object.getPrototypeOf(value))) refuse(`instance of ${value.constructor?.name}`, key);
    if (!numbers.has(value)) numbers.set(value, numbers.size);
    return [numbers.get(value)];
  }
  function property(object, key) {
    const found = Object.getOwnPropertyDescriptor(object, key);
    if (typeof key === 'symbol' || !('value' in found)) refuse('symbol, getter or setter', key);
    if (isOrdinary(found)) return [key, cell(found.value, key)];
    return [key, cell(found.value, key), found.writable, found.enumerable, found.configurable];
  }

  const table = [cell(state)];
  for (const object of numbers.keys()) { // The map grows meanwhile.
    const kind = KINDS.get(Object.getPrototypeOf(object));
    const isBytes = object instanceof Uint8Array;
    const keys = isBytes ? [] : keysOf(object, limit);
    const items = kind === 'Map' || kind === 'Set' ? object.size : 0;
    limit -= isBytes ? Math.floor(object.length / 100) : keys.length + items;
    if (limit < 0) return null;
    let content = null;
    if (isBytes) content = Buffer.from(object).toString('base64');
    if (kind === 'Date') content = String(object.getTime());
    if (kind === 'Set') content = Array.from(object, (item) => cell(item));
    if (kind === 'Map') content = Array.from(object, ([key, item]) => [cell(key), cell(item)]);
    table.push([kind, content, keys.map((key) => property(object, key)), Object.isExtensible(object)]);
  }
  return table;
}

const earlierKeys = new WeakMap();

/**
 * Returns all keys, or any keys that are more than `limit`. JavaScript cannot count keys without
 * listing all. So for a large object, this looks whether enough of its earlier keys still exist.
 */
function keysOf(object, limit) {
  if (limit === Infinity) return Reflect.ownKeys(object);
  if (Array.isArray(object) && object.length > limit) return Array(limit + 1);
  const [earlier, found] = [earlierKeys.get(object) ?? [], []];
  while (earlier.length > 0 && found.length <= limit) {
    const key = earlier.pop();
    if (Object.hasOwn(object, key)) found.push(key);
  }
  if (found.length > limit) {
    earlier.push(...found);
    return found;
  }
  const keys = Reflect.ownKeys(object);
  if (keys.length > limit) earlierKeys.set(object, keys);
  return keys;
}

function fromTable([state, ...rows]) {
  const create = {
    undefined: () => undefined, number: Number, bigint: BigInt,
    Object: () => ({}), Dictionary: () => Object.create(null), Array: () => [],
    Map: () => new Map(), Set: () => new Set(), Date: (text) => new Date(Number(text)),
    Buffer: (text) => Buffer.from(text, 'base64'),
    Uint8Array: (text) => new Uint8Array(Buffer.from(text, 'base64')),
  };
  const objects = rows.map(([kind, content]) => create[kind](content));
  function value(cell) {
    if (!Array.isArray(cell)) return cell;
    return cell.length === 1 ? objects[cell[0]] : create[cell[0]](cell[1]);
  }
  rows.forEach(([kind, content, properties, isExtensible], number) => {
    const object = objects[number];
    if (kind === 'Set') for (const item of content) object.add(value(item));
    if (kind === 'Map') for (const [key, item] of content) object.set(value(key), value(item));
    for (const [key, cell, writable = true, enumerable = true, configurable = true] of properties) {
      Object.defineProperty(object, key, { value: value(cell), writable, enumerable, configurable });
    }
    if (!isExtensible) Object.preventExtensions(object);
  });
  return value(state);
}

// ---- The client ----

const ERRORS = { refused: Refused, committed: Committed, applied: Committed, unknown: Unknown };
const TRY_AGAIN = [202, 408, 421, 429]; // And all statuses from 500.
// Other statuses of a proxy, such as 302 and 404, can be its error page for a node that failed.
const NOT_FORWARDED = [401, 407, 413, 429];
const MAX_BODY_BYTES = 1 << 20;
const LARGE_BODY_BYTES = 64 << 10;
const MANY_CLIENTS = 100;
let clients = 0; // Those that have submitted a command.

// All clients share these. Unlike the global agents, they never use a proxy of the environment.
const POOL = { keepAlive: true, timeout: 20_000, maxSockets: 256 };
const AGENTS = { 'http:': new http.Agent(POOL), 'https:': new https.Agent(POOL) };

/**
 * Sends commands and queries to the cluster. Create one client and keep it. It repeats a request
 * for at most `timeoutMs`, but a command is never applied twice.
 *
 * `nodes` is an array, or one string with commas. A node is `host:port` or a URL. Always name a
 * proxy by its URL, such as `https://user:password@proxy/path`. Nodes on other machines need HTTPS
 * and a `token`.
 *
 * A command is a string, bytes, or a value to send as JSON. The result of bytes is a Buffer; all
 * other results are strings.
 */
class Client {
  #node = 0; // Counts up when a node does not answer.
  #idle = []; // Sessions without a command in progress.
  #headers;
  #isCounted = false;

  constructor(
    nodes = ['127.0.0.1:6003', '127.0.0.1:6013', '127.0.0.1:6023'], timeoutMs = 10_000, { token } = {},
  ) {
    this.nodes = Array.isArray(nodes) ? nodes : String(nodes).split(',');
    this.timeoutMs = timeoutMs;
    this.#headers = token ? { Authorization: `Bearer ${token.trim()}` } : {};
    parseEndpoints(this.nodes);
  }

  /** Submits a command and returns its result. Throws `Refused`, `Committed` or `Unknown`. */
  async submit(command) {
    const [body, deadline] = [await toBody(command), performance.now() + this.timeoutMs];
    for (;;) {
      const session = await this.#takeSession(deadline);
      const sequence = String(++session.sequence);
      const reply = await this.#send('submit', body, deadline, {
        'Outrigger-Session': session.id,
        'Outrigger-Sequence': sequence,
        'Outrigger-Acked-Below': sequence,
      });
      if (reply.needsSession && session.sequence > 1) {
        this.#idle = []; // The others are older.
        continue;
      }
      if (reply.outcome !== 'unknown' && reply.status !== 409) {
        this.#idle.push({ ...session, usedAt: Date.now() });
      }
      return resultOf(reply, body);
    }
  }

  /**
   * Sends a query and returns its result. Throws `Refused`, or `Unknown` if no node answered. You
   * can always repeat a query.
   */
  async query(query = '') {
    const body = await toBody(query);
    const reply = await this.#send('query', body, performance.now() + this.timeoutMs);
    return resultOf(reply.isFinal ? reply : { ...reply, outcome: 'unknown' }, body);
  }

  /** Each command in progress has its own session, so that commands do not wait for each other. */
  async #takeSession(deadline) {
    const session = this.#idle.pop();
    // An older session may have expired.
    if (session && Date.now() < session.usedAt + session.ttlMs / 2) return session;
    if (!this.#isCounted && ++clients === MANY_CLIENTS) {
      process.emitWarning(
        `${clients} Outrigger clients have each opened a session: create one Client and keep it`);
    }
    this.#isCounted = true;
    const { result, detail = 'not an Outrigger node' } = await this.#send('sessions', '', deadline);
    const opened = parseObject(result);
    if (!opened.session) throw new Refused(`not sent, no session was opened: ${detail}`);
    return { id: opened.session, ttlMs: opened.ttl_ms, sequence: 0 };
  }

  /** Sends the same request to one node after another until the answer is final. */
  async #send(route, body, deadline, session) {
    const urls = parseEndpoints(this.nodes);
    if (urls.length === 0) throw new Refused('no endpoints: name at least one node, as host:port');
    const limitMs = Math.ceil(this.timeoutMs / 4); // So that a silent node does not use it all.
    let known; // The outcome of the attempts so far, unless all were refused.
    let rejections = 0;
    for (let pauseMs = 25; ; pauseMs = Math.min(2 * pauseMs, 1000)) {
      const node = this.#node;
      const headers = { ...this.#headers, ...session };
      const reply = await post(urls[node % urls.length], route, body, headers, limitMs);
      // These hold for earlier attempts, too.
      if (reply.result || [204, 413, 422].includes(reply.status)) return reply;
      if (reply.status === 410 && !known) return { ...reply, needsSession: true };
      if (reply.outcome !== 'refused' && known?.outcome !== 'committed') known = reply;
      if (reply.isFinal || (reply.isRejected && ++rejections === urls.length)) {
        return { ...reply, isFinal: true, outcome: ((session && known) ?? reply).outcome };
      }
      if (this.#node === node) this.#node++;
      if (performance.now() + pauseMs + limitMs > deadline) return known ?? reply;
      await sleep(pauseMs);
    }
  }
}

function parseEndpoints(nodes) {
  return nodes.map((node) => String(node).trim()).filter(Boolean).map((text) => {
    try {
      const mayBeProxy = text.includes('://');
      const url = Object.assign(new URL(mayBeProxy ? text : `http://${text}`), { mayBeProxy });
      if (AGENTS[url.protocol] && !url.search && !url.hash && !url.pathname.includes('@')) return url;
    } catch {
      // This error would show the password.
    }
    throw new TypeError(`invalid endpoint "${text.split('@').pop()}": use host:port or http://host:port`);
  });
}

/** Returns a string, or a copy of the bytes: each attempt must send the same command. */
async function toBody(value) {
  let body = value ?? '';
  if (body instanceof Blob) body = await body.arrayBuffer();
  if (body instanceof ArrayBuffer) body = new Uint8Array(body);
  if (ArrayBuffer.isView(body)) {
    body = Buffer.from(new Uint8Array(body.buffer, body.byteOffset, body.byteLength));
  } else if (Array.isArray(body) || typeof body.toString !== 'function' ||
    body.toString === Object.prototype.toString) {
    body = JSON.stringify(body, (key, part) => {
      const isLost = [Map, Set, Promise].some((type) => part instanceof type) ||
        (typeof part === 'number' && !Number.isFinite(part));
      if (isLost) throw new TypeError(`cannot send ${part} as JSON`);
      return part;
    });
  } else {
    body = String(body);
  }
  const bytes = Buffer.byteLength(body);
  if (bytes > MAX_BODY_BYTES) throw new Refused(`too large: ${bytes} bytes; the limit is ${MAX_BODY_BYTES}`);
  return body;
}

/** Sends a request once. `outcome` is the outcome of this attempt. */
function post(url, route, body, headers, limitMs) {
  headers['Content-Length'] = Buffer.byteLength(body);
  // If a server refuses a body while it is sent, the answer can get lost. So ask first.
  if (headers['Content-Length'] > LARGE_BODY_BYTES) headers.Expect = '100-continue';
  if (url.username) {
    const login = Buffer.from(unescape(`${url.username}:${url.password}`));
    headers.Authorization = `Basic ${login.toString('base64')}`;
  }
  // The node stops a little earlier, so that its answer still arrives.
  const path = `${url.pathname.replace(/\/+$/, '')}/v1/${route}?timeout_ms=${Math.ceil(limitMs * 0.9)}`;
  const request = http.request(url.origin, { method: 'POST', path, headers, agent: AGENTS[url.protocol] });
  const timers = [];
  return new Promise((resolve) => {
    let outcome = 'refused';
    function fail({ message, code }) {
      resolve({ outcome, detail: `no valid answer from ${url.origin}: ${message || code}` });
      request.destroy();
    }
    timers.push(setTimeout(fail, limitMs, { message: `timeout after ${limitMs} ms` }));
    request.on('error', fail).on('socket', (socket) => {
      if (!socket.connecting) outcome = 'unknown';
      else socket.once(socket.encrypted ? 'secureConnect' : 'connect', () => (outcome = 'unknown'));
    });
    request.on('response', (response) => {
      const chunks = [];
      response.on('error', fail).on('data', (chunk) => chunks.push(chunk)).on('end', () => {
        resolve(replyOf(url, route, response.statusCode, Buffer.concat(chunks)));
        if (!request.writableEnded) request.destroy();
      });
    });
    const sendBody = () => request.writableEnded || request.end(body);
    request.on('continue', sendBody);
    if (headers.Expect) timers.push(setTimeout(sendBody, Math.min(limitMs / 4, 1000)));
    else sendBody();
  }).finally(() => timers.forEach(clearTimeout));
}

/** Only the reply of a node has `status`. `isRejected`: by a proxy; another endpoint may work. */
function replyOf(url, route, status, result) {
  const isFinal = status < 500 && !TRY_AGAIN.includes(status);
  if (status === 200 || status === 201) return { status, isFinal, outcome: 'applied', result };
  if (status === 204) {
    return { status, isFinal, outcome: 'committed', detail: 'the result is no longer kept' };
  }
  const { outcome, detail, index } = parseObject(result);
  if (status === 424 && index) return { status, isFinal, outcome: 'committed', detail };
  if (Object.hasOwn(ERRORS, outcome)) {
    // With these, `unknown` only means an earlier attempt. But a proxy can have made one.
    const isRefused = [408, 421, 503].includes(status) && !url.mayBeProxy;
    return { status, isFinal, outcome: isRefused ? 'refused' : outcome, detail };
  }
  const isRefused = route === 'submit' ? NOT_FORWARDED.includes(status) : isFinal;
  return {
    isFinal: status === 413,
    isRejected: isFinal && isRefused,
    outcome: isRefused ? 'refused' : 'unknown',
    detail: `${url.host}: status ${status} ${http.STATUS_CODES[status] ?? ''}, not from Outrigger`,
  };
}

function parseObject(json) {
  try {
    return JSON.parse(json) ?? {};
  } catch {
    return {};
  }
}

function resultOf(reply, request) {
  if (reply.result) return typeof request === 'string' ? reply.result.toString() : reply.result;
  throw new (ERRORS[reply.outcome] ?? Unknown)(reply.detail);
}

module.exports = { run, Client, Refused, Committed, Unknown };
