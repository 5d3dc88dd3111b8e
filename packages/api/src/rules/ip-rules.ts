/** Validators for IP address and CIDR fields. */
import { fieldInvalid, type FieldError } from '../field-error.ts';
import { cidrCovers, formatIp, maskedCidr, parseCidr, parseIp, type IpAddress } from '../ip.ts';

const ipMessage = 'must be a valid IP address, (e.g. 10.9.8.7 or 2001:db8::ffff)';
const cidrMessage = 'must be a valid CIDR value, (e.g. 10.9.8.0/24 or 2001:db8::/64)';

const isIpv4Mapped = ({ family, number }: IpAddress): boolean => family === 6 && number >> 32n === 0xffffn;

export function ipAddress(path: string, text: string): FieldError[] {
  const ip = parseIp(text);
  if (ip === undefined) return [fieldInvalid(path, text, ipMessage)];
  return isIpv4Mapped(ip) ? [fieldInvalid(path, text, 'must not be an IPv4-mapped IPv6 address')] : [];
}

/** Newer fields also require the canonical spelling of an IPv6 address. */
export function canonicalIpAddress(path: string, text: string): FieldError[] {
  const ip = parseIp(text);
  if (ip === undefined || isIpv4Mapped(ip) || formatIp(ip) === text) return ipAddress(path, text);
  return [fieldInvalid(path, text, `must be in canonical form (${JSON.stringify(formatIp(ip))})`)];
}

export function cidr(path: string, text: string): FieldError[] {
  const parsed = parseCidr(text);
  if (parsed === undefined) return [fieldInvalid(path, text, cidrMessage)];
  if (isIpv4Mapped(parsed)) return [fieldInvalid(path, text, 'must not have an IPv4-mapped IPv6 address')];
  return maskedCidr(parsed).number === parsed.number
    ? []
    : [fieldInvalid(path, text, 'must not have bits set beyond the prefix length')];
}

const linkLocalMessage = 'may not be in the link-local range (169.254.0.0/16, fe80::/10)';
const multicastMessage = 'may not be in the link-local multicast range (224.0.0.0/24, ff02::/10)';

/**
 * Requires an address that a Service can send traffic to. Loopback addresses pass, because whether they are valid depends on the
 * cluster; `admission/loopback-addresses.ts` checks them.
 */
export function endpointAddress(path: string, text: string): FieldError[] {
  const ip = parseIp(text);
  if (ip === undefined || isIpv4Mapped(ip)) return ipAddress(path, text);
  if (ip.number === 0n) return [fieldInvalid(path, text, `may not be unspecified (${text})`)];
  // The ranges are compared numerically, because a large slice has thousands of addresses.
  const [prefix, isV4] = [ip.family === 4 ? ip.number >> 8n : ip.number >> 112n, ip.family === 4];
  if (isV4 ? prefix >> 8n === 0xa9fen : prefix >> 6n === 0xfe80n >> 6n)
    return [fieldInvalid(path, text, linkLocalMessage)];
  const isMulticast = isV4 ? prefix === 0xe0_0000n : (prefix & 0xff0fn) === 0xff02n;
  return isMulticast ? [fieldInvalid(path, text, multicastMessage)] : [];
}

/** Whether `inner` is a strict subnet of `outer`. Undefined if either is not a valid CIDR. */
export function isStrictSubset(inner: string, outer: string): boolean | undefined {
  const [a, b] = [parseCidr(inner), parseCidr(outer)];
  if (a === undefined || b === undefined) return undefined;
  return a.prefixLength > b.prefixLength && cidrCovers(b, a);
}
