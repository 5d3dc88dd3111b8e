import { familyOf, formatTime, ipAddresses, type UnstructuredObject } from '@naru/api';
import type { Clock } from '@naru/component';
import { resourcePrefix } from '../../storage/keys.ts';
import type { AllocationStore } from './allocation-store.ts';
import { NumberAllocator, type Owner } from './number-allocator.ts';

/**
 * The ClusterIP allocator. As upstream, each allocation is stored as an IPAddress object, so `kubectl get ipaddresses` shows the
 * owner of each address.
 */
export function newIpAllocator(options: {
  readonly store: AllocationStore;
  readonly etcdPrefix: string;
  readonly random: () => number;
  readonly uuid: () => string;
  readonly clock: Clock;
}): NumberAllocator {
  const { store, random, uuid, clock } = options;
  return new NumberAllocator({
    store,
    prefix: resourcePrefix(ipAddresses, options.etcdPrefix),
    encode: (address, owner) => Buffer.from(JSON.stringify(newIpAddress(address, owner, uuid(), clock.now()))),
    ownerOf(value) {
      const { spec } = JSON.parse(value.toString()) as { spec?: { parentRef?: Owner & { resource: string } } };
      const parent = spec?.parentRef;
      return parent?.resource === 'services' ? { namespace: parent.namespace, name: parent.name } : undefined;
    },
    random,
  });
}

function newIpAddress(address: string, owner: Owner, uid: string, nowMs: number): UnstructuredObject {
  return {
    kind: 'IPAddress',
    apiVersion: 'networking.k8s.io/v1',
    metadata: {
      name: address,
      uid,
      creationTimestamp: formatTime(nowMs),
      labels: {
        'ipaddress.kubernetes.io/ip-family': familyOf(address),
        'ipaddress.kubernetes.io/managed-by': 'ipallocator.k8s.io',
      },
    },
    spec: { parentRef: { group: '', resource: 'services', namespace: owner.namespace, name: owner.name } },
  };
}

/** The node port allocator. Each allocated port has a key whose value names the owning Service. */
export function newPortAllocator(options: {
  readonly store: AllocationStore;
  readonly etcdPrefix: string;
  readonly random: () => number;
}): NumberAllocator {
  const { store, random } = options;
  return new NumberAllocator({
    store,
    prefix: `${options.etcdPrefix}/ranges/servicenodeports/`,
    encode: (_number, { namespace, name }) => Buffer.from(JSON.stringify({ namespace, name })),
    ownerOf: (value) => JSON.parse(value.toString()) as Owner,
    random,
  });
}
