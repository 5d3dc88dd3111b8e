/** MetalLB's rules for Services that share an address. */
import { balancedPortsOf, equalJson, hasDefaultLoadBalancer, keyOf, type Service } from '@naru/api';
import { balancerAddresses, type AddressUse } from './allocation.ts';
import { isOlder, sharingKeyOf } from './requests.ts';

/** Why `service` cannot have an address of `holder`, as the end of a message; undefined if it can. */
function obstacleOf(service: Service, holder: Service): string | undefined {
  const key = sharingKeyOf(service);
  if (key === '') return '';
  const because = (reason: string): string => ` to Service ${keyOf(holder)}, which ${reason}`;
  if (key !== sharingKeyOf(holder) || !hasDefaultLoadBalancer(holder)) return because('lacks the same allow-shared-ip');
  const port = balancedPortsOf(service).find((each) => balancedPortsOf(holder).includes(each));
  if (port !== undefined) return because(`also has port ${port}`);
  // One node announces the address, and with the policy Local it needs endpoints of both Services.
  const backendsOf = ({ spec }: Service): unknown => spec?.externalTrafficPolicy === 'Local' && (spec.selector ?? {});
  return equalJson(backendsOf(service), backendsOf(holder))
    ? undefined
    : because('has another externalTrafficPolicy, or Local with another selector');
}

/** How the addresses of the `others` and of the nodes limit a Service. Of two that can no longer share one, the older keeps it. */
export function addressUseOf(service: Service, others: readonly Service[], ofNodes: readonly string[]): AddressUse {
  const own = balancerAddresses(service);
  const taken = new Map(ofNodes.map((address) => [address, '']));
  const shareable = new Set<string>();
  for (const holder of others) {
    const obstacle = obstacleOf(service, holder);
    for (const address of balancerAddresses(holder))
      if (obstacle === undefined) shareable.add(address);
      else if (!own.includes(address) || isOlder(holder, service)) taken.set(address, obstacle);
  }
  return { taken, shareable: [...shareable].filter((each) => !taken.has(each)) };
}
