// Any visitor can send the headers of a proxy, so they count only from the addresses of proxies.

const { net } = require('./builtins.js');

/** `deploy` sets it to `web_proxies`. uvicorn and gunicorn read it, too. */
const VARIABLE = 'FORWARDED_ALLOW_IPS';
const OF_PROXIES = /^(forwarded|x-forwarded-.*|x-real-ip)$/;

/**
 * A server for both families sees 10.0.0.9 as ::ffff:10.0.0.9, and some load balancers add the port.
 * @param {string} address
 */
const plain = (address) => address.trim().replace(/^(?:::ffff:)?([\d.]+\.\d+)(?::\d+)?$/i, '$1');

/** @param {string} address */
const familyOf = (address) => (net.isIPv6(address) ? 'ipv6' : 'ipv4');

/** @returns {(address: string) => boolean} */
function readProxies() {
  const listed = process.env[VARIABLE] ?? '127.0.0.1,::1';
  if (listed.trim() === '*') return () => true;

  const proxies = new net.BlockList();
  for (const item of listed.split(',').filter((it) => it.trim())) {
    const [address = '', bits = net.isIPv6(address) ? 128 : 32] = item.trim().split('/');
    if (!net.isIP(address) || !/^\d+$/.test(`${bits}`))
      throw new TypeError(`${VARIABLE} has ${item}, but takes only addresses and networks`);
    proxies.addSubnet(address, Number(bits), familyOf(address));
  }
  return (address) => proxies.check(address, familyOf(address));
}

/**
 * Returns the headers of a request, with the visitor's address as `x-forwarded-for`, and its scheme as `x-forwarded-proto`.
 * @param {import('node:http').IncomingMessage} incoming @param {(address: string) => boolean} isProxy
 * @returns {import('node:http').IncomingHttpHeaders}
 */
function trueHeaders({ headers, socket }, isProxy) {
  const peer = plain(socket.remoteAddress ?? '');
  const told = isProxy(peer) ? headers : {};
  const list = (/** @type {string} */ name) => `${told[name] ?? ''}`.split(',').map(plain);

  // Each proxy appends the address that it sees. What stands before the last stranger may be invented.
  const path = [...list('x-forwarded-for').filter(Boolean), peer];
  const visitor = path.filter((address) => !isProxy(address)).at(-1) ?? path[0];
  const scheme = list('x-forwarded-proto').at(-1) === 'https' ? 'https' : 'http';

  // A proxy passes the other headers of this kind on as the visitor has written them.
  const kept = Object.entries(headers).filter(([name]) => !OF_PROXIES.test(name));
  return { ...Object.fromEntries(kept), 'x-forwarded-for': visitor, 'x-forwarded-proto': scheme };
}

module.exports = { readProxies, trueHeaders };
