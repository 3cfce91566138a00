// Collects the functions of a program, and checks what the compiler does not check in JavaScript.

const { resolve } = require('./builtins.js').path;
const { inspect } = require('./builtins.js').util;
const { isAsyncFunction, isGeneratorFunction, isMap } = require('./builtins.js').types;
const { limitsOf, planOf } = require('./effects.js');
const { IS_MINIFIED, REFUSALS, Refused, nameByKeys } = require('./errors.js');
const { directoryOfCaller } = require('./files.js');
const { Handle } = require('./handle.js');
const { isPlainObject, typeOf } = require('./json.js');
const { checkOptions } = require('./options.js');
const { EDITION, Program } = require('./program.js');
const { serve } = require('./serve.js');
const { isValidator } = require('./validators.js');
const { toMs } = require('./values.js');

const NAME = /^\w{1,100}$/;
const QUERY_OPTIONS = ['args', 'result', 'description', 'argsSchema', 'resultSchema', 'trusted'];
const EFFECT_OPTIONS = [
  'args',
  'result',
  'tries',
  'giveUpAfter',
  'atOnce',
  'perSecond',
  'timeout',
  'key',
  'dropped',
];
const NO_NAMES =
  'a minifier has renamed the classes of this App, so clients get other names for its refusals. ' +
  'Write refusals: { Taken } in place of refusals: [Taken]';
/** @type {WeakMap<object, Program>} */
const programs = new WeakMap();

class App {
  #program;

  /** @param {string} name @param {import('../outrigger.js').AppOptions} options */
  constructor(name, options) {
    if (typeof name !== 'string') throw new TypeError('write new App(NAME, { migrations })');
    checkOptions(`the app ${name}`, options, ['migrations', 'refusals', 'edition', 'times']);
    const { migrations, refusals = {} } = options;
    checkEdition(options);
    const classes = listRefusals(refusals);
    if (IS_MINIFIED && classes.length && !isPlainObject(refusals)) throw new TypeError(NO_NAMES);
    const declared =
      typeof migrations === 'string'
        ? { directory: resolve(directoryOfCaller(new.target), migrations) }
        : { migrations: listMigrations(migrations) };
    this.name = name;
    this.#program = new Program(declared, classes, options);
    programs.set(this, this.#program);
  }

  /** @param {string} name @param {any[]} rest */
  command(name, ...rest) {
    return this.#add('command', name, rest, [...QUERY_OPTIONS, 'dropped']);
  }

  /** @param {string} name @param {any[]} rest */
  query(name, ...rest) {
    return this.#add('query', name, rest, QUERY_OPTIONS);
  }

  /** @param {string} name @param {any[]} rest */
  timer(name, ...rest) {
    return this.#add('timer', name, rest, ['args', 'dropped']);
  }

  /** @param {string} name @param {any} schedule @param {unknown} run */
  every(name, schedule, run) {
    if (typeof schedule?.cron !== 'string' || !schedule.cron) {
      throw new TypeError("write app.every(NAME, { cron: '0 3 * * *' }, FUNCTION)");
    }
    return this.#add('timer', name, [schedule, run], ['cron', 'zone']);
  }

  /** @param {string} name @param {any[]} rest */
  effect(name, ...rest) {
    const it = this.#add('effect', name, rest, EFFECT_OPTIONS);
    it.plan = planOf(name, it.options);
    it.limits = limitsOf(name, it.options);
    return it;
  }

  /** @param {string} name @param {unknown} effect @param {unknown} run */
  outcome(name, effect, run) {
    const it = Handle.expect(effect, 'effect').of(this.#program);
    if (it.plan.then)
      throw new TypeError(`the effect ${it.name} already has the outcome ${it.plan.then}`);
    this.#add('outcome', name, [run], []).effect = it;
    // biome-ignore lint/suspicious/noThenProperty: the protocol has this name
    it.plan.then = name;
  }

  /** @param {string} name @param {any[]} rest */
  workflow(name, ...rest) {
    const it = this.#add('workflow', name, rest, ['args', 'result', 'keep', 'dropped']);
    if (it.options.keep !== undefined) it.keepMs = toMs(it.options.keep);
    return it;
  }

  /** @param {string} name @param {unknown} options */
  message(name, options = {}) {
    return this.#add('message', name, [options, () => {}], ['args', 'dropped']);
  }

  run() {
    serve(this.name, this.#program);
  }

  /** @param {string} kind @param {string} name @param {any[]} rest @param {string[]} known options */
  #add(kind, name, rest, known) {
    if (typeof name !== 'string' || !NAME.test(name)) {
      const found = typeof name === 'string' ? `"${name}"` : typeOf(name);
      throw new TypeError(
        `app.${kind}() first needs a name of 1 to 100 letters, digits and _, not ${found}`,
      );
    }
    const [options, run] = rest.length > 1 ? rest : [{}, ...rest];
    checkOptions(name, options, known);
    checkFunction(kind, name, run);
    for (const option of ['args', 'result']) {
      if (option in options && !isValidator(options[option])) {
        throw new TypeError(`${name}: ${option} must be a Standard Schema or a function`);
      }
    }
    const { dropped = [] } = options;
    if (!Array.isArray(dropped) || !dropped.every((it) => typeof it === 'string'))
      throw new TypeError(`${name}: dropped must be an array with the names of former fields`);
    const list = kind === 'message' ? 'messages' : 'functions';
    const handles = this.#program[list];
    if (handles.has(name)) throw new TypeError(`the app has two ${list} with the name ${name}`);
    const it = new Handle(this.#program, kind, name, options, run);
    handles.set(name, it);
    return it;
  }
}

/** @param {import('../outrigger.js').AppOptions} options */
function checkEdition({ edition, times }) {
  if (![undefined, 'sqlite', 'rfc3339'].includes(times))
    throw new TypeError(`times cannot be ${inspect(times)}: remove this option`);
  if (edition !== undefined && edition !== EDITION)
    throw new TypeError(`edition must be the number ${EDITION}, not ${inspect(edition)}`);
}

/** @param {string} kind @param {string} name @param {unknown} run */
function checkFunction(kind, name, run) {
  if (typeof run !== 'function')
    throw new TypeError(`${name} needs a function, as the last argument`);
  const [isGenerator, isAsync] = [isGeneratorFunction(run), isAsyncFunction(run)];
  if (kind === 'workflow') {
    if (isGenerator && !isAsync) return;
    throw new TypeError(
      `the workflow ${name} must be a generator, and not async, because a replay cannot wait for a promise: ` +
        'write function* (flow, args), and yield* in place of await',
    );
  }
  if (isGenerator || (kind !== 'effect' && isAsync))
    throw new TypeError(`${name} must not use yield, and only an effect can be async`);
}

/** In an object, the keys become the names of the classes. @param {any} refusals @returns {Function[]} */
function listRefusals(refusals) {
  const hasKeys = isPlainObject(refusals);
  const named = hasKeys ? Object.entries(refusals) : [...refusals].map((it) => [it?.name, it]);
  if (!named.every(([name, it]) => it?.prototype instanceof Refused && NAME.test(name))) {
    throw new TypeError(
      'each of the refusals must extend Refused, and have a name of letters, digits and _',
    );
  }
  const classes = named.map(([, it]) => it);
  if (hasKeys) {
    if (new Set(classes).size < classes.length)
      throw new TypeError('a class is among the refusals twice: give it one name');
    nameByKeys(Object.fromEntries(named.filter(([, it]) => !REFUSALS.includes(it))));
  }
  return classes;
}

/** @param {any} migrations */
function listMigrations(migrations) {
  const isList = isMap(migrations) || isPlainObject(migrations);
  const all = isMap(migrations) ? [...migrations] : Object.entries(migrations ?? {});
  if (!isList || !all.flat().every((it) => typeof it === 'string')) {
    throw new TypeError(
      'migrations must be the path of a directory, or an object with SQL by name',
    );
  }
  const numbers = all.filter(([name]) => /^(0|[1-9]\d*)$/.test(`${name}`));
  if (!isMap(migrations) && numbers.length > 0 && numbers.length < all.length) {
    throw new TypeError(
      `JavaScript moves the migration "${numbers[0][0]}" before those with other names: use only numbers, or a Map`,
    );
  }
  return all.map(([name, sql]) => ({ name, sql }));
}

/** @param {any} app */
function programOf(app) {
  const program = programs.get(app);
  if (!program) throw new TypeError(`this needs an App, not ${typeOf(app)}`);
  return program;
}

module.exports = { App, programOf };
