/** What a Service asks of its load balancer, through its spec and MetalLB's annotations. */
import { familyOf, formatIp, keyOf, parseIp, type Service } from '@naru/api';

/** The prefix metallb.universe.tf is the older one. */
function metalLbAnnotation({ metadata }: Service, name: string): string {
  const { annotations = {} } = metadata;
  return annotations[`metallb.io/${name}`] ?? annotations[`metallb.universe.tf/${name}`] ?? '';
}

export const sharingKeyOf = (service: Service): string => metalLbAnnotation(service, 'allow-shared-ip');

/** The addresses that a Service requests, at most one per IP family. Empty if the request has a problem. */
export function requestOf(service: Service): { readonly addresses: readonly string[]; readonly problem?: string } {
  const { loadBalancerIP = '', ipFamilies = ['IPv4'] } = service.spec ?? {};
  const annotation = metalLbAnnotation(service, 'loadBalancerIPs');
  const failure = (problem: string) => ({ addresses: [], problem });
  if (annotation === '' && loadBalancerIP === '') return { addresses: [] };
  if (annotation !== '' && loadBalancerIP !== '')
    return failure('spec.loadBalancerIP and the annotation loadBalancerIPs are both set; remove one');
  const addresses: string[] = [];
  for (const text of annotation === '' ? [loadBalancerIP] : annotation.split(',')) {
    const ip = parseIp(text.trim());
    if (ip === undefined) return failure(`the requested address "${text}" is not an IP address`);
    const address = formatIp(ip);
    const family = familyOf(address);
    if (!ipFamilies.includes(family)) return failure(`${address} is requested, but spec.ipFamilies lacks ${family}`);
    if (addresses.some((each) => familyOf(each) === family)) return failure(`two ${family} addresses are requested`);
    addresses.push(address);
  }
  return { addresses };
}

const rankOf = (service: Service): string => `${service.metadata.creationTimestamp} ${keyOf(service)}`;

/** The order in which Services win a conflict, which is also kube-proxy's. */
export const isOlder = (service: Service, other: Service): boolean => rankOf(service) < rankOf(other);
