/** The pool of LAN addresses for LoadBalancer Services, which the controller manager allocates and kube-proxy announces. */
import { cidrSize, formatIp, maskedCidr, parseCidr, parseIp, type IpRange } from '../ip.ts';

/** The Lease that publishes the pool, and records which node announces each address. Without a pool, see load-balancer-nodes.ts. */
export const LOAD_BALANCER_LEASE = { namespace: 'kube-system', name: 'naru-load-balancer' } as const;
/** The annotation of that Lease which holds the pool. */
export const LOAD_BALANCER_POOL_ANNOTATION = 'naru.dev/load-balancer-pool';

/** Parses an IPv4 CIDR, `FIRST-LAST` or a single address; undefined if it is invalid. */
export function parsePoolRange(text: string): IpRange | undefined {
  const cidr = parseCidr(text);
  if (cidr?.family === 4) {
    const { number } = maskedCidr(cidr);
    // Host bits are more likely a mistake than a wish for the whole network.
    return number === cidr.number ? { family: 4, first: number, last: number + cidrSize(cidr) - 1n } : undefined;
  }
  const ends = text.split('-').map((each) => parseIp(each));
  const [first, last] = [ends[0], ends.at(-1)];
  if (ends.length > 2 || first?.family !== 4 || last?.family !== 4 || last.number < first.number) return undefined;
  return { family: 4, first: first.number, last: last.number };
}

/** The syntax that `parsePoolRange` accepts, for error messages. */
export const POOL_RANGE_RULE = 'must be an IPv4 CIDR without host bits, an ascending range FIRST-LAST, or one address';

export const formatIpRange = ({ family, first, last }: IpRange): string =>
  `${formatIp({ family, number: first })}-${formatIp({ family, number: last })}`;

export function rangesContain(ranges: readonly IpRange[], address: string): boolean {
  const ip = parseIp(address);
  return ranges.some(({ family, first, last }) => ip?.family === family && first <= ip.number && ip.number <= last);
}
