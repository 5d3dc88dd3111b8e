/** The ranges from which Services get their cluster IPs and node ports. */
import {
  cidrContains,
  dualStackProblem,
  formatIp,
  maskedCidr,
  parseCidrs,
  splitDualStack,
  usableRange,
  type Cidr,
  type IpAddress,
} from '@naru/api';
import { UsageError } from '@naru/component';
import type { NumberRange } from './number-allocator.ts';

const RANGE_ADDRESSES_MIN = 2;

/** Parses `--service-cluster-ip-range`: one CIDR for each IP family, the primary one first. @throws UsageError */
export function parseClusterIpRanges(text: string): readonly [Cidr, ...Cidr[]] {
  const flag = 'service-cluster-ip-range';
  const problem = dualStackProblem(splitDualStack(text), 'CIDR');
  const [primary, ...others] = parseCidrs(text).map(maskedCidr);
  if (problem !== undefined || primary === undefined)
    throw new UsageError(`${flag}: ${JSON.stringify(text)} ${problem ?? 'must be a CIDR'}`);
  if ([primary, ...others].some((cidr) => addressesIn(cidr).size < RANGE_ADDRESSES_MIN))
    throw new UsageError(`${flag}: the range ${text} is too small`);
  return [primary, ...others];
}

export function addressesIn(cidr: Cidr): NumberRange {
  const { family, first, last } = usableRange(cidr);
  return { size: last - first + 1n, at: (offset) => formatIp({ family, number: first + offset }) };
}

export function isAllocatable(cidrs: readonly Cidr[], ip: IpAddress): boolean {
  return cidrs.some((cidr) => {
    const { first, last } = usableRange(cidr);
    return cidrContains(cidr, ip) && first <= ip.number && ip.number <= last;
  });
}

export interface PortRange {
  readonly first: number;
  readonly last: number;
}

export const portsIn = ({ first, last }: PortRange): NumberRange => ({
  size: BigInt(last - first + 1),
  at: (offset) => String(first + Number(offset)),
});

export const hasPort = ({ first, last }: PortRange, port: number): boolean => first <= port && port <= last;

/** Parses a flag's port range: `30000-32767` or `30000+2768`. @throws UsageError */
export function parsePortRange(text: string, flag = 'service-node-port-range'): PortRange {
  const match = /^(\d+)([-+])(\d+)$/u.exec(text);
  const first = Number(match?.[1]);
  const last = match?.[2] === '+' ? first + Number(match[3]) - 1 : Number(match?.[3]);
  if (match === null || first < 1 || last > 65_535 || last < first)
    throw new UsageError(`${flag}: ${JSON.stringify(text)} is not a valid port range`);
  return { first, last };
}

/** Parses `--service-node-port-preferred-range`; undefined if it is not set. @throws UsageError */
export function parsePreferredPortRange(text: string | undefined, valid: PortRange): PortRange | undefined {
  if (text === undefined || text === '') return undefined;
  const flag = 'service-node-port-preferred-range';
  const range = parsePortRange(text, flag);
  if (!hasPort(valid, range.first) || !hasPort(valid, range.last))
    throw new UsageError(
      `${flag}: ${JSON.stringify(text)} is not within --service-node-port-range (${valid.first}-${valid.last}); choose ports in that range, or widen it`,
    );
  return range;
}
