/** Allocates the IPs of LoadBalancer Services. */
import {
  cidrContains,
  cidrSize,
  formatIp,
  maskedCidr,
  parseIp,
  rangesContain,
  type Cidr,
  type IpRange,
  type Service,
} from '@naru/api';

type LoadBalancerPlan =
  | { readonly kind: 'none' }
  | { readonly kind: 'set'; readonly address: string }
  /** Release a pool address that the Service does not need anymore. */
  | { readonly kind: 'clear' }
  /** `isStale`: the Service has an address that this controller does not serve, such as one of an earlier pool. */
  | { readonly kind: 'unavailable'; readonly message: string; readonly isStale?: boolean };

/** Whether this controller handles the Service. Services with a loadBalancerClass belong to another controller. */
export function isOurs({ spec, metadata }: Service): boolean {
  return (
    spec?.type === 'LoadBalancer' && (spec.loadBalancerClass ?? '') === '' && metadata.deletionTimestamp === undefined
  );
}

export function balancerAddresses({ status }: Service): readonly string[] {
  return (status?.loadBalancer?.ingress ?? []).flatMap(({ ip }) => (ip === undefined ? [] : [ip]));
}

/**
 * Plans a Service's load balancer IP. `taken` holds the IPs of all other Services and of the nodes. If there is a `pool`, a Service
 * gets an address of `cidr` only by requesting it.
 */
export function planLoadBalancer(
  service: Service,
  taken: ReadonlySet<string>,
  cidr: Cidr | undefined,
  pool: readonly IpRange[] = [],
): LoadBalancerPlan {
  const isServed = (address: string): boolean => {
    const ip = parseIp(address);
    return rangesContain(pool, address) || (ip !== undefined && cidr !== undefined && cidrContains(cidr, ip));
  };
  const [present] = balancerAddresses(service).filter(isServed);
  if (!isOurs(service)) {
    const hasOther = (service.spec?.loadBalancerClass ?? '') !== '';
    return {
      kind: present === undefined || hasOther || service.metadata.deletionTimestamp !== undefined ? 'none' : 'clear',
    };
  }
  const { loadBalancerIP = '', ipFamilies = ['IPv4'] } = service.spec ?? {};
  const hasPool = pool.length > 0;
  const flag = hasPool ? '--load-balancer-pool' : '--load-balancer-cidr';
  const family = hasPool || cidr?.family === 4 ? 'IPv4' : 'IPv6';
  if (!ipFamilies.includes(family)) return { kind: 'unavailable', message: `${flag} has only ${family} addresses` };
  const isStale = present === undefined && balancerAddresses(service).length > 0;
  if (loadBalancerIP !== '') {
    if (loadBalancerIP === present) return { kind: 'none' };
    if (!isServed(loadBalancerIP))
      return { kind: 'unavailable', message: `${loadBalancerIP} is outside ${flag}`, isStale };
    if (taken.has(loadBalancerIP))
      return { kind: 'unavailable', message: `${loadBalancerIP} is already allocated`, isStale };
    return { kind: 'set', address: loadBalancerIP };
  }
  if (present !== undefined && (!hasPool || (rangesContain(pool, present) && !taken.has(present))))
    return { kind: 'none' };
  const address = firstFree(taken, hasPool || cidr === undefined ? pool : [hostsOf(cidr)]);
  return address === undefined
    ? { kind: 'unavailable', message: `all addresses in ${flag} are allocated`, isStale }
    : { kind: 'set', address };
}

/** A CIDR without its network and broadcast addresses, which some networks reserve. */
function hostsOf(cidr: Cidr): IpRange {
  const { family, number } = maskedCidr(cidr);
  return { family, first: number + 1n, last: number + cidrSize(cidr) - 2n };
}

function firstFree(taken: ReadonlySet<string>, ranges: readonly IpRange[]): string | undefined {
  for (const { family, first, last } of ranges)
    for (let number = first; number <= last; number++) {
      const address = formatIp({ family, number });
      if (!taken.has(address)) return address;
    }
  return undefined;
}
