// The modules of Node.js that this package uses. No other file names one in `require`, because a
// bundle that is an ES module has no `require` at run time.

/**
 * Node.js has `getBuiltinModule` from 20.16 on. Before that, a bundler must see the name in `require`.
 * @template T @param {string} name @param {() => T} required @returns {T}
 */
function load(name, required) {
  return /** @type {any} */ (process).getBuiltinModule?.(name) ?? required();
}

module.exports = {
  asyncHooks: load('node:async_hooks', () => require('node:async_hooks')),
  childProcess: load('node:child_process', () => require('node:child_process')),
  crypto: load('node:crypto', () => require('node:crypto')),
  fs: load('node:fs', () => require('node:fs')),
  http: load('node:http', () => require('node:http')),
  https: load('node:https', () => require('node:https')),
  Module: load('node:module', () => require('node:module')),
  net: load('node:net', () => require('node:net')),
  os: load('node:os', () => require('node:os')),
  path: load('node:path', () => require('node:path')),
  timers: load('node:timers/promises', () => require('node:timers/promises')),
  types: load('node:util/types', () => require('node:util/types')),
  url: load('node:url', () => require('node:url')),
  util: load('node:util', () => require('node:util')),
  // Clients do not need it, and it takes milliseconds to load.
  loadV8: () => load('node:v8', () => require('node:v8')),
  // Node.js can be built without this module, and then it throws.
  loadInspector: () => load('node:inspector', () => require('node:inspector')),
};
