// Turns places in compiled modules into places in their sources.
//
// Node.js does that only with --enable-source-maps, or for modules that it loads after a call. But it
// has loaded the ES modules of a program before this package runs.

const { fs } = require('./builtins.js');
const { SourceMap } = require('./builtins.js').Module;
const { fileURLToPath, pathToFileURL } = require('./builtins.js').url;

const PLACE = /((?:file:\/\/)?\/[^\n]*\.[cm]?js):(\d+):(\d+)(?=\)?$)/gm;
const MAP = /^\/\/# sourceMappingURL=(\S+)\s*$/gm;

/** By the name of the module in a stack. @type {Map<string, ReturnType<typeof load>>} */
const maps = new Map();

/** A file that has changed since the start no longer describes the code that runs. @param {URL} file */
function readUnchanged(file) {
  if (fs.statSync(file).ctimeMs > performance.timeOrigin) throw new Error(`${file} has changed`);
  return fs.readFileSync(file, 'utf8');
}

/** @param {string} name */
function load(name) {
  try {
    const file = name.startsWith('file:') ? new URL(name) : pathToFileURL(name);
    const [, link] = [...readUnchanged(file).matchAll(MAP)].at(-1) ?? [];
    if (!link) return undefined;
    const [, inline] = /^data:.*;base64,(.*)/.exec(link) ?? [];
    const base = inline ? file : new URL(link, file);
    const payload = JSON.parse(inline ? `${Buffer.from(inline, 'base64')}` : readUnchanged(base));
    return { map: new SourceMap(payload), base, root: payload.sourceRoot?.replace(/[^/]$/, '$&/') };
  } catch {
    return undefined; // The place in the module is right, too.
  }
}

/** @param {string} frames of a stack */
function withSources(frames) {
  return frames.replace(PLACE, (place, name, line, column) => {
    if (name.includes('/node_modules/')) return place;
    if (!maps.has(name)) maps.set(name, load(name));
    const found = maps.get(name);
    /** @type {Partial<import('node:module').SourceMapping> | undefined} */
    const entry = found?.map.findEntry(line - 1, column - 1);
    if (!found || !entry?.originalSource || entry.generatedLine !== line - 1) return place;
    const url = new URL((found.root ?? '') + entry.originalSource, found.base);
    const source = url.href.startsWith('file:///') ? fileURLToPath(url) : url;
    return `${source}:${Number(entry.originalLine) + 1}:${Number(entry.originalColumn) + 1}`;
  });
}

module.exports = { withSources };
