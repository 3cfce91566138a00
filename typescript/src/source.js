// What the text of a workflow's function shows, before the workflow has ever run.
//
// To replace `Date` and `Math.random` during a replay would find a mistake only in production, and
// would also break the loggers and validators that a workflow may call.

const { isGeneratorFunction } = require('./builtins.js').types;
const { lookUp } = require('./scopes.js');

const TOKEN =
  /\s+|\/\/.*|\/\*[\s\S]*?\*\/|'(?:\\[\s\S]|[^'\\])*'|"(?:\\[\s\S]|[^"\\])*"|[\w$]+|\+\+|--|[\s\S]/y;
/** From the beginning of a template, or the end of an expression in it, to its next code. */
const TEMPLATE = /[`}](?:\\[\s\S]|\$(?!\{)|[^`\\$])*(?:`|\$\{)/y;
const REGEXP = /\/(?![/*])(?:\\.|\[(?:\\.|[^\]\\\n])*\]|[^/\\[\n])+\//y;
/** After these tokens, a slash does not divide. */
const BEFORE_REGEXP =
  /^(?:[-+*/%&|^~!?:;,=<>([{}]|return|typeof|case|yield|else|of|in)$|^`.*\$\{$/s;

const RANDOM = 'get random values from a command, with flow.call';
const CLOCK = 'use flow.now';
/** Each pattern is for tokens with one space around each. @type {[RegExp, string, string][]} */
const FORBIDDEN = [
  [/ Math \. random /, 'Math.random', RANDOM],
  // The compiler writes `(0, crypto_1.randomUUID)()` for CommonJS.
  [/ randomUUID (\) )?\( /, 'randomUUID', RANDOM],
  [/ getRandomValues (\) )?\( /, 'getRandomValues', RANDOM],
  [/ randomBytes (\) )?\( /, 'randomBytes', RANDOM],
  [/ Date \. now /, 'Date.now', CLOCK],
  [/ new Date (?!\( [^)]|\. )/, 'new Date()', CLOCK],
  [/ performance \. now /, 'performance.now', CLOCK],
  [/ setTimeout (\) )?\( /, 'setTimeout', 'use flow.sleep'],
];

/** A statement that begins with a call of `a.b`, or of `(0, a.b)` as the compiler writes it for CommonJS. */
const CALL =
  /(?<= (?:[;{})]|else) )(?:([\w$]+(?: \. [\w$]+)*)|\( 0 , ([\w$]+(?: \. [\w$]+)*) \)) \( /g;

/** Leaves out comments. A literal is one token, but the code in a template is not. @param {string} text */
function tokensOf(text) {
  /** @type {string[]} */
  const tokens = [];
  /** For each open brace: whether it is in a template. @type {boolean[]} */
  const braces = [];
  for (let at = 0; at < text.length; ) {
    /** @param {RegExp} pattern */
    const read = (pattern) => {
      pattern.lastIndex = at;
      return pattern.exec(text)?.[0];
    };
    const isTemplate = text[at] === '`' || (text[at] === '}' && braces.pop());
    const canBeRegExp = text[at] === '/' && BEFORE_REGEXP.test(tokens.at(-1) ?? '');
    const token =
      (isTemplate && read(TEMPLATE)) || (canBeRegExp && read(REGEXP)) || `${read(TOKEN)}`;
    at += token.length;
    if (token === '{' || (isTemplate && token.endsWith('{'))) braces.push(token !== '{');
    if (!/^(\s|\/[/*])/.test(token))
      tokens.push(token[0] === '}' && isTemplate ? `\`${token}` : token);
  }
  return tokens;
}

/**
 * Returns the generators that the function calls in a statement of their own, so that they never run.
 * @param {Function} run @param {string} code its tokens, with one space around each
 */
function skippedHelpers(run, code) {
  const tokens = code.trim().split(' ');
  const flow = tokens[tokens.indexOf('(') + 1];
  return [...code.matchAll(CALL)].flatMap((call) => {
    const path = (call[1] ?? call[2]).split(' . ');
    const rest = code.slice(call.index + call[0].length).split(' ');
    let depth = 1;
    const end = rest.findIndex((token) => {
      depth += Number(token === '(') - Number(token === ')');
      return depth === 0;
    });
    const endsStatement = /^(?:[;}]|(?!(?:in|instanceof)$)[\w$]+)$/.test(rest[end + 1]);
    const getsFlow = rest.slice(0, end).some((token, at) => token === flow && rest[at + 1] !== '.');
    if (!endsStatement || !getsFlow) return [];

    // The function can have a variable of its own with this name, whose value is unknown.
    const mayBeLocal = tokens.some(
      (token, at) =>
        token === path[0] &&
        (!['(', '.'].includes(tokens[at + 1]) || tokens[at - 1] === 'function'),
    );
    return !mayBeLocal && isGeneratorFunction(lookUp(run, path)) ? [path[path.length - 1]] : [];
  });
}

/**
 * Returns the names that the function gives to `changed`, and the mistakes that its text shows.
 * @param {string} name @param {Function} run
 */
function surveyWorkflow(name, run) {
  const tokens = tokensOf(Function.prototype.toString.call(run));
  const changes = tokens.flatMap((token, at) => {
    const isArgument =
      tokens.slice(at - 3, at).join('') === '.changed(' && /^[),]/.test(tokens[at + 1]);
    return (isArgument && /^(['"`])([^\\]+)\1$/.exec(token)?.[2]) || [];
  });
  const code = ` ${tokens.map((it) => (/^['"`/]./s.test(it) ? '""' : it)).join(' ')} `;
  const flaws = FORBIDDEN.filter(([pattern]) => pattern.test(code)).map(
    ([, what, advice]) =>
      `the workflow ${name} uses ${what}, but it must do the same in each replay: ${advice}`,
  );
  for (const helper of new Set(skippedHelpers(run, code))) {
    flaws.push(
      `the workflow ${name} calls the generator ${helper} without yield*, so its steps never run: ` +
        `write yield* ${helper}(…)`,
    );
  }
  return { changes: [...new Set(changes)], flaws };
}

module.exports = { surveyWorkflow };
