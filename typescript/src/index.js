const { App } = require('./app.js');
const { AppClient } = require('./client.js');
const {
  CommandFailed,
  Committed,
  ConstraintFailed,
  InvalidArguments,
  InvalidValue,
  KeyReused,
  NotFound,
  QueryFailed,
  Refused,
  SqlError,
  Unavailable,
  Unknown,
} = require('./errors.js');
const { isMain } = require('./files.js');
const { Sandbox } = require('./sandbox.js');
const { fromJson, toDate } = require('./values.js');

// `import` finds the names only in this form.
module.exports = {
  App,
  AppClient,
  CommandFailed,
  Committed,
  ConstraintFailed,
  InvalidArguments,
  InvalidValue,
  KeyReused,
  NotFound,
  QueryFailed,
  Refused,
  Sandbox,
  SqlError,
  Unavailable,
  Unknown,
  fromJson,
  isMain,
  toDate,
};

// The compiler checks here that the code has what the declarations promise.
/** @template {typeof import('../outrigger.js')} T @typedef {T} Declared */
/** @typedef {Declared<typeof import('./index.js')>} Checked */
