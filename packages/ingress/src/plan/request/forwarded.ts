/** Reads what a trusted proxy says about its client. */
import { formatIp, parseIp, type Cidr } from '@naru/api';
import { normalizeHost } from '../model/normal-url.ts';
import { isInRanges } from '../model/protection.ts';
import type { RequestAttributes, Route, Scheme } from '../model/route.ts';

export interface Forwarded {
  /** The client's IP address. */
  readonly client: string;
  /** The scheme that the client has used; undefined if the proxy does not say. */
  readonly scheme: Scheme | undefined;
}

/** Traefik reports a WebSocket as `ws` or `wss`. */
const forwardedSchemes: ReadonlyMap<string, Scheme> = new Map([
  ['http', 'http'],
  ['ws', 'http'],
  ['https', 'https'],
  ['wss', 'https'],
]);

const membersOf = (value: string | readonly string[] = []): string[] =>
  String(value)
    .split(',')
    .map((each) => each.trim())
    .filter((each) => each !== '');

/** The canonical form of an address that may have a port, and may be IPv4-mapped. */
function addressOf(member: string): string | undefined {
  const [, bracketed, withPort] = /^(?:\[([^\]]+)\](?::\d+)?|([\d.]+):\d+)$/u.exec(member) ?? [];
  const ip = parseIp(bracketed ?? withPort ?? member);
  if (ip === undefined) return undefined;
  return formatIp(ip.number >> 32n === 0xff_ffn ? { family: 4, number: BigInt.asUintN(32, ip.number) } : ip);
}

/**
 * As with nginx's `real_ip_recursive`, the client is the last address in X-Forwarded-For that is not trusted: each proxy appends its
 * own peer, and anything before that is the client's text. The search ends at the first address, or after an invalid one.
 * @param peer the address of a trusted proxy
 */
export function readForwarded(
  peer: string,
  headers: RequestAttributes['headers'],
  trusted: readonly Cidr[],
): Forwarded {
  let client = peer;
  for (const member of membersOf(headers['x-forwarded-for']).toReversed()) {
    const address = addressOf(member);
    if (address === undefined) break;
    client = address;
    if (!isInRanges(trusted, address)) break;
  }
  return { client, scheme: forwardedSchemes.get(membersOf(headers['x-forwarded-proto']).at(-1)?.toLowerCase() ?? '') };
}

/** Whether a route of an HTTP listener would send a client that has used HTTPS to the URL that it has requested. */
export function redirectsInLoop(
  { filters }: Route,
  { host, isEncrypted, forwardedScheme }: RequestAttributes,
): boolean {
  if (isEncrypted || forwardedScheme !== 'https' || filters?.redirect === undefined) return false;
  const { scheme, hostname = host, path, port = 443 } = filters.redirect;
  return scheme === 'https' && port === 443 && normalizeHost(hostname) === normalizeHost(host) && path === undefined;
}
