// What a client shows to a node, and which nodes it trusts.

const { fs, path } = require('./builtins.js');

const TOKEN = /^[!-~]+$/;

/**
 * Returns the endpoints and the options of a client. Without endpoints, it takes what the web server
 * of outrigger.toml gets. Only then, so that the token of these variables goes to no other server.
 * @param {string | readonly string[] | undefined} endpoints
 * @param {import('../outrigger.js').ClientOptions} options
 */
function withVariables(endpoints, options) {
  if (endpoints !== undefined) return { ...options, endpoints };
  const { OUTRIGGER_APP_ENDPOINTS, OUTRIGGER_APP_CA_FILE, OUTRIGGER_APP_TOKEN_FILE } = process.env;
  const hasOwn = options.token !== undefined || options.cert !== undefined;
  return {
    ...options,
    endpoints: OUTRIGGER_APP_ENDPOINTS || '127.0.0.1:6003',
    caFile: options.caFile ?? (options.ca ? undefined : OUTRIGGER_APP_CA_FILE || undefined),
    tokenFile: options.tokenFile ?? (hasOwn ? undefined : OUTRIGGER_APP_TOKEN_FILE || undefined),
  };
}

class Credentials {
  #token;
  #file;

  /** @param {import('../outrigger.js').ClientOptions} options */
  constructor({ token, tokenFile, ca, caFile, cert, key }) {
    if (token !== undefined && tokenFile !== undefined)
      throw new TypeError('give only one of token and tokenFile');
    if (ca !== undefined && caFile !== undefined)
      throw new TypeError('give only one of ca and caFile');
    if (token !== undefined && !(typeof token === 'string' && TOKEN.test(token.trim())))
      throw new TypeError('token must be the one line that `outrigger token` prints');

    this.#file = tokenFile === undefined ? undefined : path.resolve(tokenFile);
    this.#token = this.#file ? readToken(this.#file) : token?.trim();
    /** @type {any} */
    this.tls = {
      ca: caFile === undefined ? toPem('ca', ca) : readCertificates(caFile),
      cert: toPem('cert', cert),
      key: toPem('key', key),
    };
  }

  get hasToken() {
    return this.#token !== undefined;
  }

  get hasTls() {
    return Boolean(this.tls.ca || this.tls.cert);
  }

  /** Whether a token that was refused may soon have a successor, as after a new cluster key. */
  get isRenewed() {
    return this.#file !== undefined;
  }

  /** @returns {Record<string, string>} */
  headers() {
    try {
      if (this.#file) this.#token = readToken(this.#file);
    } catch {
      // The file is being replaced, and the last token counts.
    }
    return this.#token ? { Authorization: `Bearer ${this.#token}` } : {};
  }
}

/** @param {string} file */
function readToken(file) {
  const token = fs.readFileSync(file, 'utf8').trim();
  if (TOKEN.test(token)) return token;
  throw new TypeError(`${file} must have the one line that \`outrigger token\` prints`);
}

/** @param {string} file */
function readCertificates(file) {
  const text = fs.readFileSync(file, 'utf8').trimStart();
  if (text.includes('-----BEGIN CERTIFICATE-----')) return text;
  throw new TypeError(`${file} has no certificate in the format PEM, as outrigger.pem has`);
}

/** @param {string} name @param {string | Uint8Array | undefined} value */
function toPem(name, value) {
  const text = typeof value === 'object' ? Buffer.from(value).toString() : value;
  if (text === undefined || `${text}`.includes('-----BEGIN ')) return text;
  throw new TypeError(
    `${name} must be the content of a PEM file, not its path: use readFileSync()`,
  );
}

module.exports = { Credentials, withVariables };
