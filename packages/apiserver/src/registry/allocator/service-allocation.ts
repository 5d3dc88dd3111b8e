import { parseCidr, type KubeObject } from '@naru/api';
import type { Clock, Logger } from '@naru/component';
import { AllocationRepair } from './allocation-repair.ts';
import type { AllocationStore } from './allocation-store.ts';
import { firstAddress, ipRangeOf, parseIpRange, type IpRange } from './ip-range.ts';
import { defaultServiceCidr } from './service-cidrs.ts';
import { newIpAllocator, newPortAllocator, parsePortRange, parsePreferredPortRange } from './service-allocators.ts';
import { ServiceHooks } from './service-hooks.ts';

interface ServiceAllocationOptions {
  readonly store: AllocationStore;
  /** `--etcd-prefix`. */
  readonly etcdPrefix: string;
  /** `--service-cluster-ip-range`. */
  readonly clusterIpRange: string;
  /** CIDRs of the ready ServiceCIDR objects, from which addresses are also allocated. */
  readonly serviceCidrs?: () => readonly string[];
  /** `--service-node-port-range`. */
  readonly nodePortRange: string;
  /** `--service-node-port-preferred-range`. */
  readonly preferredNodePortRange?: string | undefined;
  readonly random: () => number;
  readonly uuid: () => string;
  readonly clock: Clock;
  readonly logger: Logger;
}

export interface ServiceAllocation {
  /** Storage hooks for the Service registry. */
  readonly hooks: ServiceHooks;
  /** To be run in the background by every API server. */
  readonly repair: AllocationRepair;
  /** The ServiceCIDR object of `clusterIpRange`. */
  readonly defaultCidr: KubeObject;
  /** The ClusterIP of the `kubernetes` Service. */
  readonly kubernetesServiceAddress: string;
}

/** Sets up the allocation of ClusterIPs and node ports. @throws UsageError for an invalid range. */
export function createServiceAllocation(options: ServiceAllocationOptions): ServiceAllocation {
  const { store, etcdPrefix, random, uuid, clock, logger } = options;
  const ipRange = parseIpRange(options.clusterIpRange, 'service-cluster-ip-range');
  const portRange = parsePortRange(options.nodePortRange);
  const ipRanges = (): readonly IpRange[] => [ipRange, ...additionalRanges(options.serviceCidrs?.() ?? [], ipRange)];
  const addresses = newIpAllocator({ store, etcdPrefix, ranges: ipRanges, random, uuid, clock });
  const preferred = parsePreferredPortRange(options.preferredNodePortRange, portRange);
  const ports = newPortAllocator({ store, etcdPrefix, range: portRange, preferred, random });
  return {
    hooks: new ServiceHooks({ addresses, ports, ipRanges, portRange }),
    repair: new AllocationRepair({ addresses, ports, store, etcdPrefix, clock, logger }),
    defaultCidr: defaultServiceCidr(ipRange.cidr),
    kubernetesServiceAddress: firstAddress(ipRange),
  };
}

/** The ServiceCIDR ranges other than `first`. IPv6 ranges are skipped, because Services have only IPv4 addresses. */
function additionalRanges(cidrs: readonly string[], first: IpRange): readonly IpRange[] {
  return cidrs
    .map(parseCidr)
    .filter((cidr) => cidr?.family === 4)
    .map((cidr) => ipRangeOf(cidr as NonNullable<typeof cidr>))
    .filter(({ cidr, size }) => size > 0 && cidr !== first.cidr);
}
