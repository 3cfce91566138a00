const { App } = require('./app.js');
const { AppClient } = require('./client.js');
const { RetryLater } = require('./effects.js');
const {
  Cancelled,
  CommandFailed,
  Committed,
  ConstraintFailed,
  GivenUp,
  InvalidArguments,
  InvalidValue,
  KeyReused,
  NotFound,
  NoWorkflow,
  QueryFailed,
  Refused,
  SqlError,
  TimedOut,
  TooManyMessages,
  Unavailable,
  Unknown,
  WorkflowExists,
} = require('./errors.js');
const { isMain } = require('./files.js');
const { listen } = require('./listen.js');
const { Sandbox } = require('./sandbox.js');
const { fromJson, toDate } = require('./values.js');
const { webHandler } = require('./web.js');

// `import` finds the names only in this form.
module.exports = {
  App,
  AppClient,
  Cancelled,
  CommandFailed,
  Committed,
  ConstraintFailed,
  GivenUp,
  InvalidArguments,
  InvalidValue,
  KeyReused,
  NotFound,
  NoWorkflow,
  QueryFailed,
  Refused,
  RetryLater,
  Sandbox,
  SqlError,
  TimedOut,
  TooManyMessages,
  Unavailable,
  Unknown,
  WorkflowExists,
  fromJson,
  isMain,
  listen,
  toDate,
  webHandler,
};

// The compiler checks here that the code has what the declarations promise.
/** @template {typeof import('../outrigger.js')} T @typedef {T} Declared */
/** @typedef {Declared<typeof import('./index.js')>} Checked */
