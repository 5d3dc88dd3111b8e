import { cidrSize, formatCidr, formatIp, maskedCidr, parseCidr, parseIp, type Cidr } from '@naru/api';
import { UsageError } from '@naru/component';

/** The addresses of a CIDR that Services can use: all except the network and broadcast addresses. */
export interface IpRange {
  readonly cidr: string;
  /** The network address as a number. */
  readonly base: number;
  /** Offsets 1 to `size` are usable. */
  readonly size: number;
}

const RANGE_ADDRESSES_MIN = 2;

/** Parses an IPv4 CIDR. @throws UsageError that names the flag. */
export function parseIpRange(text: string, flag: string): IpRange {
  const cidr = parseCidr(text);
  if (cidr?.family !== 4) throw new UsageError(`${flag}: invalid CIDR address: ${text}`);
  const range = ipRangeOf(cidr);
  if (range.size < RANGE_ADDRESSES_MIN) throw new UsageError(`${flag}: the range ${text} is too small`);
  return range;
}

export function ipRangeOf(cidr: Cidr): IpRange {
  const masked = maskedCidr(cidr);
  return { cidr: formatCidr(masked), base: Number(masked.number), size: Number(cidrSize(cidr)) - 2 };
}

/** Converts an IPv4 address to a number. Returns undefined for any other text. */
export function ipToNumber(text: string): number | undefined {
  const ip = parseIp(text);
  return ip?.family === 4 ? Number(ip.number) : undefined;
}

export const numberToIp = (number: number): string => formatIp({ family: 4, number: BigInt(number) });

/** The address of the `kubernetes` Service. */
export function firstAddress({ base }: IpRange): string {
  return numberToIp(base + 1);
}
