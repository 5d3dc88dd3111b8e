import { addressAt, familyOf, formatCidr, parseCidr, type Cidr, type KubeObject } from '@naru/api';
import type { Clock, Logger } from '@naru/component';
import { AllocationRepair } from './allocation-repair.ts';
import type { AllocationStore } from './allocation-store.ts';
import { defaultServiceCidr } from './service-cidrs.ts';
import { newIpAllocator, newPortAllocator } from './service-allocators.ts';
import { ServiceHooks } from './service-hooks.ts';
import { parseClusterIpRanges, parsePortRange, parsePreferredPortRange } from './service-ranges.ts';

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
  const configured = parseClusterIpRanges(options.clusterIpRange);
  const texts = configured.map(formatCidr);
  const cidrs = (): readonly Cidr[] =>
    [...new Set([...texts, ...(options.serviceCidrs?.() ?? [])])].flatMap((each) => parseCidr(each) ?? []);
  const portRange = parsePortRange(options.nodePortRange);
  const preferredPorts = parsePreferredPortRange(options.preferredNodePortRange, portRange);
  const allocators = {
    addresses: newIpAllocator({ store, etcdPrefix, random, uuid, clock }),
    ports: newPortAllocator({ store, etcdPrefix, random }),
    cidrs,
    portRange,
  };
  return {
    hooks: new ServiceHooks({ ...allocators, families: texts.map(familyOf), preferredPorts }),
    repair: new AllocationRepair({ ...allocators, store, etcdPrefix, clock, logger }),
    defaultCidr: defaultServiceCidr(texts),
    kubernetesServiceAddress: addressAt(configured[0], 1),
  };
}
