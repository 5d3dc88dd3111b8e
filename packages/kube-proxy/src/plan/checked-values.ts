/**
 * Addresses, CIDRs, ports and protocols that are safe to put into kernel rules and socket calls. Stored objects
 * can hold any text or number in these fields. Each function returns undefined for an invalid value.
 */
import { cidrCovers, formatCidr, formatIp, maskedCidr, parseCidr, parseIp, type Cidr, type IpAddress } from '@naru/api';

declare const checked: unique symbol;

/** An IP address in canonical form. */
export type Address = string & { readonly [checked]: 'Address' };
/** A CIDR in canonical form, without host bits. */
export type AddressRange = string & { readonly [checked]: 'AddressRange' };
/** An integer from 1 to 65535. */
export type Port = number & { readonly [checked]: 'Port' };

const protocols = ['TCP', 'UDP', 'SCTP'] as const;
export type Protocol = (typeof protocols)[number];

const MAPPED_PREFIX_LENGTH = 96;

/** As upstream, reads `010` as decimal 10. nft and iptables would read it as octal. */
const withoutLeadingZeros = (text: string): string => text.replaceAll(/(?:(?<=^|[./])|(?<=:)(?=\d+\.))0+(?=\d)/gu, '');

const isMapped = ({ family, number }: IpAddress): boolean => family === 6 && number >> 32n === 0xffffn;
const unmapped = (ip: IpAddress): IpAddress => (isMapped(ip) ? { family: 4, number: ip.number & 0xffff_ffffn } : ip);

/** An IPv4-mapped IPv6 address becomes IPv4, as upstream. */
export function checkedAddress(text: string): Address | undefined {
  const ip = parseIp(text) ?? parseIp(withoutLeadingZeros(text));
  return ip === undefined ? undefined : (formatIp(unmapped(ip)) as Address);
}

/** Like `checkedAddress`, but also rejects unspecified, multicast, broadcast and IPv6 link-local addresses. */
export function checkedUnicastAddress(text: string): Address | undefined {
  const address = checkedAddress(text);
  const special = /^(?:0\.|2(?:2[4-9]|3\d)\.|255\.255\.255\.255$|::$|ff[\da-f]{2}:|fe[89ab][\da-f]:)/u;
  return address === undefined || special.test(address) ? undefined : address;
}

/** Accepts surrounding whitespace and host bits, as the API does. */
export function checkedRange(text: string): AddressRange | undefined {
  const parsed = parseCidr(text.trim()) ?? parseCidr(withoutLeadingZeros(text.trim()));
  if (parsed === undefined) return undefined;
  const cidr = maskedCidr(parsed);
  const prefixLength = cidr.prefixLength - (isMapped(cidr) ? MAPPED_PREFIX_LENGTH : 0);
  return formatCidr({ ...unmapped(cidr), prefixLength }) as AddressRange;
}

export function checkedPort(number: number | undefined): Port | undefined {
  return number !== undefined && Number.isInteger(number) && number >= 1 && number <= 65_535
    ? (number as Port)
    : undefined;
}

/** An unset protocol is TCP. */
export function checkedProtocol(text: string | undefined): Protocol | undefined {
  return protocols.find((each) => each === (text ?? 'TCP'));
}

/** Drops the ranges that another one covers. */
export function outermost(cidrs: readonly Cidr[]): readonly Cidr[] {
  const kept: Cidr[] = [];
  for (const cidr of cidrs.toSorted((a, b) => Number(a.number - b.number) || a.prefixLength - b.prefixLength)) {
    const last = kept.at(-1);
    if (last === undefined || !cidrCovers(last, cidr)) kept.push(cidr);
  }
  return kept;
}
