/** Validators for IP address and CIDR fields. */
import { cidrCovers, fieldInvalid, parseCidr, parseIp, type FieldError } from '@naru/api';

const ipMessage = 'must be a valid IP address, (e.g. 10.9.8.7 or 2001:db8::ffff)';

export function ipAddress(path: string, text: string): FieldError[] {
  return parseIp(text) === undefined ? [fieldInvalid(path, text, ipMessage)] : [];
}

export function cidr(path: string, text: string): FieldError[] {
  return parseCidr(text) === undefined
    ? [fieldInvalid(path, text, 'must be a valid CIDR value, (e.g. 10.9.8.0/24 or 2001:db8::/64)')]
    : [];
}

/** Whether `inner` is a strict subnet of `outer`. Undefined if either is not a valid CIDR. */
export function isStrictSubset(inner: string, outer: string): boolean | undefined {
  const [a, b] = [parseCidr(inner), parseCidr(outer)];
  if (a === undefined || b === undefined) return undefined;
  return a.prefixLength > b.prefixLength && cidrCovers(b, a);
}
