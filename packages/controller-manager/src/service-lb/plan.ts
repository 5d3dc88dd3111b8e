/** Allocates the IPs of LoadBalancer Services. */
import {
  cidrContains,
  familyOf,
  formatIp,
  parseIp,
  rangesContain,
  usableRange,
  type Cidr,
  type IpRange,
  type Service,
} from '@naru/api';

interface LoadBalancerPlan {
  /** The Service's new addresses; undefined if its status stays as it is. */
  readonly addresses?: readonly string[];
  /** Why the Service lacks an address, or the one that it requests. */
  readonly problem?: string;
}

/** Where addresses come from. In a family with a `pool`, a Service gets an address of `cidrs` only by requesting it. */
export interface AddressSources {
  readonly cidrs: readonly Cidr[];
  readonly pool: readonly IpRange[];
}

/** Whether this controller handles the Service. Services with a loadBalancerClass belong to another controller. */
export function isOurs({ spec, metadata }: Service): boolean {
  return (
    spec?.type === 'LoadBalancer' && (spec.loadBalancerClass ?? '') === '' && metadata.deletionTimestamp === undefined
  );
}

export function balancerAddresses({ status }: Service): readonly string[] {
  return (status?.loadBalancer?.ingress ?? []).flatMap(({ ip }) => (ip === undefined ? [] : [ip]));
}

function isServed({ cidrs, pool }: AddressSources, address: string): boolean {
  const ip = parseIp(address);
  return rangesContain(pool, address) || (ip !== undefined && cidrs.some((cidr) => cidrContains(cidr, ip)));
}

/** Plans one IP for each of a Service's families. `taken` holds the IPs of all other Services and of the nodes. */
export function planLoadBalancer(
  service: Service,
  taken: ReadonlySet<string>,
  sources: AddressSources,
): LoadBalancerPlan {
  const present = balancerAddresses(service);
  const served = present.filter((address) => isServed(sources, address));
  const { loadBalancerIP = '', loadBalancerClass = '', ipFamilies = ['IPv4'] } = service.spec ?? {};
  if (!isOurs(service)) {
    const isLeft = loadBalancerClass !== '' || service.metadata.deletionTimestamp !== undefined;
    return served.length === 0 || isLeft ? {} : { addresses: [] };
  }
  const ranges = [...sources.pool, ...sources.cidrs];
  const families = ipFamilies.filter((name) => ranges.some(({ family }) => `IPv${family}` === name));
  if (families.length === 0) return { problem: `${flagOf(sources)} has only IPv${ranges[0]?.family} addresses` };
  const ip = parseIp(loadBalancerIP);
  const requested = ip === undefined ? loadBalancerIP : formatIp(ip);
  // A request that fits none of the families fails in the first.
  const requestedIn = families.find((name) => name === familyOf(requested)) ?? families[0];
  const plans = families.map((name) => {
    const isOwn = ({ family }: Cidr | IpRange): boolean => `IPv${family}` === name;
    const own = { cidrs: sources.cidrs.filter(isOwn), pool: sources.pool.filter(isOwn) };
    const current = served.find((each) => familyOf(each) === name);
    return planFamily({ current, requested: name === requestedIn ? requested : '' }, taken, own);
  });
  const addresses = plans.flatMap(({ address }) => address ?? []);
  const problem = plans.find((each) => each.problem !== undefined)?.problem;
  // Another writer's addresses stay until this controller's own change, unless they are the only ones.
  const isCurrent = addresses.join() === (served.length > 0 ? served : present).join();
  return { ...(isCurrent ? {} : { addresses }), ...(problem === undefined ? {} : { problem }) };
}

const flagOf = ({ pool }: AddressSources): string =>
  pool.length > 0 ? '--load-balancer-pool' : '--load-balancer-cidr';

/** The Service keeps its `current` address if there is a problem. */
function planFamily(
  { current, requested }: { readonly current: string | undefined; readonly requested: string },
  taken: ReadonlySet<string>,
  sources: AddressSources,
): { readonly address: string | undefined; readonly problem?: string } {
  const { cidrs, pool } = sources;
  const failure = (problem: string) => ({ address: current, problem });
  if (requested !== '') {
    if (!isServed(sources, requested)) return failure(`${requested} is outside ${flagOf(sources)}`);
    return requested !== current && taken.has(requested)
      ? failure(`${requested} is already allocated`)
      : { address: requested };
  }
  if (current !== undefined && (pool.length === 0 || (rangesContain(pool, current) && !taken.has(current))))
    return { address: current };
  const address = firstFree(taken, pool.length > 0 ? pool : cidrs.map(usableRange));
  return address === undefined ? failure(`all addresses in ${flagOf(sources)} are allocated`) : { address };
}

function firstFree(taken: ReadonlySet<string>, ranges: readonly IpRange[]): string | undefined {
  for (const { family, first, last } of ranges)
    for (let number = first; number <= last; number++) {
      const address = formatIp({ family, number });
      if (!taken.has(address)) return address;
    }
  return undefined;
}
