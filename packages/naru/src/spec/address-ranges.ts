/** The rules for the address ranges of nodes that run images, and the choice of free ones. Pure. */
import {
  cidrsOverlap,
  dualStackProblem,
  formatCidr,
  maskedCidr,
  parseCidrs,
  splitDualStack,
  subnetAt,
  type Cidr,
} from '@naru/api';
import { addressBlockOf, sharedNetwork, type NetworkOptions } from './container-network.ts';
import type { AddressRanges, ClusterOptions } from './options.ts';

/** A node gets a /24 or a /64 of the pod range. */
const NODE_PREFIX_LENGTHS = { 4: 24, 6: 64 } as const;

/**
 * `lengths` are the shortest and the longest prefix of each family. The pod range has at most 2^16 nodes. A Service range has at most
 * 2^20 addresses, and kube-dns is its tenth. The host has the 254th address of the node range.
 */
const kinds = [
  { option: 'podCidr', flag: 'cluster-cidr', name: 'pod', lengths: { 4: [8, 24], 6: [48, 64] } },
  { option: 'serviceCidr', flag: 'service-cidr', name: 'Service', lengths: { 4: [12, 28], 6: [108, 124] } },
  {
    option: 'loadBalancerCidr',
    flag: 'load-balancer-cidr',
    name: 'load balancer',
    lengths: { 4: [12, 28], 6: [108, 124] },
  },
  { option: 'nodeCidr', flag: 'node-cidr', name: 'node', lengths: { 4: [16, 24], 6: [64, 120] } },
] as const;

export type AddressRange = (typeof kinds)[number] & { readonly cidr: Cidr };

export const listRanges = (ranges: AddressRanges): readonly AddressRange[] =>
  kinds.flatMap((kind) => parseCidrs(ranges[kind.option] ?? '').map((cidr) => ({ ...kind, cidr: maskedCidr(cidr) })));

/** All ranges of a cluster, including the default ones. */
export const rangesOf = (options: Omit<NetworkOptions, 'nodes'>): AddressRanges => onlyRanges(sharedNetwork(options));

export const onlyRanges = (options: AddressRanges): AddressRanges =>
  Object.fromEntries(kinds.map(({ option }) => [option, options[option]]));

export const describeRange = ({ name, cidr }: AddressRange): string => `the ${name} range ${formatCidr(cidr)}`;

const hasRange = (ranges: AddressRanges, range: AddressRange): boolean =>
  listRanges(ranges).some((each) => describeRange(each) === describeRange(range));

/** The first range of `before` that `now` lacks. */
export const findLostRange = (before: AddressRanges, now: AddressRanges): AddressRange | undefined =>
  listRanges(before).find((each) => !hasRange(now, each));

/** The unspecified, loopback, link-local, multicast and reserved addresses. */
const SPECIAL_RANGES = '0.0.0.0/8,127.0.0.0/8,169.254.0.0/16,224.0.0.0/3,::/8,fe80::/10,ff00::/8';

/** The addresses of slirp4netns, which connects a cluster without root. Connections to `host` reach the host's 127.0.0.1. */
export const slirp = { cidr: '10.0.2.0/24', host: '10.0.2.2', dns: '10.0.2.3' } as const;

function problemOf(range: AddressRange, nodes: number, all: AddressRanges, reserved: string): string | undefined {
  const { cidr, option, lengths } = range;
  const { family, prefixLength } = cidr;
  if (!hasRange(all, range)) return `an IPv${family} range requires --ip-family ipv${family} or dual`;
  const [min, max] = lengths[family];
  if (prefixLength < min || prefixLength > max) return `the prefix length must be from ${min} to ${max}`;
  const special = parseCidrs(reserved).find((each) => cidrsOverlap(each, cidr));
  if (special !== undefined) return `overlaps the reserved range ${formatCidr(special)}`;
  if (option === 'podCidr' && nodes > 2 ** (NODE_PREFIX_LENGTHS[family] - prefixLength))
    return `too small for ${nodes} nodes, each of which needs a /${NODE_PREFIX_LENGTHS[family]}`;
  const other = listRanges(all).find((each) => each.option !== option && cidrsOverlap(each.cidr, cidr));
  return other && `overlaps ${describeRange(other)} (--${other.flag})`;
}

export const givenRangeFlags = (options: AddressRanges): readonly string[] =>
  kinds.filter(({ option }) => options[option] !== undefined).map(({ flag }) => flag);

/** A message for each range option that is invalid. @param all the ranges that result, including the default ones */
export function rangeProblems(options: ClusterOptions, all: AddressRanges, reserved = ''): readonly string[] {
  return kinds.flatMap(({ option, flag }) => {
    const text = options[option];
    if (text === undefined) return [];
    const given = listRanges({ [option]: text });
    const problem =
      dualStackProblem(splitDualStack(text), 'CIDR') ??
      given.map((each) => problemOf(each, options.nodes, all, `${SPECIAL_RANGES},${reserved}`)).find(Boolean) ??
      (given[1]?.cidr.family === 4 ? 'the IPv4 range must come first' : undefined);
    return problem === undefined ? [] : `--${flag} ${text}: ${problem}`;
  });
}

/**
 * Address space that no port base has by default, in order of preference. Some VPNs filter 100.64.0.0/10 without routing all of it.
 * A slot has room for any default range.
 */
const spare = {
  4: { slotLength: 16, pools: ['10.168.0.0/13,172.24.0.0/14,172.28.0.0/15', '100.80.0.0/12'] },
  6: { slotLength: 56, pools: ['fd6e:6172:7500::/48'] },
} as const;

function findFree({ family, prefixLength }: Cidr, taken: readonly Cidr[], portBase: number): Cidr | undefined {
  const { slotLength, pools } = spare[family];
  const slotsOf = (pool: Cidr): Cidr[] =>
    Array.from({ length: 2 ** (slotLength - pool.prefixLength) }, (_, i) => subnetAt(pool, slotLength, i));
  for (const pool of pools) {
    const free = parseCidrs(pool)
      .flatMap(slotsOf)
      .filter((slot) => !taken.some((each) => cidrsOverlap(each, slot)));
    // A stopped cluster has no routes, so the next port base starts further on. Three ranges are in 10.0.0.0/8, and move together.
    const slot = free[(3 * addressBlockOf(portBase)) % free.length];
    if (slot !== undefined) return { ...slot, prefixLength };
  }
  return undefined;
}

/** Replaces each default one of `ranges` that overlaps one of `used` with a free one of the same size, if there is one. */
export function withFreeRanges<T extends Omit<NetworkOptions, 'nodes'>>(
  options: T,
  used: readonly Cidr[],
  ranges = rangesOf(options),
): T {
  let result = options;
  for (const range of listRanges(ranges)) {
    const { cidr, option } = range;
    if (hasRange(options, range) || !used.some((each) => cidrsOverlap(each, cidr))) continue;
    const free = findFree(cidr, [...used, ...listRanges(rangesOf(result)).map((each) => each.cidr)], options.portBase);
    if (free === undefined) continue;
    const list = [...parseCidrs(result[option] ?? ''), free].toSorted((a, b) => a.family - b.family);
    result = { ...result, [option]: list.map(formatCidr).join() };
  }
  return result;
}
