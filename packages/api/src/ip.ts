/** IP addresses and CIDRs of both families: parsing, formatting and arithmetic. */

type IpFamily = 4 | 6;

export interface IpAddress {
  readonly family: IpFamily;
  readonly number: bigint;
}

/** A CIDR whose address keeps its host bits as written, so `10.1.2.3/8` is valid. */
export interface Cidr extends IpAddress {
  readonly prefixLength: number;
}

/** Consecutive addresses of one family, including both ends. */
export interface IpRange {
  readonly family: IpFamily;
  readonly first: bigint;
  readonly last: bigint;
}

/** The families as the API names them. */
export const ipFamilyNames = ['IPv4', 'IPv6'] as const;
export type IpFamilyName = (typeof ipFamilyNames)[number];

export const ipBits = { 4: 32, 6: 128 } as const satisfies Record<IpFamily, number>;
const GROUPS = 8;

/** Parses an IP address, or returns undefined. Rejects leading zeros in IPv4 octets, and IPv6 zones. */
export function parseIp(text: string): IpAddress | undefined {
  const number = text.includes(':') ? ipv6Number(text) : ipv4Number(text);
  return number === undefined ? undefined : { family: text.includes(':') ? 6 : 4, number };
}

function ipv4Number(text: string): bigint | undefined {
  const parts = text.split('.');
  if (parts.length !== 4 || !parts.every((part) => /^(?:0|[1-9]\d{0,2})$/u.test(part) && Number(part) <= 255))
    return undefined;
  return BigInt(parts.reduce((sum, part) => sum * 256 + Number(part), 0));
}

function ipv6Number(text: string): bigint | undefined {
  const tail = text.slice(text.lastIndexOf(':') + 1);
  const embedded = tail.includes('.') ? ipv4Number(tail) : undefined;
  if (tail.includes('.') && embedded === undefined) return undefined;
  const hex =
    embedded === undefined
      ? text
      : `${text.slice(0, -tail.length)}${(embedded >> 16n).toString(16)}:${(embedded & 0xffffn).toString(16)}`;
  const halves = hex.split('::').map((half) => (half === '' ? [] : half.split(':')));
  const [head = [], rest = []] = halves;
  const zeros = GROUPS - head.length - rest.length;
  if (halves.length > 2 || (halves.length === 2 ? zeros < 1 : zeros !== 0)) return undefined;
  const groups = [...head, ...Array.from({ length: zeros }, () => '0'), ...rest];
  if (!groups.every((group) => /^[0-9a-f]{1,4}$/iu.test(group))) return undefined;
  return groups.reduce((sum, group) => sum * 0x10000n + BigInt(`0x${group}`), 0n);
}

/** Whether an IP address is `::1` or in 127.0.0.0/8. */
export const isLoopback = (address: string): boolean =>
  address.includes(':') ? parseIp(address)?.number === 1n : address.startsWith('127.');

/** Formats an address in canonical form (RFC 5952). */
export function formatIp({ family, number }: IpAddress): string {
  if (family === 4) return [24n, 16n, 8n, 0n].map((shift) => (number >> shift) & 0xffn).join('.');
  if (number >> 32n === 0xffffn) return `::ffff:${formatIp({ family: 4, number: number & 0xffff_ffffn })}`;
  const groups = Array.from({ length: GROUPS }, (_, i) => ((number >> BigInt(112 - 16 * i)) & 0xffffn).toString(16));
  const text = groups.join(':');
  // Compress the longest run of two or more zero groups, the first one on a tie.
  const [longest = ''] = (text.match(/\b0(?::0)+\b/gu) ?? []).toSorted((a, b) => b.length - a.length);
  if (longest === '') return text;
  const at = `:${text}:`.indexOf(`:${longest}:`);
  return `${text.slice(0, at).replace(/:$/u, '')}::${text.slice(at + longest.length).replace(/^:/u, '')}`;
}

/** Parses a CIDR, or returns undefined if it is invalid. */
export function parseCidr(text: string): Cidr | undefined {
  const slash = text.indexOf('/');
  const [address, bits] = [parseIp(text.slice(0, Math.max(slash, 0))), text.slice(slash + 1)];
  if (address === undefined || !/^(?:0|[1-9]\d{0,2})$/u.test(bits)) return undefined;
  const prefixLength = Number(bits);
  return prefixLength > ipBits[address.family] ? undefined : { ...address, prefixLength };
}

export const formatCidr = (cidr: Cidr): string => `${formatIp(cidr)}/${cidr.prefixLength}`;

const hostBits = ({ family, prefixLength }: Cidr): bigint => BigInt(ipBits[family] - prefixLength);

/** Returns the CIDR with its host bits cleared. */
export function maskedCidr(cidr: Cidr): Cidr {
  return { ...cidr, number: (cidr.number >> hostBits(cidr)) << hostBits(cidr) };
}

/** The number of addresses in the CIDR. */
export const cidrSize = (cidr: Cidr): bigint => 1n << hostBits(cidr);

export function cidrContains(cidr: Cidr, { family, number }: IpAddress): boolean {
  return family === cidr.family && number >> hostBits(cidr) === cidr.number >> hostBits(cidr);
}

/** Whether all of `inner` is in `outer`; a range contains itself. */
export function cidrCovers(outer: Cidr, inner: Cidr): boolean {
  return inner.prefixLength >= outer.prefixLength && cidrContains(outer, inner);
}

export const cidrsOverlap = (a: Cidr, b: Cidr): boolean => cidrContains(a, b) || cidrContains(b, a);

/** The address at `offset` from the network address, as text. */
export const addressAt = (cidr: Cidr, offset: bigint | number): string =>
  formatIp({ family: cidr.family, number: maskedCidr(cidr).number + BigInt(offset) });

/** The subnet with this index, among those of one prefix length. */
export function subnetAt(cidr: Cidr, prefixLength: number, index: number): Cidr {
  const size = cidrSize({ ...cidr, prefixLength });
  return { family: cidr.family, number: maskedCidr(cidr).number + BigInt(index) * size, prefixLength };
}

/** All addresses except the network address and, in IPv4, the broadcast address. If there are none, `last` is below `first`. */
export function usableRange(cidr: Cidr): IpRange {
  const { family, number } = maskedCidr(cidr);
  return { family, first: number + 1n, last: number + cidrSize(cidr) - (family === 4 ? 2n : 1n) };
}

/** The family of a valid address or CIDR. */
export const familyOf = (text: string): IpFamilyName => (text.includes(':') ? 'IPv6' : 'IPv4');

/** The first of these addresses or CIDRs that is of the family. */
export const findOfFamily = <T extends string>(texts: readonly T[], family: IpFamilyName): T | undefined =>
  texts.find((each) => familyOf(each) === family);

/** The CIDR that contains only this address. */
export const hostCidrOf = (address: string): string => `${address}/${familyOf(address) === 'IPv4' ? 32 : 128}`;

/** The CIDR that contains every address of a family. */
export const allAddresses = { IPv4: '0.0.0.0/0', IPv6: '::/0' } as const satisfies Record<IpFamilyName, string>;

/** Splits a dual-stack list, which has one address or CIDR for each family, separated by a comma. The primary family comes first. */
export const splitDualStack = (text = ''): string[] => (text === '' ? [] : text.split(',').map((each) => each.trim()));

/** The error in the elements of a dual-stack list; undefined if they are valid. */
export function dualStackProblem(texts: readonly string[], kind: 'IP address' | 'CIDR'): string | undefined {
  if (texts.some((each) => (kind === 'CIDR' ? parseCidr(each) : parseIp(each)) === undefined))
    return kind === 'CIDR' ? 'must be a CIDR' : 'must be an IP address';
  return new Set(texts.map(familyOf)).size < texts.length ? `must have at most one ${kind} per IP family` : undefined;
}

/** The valid CIDRs of a dual-stack list. */
export const parseCidrs = (text: string): Cidr[] => splitDualStack(text).flatMap((each) => parseCidr(each) ?? []);
