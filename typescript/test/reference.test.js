// docs/reference/typescript*.md have each export of outrigger.d.ts with its real signature, and no other.
// A page declares a name in a block "ts signature", or in a row of a table that begins with `class`.
// Each method in outrigger.d.ts also has an `@example`, and the compiler accepts all examples.

const assert = require('node:assert/strict');
const { spawnSync } = require('node:child_process');
const fs = require('node:fs');
const { join } = require('node:path');
const { test } = require('node:test');
const { Project } = require('./project.js');

const read = (path) => fs.readFileSync(join(__dirname, '..', path), 'utf8');
// All pages as one, in the order of the contents.
const PAGE = read('../docs/SUMMARY.md')
  .match(/reference\/typescript[\w-]*\.md/g)
  .map((it) => read(`../docs/${it}`))
  .join('\n');
const TYPES = read('outrigger.d.ts');

/** A declaration has no place for a default, so each default is read from the text that has it. */
const DEFAULTS = {
  atOnce: ['outrigger.d.ts', /at the same time: .* by default (\d+)/],
  endpoints: ['src/credentials.js', /OUTRIGGER_APP_ENDPOINTS \|\| ('.*?')/],
  keep: ['outrigger.d.ts', /`keep`, by default (\w+ \w+)/],
  now: ['src/sandbox.js', /options\.now \?\? (new Date\(.*?\))/],
  timeoutMs: ['src/client.js', /, timeoutMs = (\w+)/],
  zone: ['outrigger.d.ts', /The default zone is (\w+)/],
};

/** Splits after each `;` outside of brackets, and after the body of a class or an interface. */
function statements(text) {
  const found = [];
  let [current, depth] = ['', 0];
  for (const char of text) {
    current += char;
    depth += '({['.includes(char) - ')}]'.includes(char);
    const isEnd = char === '}' ? /^\s*(export )?(class|interface) /.test(current) : char === ';';
    if (depth === 0 && isEnd) {
      found.push(current.trim());
      current = '';
    }
  }
  assert.equal(current.trim(), '', 'a declaration has no end');
  return found;
}

/** Drops comments, and all that depends on where the lines break. */
function normalize(text) {
  return text
    .replace(/\/\*.*?\*\/|\/\/[^\n]*/gs, '')
    .replace(/\s+/g, ' ')
    .replace(/([(<[]) /g, '$1')
    .replace(/,? ([)>\]])/g, '$1')
    .replace(/= \| /g, '= ');
}

/** Returns a line for each function, type, class and interface, and for each of their members. */
function declarations(list) {
  return list.flatMap((it) => {
    const [, head, body] = /^((?:class|interface) .*?) \{(.*)\}$/.exec(it) ?? [];
    return head ? [head, ...statements(body).map((member) => `${head}: ${member}`)] : [it];
  });
}

function exported(types) {
  const list = statements(normalize(types)).filter((it) => it.startsWith('export '));
  return declarations(list.map((it) => it.slice('export '.length)));
}

function documented(page) {
  const blocks = [...page.matchAll(/```ts signature\n(.*?)```/gs)].map(([, it]) => it);
  const rows = [...page.matchAll(/^\| `(class .*?)`/gm)].map(([, it]) => `${it} {}`);
  return declarations(statements(normalize([...blocks, ...rows].join('\n'))));
}

function differences(page, types) {
  const [told, real] = [documented(page), exported(types)];
  return {
    missing: real.filter((it) => !told.includes(it)),
    extra: told.filter((it) => !real.includes(it)),
  };
}

test('page has the real signatures', () => {
  assert.deepEqual(differences(PAGE, TYPES), { missing: [], extra: [] });
});

test('page has the classes and functions that the package has at run time', () => {
  const names = documented(PAGE).flatMap((it) => /^(?:class|function) (\w+)/.exec(it)?.[1] ?? []);
  assert.deepEqual([...new Set(names)].sort(), Object.keys(require('../src/index.js')).sort());
});

test('page explains each private type that its signatures name', () => {
  const names = [...TYPES.matchAll(/^(?:type|interface) (\w+)/gm)].map(([, it]) => it);
  const words = new Set(documented(PAGE).join(' ').match(/\w+/g));
  const section = PAGE.split('## Types in the signatures')[1];
  const explained = [...section.matchAll(/^\| `(\w+)/gm)].map(([, it]) => it);
  assert.deepEqual(explained.sort(), names.filter((it) => words.has(it)).sort());
});

test('page has the real defaults', () => {
  const tables = PAGE.match(/^\| \w+ \| default \| meaning \|\n(\|.*\n)+/gm).join('');
  const told = [...tables.matchAll(/^\| `(\w+)` \| (.*?) \|/gm)]
    .filter(([, , value]) => !['none', 'required'].includes(value))
    .map(([, name, value]) => [name, value.replaceAll('`', '')]);
  const real = Object.entries(DEFAULTS).map(([name, [file, it]]) => [
    name,
    it.exec(read(file))?.[1],
  ]);
  assert.deepEqual(Object.fromEntries(told), Object.fromEntries(real));
});

test('changed declarations are noticed', () => {
  const before = differences(PAGE, TYPES);
  for (const [old, changed, missing, extra] of [
    ['  random(): number;', '', 0, 1],
    ['  random(): number;', '  random(): number;\n  seed(): string;', 1, 0],
    ['advance(time: Duration)', 'advance(delay: Duration)', 1, 1],
    ['tries?: number', 'tries: number', 1, 1],
    ['fromJson<T = unknown>', 'fromJson<T = any>', 1, 1],
    ['NotFound extends Refused', 'NotFound extends Error', 1, 1],
  ]) {
    const found = differences(PAGE, TYPES.replace(old, changed));
    assert.deepEqual(
      [found.missing.length - before.missing.length, found.extra.length - before.extra.length],
      [missing, extra],
      changed,
    );
  }
});

/** Returns the example of each function, class and method. The first overload has the comment. */
function examples(types) {
  const found = new Map();
  const declaration =
    /(\/\*\*(?:(?!\*\/).)*\*\/\n)?^(?:export (function|class|interface) (\w+)| {2}(\w+)[<(])/gms;
  let owner;
  for (const [, comment = '', kind, top, method] of types.matchAll(declaration)) {
    owner = top ?? owner;
    const name = top ?? `${owner}.${method}`;
    const example = comment.split('@example\n')[1]?.replace(/^ *\*(\/| )/gm, '');
    const isMain = top ? kind === 'function' || example : method !== 'constructor';
    if (isMain && !found.has(name)) found.set(name, example);
  }
  return found;
}

const GIVEN = `
import { App, AppClient, ConstraintFailed, GivenUp, Refused, Sandbox } from 'outrigger';
import { fromJson, isMain, listen, toDate, webHandler } from 'outrigger';
import type { Attempt, Flow, Reader, Steps, Transaction } from 'outrigger';
declare const payments: { charge(seat: number, _: { idempotencyKey: string }): Promise<string> };
declare const assert: {
  equal<T>(found: T, expected: NoInfer<T>): void;
  deepEqual<T>(found: T, expected: NoInfer<T>): void;
  throws(act: () => unknown, kind: unknown): void;
};
declare const seat: number, guest: string, nextVersion: { app: App };
declare const client: AppClient, cinema: Sandbox;`;
const IN_A_WORKFLOW = 'function* (flow: Flow<{ seat: number; guest: string }>): Steps';
const HEADS = {
  Reader: 'function (db: Reader)',
  fromJson: 'function (db: Reader)',
  toDate: 'function (db: Reader)',
  Transaction: 'function (tx: Transaction)',
  Attempt: 'async function (effect: Attempt)',
  Flow: IN_A_WORKFLOW,
  Step: IN_A_WORKFLOW,
};

test('each function and method has an example', () => {
  const found = examples(TYPES);
  const without = [...found.keys()].filter((it) => !found.get(it));
  assert.deepEqual(without, []);
  for (const it of ['App', 'AppClient', 'Sandbox', 'Flow.again']) assert.ok(found.has(it), it);
});

const skip = spawnSync('tsc', ['--version']).error && 'tsc is not installed';

test('examples of App are a program, and the other examples fit that program', { skip }, (t) => {
  const parts = [...examples(TYPES)].map(([name, example]) => {
    const [owner] = name.split('.');
    return owner === 'App' ? example : `(${HEADS[owner] ?? 'async function ()'} {\n${example}});`;
  });
  const project = new Project(t);
  project.write({
    'node_modules/outrigger/package.json': read('package.json'),
    'node_modules/outrigger/outrigger.d.ts': TYPES,
    'cinema.mts': [GIVEN, ...parts].join('\n'),
  });
  const options = '--strict --noEmit --skipDefaultLibCheck --module nodenext --lib es2022';
  const ended = spawnSync('tsc', [...options.split(' '), 'cinema.mts'], { cwd: project.root });
  assert.equal(ended.status, 0, `${ended.stdout}`);
});
