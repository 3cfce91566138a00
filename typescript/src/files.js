// Finds the program's own files and its surroundings; see docs/operate/upgrade.md.

const { createHash } = require('./builtins.js').crypto;
const { fs, loadInspector, Module } = require('./builtins.js');
const { basename, dirname, join, relative, resolve } = require('./builtins.js').path;
const { fileURLToPath } = require('./builtins.js').url;
const { isPlainObject } = require('./json.js');

/** Of a larger file, the digest covers this much at each end, and its size. */
const SAMPLE_BYTES = 1 << 17;
const RELATIVE_IMPORT = /\b(?:require|import|from)\s*(?:\(\s*)?(['"`])(\.\.?\/[^'"`\n]*)\1/g;

/** @template T @param {() => T} call */
function orNothing(call) {
  try {
    return call();
  } catch {
    return undefined;
  }
}

/** @param {string} file */
const isFile = (file) => orNothing(() => fs.statSync(file).isFile());
/** Returns the directory of the installed package that has this file. @param {string} file */
const installed = (file) => file.match(/.*\/node_modules\/(@[^/]+\/)?[^/]+/)?.[0];
/** @param {string} name a path, or a URL */
const toPath = (name) => (name.startsWith('file:') ? fileURLToPath(name) : name);
const entryModule = () =>
  orNothing(() => Module.createRequire(process.execPath).resolve(resolve(process.argv[1])));

/** @param {{ url?: unknown }} meta */
function isMain(meta) {
  // In a bundle, all modules have the same URL, or `import.meta` is empty. Only the node can tell then.
  const isEmpty = isPlainObject(meta) && Object.keys(meta).length === 0;
  if (isEmpty || !('filename' in module)) return 'STARTED_AS_OUTRIGGER_PROGRAM' in process.env;
  if (typeof meta?.url !== 'string') {
    throw new TypeError('write isMain(import.meta); in CommonJS, write require.main === module');
  }
  return toPath(meta.url) === entryModule();
}

/** Returns the nearest directory with a package.json, or else that of the file. @param {string} file */
function packageOf(file) {
  for (
    let directory = dirname(file);
    directory !== dirname(directory);
    directory = dirname(directory)
  ) {
    if (isFile(join(directory, 'package.json'))) return installed(file) ?? directory;
  }
  return installed(file) ?? dirname(file);
}

/** Returns the frames that have called this function. @param {Function} called @param {number} limit */
function callersOf(called, limit) {
  const { prepareStackTrace, stackTraceLimit } = Error;
  try {
    Object.assign(Error, {
      stackTraceLimit: limit,
      prepareStackTrace: (/** @type {Error} */ _, /** @type {unknown} */ sites) => sites,
    });
    /** @type {{ stack?: NodeJS.CallSite[] }} */
    const trace = {};
    Error.captureStackTrace(trace, called);
    return trace.stack ?? [];
  } finally {
    Object.assign(Error, { prepareStackTrace, stackTraceLimit });
  }
}

/**
 * Returns the directory of the package that has called this function. The working directory would not
 * do: the copy of a version must find its own migrations.
 * @param {Function} called
 */
function directoryOfCaller(called) {
  return packageOf(resolve(toPath(callersOf(called, 1)[0]?.getFileName() ?? 'no file')));
}

/** Returns the fields `modules`, `package` and `surroundings` of `hello`. */
function describeFiles() {
  // A bundler can remove `require.cache`.
  const loaded = new Set([...Object.keys(require.cache ?? {}), ...esModules()].filter(isFile));
  const entry = entryModule();
  if (!entry) return { surroundings: surroundings([...loaded]) };
  const root = packageOf(entry);
  /** @param {string} file */
  const isOwn = (file) => file.startsWith(join(root, '/')) && installed(file) === installed(entry);

  const own = new Set([...loaded].filter(isOwn));
  for (const file of own) {
    for (const found of importedBy(file).filter(isOwn)) own.add(found); // The loop visits it, too.
  }
  guardLateModules([...own].filter((file) => !loaded.has(file)));
  return {
    // With the others, the node notices a copy that has loaded a changed file from its old place.
    modules: [...new Set([...own, ...[...loaded].filter((file) => !installed(file))])].sort(),
    package: { node: relative(root, entry) },
    surroundings: surroundings([...loaded].filter((file) => !own.has(file))),
  };
}

/** Only the debugger lists ES modules. A session inside the process opens no port. */
function esModules() {
  /** @type {string[]} */
  const urls = [];
  // Node.js can be built without the inspector, and its permissions can forbid it.
  orNothing(() => {
    const session = new (loadInspector().Session)();
    session.connect();
    session.on('Debugger.scriptParsed', ({ params }) => params.isModule && urls.push(params.url));
    session.post('Debugger.enable'); // Reports all scripts before it returns.
    session.disconnect();
  });
  return urls.filter((url) => url.startsWith('file:')).map(toPath);
}

/** Returns the files that a module names by a relative path, also in functions. @param {string} file */
function importedBy(file) {
  const names = (orNothing(() => fs.readFileSync(file, 'utf8')) ?? '').matchAll(RELATIVE_IMPORT);
  return [...names].flatMap(
    ([, , name]) => orNothing(() => Module.createRequire(file).resolve(name)) ?? [],
  );
}

/** Ends the program before it loads an edited file. The copy of its version takes over. @param {string[]} files */
function guardLateModules(files) {
  if (files.length === 0) return;
  /** @param {string} file */
  const stamp = (file) => {
    const found = orNothing(() => fs.statSync(file));
    return `${found?.ino} ${found?.size} ${found?.mtimeMs}`;
  };
  const stamps = new Map(files.map((file) => [file, stamp(file)]));
  const prototype = /** @type {any} */ (Module.prototype);
  const { load } = prototype;
  /** @param {string} file @param {unknown[]} more */
  prototype.load = function loadUnchanged(file, ...more) {
    if (stamps.has(file) && stamps.get(file) !== stamp(file)) {
      console.error(`${file} has changed since the start`);
      process.exit(1); // The program could catch an error.
    }
    return load.call(this, file, ...more);
  };
}

/** Describes the interpreter, and the packages of these files. @param {string[]} files */
function surroundings(files) {
  /** @type {Map<string, string[]>} */
  const places = new Map();
  for (const file of files) {
    const place = packageOf(file);
    if (!places.has(place)) places.set(place, installed(file) ? filesOf(place) : []);
    if (!installed(file)) places.get(place)?.push(file); // A working directory has much else.
  }
  /** @type {Map<string, Set<string>>} */
  const packages = new Map();
  for (const [place, itsFiles] of places) {
    const manifest = orNothing(() =>
      JSON.parse(fs.readFileSync(join(place, 'package.json'), 'utf8')),
    );
    const name = `${manifest?.name ?? basename(place)}`;
    const description = `${manifest?.version ?? ''} ${digest(place, itsFiles)}`.trim();
    packages.set(name, (packages.get(name) ?? new Set()).add(description));
  }
  const described = [...packages].map(([name, all]) => [name, [...all].sort().join(', ')]);
  const interpreter = ['bun', 'deno'].find((name) => process.versions[name]) ?? 'node';
  return { ...Object.fromEntries(described), [interpreter]: process.versions[interpreter] };
}

/** Returns the files of an installed package, without other packages. @param {string} place @returns {string[]} */
function filesOf(place) {
  const items = orNothing(() => fs.readdirSync(place, { withFileTypes: true }));
  if (!items) return [place].filter(isFile);
  return items
    .filter(({ name }) => name !== 'node_modules' && name[0] !== '.')
    .flatMap((it) =>
      it.isDirectory() ? filesOf(join(place, it.name)) : [join(place, it.name)].filter(isFile),
    );
}

/** Depends on the names and the content of the files, not on their place or time. @param {string} place @param {string[]} files */
function digest(place, files) {
  const hash = createHash('sha256');
  const buffer = Buffer.alloc(SAMPLE_BYTES);
  for (const file of files.sort()) {
    const open = orNothing(() => fs.openSync(file, 'r'));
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

module.exports = { callersOf, describeFiles, directoryOfCaller, isMain };
