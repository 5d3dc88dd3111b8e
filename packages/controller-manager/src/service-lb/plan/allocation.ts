/** Allocates the IPs of LoadBalancer Services. */
import {
  cidrContains,
  familyOf,
  formatIp,
  hasDefaultLoadBalancer,
  parseIp,
  rangesContain,
  usableRange,
  type Cidr,
  type IpRange,
  type Service,
} from '@naru/api';
import { requestOf } from './requests.ts';

export interface LoadBalancerPlan {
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

/** The addresses that other Services and the nodes have. */
export interface AddressUse {
  /** Those that the Service cannot have, each with the end of the message that says so. */
  readonly taken: ReadonlyMap<string, string>;
  /** Those that it may share. */
  readonly shareable: readonly string[];
}

/** Whether this controller handles the Service. */
export const isOurs = (service: Service): boolean =>
  hasDefaultLoadBalancer(service) && service.metadata.deletionTimestamp === undefined;

export function balancerAddresses({ status }: Service): readonly string[] {
  return (status?.loadBalancer?.ingress ?? []).flatMap(({ ip }) => (ip === undefined ? [] : [ip]));
}

export function isServed({ cidrs, pool }: AddressSources, address: string): boolean {
  const ip = parseIp(address);
  return rangesContain(pool, address) || (ip !== undefined && cidrs.some((cidr) => cidrContains(cidr, ip)));
}

/** Plans one IP for each of a Service's families. */
export function planLoadBalancer(service: Service, use: AddressUse, sources: AddressSources): LoadBalancerPlan {
  const present = balancerAddresses(service);
  const served = present.filter((address) => isServed(sources, address));
  const { loadBalancerClass = '', ipFamilies = ['IPv4'] } = service.spec ?? {};
  if (!isOurs(service)) {
    const isLeft = loadBalancerClass !== '' || service.metadata.deletionTimestamp !== undefined;
    return served.length === 0 || isLeft ? {} : { addresses: [] };
  }
  const ranges = [...sources.pool, ...sources.cidrs];
  const families = ipFamilies.filter((name) => ranges.some(({ family }) => `IPv${family}` === name));
  if (families.length === 0) return { problem: `${flagOf(sources)} has only IPv${ranges[0]?.family} addresses` };
  const request = requestOf(service);
  if (request.problem !== undefined)
    return { problem: request.problem, ...(served.length < present.length && { addresses: served }) };
  const plans = families.map((name) => {
    const isOwn = ({ family }: Cidr | IpRange): boolean => `IPv${family}` === name;
    const own = { cidrs: sources.cidrs.filter(isOwn), pool: sources.pool.filter(isOwn) };
    const current = served.find((each) => familyOf(each) === name);
    return planFamily({ current, requested: request.addresses.find((each) => familyOf(each) === name) }, use, own);
  });
  const addresses = plans.flatMap(({ address }) => address ?? []);
  const unserved = request.addresses.find((each) => !families.includes(familyOf(each)));
  const problem =
    plans.find((each) => each.problem !== undefined)?.problem ??
    (unserved && `${unserved} is outside ${flagOf(sources)}`);
  // Another writer's addresses stay until this controller's own change, unless they are the only ones.
  const isCurrent = addresses.join() === (served.length > 0 ? served : present).join();
  return { ...(isCurrent ? {} : { addresses }), ...(problem === undefined ? {} : { problem }) };
}

const flagOf = ({ pool }: AddressSources): string =>
  pool.length > 0 ? '--load-balancer-pool' : '--load-balancer-cidr';

/** The Service keeps its `current` address if there is a problem, unless that address is taken. */
function planFamily(
  { current, requested }: { readonly current: string | undefined; readonly requested: string | undefined },
  { taken, shareable }: AddressUse,
  sources: AddressSources,
): { readonly address: string | undefined; readonly problem?: string } {
  const { cidrs, pool } = sources;
  const kept = current === undefined || taken.has(current) ? undefined : current;
  const failure = (problem: string) => ({ address: kept, problem });
  if (requested !== undefined) {
    if (!isServed(sources, requested)) return failure(`${requested} is outside ${flagOf(sources)}`);
    const reason = taken.get(requested);
    return reason === undefined ? { address: requested } : failure(`${requested} is already allocated${reason}`);
  }
  if (kept !== undefined && (pool.length === 0 || rangesContain(pool, kept))) return { address: kept };
  const ranges = pool.length > 0 ? pool : cidrs.map(usableRange);
  const address = shareable.find((each) => rangesContain(ranges, each)) ?? firstFree(taken, ranges);
  return address === undefined ? failure(`all addresses in ${flagOf(sources)} are allocated`) : { address };
}

function firstFree(taken: AddressUse['taken'], ranges: readonly IpRange[]): string | undefined {
  for (const { family, first, last } of ranges)
    for (let number = first; number <= last; number++) {
      const address = formatIp({ family, number });
      if (!taken.has(address)) return address;
    }
  return undefined;
}
