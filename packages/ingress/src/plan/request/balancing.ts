/** Chooses between a route's backend and its canary, and among a backend's endpoints. */
import type { Backend, CanaryRule, CookieAffinity, RequestAttributes } from '../model/route.ts';

type Headers = RequestAttributes['headers'];

function cookieOf({ cookie = [] }: Headers, name: string): string | undefined {
  const pairs = [cookie].flat().flatMap((each) => each.split(';'));
  return pairs
    .map((each) => each.trim())
    .find((each) => each.startsWith(`${name}=`))
    ?.slice(name.length + 1);
}

export function selectsCanary(rule: CanaryRule, headers: Headers, random: () => number): boolean {
  const { header, headerValue, cookie, share } = rule;
  const sent = header !== undefined && Object.hasOwn(headers, header) ? headers[header]?.toString() : undefined;
  if (sent !== undefined && (typeof headerValue === 'object' ? headerValue.test(sent) : sent === headerValue))
    return true;
  const wishes = [
    headerValue === undefined ? sent : undefined,
    cookie === undefined ? undefined : cookieOf(headers, cookie),
  ];
  const wish = wishes.find((each) => each === 'always' || each === 'never');
  return wish === undefined ? random() < share : wish === 'always';
}

const idOf = (text: string): string => hash(text).toString(16);
const cookiePrefix = ({ namespace, service, port }: Backend): string => `${idOf(`${namespace}/${service}:${port}`)}.`;

/** The session key in a request's affinity cookie, if the cookie was issued for this backend. */
export function sessionOf(
  headers: Headers,
  affinity: CookieAffinity | undefined,
  backend: Backend,
): string | undefined {
  const value = affinity === undefined ? undefined : cookieOf(headers, affinity.name);
  const prefix = cookiePrefix(backend);
  const key = value?.startsWith(prefix) === true ? value.slice(prefix.length) : '';
  return /^[\da-f]{1,8}$/u.test(key) ? key : undefined;
}

/**
 * Orders endpoints for a session, and starts a new session if necessary. The key alone determines the order, so sessions survive
 * a restart and work across ingress instances. A persistent session's key identifies its endpoint.
 */
export function bySession(
  addresses: readonly string[],
  session: { readonly key: string | undefined; readonly isPersistent: boolean },
  random: () => number,
): { readonly key: string; readonly addresses: readonly string[] } {
  const key = session.key ?? Math.floor(random() * 2 ** 32).toString(16);
  const ordered = byAffinity(addresses, key);
  if (!session.isPersistent) return { key, addresses: ordered };
  const own = ordered.find((each) => idOf(each) === key) ?? ordered[0] ?? '';
  return { key: idOf(own), addresses: [own, ...ordered.filter((each) => each !== own)] };
}

/** The Set-Cookie value that starts a session. */
export function sessionCookie(
  { name, path = '/', domain, sameSite, isSecure, maxAgeSeconds }: CookieAffinity,
  session: { readonly backend: Backend; readonly key: string; readonly isEncrypted: boolean },
): string {
  return [
    `${name}=${cookiePrefix(session.backend)}${session.key}`,
    ...(maxAgeSeconds === undefined ? [] : [`Max-Age=${maxAgeSeconds}`]),
    ...(domain === undefined ? [] : [`Domain=${domain}`]),
    `Path=${path}`,
    ...(isSecure || session.isEncrypted ? ['Secure'] : []),
    'HttpOnly',
    ...(sameSite === undefined ? [] : [`SameSite=${sameSite}`]),
  ].join('; ');
}

/** Orders endpoints by rendezvous hashing, so that a key keeps its endpoint when others come and go. */
export function byAffinity(addresses: readonly string[], key: string): readonly string[] {
  const weights = new Map(addresses.map((address) => [address, hash(`${key} ${address}`)]));
  return addresses.toSorted((a, b) => (weights.get(b) ?? 0) - (weights.get(a) ?? 0));
}

/** FNV-1a with a final mixing step. */
function hash(text: string): number {
  let value = 0x811c9dc5;
  for (let i = 0; i < text.length; i++) value = Math.imul(value ^ text.charCodeAt(i), 0x01000193);
  value = Math.imul(value ^ (value >>> 15), 0x2c1b3c6d);
  return (value ^ (value >>> 13)) >>> 0;
}
