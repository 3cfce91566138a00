// What the text of a workflow's function shows, before the workflow has ever run.
//
// To replace `Date` and `Math.random` during a replay would find a mistake only in production, and
// would also break the loggers and validators that a workflow may call.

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
 * Returns the names that the function gives to `changed`, and what is not deterministic in it.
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
  return { changes: [...new Set(changes)], flaws };
}

module.exports = { surveyWorkflow };
