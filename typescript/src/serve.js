// The program's side of the pipe; see docs/reference/protocol.md.

const { fs } = require('./builtins.js');
const { inspect } = require('./builtins.js').util;
const { begin, perform } = require('./effects.js');
const { safeText } = require('./errors.js');
const { describeFiles } = require('./files.js');
const { parse } = require('./json.js');
const { runsOnce } = require('./levels.js');
const { Pipe } = require('./pipe.js');
const { EDITION, SHORTAGES, codeOf } = require('./program.js');
const { Tracebacks, logStray } = require('./tracebacks.js');
const { useUtc } = require('./zone.js');

const OLDER_NODE =
  'this package is newer than the node, which would change the rules of its tables without a check. ' +
  `Give the App edition: ${EDITION} by the steps of docs/reference/editions.md, or upgrade the node to 0.2.0 or later`;

/** @param {string} name @param {import('./program.js').Program} program */
function serve(name, program) {
  if (process.stdin.isTTY) {
    console.error(`Start this program with: outrigger dev -- node ${process.argv[1]}`);
    process.exit(1);
  }
  useUtc();
  program.canWait = true;
  const pipe = new Pipe(0, takeOverOutput());
  const tracebacks = new Tracebacks();

  /** @param {unknown} error */
  function reportRarely(error) {
    tracebacks.log(error);
    return safeText(() => textOf(error));
  }

  /** @param {any} request */
  async function answer(request) {
    if (request.op === 'perform' || request.op === 'begin') {
      outlive('unhandledRejection');
      // An attempt whose callback has thrown may never end, and its clients may be half changed.
      process.off('uncaughtException', logStray);
      return (request.op === 'begin' ? begin : perform)(program, request, reportRarely);
    }
    if (request.op === 'inspect') return program.inspect(request);
    if (request.op !== 'hello')
      return { error: `a program with tables has no operation ${request.op}` };
    program.hasOlderNode = request.edition === undefined;
    if (program.hasOlderNode && !program.namesEdition) return { error: OLDER_NODE };
    program.cluster = request.cluster;
    return { name, can: ['tables', 'inspect'], tables: program.declare(), ...describeFiles() };
  }

  /** @param {import('./program.js').Run} request */
  function run(request) {
    // What comes after the end of a run cannot reach the tables, so it must not cost other runs the process.
    outlive('unhandledRejection');
    outlive('uncaughtException');
    setBlocking(process.stdin, true);
    program.run(request, pipe, (error) => {
      // The program restarts, and runs it again. About a command, a majority decides.
      const isShortage = SHORTAGES.includes(codeOf(error));
      if (request.work && isShortage && !runsOnce(request)) throw error;
      return reportRarely(error);
    });
    setBlocking(process.stdin, false);
  }

  // Between requests, the event loop runs: the connections of effects need that.
  process.stdin.on('data', (bytes) => {
    try {
      pipe.add(bytes);
      while (pipe.hasLine) {
        const request = parse(pipe.receive());
        if (request.op === 'run') run(request);
        else
          answer(request)
            .then((it) => pipe.send(JSON.stringify({ id: request.id, ...it })))
            .catch(crash);
      }
    } catch (error) {
      crash(error);
    }
  });
  // The last answer can still wait for its turn.
  process.stdin.on('end', () => setImmediate(() => process.exit()));
}

/** Until the first request, such an error ends the program, so that a version that cannot start is noticed. @param {string} event */
function outlive(event) {
  if (!(/** @type {NodeJS.EventEmitter} */ (process).listeners(event).includes(logStray)))
    process.on(event, logStray);
}

/** For a request that gets no answer. @param {unknown} error */
function crash(error) {
  console.error(error);
  process.exit(1);
}

/** Sends all other output to standard error. Returns the file descriptor for answers. */
function takeOverOutput() {
  setBlocking(process.stdout, true);
  if (process.stdout.bytesWritten) process.stdout.write('\n'); // Its last line may not have ended.
  process.stdout.write = process.stderr.write.bind(process.stderr);
  // Some loggers, and child processes, write to descriptor 1 directly. Node.js has no dup2.
  let answers;
  try {
    fs.closeSync(fs.openSync('/proc/self/fd/2', 'a'));
    answers = fs.openSync('/proc/self/fd/1', 'a');
  } catch {
    return 1; // They are sockets, or belong to another user.
  }
  fs.closeSync(1);
  fs.openSync('/proc/self/fd/2', 'a'); // It gets the lowest free number.
  return answers;
}

/** Node.js has no public way to do that. `Pipe` also works without it. @param {any} stream @param {boolean} isOn */
function setBlocking(stream, isOn) {
  stream._handle?.setBlocking?.(isOn);
}

/** @param {unknown} error */
function textOf(error) {
  if (!(error instanceof Error)) return inspect(error);
  // `fetch` says only "fetch failed".
  return error.cause instanceof Error ? `${error}: ${error.cause}` : `${error}`;
}

module.exports = { serve };
