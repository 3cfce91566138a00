// Starts programs for the tests.
'use strict';

const assert = require('node:assert/strict');
const { spawn } = require('node:child_process');
const { once } = require('node:events');
const fs = require('node:fs');
const os = require('node:os');
const path = require('node:path');

/** A program that speaks the machine protocol. It is killed after the test. */
class Program {
  #lines = [];
  #rest = '';
  #id = 0;
  stderr = '';

  constructor(t, ...args) {
    this.child = spawn(process.execPath, args, { cwd: __dirname });
    t.after(() => this.child.kill());
    this.child.stdout.setEncoding('utf8').on('data', (chunk) => {
      this.#lines.push(...(this.#rest + chunk).split('\n'));
      this.#rest = this.#lines.pop();
    });
    this.child.stderr.setEncoding('utf8').on('data', (chunk) => (this.stderr += chunk));
  }

  async ask(op, fields) {
    const id = ++this.#id;
    this.child.stdin.write(JSON.stringify({ id, op, ...fields }) + '\n');
    while (this.#lines.length === 0) await once(this.child.stdout, 'data');
    const answer = JSON.parse(this.#lines.shift());
    assert.equal(answer.id, id);
    delete answer.id;
    return answer;
  }

  hello() {
    return this.ask('hello', { protocol: [1, 1], cluster: '7', node: '1', dir: os.tmpdir() });
  }

  async apply(...commands) {
    const entries = commands.map((command, i) => ({ index: 5 + i, time_ms: 99, command }));
    const { results } = await this.ask('apply', { entries, upto: { index: 9, term: 1 } });
    return results;
  }

  async end() {
    this.child.stdin.end();
    const [status] = await once(this.child, 'close');
    return status;
  }
}

/** Starts a machine that is written in the test. */
function program(t, machine) {
  return new Program(t, '-e', `const { run, Refused } = require('./outrigger'); run(${machine})`);
}

function temporaryFile(t) {
  const directory = fs.mkdtempSync(path.join(os.tmpdir(), 'outrigger-'));
  t.after(() => fs.rmSync(directory, { recursive: true }));
  return path.join(directory, 'state');
}

module.exports = { Program, program, temporaryFile };
