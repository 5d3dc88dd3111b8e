/** Allocates the IPs of LoadBalancer Services from a single pool. */
import { cidrContains, cidrSize, formatIp, maskedCidr, parseIp, type Cidr, type Service } from '@naru/api';

type LoadBalancerPlan =
  | { readonly kind: 'none' }
  | { readonly kind: 'set'; readonly address: string }
  /** Release a pool address that the Service does not need anymore. */
  | { readonly kind: 'clear' }
  | { readonly kind: 'unavailable'; readonly message: string };

/** Whether this controller handles the Service. Services with a loadBalancerClass belong to another controller. */
export function isOurs({ spec, metadata }: Service): boolean {
  return (
    spec?.type === 'LoadBalancer' && (spec.loadBalancerClass ?? '') === '' && metadata.deletionTimestamp === undefined
  );
}

export function balancerAddresses({ status }: Service): readonly string[] {
  return (status?.loadBalancer?.ingress ?? []).flatMap(({ ip }) => (ip === undefined ? [] : [ip]));
}

/** Plans a Service's load balancer IP. `taken` holds the IPs of all other Services. */
export function planLoadBalancer(service: Service, taken: ReadonlySet<string>, pool: Cidr): LoadBalancerPlan {
  const inPool = (address: string): boolean => {
    const ip = parseIp(address);
    return ip !== undefined && cidrContains(pool, ip);
  };
  const [present] = balancerAddresses(service).filter(inPool);
  if (!isOurs(service)) {
    const hasOther = (service.spec?.loadBalancerClass ?? '') !== '';
    return {
      kind: present === undefined || hasOther || service.metadata.deletionTimestamp !== undefined ? 'none' : 'clear',
    };
  }
  const { loadBalancerIP = '', ipFamilies = ['IPv4'] } = service.spec ?? {};
  const family = pool.family === 4 ? 'IPv4' : 'IPv6';
  if (!ipFamilies.includes(family))
    return { kind: 'unavailable', message: `--load-balancer-cidr has only ${family} addresses` };
  if (loadBalancerIP !== '' && loadBalancerIP !== present) {
    if (!inPool(loadBalancerIP))
      return { kind: 'unavailable', message: `${loadBalancerIP} is outside --load-balancer-cidr` };
    if (taken.has(loadBalancerIP)) return { kind: 'unavailable', message: `${loadBalancerIP} is already allocated` };
    return { kind: 'set', address: loadBalancerIP };
  }
  if (present !== undefined) return { kind: 'none' };
  const address = firstFree(taken, pool);
  return address === undefined
    ? { kind: 'unavailable', message: 'all addresses in --load-balancer-cidr are allocated' }
    : { kind: 'set', address };
}

/** The lowest free IP in the pool. Skips the network and broadcast addresses, which some networks reserve. */
function firstFree(taken: ReadonlySet<string>, pool: Cidr): string | undefined {
  const { family, number } = maskedCidr(pool);
  for (let i = 1n; i < cidrSize(pool) - 1n; i++) {
    const address = formatIp({ family, number: number + i });
    if (!taken.has(address)) return address;
  }
  return undefined;
}
