import { formatTime, ipAddresses, type UnstructuredObject } from '@naru/api';
import { UsageError, type Clock } from '@naru/component';
import { resourcePrefix } from '../../storage/keys.ts';
import type { AllocationStore } from './allocation-store.ts';
import { numberToIp, type IpRange } from './ip-range.ts';
import { NumberAllocator, type NumberRange, type Owner } from './number-allocator.ts';

export type PortRange = NumberRange;

/** Parses a flag's port range: `30000-32767` or `30000+2768`. @throws UsageError */
export function parsePortRange(text: string, flag = 'service-node-port-range'): PortRange {
  const match = /^(\d+)([-+])(\d+)$/u.exec(text);
  const first = Number(match?.[1]);
  const last = match?.[2] === '+' ? first + Number(match[3]) - 1 : Number(match?.[3]);
  if (match === null || first < 1 || last > 65_535 || last < first)
    throw new UsageError(`${flag}: ${JSON.stringify(text)} is not a valid port range`);
  return { first, size: last - first + 1 };
}

/** Parses `--service-node-port-preferred-range`; undefined if it is not set. @throws UsageError */
export function parsePreferredPortRange(text: string | undefined, valid: PortRange): PortRange | undefined {
  if (text === undefined || text === '') return undefined;
  const flag = 'service-node-port-preferred-range';
  const range = parsePortRange(text, flag);
  if (range.first < valid.first || range.first + range.size > valid.first + valid.size)
    throw new UsageError(
      `${flag}: ${JSON.stringify(text)} is not within --service-node-port-range (${valid.first}-${valid.first + valid.size - 1}); choose ports in that range, or widen it`,
    );
  return range;
}

/**
 * The ClusterIP allocator. As upstream, each allocation is stored as an IPAddress object, so `kubectl get ipaddresses` shows the
 * owner of each address.
 */
export function newIpAllocator(options: {
  readonly store: AllocationStore;
  readonly etcdPrefix: string;
  readonly ranges: () => readonly IpRange[];
  readonly random: () => number;
  readonly uuid: () => string;
  readonly clock: Clock;
}): NumberAllocator {
  const { store, ranges, random, uuid, clock } = options;
  return new NumberAllocator({
    store,
    ranges: () => ranges().map(({ base, size }) => ({ first: base + 1, size })),
    prefix: resourcePrefix(ipAddresses, options.etcdPrefix),
    keyOf: numberToIp,
    encode: (number, owner) =>
      Buffer.from(JSON.stringify(newIpAddress(numberToIp(number), owner, uuid(), clock.now()))),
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
        'ipaddress.kubernetes.io/ip-family': 'IPv4',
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
  readonly range: PortRange;
  readonly preferred?: PortRange | undefined;
  readonly random: () => number;
}): NumberAllocator {
  const { store, range, preferred, random } = options;
  return new NumberAllocator({
    store,
    ranges: () => [range],
    preferred,
    prefix: `${options.etcdPrefix}/ranges/servicenodeports/`,
    keyOf: String,
    encode: (_number, { namespace, name }) => Buffer.from(JSON.stringify({ namespace, name })),
    ownerOf: (value) => JSON.parse(value.toString()) as Owner,
    random,
  });
}
