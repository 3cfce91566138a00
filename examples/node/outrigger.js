// Outrigger for Node 18 and newer, without other packages. Copy this file beside your program.
// If your package.json has "type": "module", name the copy outrigger.cjs.
//
//   run(machine)       makes your program the replicated state machine; see docs/own-state/protocol.md
//   new Simulation()   runs it in a test, without a cluster
//   new Client()       sends commands and queries to the cluster; see docs/reference/http.md
'use strict';

const { createHash } = require('node:crypto');
const fs = require('node:fs');
const http = require('node:http');
const https = require('node:https');
const Module = require('node:module');
const { basename, dirname, join, relative, resolve: resolvePath } = require('node:path');
const { unescape } = require('node:querystring');
const { setTimeout: sleep } = require('node:timers/promises');
const { fileURLToPath } = require('node:url');
const { isGeneratorObject } = require('node:util').types;

/** The command was not applied, and will not be. `apply` and `query` throw it for a bad request. */
class Refused extends Error {
  get name() { return 'Refused'; }
}

/** No node took the command in time. It was not applied, and may work later. Its `name` is 'Refused'. */
class Unavailable extends Refused {}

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
 *   To get the cluster's time, write `queryWithTime(query, timeMs)` instead.
 * - `perform(effect)` (optional, may be async): carries out an effect; see `Entry.effect`. `effect`
 *   has `id`, `name`, `data`, `timeMs` and `attempt`. It runs on the leader's node, in another
 *   process, which has no state. It returns a text or a JSON value, or throws `Refused` to give up.
 *   After any other error, it is called again later.
 * - `performed(effect, entry)` (optional): gets the outcome on all nodes, and can do what `apply`
 *   can. Either `effect.result` or `effect.error` is set, to a text.
 * - `binary` (optional): if true, commands and queries are Buffers. Otherwise they are strings, and
 *   bytes that are not UTF-8 text are refused.
 * - `compareAs` (optional): how saved states are compared; see docs/own-state/copies.md.
 * - `snapshot()` and `restore(value)` (optional): convert the data to such values and back, for
 *   example if it has instances of your classes. If you keep a cache, build it again in `restore`.
 *
 * All nodes must get the same results. So use `entry.timeMs` instead of the clock, and
 * `entry.random()` instead of `Math.random()`. `entry` also sets timers and effects; see `Entry`.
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
  try {
    checkFirstState(machine);
  } catch (error) {
    report(error);
    process.exit(1);
  }

  // Standard output is for answers only. `console.log` writes to standard error.
  const write = process.stdout.write.bind(process.stdout);
  process.stdout.write = process.stderr.write.bind(process.stderr);

  let runner;
  function warn(text, error) {
    console.error(error);
    console.error(text);
  }

  function answer(request) {
    switch (request.op) {
      case 'hello':
        runner.cluster = request.cluster;
        return {
          max_line_bytes: 16 << 20,
          ...describeFiles(),
          compare: machine.compareAs ?? (machine.snapshot ? 'unordered' : 'json'),
          can: ['events', 'timers', 'worked'],
          ...runner.agenda.summary(),
        };
      case 'apply': {
        runner.news = {};
        const results = request.entries.map((entry) => runner.apply(entry));
        return { results: results.filter((one) => one !== undefined), ...runner.agenda.summary(), ...runner.news };
      }
      case 'query':
        try {
          return { result: runner.query(request.query, request.time_ms) };
        } catch (error) {
          return { result: { refused: report(error) } };
        }
      case 'snapshot':
        try {
          fs.writeFileSync(request.file, runner.save());
          return { file: true };
        } catch (error) {
          return { error: report(error) };
        }
      case 'restore':
        if (request.file) runner.load(fs.readFileSync(request.file));
        else runner.restore(request.state, new Agenda());
        return runner.agenda.summary();
      case 'effects':
        return { result: runner.agenda.effectsFrom(request.from, request.limit) };
      case 'timers':
        return { result: runner.agenda.listing(request) };
      case 'keep':
        runner.keeps = request.keep;
        return {};
      case 'failing':
        runner.failing.add(`${request.index} ${request.work}`);
        return {};
      default:
        return {};
    }
  }

  function handle(request) {
    const send = (fields) => write(JSON.stringify({ id: request.id, ...fields }) + '\n');
    try {
      runner ??= new Runner(machine, warn); // Not earlier: the program can set fields after `run` returns.
      if (request.op === 'perform') perform(machine, request).then(send); // No request comes meanwhile.
      else send(answer(request));
    } catch (error) {
      const text = report(error);
      if (runner?.applying !== undefined && !isOfTheMachine(error)) {
        send({ error: text, entry: runner.applying, work: runner.spoiler });
      }
      process.exit(1);
    }
  }

  // Not `readline`: it also splits at U+2028, which JSON strings may contain.
  let parts = [];
  process.stdin.setEncoding('utf8');
  process.stdin.on('data', (chunk) => {
    const [end, ...starts] = chunk.split('\n');
    parts.push(end);
    for (const start of starts) {
      handle(JSON.parse(parts.join('')));
      parts = [start];
    }
  });
  process.stdin.on('end', () => process.exit());
}

const dataOf = (machine) => (machine.snapshot ? machine.snapshot() : machine.state);

/** If the state cannot be saved, fail now, not at the first snapshot. */
function checkFirstState(machine) {
  if (dataOf(machine) === undefined) throw new TypeError('the machine has no field "state"');
  stateToText(dataOf(machine));
}

/** Carries out an effect and returns the answer. This process gets no other work. */
async function perform(machine, { effect, attempt }) {
  const fail = () => {
    throw new TypeError('perform has no state: put what it needs into the data of the effect');
  };
  Reflect.defineProperty(machine, 'state', { get: fail, set: fail });
  try {
    if (!machine.perform) throw new TypeError('this program has no method "perform"');
    const value = await machine.perform({ ...toEffect(effect), attempt });
    checkNoGenerator(value);
    return { result: toOutcome(value) };
  } catch (error) {
    if (error instanceof Refused && !(error instanceof Unavailable)) return { result: { refused: wellFormed(error.message) } };
    if (attempt === 1) console.error(error);
    // `fetch` says only "fetch failed".
    const cause = error?.cause?.message || error?.cause?.code;
    return { error: wellFormed(cause ? `${error}: ${cause}` : String(error)) };
  }
}

/** The effect has happened. An exception would repeat it for ever. */
function toOutcome(value) {
  try {
    return outcomeText(value);
  } catch (error) {
    return { refused: `done, but the result is not JSON: ${report(error)}` };
  }
}

/** The node reports an error for a text that reaches the limit. */
const outcomeText = (value) => wellFormed(fromWire(result(() => value ?? '')).toString().slice(0, MAX_DATA_BYTES));

const toEffect = ({ id, name, time_ms, data }) => ({ id, name, timeMs: time_ms, data });

/** Gives entries and queries to a machine, in a cluster or in a `Simulation`. */
class Runner {
  cluster = '';
  agenda = new Agenda();
  applying; // The index, while the command of a client runs.
  spoiler; // The id of failed work at that index, whose changes cannot be undone.
  news = {}; // For the next answer.
  keeps = false; // Whether failed work is kept. The cluster's level decides that.
  failing = new Set(); // The spoilers of earlier processes, each after its index.
  #carefulRuns = 0; // Before so many timers and outcomes, a larger state is copied.
  #machine;
  #guard;
  #warn;

  /** `warn(text, error)` is called after a timer or `performed` has failed. */
  constructor(machine, warn) {
    this.#machine = machine;
    this.#guard = new Guard(machine);
    this.#warn = warn;
  }

  /** Takes an entry of the protocol. Returns the result for the protocol, unless it is an event. */
  apply({ index, time_ms, session, caller, command, event }) {
    const step = { index, timeMs: time_ms, cluster: this.cluster, machine: this.#machine, ids: 0 };
    if (event?.back_ms) this.agenda.timers.moveBack(event.back_ms);
    this.#fireTimers(step);
    if (!event) return this.#applyCommand(command, { session, caller }, step);
    this.#applyEvent(event, step);
  }

  query(query, timeMs) {
    return result(() => {
      const [machine, decoded] = [this.#machine, this.#decode(query)];
      if (machine.queryWithTime) return machine.queryWithTime(decoded, timeMs);
      if (!machine.query) throw new Refused('this program has no queries');
      return machine.query(decoded);
    });
  }

  save() {
    return stateToText(dataOf(this.#machine)) + this.agenda.toTrailer();
  }

  load(bytes) {
    const [state, agenda] = Agenda.cutTrailer(bytes);
    this.restore(stateFromText(state.toString()), agenda);
  }

  restore(state, agenda) {
    this.#guard.restore(state);
    this.agenda = agenda;
  }

  restart() {
    const saved = Buffer.from(this.save());
    this.#guard.dropCaches();
    this.load(saved);
  }

  #fireTimers(step) {
    for (let fired = 0, failures = 0; fired < MAX_TIMERS_PER_ENTRY && failures < MAX_FAILURES_PER_ENTRY; fired++) {
      const timer = this.agenda.timers.first;
      // Those that this entry has set come after all others that are due.
      if (!timer || timer.atMs > step.timeMs || timer.index === step.index) return;
      if (this.#runWork(this.agenda.timers.delete(timer.id), step)) failures++;
    }
  }

  #applyEvent(event, step) {
    const { agenda } = this;
    const effect = agenda.takeEffect(event.effect);
    if (effect) {
      const key = event.error === undefined ? 'result' : 'error';
      this.#runWork({ ...effect, outcome: { [key]: fromWire(event[key] ?? '').toString() } }, step);
    }
    if (agenda.timers.has(event.fire)) this.#runWork(agenda.timers.delete(event.fire), step);
    const kept = agenda.takeFailed(event.retry ?? event.failed ?? event.drop);
    if (kept && event.retry) this.#runWork(kept.work, step, kept.failure.attempts);
    else if (kept && event.failed) agenda.keep(kept.work, { ...kept.failure, error: event.reason });
  }

  #applyCommand(command, client, step) {
    // At a limit, only a run shows whether the command adds more. That run must be undone.
    const limit = this.agenda.reachedLimit();
    const before = limit && this.#guard.copy(LIMIT_STATE_VALUES);
    if (limit && !before) return { refused: limit };

    const changes = new Changes();
    this.applying = step.index;
    const answer = result(() => changes.record(
      () => this.#machine.apply(this.#decode(command), new Entry(step, changes, client, null))));
    const isRefused = answer.refused !== undefined;
    const exceeded = limit && !isRefused && this.agenda.reachedLimit(changes);
    if (exceeded) this.#guard.undo(before);
    const unsavable = this.#guard.check();
    this.applying = undefined;

    if (unsavable) console.error(`entry ${step.index} is refused: ${unsavable.message}`);
    if (exceeded || unsavable) return { refused: exceeded || wellFormed(unsavable.message) };
    if (!isRefused) this.agenda.commit(changes);
    return answer;
  }

  /** Runs a timer, or an effect with its `outcome`. Returns whether it has failed, and is kept. */
  #runWork(work, step, attempts = 0) {
    if (work.outcome && !this.#machine.performed) return false;
    const { ids } = step;
    if ((this.news.worked ??= []).at(-1) !== step.index) this.news.worked.push(step.index);
    if (!this.failing.has(`${step.index} ${work.id}`)) {
      const problem = this.#call(work, step);
      if (!problem) return false;
      const what = work.outcome ? `the outcome of the effect ${quoted(work.name)}` : `the timer ${quoted(work.command)}`;
      const text = `${what} ${this.keeps ? 'has failed and is kept' : 'failed and was dropped'}: ${problem.text}`;
      this.#warn(text, problem.error);
      if (!this.keeps) {
        this.news.warning = wellFormed(text);
        return false;
      }
      this.#note('failures', work, step, problem.text);
    }
    [step.ids, this.#carefulRuns] = [ids, CAREFUL_RUNS]; // As if it had not run.
    this.agenda.keep(work, { index: step.index, time_ms: step.timeMs, attempts: attempts + 1 });
    return true;
  }

  /** Returns the error of a timer or outcome, and its text. To skip the entry would not help. */
  #call(work, step) {
    const before = this.#guard.copy(this.#carefulRuns > 0 ? LIMIT_STATE_VALUES : SMALL_STATE_VALUES);
    this.#carefulRuns = Math.max(0, this.#carefulRuns - 1);
    const changes = new Changes();
    const entry = new Entry(step, changes, {}, work.outcome ? null : work.id);
    let isRefused = false;
    try {
      // `performed` gets a copy: if it fails, the effect is kept as it was.
      checkNotAsync(changes.record(() => (work.outcome
        ? this.#machine.performed({ ...toEffect(JSON.parse(JSON.stringify(work))), ...work.outcome }, entry)
        : this.#machine.apply(this.#decode(work.command), entry))));
    } catch (error) {
      isRefused = error instanceof Refused;
      if (!isRefused) {
        if (isOfTheMachine(error)) throw error;
        if (this.keeps && !before) { // Outrigger rebuilds the state.
          [this.applying, this.spoiler] = [step.index, work.id];
          throw error;
        }
        if (before) this.#guard.undo(before);
        else this.#guard.check();
        return { error, text: `${error}${before ? '' : '; its changes stay'}` };
      }
      this.#note('refusals', work, step, error.message);
    }
    const unsavable = this.#guard.check();
    if (unsavable) return { error: unsavable, text: unsavable.message };
    if (!isRefused) this.agenda.commit(changes);
    return undefined;
  }

  #note(kind, work, { index, timeMs }, text) {
    const notes = this.news[kind] ??= [];
    if (notes.length < MAX_NOTES) notes.push(describe(work, { index, time_ms: timeMs, error: wellFormed(text.slice(0, 300)) }));
  }

  #decode(value) {
    if (this.#machine.binary) return Buffer.from(fromWire(value));
    if (typeof value !== 'string') throw new Refused('not UTF-8 text');
    return value;
  }
}

const quoted = (value) => JSON.stringify(fromWire(value).toString().slice(0, 100));
const beginning = (command) => wellFormed(fromWire(command).toString().slice(0, 200));
const describe = (work, run) => ({ id: work.id, ...(work.outcome ? { effect: work.name } : { command: beginning(work.command) }), ...run });

/** Of a larger file, the digest covers this much at each end, and its size. */
const SAMPLE_BYTES = 1 << 17;

const isText = (file) => Buffer.from(file).toString() === file;
const isBelow = (directory, file) => file.startsWith(join(directory, '/'));
const isFile = (file) => orNothing(() => fs.statSync(file).isFile());
const manifestOf = (directory) => orNothing(() => JSON.parse(fs.readFileSync(join(directory, 'package.json'))));
/** Returns the installed package that contains a file: a directory, or the file itself. */
const installed = (file) => file.match(/.*\/node_modules\/(@[^/]+\/)?[^/]+/)?.[0];

function orNothing(call) {
  try {
    return call();
  } catch {
    return undefined;
  }
}

/** Returns the fields of `hello` for the program's version and surroundings; see docs/operate/upgrade.md. */
function describeFiles() {
  // A bundler can remove `require.cache`.
  const loaded = new Set([...Object.keys(require.cache ?? {}), ...esModules()].filter(isText).filter(isFile));
  const entry = orNothing(() => Module.createRequire(process.execPath).resolve(resolvePath(process.argv[1])));
  const root = entry && (packageOf(entry) ?? dirname(entry));
  const isOwn = (file) => root && isBelow(root, file) && installed(file) === installed(entry);

  const own = new Set([...loaded].filter(isOwn));
  if (entry && installed(entry)) filesOf(installed(entry)).forEach((file) => own.add(file));
  else for (const file of own) importedBy(file).filter(isOwn).forEach((found) => own.add(found));
  guardLateModules([...own].filter((file) => !loaded.has(file)));

  const hasPackage = isOwn(entry ?? '') && (installed(entry) || [...own].some((file) => !isBelow(dirname(entry), file)));
  return {
    modules: [...new Set([...[...loaded].filter((file) => !installed(file)), ...own])].filter(isText).sort(),
    package: hasPackage ? { node: relative(root, entry) } : undefined,
    surroundings: surroundings([...loaded].filter((file) => !own.has(file))),
  };
}

/** Returns the directory of the package that contains a file. */
function packageOf(file) {
  let directory = dirname(file);
  if (installed(file)) return installed(file);
  while (!isFile(join(directory, 'package.json'))) {
    if (directory === dirname(directory)) return undefined;
    directory = dirname(directory);
  }
  return directory;
}

/** Returns the files of an installed package, without the packages inside of it. */
function filesOf(place) {
  const items = orNothing(() => fs.readdirSync(place, { withFileTypes: true }));
  if (!items) return [place].filter(isFile);
  return items.filter(({ name }) => name !== 'node_modules' && name[0] !== '.').flatMap((item) => {
    const path = join(place, item.name);
    return item.isDirectory() ? filesOf(path) : [path].filter(isFile);
  });
}

/** Returns the files that a module names by a relative path, also inside of functions. */
function importedBy(file) {
  const text = (file !== __filename && orNothing(() => fs.readFileSync(file, 'utf8'))) || '';
  const names = text.matchAll(/\b(?:require|import|from)\s*(?:\(\s*)?(['"`])(\.\.?\/[^'"`\n]*)\1/g);
  return [...names].map(([, , name]) => orNothing(() => Module.createRequire(file).resolve(name))).filter(Boolean);
}

/** Ends the program before it loads an edited file. The next start runs the copy of the version. */
function guardLateModules(files) {
  const stamp = (file) => orNothing(() => {
    const { ino, size, mtimeMs } = fs.statSync(file);
    return `${ino} ${size} ${mtimeMs}`;
  });
  const [stamps, { load }] = [new Map(files.map((file) => [file, stamp(file)])), Module.prototype];
  if (stamps.size === 0) return;
  Module.prototype.load = function loadUnchanged(file, ...more) {
    if (stamps.has(file) && stamps.get(file) !== stamp(file)) {
      console.error(`${file} has changed since the start`);
      process.exit(1); // The program could catch an error.
    }
    return load.call(this, file, ...more);
  };
}

/** Describes the interpreter, and the packages of these files. */
function surroundings(files) {
  const [places, packages] = [new Map(), new Map()];
  for (const file of files) {
    const place = packageOf(file) ?? file;
    if (!places.has(place)) places.set(place, installed(file) ? filesOf(place) : []);
    if (!installed(file)) places.get(place).push(file); // A working directory has much else.
  }
  for (const [place, itsFiles] of places) {
    const { name = basename(place), version = '' } = manifestOf(place) ?? {};
    const description = `${String(version).slice(0, 40)} ${digest(place, itsFiles)}`.trim();
    packages.set(String(name), [...(packages.get(String(name)) ?? []), description]);
  }
  const found = [...packages].map(([name, all]) => [name, [...new Set(all)].sort().join(', ')].map(wellFormed));
  const interpreter = ['bun', 'deno', 'node'].find((name) => process.versions[name]);
  return { ...Object.fromEntries(found), [interpreter]: process.versions[interpreter] };
}

/** Depends on the names and the content of the files, and not on their place or time. */
function digest(place, files) {
  const [hash, buffer] = [createHash('sha256'), Buffer.alloc(SAMPLE_BYTES)];
  for (const file of files.sort()) {
    const open = orNothing(() => fs.openSync(file));
    if (open === undefined) continue;
    const { size } = fs.fstatSync(open);
    hash.update(`${relative(place, file)} ${size} `);
    for (const start of [0, Math.max(size - SAMPLE_BYTES, SAMPLE_BYTES)]) {
      hash.update(buffer.subarray(0, fs.readSync(open, buffer, 0, SAMPLE_BYTES, start)));
    }
    fs.closeSync(open);
  }
  return hash.digest('hex').slice(0, 8);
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

/**
 * Describes a command, by `index`, `timeMs` and `session`. It is the same on all nodes. Timers and
 * effects are saved beside the state. A refused command leaves none behind.
 */
class Entry {
  #step; // Shared by everything that runs at this index.
  #changes;
  #timer;
  #draws = 0;

  constructor(step, changes, { session, caller }, timer) {
    this.index = step.index;
    this.timeMs = step.timeMs;
    this.session = session;
    this.caller = caller; // The name in the token or certificate of the client.
    this.#step = step;
    this.#changes = changes;
    this.#timer = timer;
  }

  /** `timeMs` under the name that it has in the protocol and in Python. */
  get time_ms() {
    return this.timeMs;
  }

  /** The id of the timer that gives this command, or null. Clients can send the same text. */
  get timer() {
    return this.#timer;
  }

  /**
   * Returns a number from 0 to 1, like `Math.random()`, but the same on every node: the first 48
   * bits of the SHA-256 of the cluster id, the index, the id of the timer if there is one, and the
   * number of earlier calls. Clients can predict them.
   */
  random() {
    const seed = `${this.#step.cluster} ${this.index} ${this.#timer ? `${this.#timer} ` : ''}${this.#draws++}`;
    return createHash('sha256').update(seed).digest().readUIntBE(0, 6) / 2 ** 48;
  }

  /**
   * Sets a timer and returns its id, a string. After the delay, `apply` gets the command once, and
   * its result is dropped. If it throws an error, its changes are undone. The timer is kept, and
   * runs again with the next version: see `outrigger timers`. The same holds for `performed`.
   *
   * The command is a string, bytes, or a value to send as JSON, of at most 64 KiB. The delay is a
   * number of milliseconds, or an object such as `{ minutes: 5 }`, with `ms`, `seconds`, `minutes`,
   * `hours` or `days`. While 1,000,000 timers wait, a command that adds one is refused.
   */
  after(command, delay) {
    this.#checkOpen();
    const atMs = this.#step.timeMs + toMs(delay);
    if (!Number.isSafeInteger(atMs)) throw new RangeError('the delay is too long: it must end before 2^53 ms');
    const body = toTextOrBytes(command);
    checkSize('the command of a timer', body);
    const timer = toTimer([atMs, this.#nextId(), toWire(body)]);
    if (timer.command.base64 && !this.#step.machine.binary) {
      throw new TypeError('the command of a timer is not UTF-8 text, and the machine is not "binary"');
    }
    this.#changes.timers.push(timer);
    return timer.id;
  }

  /** Cancels a timer, also one that has failed and is kept. If it is unknown or has fired, nothing happens. */
  cancel(timer) {
    this.#checkOpen();
    this.#changes.cancelled.push(timer);
  }

  /**
   * Asks for something to happen outside, and returns the id of this effect. `perform` gets it at
   * least once; the id lets the receiver drop repetitions.
   *
   * The name has 1 to 100 characters. The data is copied as JSON, of at most 64 KiB. While 10,000
   * effects wait, a command that adds one is undone and refused. If the state cannot be undone, all
   * commands are refused then; see examples/README.md.
   */
  effect(name, data = {}) {
    this.#checkOpen();
    if (!this.#step.machine.perform) throw new TypeError('an effect needs the method "perform" in the machine');
    if (typeof name !== 'string' || name === '' || [...name].length > 100) {
      throw new TypeError('the name of an effect must be a string of 1 to 100 characters');
    }
    const copy = copyData(data);
    const id = `${this.#nextId()}-${this.#step.cluster.slice(0, 8)}`;
    this.#changes.effects.push({ id, name: wellFormed(name), time_ms: this.#step.timeMs, data: copy });
    return id;
  }

  #nextId() {
    return `${this.#step.index}-${this.#step.ids++}`;
  }

  #checkOpen() {
    if (!this.#changes.isOpen) throw new TypeError(`the command of entry ${this.index} has ended: use the current entry`);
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

// SQLite reports the mistakes of a statement in the same way as a full disk.
const SQL_MISTAKE = RegExp('no such (column|table|index):|has no column named|syntax error|ambiguous column name' +
  '|incomplete input|unrecognized token|values for \\d+ columns|values were supplied|constraint failed' +
  '|datatype mismatch|integer overflow|malformed JSON|misuse of aggregate|already exists|duplicate column name' +
  '|no such function:|wrong number of arguments|ON CONFLICT clause|term out of range|sub-select returns' +
  '|same number of result columns');

/** Whether the error, or one behind it, may come from the disk, the memory or the setup. */
function isOfTheMachine(error) {
  const errors = new Set([error]);
  for (const cause of errors) { // The set grows meanwhile.
    if (cause?.syscall || /^\w*(MODULE_NOT_FOUND|ALLOCATION_FAILED)/i.test(cause?.code)) return true;
    if (/^\w*SQLITE/i.test(cause?.code) && !SQL_MISTAKE.test(cause.message)) return true;
    // Other messages can contain the text of a client.
    if (cause instanceof RangeError && cause.message === 'Array buffer allocation failed') return true;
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

/** The protocol writes UTF-8 as a string, and other bytes as Base64. */
function toWire(body) {
  const text = Buffer.from(body).toString();
  return typeof body === 'string' || body.equals(Buffer.from(text)) ? text : { base64: body.toString('base64') };
}

const fromWire = (value) => (typeof value === 'string' ? value : Buffer.from(value.base64, 'base64'));

function checkNoGenerator(value) {
  if (isGeneratorObject(value)) throw new TypeError('a method of the machine must not be a generator: it would never run');
}

function checkNotAsync(value) {
  checkNoGenerator(value);
  if (!(value instanceof Promise)) return;
  value.catch(() => {}); // Otherwise its error would end the program later.
  throw new TypeError('apply, query and performed must not be async');
}

/** Calls a function of the machine and encodes its result for the protocol. */
function result(call) {
  try {
    const value = call();
    checkNotAsync(value);
    if (value instanceof Uint8Array) return { base64: Buffer.from(value).toString('base64') };
    return typeof value === 'string' ? wellFormed(value) : JSON.stringify(value, toJson) ?? '';
  } catch (error) {
    if (error instanceof Refused) return { refused: wellFormed(error.message) };
    throw error;
  }
}

// ---- Timers and effects ----

// These must be the same on all nodes.
const MAX_TIMERS = 1_000_000;
const MAX_EFFECTS = 10_000;
const MAX_TIMERS_PER_ENTRY = 1000;
const MAX_FAILURES_PER_ENTRY = 10;
const MAX_DATA_BYTES = 64 << 10;
const LIMIT_STATE_VALUES = 100_000; // At a limit, a state of this size is still copied for an undo.

const CAREFUL_RUNS = 16; // One bug often fails many timers. A copy is cheaper than a rebuild.
const MAX_NOTES = 5000; // Failures in one answer, and refusals.
const UNITS_MS = { ms: 1, seconds: 1000, minutes: 60_000, hours: 3_600_000, days: 86_400_000 };
const TRAILER_START = '["outrigger-agenda-1",';
const lastLine = (length) => `${TRAILER_START}${String(length).padStart(20)}]\n`;

/** Returns whole milliseconds. A negative delay counts as 0. */
function toMs(delay) {
  const parts = Object.entries(typeof delay === 'object' ? delay ?? {} : { ms: delay });
  if (parts.length === 0 || !parts.every(([unit, n]) => Object.hasOwn(UNITS_MS, unit) && Number.isFinite(n))) {
    throw new TypeError('a delay is a finite number of milliseconds, or an object such as { minutes: 5 } ' +
      'with ms, seconds, minutes, hours or days');
  }
  return Math.max(0, Math.round(parts.reduce((sum, [unit, n]) => sum + UNITS_MS[unit] * n, 0)));
}

function checkSize(what, body) {
  const bytes = Buffer.byteLength(body);
  if (bytes > MAX_DATA_BYTES) throw new RangeError(`${what} has ${bytes} bytes; the limit is ${MAX_DATA_BYTES}`);
}

/** Returns a copy that other readers of JSON accept: not too deep, and without halves of surrogate pairs. */
function copyData(data) {
  const json = toExactJson(data).replace(/\\(ud[89a-f]..|.)/g, (found) => (found.length > 2 ? '\ufffd' : found));
  checkSize('the data of an effect', json);
  const copy = JSON.parse(json);
  const fits = (value, depth) => typeof value !== 'object' || value === null ||
    (depth < MAX_JSON_DEPTH && Object.values(value).every((part) => fits(part, depth + 1)));
  if (!fits(copy, 0)) throw new RangeError(`the data of an effect has more than ${MAX_JSON_DEPTH} levels`);
  return copy;
}

/** What one command has set and cancelled. It counts only if the command succeeds. */
class Changes {
  timers = [];
  cancelled = [];
  effects = [];
  isOpen = true;

  record(call) {
    try {
      return call();
    } finally {
      this.isOpen = false;
    }
  }
}

/** The timers and effects that wait. */
class Agenda {
  timers = new Timers();
  #effects = new Map(); // By id. They are added in the order of their positions.
  #failed = new Map(); // By id: a timer or an effect with its outcome, and the failure. It counts for the limits.
  #failedOutcomes = 0;

  commit({ timers, cancelled = [], effects }) {
    for (const timer of timers) this.timers.add(timer);
    for (const id of cancelled) {
      this.timers.delete(id);
      if (this.#isFailedTimer(id)) this.takeFailed(id);
    }
    for (const effect of effects) this.#effects.set(effect.id, { effect, position: positionOf(effect.id) });
  }

  /** Returns the reason for a refusal if a limit is reached. With changes: if they add to what is full. */
  reachedLimit(changes) {
    const failed = this.#failed.size ? '; failed work counts, too: see `outrigger timers`' : '';
    if (this.#effects.size + this.#failedOutcomes >= MAX_EFFECTS && (!changes || changes.effects.length > 0)) {
      return `${MAX_EFFECTS} effects are waiting: see \`outrigger effects\`${failed}`;
    }
    if (this.timers.size + this.#failed.size - this.#failedOutcomes >= MAX_TIMERS && (!changes || this.#addsTimers(changes))) {
      return `${MAX_TIMERS} timers are waiting${failed}`;
    }
    return undefined;
  }

  #addsTimers(changes) {
    const cancelled = new Set(changes.cancelled);
    const added = changes.timers.filter(({ id }) => !cancelled.has(id));
    return added.length > [...cancelled].filter((id) => this.timers.has(id) || this.#isFailedTimer(id)).length;
  }

  #isFailedTimer(id) {
    return this.#failed.has(id) && !this.#failed.get(id).work.outcome;
  }

  keep(work, failure) {
    this.#failed.set(work.id, { work, failure });
    if (work.outcome) this.#failedOutcomes++;
  }

  /** Removes failed work and returns it with its failure, if it is kept. */
  takeFailed(id) {
    const found = this.#failed.get(id);
    this.#failed.delete(id);
    if (found?.work.outcome) this.#failedOutcomes--;
    return found;
  }

  listing({ waiting, skip, failed, only }) {
    const timers = waiting ? this.timers.sorted().slice(skip, skip + waiting) : [];
    const kept = [...this.#failed.values()].filter(({ work }) => work.id === (only ?? work.id));
    kept.sort((a, b) => a.failure.index - b.failure.index || compareIds(a.work, b.work));
    return {
      waiting_count: this.timers.size,
      failed_count: this.#failed.size,
      waiting: timers.map(({ id, atMs, command }) => ({ id, at_ms: atMs, command: beginning(command) })),
      failed: kept.slice(0, failed).map((it) => describe(it.work, it.failure)),
    };
  }

  /** Removes an effect and returns it, if it waits. */
  takeEffect(id) {
    const found = this.#effects.get(id);
    this.#effects.delete(id);
    return found?.effect;
  }

  effectsFrom([index, number] = [0, 0], limit = Infinity) {
    const found = [];
    for (const { effect, position } of this.#effects.values()) {
      if (found.length >= limit) break;
      if ((position[0] - index || position[1] - number) >= 0) found.push(effect);
    }
    return found;
  }

  /** Returns the fields for an answer. */
  summary() {
    return { wake_at_ms: this.timers.first?.atMs, effects: this.#effects.size || undefined, failed: this.#failed.size || undefined };
  }

  /** Returns what follows the state in a snapshot. Its last line has a fixed size. */
  toTrailer() {
    if (this.timers.size + this.#effects.size + this.#failed.size === 0) return '';
    const timers = this.timers.sorted().map(({ atMs, id, command }) => [atMs, id, command]);
    const effects = this.effectsFrom();
    // In a list of its own, an earlier helper file would overlook the failed work.
    for (const { work, failure } of [...this.#failed.values()].sort((a, b) => compareIds(a.work, b.work))) {
      if (work.outcome) effects.push({ ...work, failure });
      else timers.push([work.atMs, work.id, work.command, failure]);
    }
    const text = `\n${JSON.stringify({ timers, effects: effects.sort(compareIds) })}\n`;
    return text + lastLine(Buffer.byteLength(text));
  }

  /** Returns the bytes of the state in a snapshot, and its agenda. */
  static cutTrailer(bytes) {
    const [agenda, end] = [new Agenda(), bytes.length - lastLine(0).length];
    if (end < 1 || !bytes.toString('latin1', end - 1).startsWith(`\n${TRAILER_START}`)) return [bytes, agenda];
    const start = end - JSON.parse(bytes.subarray(end))[1];
    const { timers, effects } = JSON.parse(bytes.subarray(start, end));
    agenda.commit({ timers: timers.filter((it) => !it[3]).map(toTimer), effects: effects.filter((it) => !it.failure) });
    for (const timer of timers) if (timer[3]) agenda.keep(toTimer(timer), timer[3]);
    for (const { failure, ...work } of effects) if (failure) agenda.keep(work, failure);
    return [bytes.subarray(0, start), agenda];
  }
}

const positionOf = (id) => id.split('-', 2).map(Number);
const compareTimers = (a, b) => a.atMs - b.atMs || a.index - b.index || a.number - b.number;

function compareIds(a, b) {
  const [first, second] = [positionOf(a.id), positionOf(b.id)];
  return first[0] - second[0] || first[1] - second[1];
}

function toTimer([atMs, id, command]) {
  const [index, number] = positionOf(id);
  return { atMs, id, command, index, number, place: 0 };
}

/** A binary heap. Each timer knows its place in it, so a cancelled one is removed at once. */
class Timers {
  #heap = [];
  #byId = new Map();

  get size() { return this.#heap.length; }
  get first() { return this.#heap[0]; }
  has(id) { return this.#byId.has(id); }
  sorted() { return [...this.#heap].sort(compareTimers); }

  add(timer) {
    this.#byId.set(timer.id, timer);
    this.#settle(timer, this.#heap.push(timer) - 1);
  }

  /** Returns the timer, if it has waited. */
  delete(id) {
    const timer = this.#byId.get(id);
    if (!this.#byId.delete(id)) return undefined;
    const last = this.#heap.pop();
    if (last !== timer) this.#settle(last, timer.place);
    return timer;
  }

  moveBack(ms) {
    for (const timer of this.#heap) timer.atMs = Math.max(0, timer.atMs - ms);
    this.sorted().forEach((timer, place) => this.#put(timer, place)); // Those at 0 can change their order.
  }

  /** Moves a timer up or down from a free place, to where it belongs. */
  #settle(timer, place) {
    const heap = this.#heap;
    for (;;) {
      const [parent, left] = [(place - 1) >> 1, 2 * place + 1];
      const child = left + 1 < heap.length && compareTimers(heap[left + 1], heap[left]) < 0 ? left + 1 : left;
      let next;
      if (place > 0 && compareTimers(timer, heap[parent]) < 0) next = parent;
      else if (child < heap.length && compareTimers(heap[child], timer) < 0) next = child;
      else return this.#put(timer, place);
      this.#put(heap[next], place);
      place = next;
    }
  }

  #put(timer, place) {
    this.#heap[place] = timer;
    timer.place = place;
  }
}

// ---- Tests without a cluster ----

const MAX_ROUNDS = 1000; // Of timers that set timers, while no time passes.

/**
 * Runs a machine in a test, by the rules of a cluster. Time passes only in `advance`, and no effect
 * is carried out. An error of the program, also in a timer or in `performed`, is thrown to the test.
 *
 *   const simulation = new Simulation(machine);
 *   simulation.submit('hold 7');
 *   simulation.advance({ minutes: 5 });
 *   assert.equal(simulation.query('7'), 'free');
 */
class Simulation {
  #runner;
  #index = 0;

  /** The simulation changes this machine. `timeMs` is the time at the start. */
  constructor(machine, { timeMs = 1_800_000_000_000 } = {}) {
    checkFirstState(machine);
    this.timeMs = timeMs;
    this.#runner = new Runner(machine, (_, error) => { throw error; });
    this.#runner.cluster = '0000000000000000';
  }

  /** Applies a command and returns its result, as `Client.submit` does. Throws `Refused`. */
  submit(command) {
    return this.#ask(command, (wire) => this.#apply({ command: wire }));
  }

  /** Returns the result of a query, as `Client.query` does. Throws `Refused`. */
  query(query = '') {
    return this.#ask(query, (wire) => this.#runner.query(wire, this.timeMs));
  }

  /** Lets time pass, and fires each timer at its own time. The delay is as in `Entry.after`. */
  advance(delay) {
    const endMs = this.timeMs + toMs(delay);
    let [olderIndex, rounds] = [this.#index, 0];
    for (let timer; (timer = this.#runner.agenda.timers.first)?.atMs <= endMs;) {
      if (timer.atMs > this.timeMs) [this.timeMs, olderIndex, rounds] = [timer.atMs, this.#index, 0];
      if (timer.index > olderIndex && ++rounds > MAX_ROUNDS) {
        throw new RangeError(`time cannot pass: timers such as ${quoted(timer.command)} are set again and again without a delay`);
      }
      this.#apply({ event: {} });
    }
    this.timeMs = endMs;
  }

  /** The effects that wait, oldest first. Each has `id`, `name`, `data` and `timeMs`. */
  get effects() {
    return structuredClone(this.#runner.agenda.effectsFrom().map(toEffect));
  }

  /** Ends an effect and calls `performed`. `result`: what `perform` returned. `error`: why it gave up. */
  finish(effect, { result, error } = {}) {
    const outcome = error === undefined ? { result: outcomeText(result) } : { error: String(error) };
    this.#apply({ event: { effect: effect.id, ...outcome } });
  }

  /** Saves the state, timers and effects, and loads them again. */
  restart() {
    this.#runner.restart();
  }

  #apply(entry) {
    return this.#runner.apply({ index: ++this.#index, time_ms: this.timeMs, ...entry });
  }

  #ask(value, call) {
    const body = toTextOrBytes(value);
    const answer = call(toWire(body));
    if (answer.refused !== undefined) throw new Refused(answer.refused);
    return typeof body === 'string' ? fromWire(answer).toString() : Buffer.from(fromWire(answer));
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

  /** Call it after each command. If it undoes the command, it returns the error. */
  check() {
    const before = this.#copy;
    this.#remember();
    try {
      if (before && !this.#copy) toTable(this.#machine.state);
      return undefined;
    } catch (error) {
      if (!(error instanceof Unsavable)) throw error;
      this.undo(before);
      return error;
    }
  }

  /** Returns a copy for `undo`, or null if the state has more than `limit` values or cannot be undone. */
  copy(limit) {
    return this.#copy ?? (limit > SMALL_STATE_VALUES ? this.#newCopy(limit) : null);
  }

  undo(copy) {
    this.dropCaches();
    this.restore(fromTable(copy));
  }

  /** Drops caches that were built on demand, as a restart does. */
  dropCaches() {
    if (this.#machine.restore) return;
    for (const name of Object.keys(this.#machine)) {
      if (name !== 'state') Reflect.deleteProperty(this.#machine, name);
    }
    Object.defineProperties(this.#machine, this.#firstFields);
  }

  restore(state) {
    if (this.#machine.restore) this.#machine.restore(state);
    else this.#machine.state = state;
    this.#remember();
  }

  #remember() {
    this.#copy = this.#newCopy(SMALL_STATE_VALUES);
  }

  #newCopy(limit) {
    try {
      return this.#isOn ? toTable(this.#machine.state, limit) : null;
    } catch (error) {
      if (!(error instanceof Unsavable)) throw error;
      return null;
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
const TRY_AGAIN = [202, 408, 421, 429]; // And all statuses from 500. Nodes of 0.1.22 send 202 for 504.
// Other statuses of a proxy, such as 302 and 404, can be its error page for a node that failed.
const NOT_FORWARDED = [401, 407, 413, 429];
const LOOPBACK = /^(localhost|127(\.\d+){3}|\[::1\])$/; // As `URL` writes them.
const MAX_BODY_BYTES = 1 << 20;
const LARGE_BODY_BYTES = 64 << 10;
const MANY_CLIENTS = 100;
const SESSION_WINDOW = 1024; // So many commands of a session can be in progress.
const WATCH_PAUSE_MS = 250;
let clients = 0; // Those that have submitted a command.

// All clients share these. Unlike the global agents, they never use a proxy of the environment.
// Queries that wait have their own connections, so that they never hold up other requests.
function agents(maxSockets) {
  const pool = { keepAlive: true, timeout: 20_000, maxSockets };
  return { 'http:': new http.Agent(pool), 'https:': new https.Agent(pool) };
}
const [AGENTS, WAITING_AGENTS] = [agents(256), agents(128)];

/**
 * Sends commands and queries to the cluster. Create one client and keep it. It repeats a request
 * for at most `timeoutMs`, but a command is never applied twice. Any number of requests can be in
 * progress; their order is not defined.
 *
 * `nodes` is an array, or one string with commas. A node is `host:port` or a URL. Always name a
 * proxy by its URL, such as `https://user:password@proxy/path`. Nodes on other machines need HTTPS
 * and a `token`. With a token, `host:port` means HTTPS unless the host is `localhost` or a loopback address.
 *
 * A command is a string, bytes, or a value to send as JSON. The result of bytes is a Buffer; all
 * other results are strings.
 */
class Client {
  #node = 0; // Counts up when a node does not answer.
  #session; // For new commands.
  #opening; // The request for a session, while it is in progress.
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
      const session = await this.#currentSession(deadline);
      const sequence = await session.begin();
      let reply;
      try {
        if (sequence > SESSION_WINDOW && performance.now() > deadline) {
          throw new Unavailable('not sent: too many commands are in progress');
        }
        reply = await this.#send('submit', body, deadline, {
          session: {
            'Outrigger-Session': session.id,
            'Outrigger-Sequence': String(sequence),
            'Outrigger-Acked-Below': String(session.ackedBelow),
          },
        });
      } finally {
        session.end(sequence);
      }
      // Commands in progress stay in their session: in another one, they could be applied twice.
      if (reply.needsSession || reply.outcome === 'unknown' || reply.status === 409) session.isRetired = true;
      else session.usedAt = Date.now();
      if (!reply.needsSession || sequence === 1) return resultOf(reply, body);
    }
  }

  /**
   * Sends a query and returns its result. Throws `Refused`, or `Unknown` if no node answered. You
   * can always repeat a query.
   *
   * With `afterIndex`, it first waits for an entry after this index, and returns `{ result, index }`.
   * Start with 0, and continue with that `index`. Without a new entry, it returns after at most a
   * quarter of `timeoutMs`. An `AbortSignal` ends the query with the reason of the signal.
   *
   * With `maxStaleMs`, the result may miss the commands of the last milliseconds. The node then
   * answers from its own copy, even without a leader.
   */
  async query(query = '', options = undefined) {
    const { afterIndex, maxStaleMs, signal } = options ?? {};
    if (maxStaleMs !== undefined && !(Number.isSafeInteger(maxStaleMs) && maxStaleMs >= 0)) {
      throw new TypeError('maxStaleMs must be a whole number, 0 or more');
    }
    if (afterIndex !== undefined && !(Number.isSafeInteger(afterIndex) && afterIndex >= 0)) {
      throw new TypeError('afterIndex must be a whole number, 0 or more');
    }
    const body = await toBody(query);
    const reply = await this.#send('query', body, performance.now() + this.timeoutMs, { afterIndex, maxStaleMs, signal });
    const result = resultOf(reply.isFinal ? reply : { ...reply, outcome: 'unknown' }, body);
    if (afterIndex === undefined) return result;
    return { result, index: reply.index };
  }

  /**
   * Yields the result of a query now, and again when it has changed. It can skip results that last
   * only a moment. While no node answers, it keeps trying. It throws `Refused` if the query is
   * refused. To stop it, leave the loop or abort the signal.
   *
   *   for await (const seats of client.watch('seats', { signal })) show(seats);
   */
  async *watch(query = '', { signal } = {}) {
    const body = await toBody(query);
    let [afterIndex, last] = [0, undefined];
    while (!signal?.aborted) {
      let answer;
      try {
        answer = await this.query(body, { afterIndex, signal });
      } catch (error) {
        if (signal?.aborted) return;
        if (!(error instanceof Unknown || error instanceof Committed)) throw error;
        await sleep(WATCH_PAUSE_MS, null, { signal }).catch(() => {});
        continue;
      }
      afterIndex = answer.index; // Also if it is lower: the cluster can be a new one.
      const bytes = Buffer.from(answer.result);
      if (last?.equals(bytes)) continue;
      last = bytes;
      yield answer.result;
    }
  }

  /** All commands share one session, and also the request that opens it. */
  async #currentSession(deadline) {
    while (!this.#session?.isUsable) {
      const isOwn = !this.#opening;
      this.#opening ??= this.#openSession(deadline).finally(() => (this.#opening = undefined));
      const { session, isFinal, detail = 'not an Outrigger node' } = await this.#opening;
      if (session) return session;
      // The request of an earlier command had an earlier deadline.
      if (isOwn || isFinal || performance.now() + this.timeoutMs / 4 > deadline) {
        throw new (isFinal ? Refused : Unavailable)(`not sent, no session was opened: ${detail}`);
      }
    }
    return this.#session;
  }

  async #openSession(deadline) {
    if (!this.#isCounted && ++clients === MANY_CLIENTS) {
      process.emitWarning(
        `${clients} Outrigger clients have each opened a session: create one Client and keep it`);
    }
    this.#isCounted = true;
    const reply = await this.#send('sessions', '', deadline);
    const opened = parseObject(reply.result);
    this.#session = opened.session && new Session(opened.session, opened.ttl_ms);
    return { ...reply, session: this.#session };
  }

  /** Sends the same request to one node after another until the answer is final. */
  async #send(route, body, deadline, { session, afterIndex, maxStaleMs, signal } = {}) {
    const urls = parseEndpoints(this.nodes, 'Authorization' in this.#headers);
    if (urls.length === 0) throw new Refused('no endpoints: name at least one node, as host:port');
    const limitMs = Math.ceil(this.timeoutMs / 4); // So that a silent node does not use it all.
    let known; // The outcome of the attempts so far, unless all were refused.
    let rejections = 0;
    for (let pauseMs = 25; ; pauseMs = Math.min(2 * pauseMs, 1000)) {
      signal?.throwIfAborted();
      const node = this.#node;
      const headers = { ...this.#headers, ...session };
      const reply = await post(urls[node % urls.length], route, body, { headers, limitMs, afterIndex, maxStaleMs, signal });
      maxStaleMs = undefined; // A query that breaks one copy must not break all.
      signal?.throwIfAborted();
      // These hold for earlier attempts, too.
      if (reply.result || [204, 413, 422].includes(reply.status)) return reply;
      if (reply.status === 410 && !known) return { ...reply, needsSession: true };
      if (reply.outcome !== 'refused' && known?.outcome !== 'committed') known = reply;
      if (reply.isFinal || (reply.isRejected && ++rejections === urls.length)) {
        return { ...reply, isFinal: true, outcome: ((session && known) ?? reply).outcome };
      }
      if (this.#node === node) this.#node++;
      if (performance.now() + pauseMs + limitMs > deadline) return known ?? reply;
      await sleep(pauseMs, null, { signal }).catch(() => {});
    }
  }
}

/** Gives commands their sequence numbers, and keeps them within the window of the session. */
class Session {
  ackedBelow = 1; // The lowest sequence number that is in progress, or the next one.
  usedAt = Date.now();
  isRetired = false;
  #ttlMs;
  #last = 0;
  #ended = new Set(); // Above `ackedBelow`.
  #waiting = new Map(); // Sequence numbers beyond the window, and how to wake their commands.

  constructor(id, ttlMs) {
    this.id = id;
    this.#ttlMs = ttlMs;
  }

  /** An older session may have expired. */
  get isUsable() {
    return !this.isRetired && Date.now() < this.usedAt + this.#ttlMs / 2;
  }

  /** Returns the next sequence number, as soon as it is within the window. */
  async begin() {
    const sequence = ++this.#last;
    if (sequence >= this.ackedBelow + SESSION_WINDOW) await new Promise((wake) => this.#waiting.set(sequence, wake));
    return sequence;
  }

  end(sequence) {
    this.#ended.add(sequence);
    while (this.#ended.delete(this.ackedBelow)) {
      const next = this.ackedBelow++ + SESSION_WINDOW;
      this.#waiting.get(next)?.();
      this.#waiting.delete(next);
    }
  }
}

/** A secret goes over a network in plain text only if the address says `http://`. */
function parseEndpoints(nodes, hasToken = false) {
  return nodes.map((node) => String(node).trim()).filter(Boolean).map((text) => {
    try {
      const mayBeProxy = text.includes('://');
      const plain = new URL(mayBeProxy ? text : `http://${text}`);
      const needsTls = !mayBeProxy && (hasToken || plain.username) && !LOOPBACK.test(plain.hostname);
      const url = Object.assign(needsTls ? new URL(`https://${text}`) : plain, { mayBeProxy });
      if (AGENTS[url.protocol] && !url.search && !url.hash && !url.pathname.includes('@')) return url;
    } catch {
      // This error would show the password.
    }
    throw new TypeError(`invalid endpoint "${text.split('@').pop()}": use host:port or http://host:port`);
  });
}

async function toBody(value) {
  const body = toTextOrBytes(value instanceof Blob ? await value.arrayBuffer() : value);
  const bytes = Buffer.byteLength(body);
  if (bytes > MAX_BODY_BYTES) throw new Refused(`too large: ${bytes} bytes; the limit is ${MAX_BODY_BYTES}`);
  return body;
}

/** Returns a string, or a copy of the bytes: each attempt must send the same command. */
function toTextOrBytes(value) {
  const body = value instanceof ArrayBuffer ? new Uint8Array(value) : value ?? '';
  if (ArrayBuffer.isView(body)) return Buffer.from(new Uint8Array(body.buffer, body.byteOffset, body.byteLength));
  const isData = Array.isArray(body) || typeof body.toString !== 'function' ||
    body.toString === Object.prototype.toString;
  return isData ? toExactJson(body) : String(body);
}

/** Throws an error for values that JSON would lose. */
function toExactJson(value) {
  const json = JSON.stringify(value, (key, part) => {
    const isLost = [Map, Set, Promise].some((type) => part instanceof type) ||
      (typeof part === 'number' && !Number.isFinite(part));
    if (isLost) throw new TypeError(`cannot send ${part} as JSON`);
    return part;
  });
  if (json === undefined) throw new TypeError(`cannot send a ${typeof value} as JSON`);
  return json;
}

/** Sends a request once. `outcome` is the outcome of this attempt. */
function post(url, route, body, { headers, limitMs, afterIndex, maxStaleMs, signal }) {
  headers['Content-Length'] = Buffer.byteLength(body);
  // If a server refuses a body while it is sent, the answer can get lost. So ask first.
  if (headers['Content-Length'] > LARGE_BODY_BYTES) headers.Expect = '100-continue';
  if (url.username) {
    const login = Buffer.from(unescape(`${url.username}:${url.password}`));
    headers.Authorization = `Basic ${login.toString('base64')}`;
  }
  // The node stops a little earlier, so that its answer still arrives.
  let path = `${url.pathname.replace(/\/+$/, '')}/v1/${route}?timeout_ms=${Math.ceil(limitMs * 0.9)}`;
  const waits = afterIndex !== undefined;
  if (waits) path += `&after_index=${afterIndex}`;
  if (maxStaleMs !== undefined) path += `&max_stale_ms=${maxStaleMs}`;
  const agent = (waits ? WAITING_AGENTS : AGENTS)[url.protocol];
  const request = http.request(url.origin, { method: 'POST', path, headers, agent });
  const timers = [];
  let abort;
  return new Promise((resolve) => {
    let outcome = 'refused';
    function fail({ message, code }) {
      const isHandshake = url.protocol === 'https:' && outcome === 'refused' && ['EPROTO', 'ECONNRESET'].includes(code);
      const advice = '. The TLS handshake has failed: give the node a certificate with --http-certificate. ' +
        `In a network that you trust, write http://${url.host}, which sends a token as plain text`;
      resolve({ outcome, detail: `no valid answer from ${url.origin}: ${message.trim() || code}${isHandshake ? advice : ''}` });
      request.destroy();
    }
    abort = () => fail({ message: 'aborted' });
    signal?.addEventListener('abort', abort);
    const startTimer = () => timers.push(setTimeout(fail, limitMs, { message: `timeout after ${limitMs} ms` }));
    // Other queries that wait can use all connections for a while. That is no fault of the node.
    if (waits) request.once('socket', startTimer);
    else startTimer();
    request.on('error', fail).on('socket', (socket) => {
      if (!socket.connecting) outcome = 'unknown';
      else socket.once(socket.encrypted ? 'secureConnect' : 'connect', () => (outcome = 'unknown'));
    });
    request.on('response', (response) => {
      const chunks = [];
      response.on('error', fail).on('data', (chunk) => chunks.push(chunk)).on('end', () => {
        const index = Number(response.headers['outrigger-index']);
        resolve({ ...replyOf(url, route, response.statusCode, Buffer.concat(chunks), !Number.isNaN(index)), index });
        if (!request.writableEnded) request.destroy();
      });
    });
    const sendBody = () => request.writableEnded || request.end(body);
    request.on('continue', sendBody);
    if (headers.Expect) timers.push(setTimeout(sendBody, Math.min(limitMs / 4, 1000)));
    else sendBody();
  }).finally(() => {
    timers.forEach(clearTimeout);
    signal?.removeEventListener('abort', abort);
  });
}

/** Only the reply of a node has `status`. `isRejected`: by a proxy; another endpoint may work. */
function replyOf(url, route, status, result, hasIndex) {
  const isFinal = status < 500 && !TRY_AGAIN.includes(status);
  // A proxy's own page can have any status. A new session has no index, and the caller knows it by its body.
  const isResult = route === 'sessions' ? status === 201 : status === 200 && hasIndex;
  if (isResult) return { status, isFinal, outcome: 'applied', result };
  if (status === 204 && hasIndex) { // From a node of 0.1.22.
    return { status, isFinal, outcome: 'committed', detail: 'the result is no longer kept' };
  }
  const { outcome, detail, index } = parseObject(result);
  if (status === 424 && index) return { status, isFinal, outcome: 'committed', detail };
  if (status !== 200 && Object.hasOwn(ERRORS, outcome)) { // A result can look like a problem.
    // With these, `unknown` only means an earlier attempt. But a proxy can have made one.
    const isRefused = [408, 421, 503].includes(status) && !url.mayBeProxy;
    return { status, isFinal, outcome: isRefused ? 'refused' : outcome, detail };
  }
  const isRefused = route === 'submit' ? NOT_FORWARDED.includes(status) : isFinal && status >= 300;
  const doubt = status === 200 ? ', or a proxy has removed the header Outrigger-Index' : '';
  return {
    isFinal: status === 413,
    isRejected: isFinal && isRefused,
    outcome: isRefused ? 'refused' : 'unknown',
    detail: `${url.host}: status ${status} ${http.STATUS_CODES[status] ?? ''}, not from Outrigger${doubt}`,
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
  if (reply.outcome === 'refused' && !reply.isFinal) throw new Unavailable(reply.detail);
  throw new (ERRORS[reply.outcome] ?? Unknown)(reply.detail);
}

module.exports = { run, Simulation, Client, Refused, Unavailable, Committed, Unknown };
