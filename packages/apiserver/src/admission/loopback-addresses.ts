import {
  cidrContains,
  fieldInvalid,
  hostCidrOf,
  isLoopback,
  newInvalid,
  nodes,
  parseCidr,
  parseIp,
  serviceKeyOf,
  splitDualStack,
  type Cidr,
  type Endpoints,
  type EndpointSlice,
  type Service,
  type UnstructuredObject,
} from '@naru/api';
import type { StoredObjects } from '../cache/stored-objects.ts';
import type { AdmissionPlugin } from '../registry/admission.ts';
import { isResource } from './refusal.ts';

/** A cluster without root keeps its nodes, Services and pods in one block of 127.0.0.0/8 with this prefix length. */
const CLUSTER_BLOCK_BITS = 14;

const DNS_SERVICE = 'kube-system/kube-dns';
/** The API servers and cluster-dns listen on the host, and publish their own endpoints. */
const controlPlaneServices: ReadonlySet<string> = new Set(['default/kubernetes', DNS_SERVICE]);

type Address = readonly [path: string, text: string];

/** `--allowed-loopback-cidrs`, or its default: the block around the Service range, if that is a loopback range. */
export function loopbackCidrsOf(config: {
  readonly allowedLoopbackCidrs?: readonly string[];
  readonly serviceClusterIpRange: string;
}): readonly string[] {
  const { allowedLoopbackCidrs: given = [], serviceClusterIpRange } = config;
  if (given.length > 0) return given;
  const serviceRange = splitDualStack(serviceClusterIpRange).find((each) => each.startsWith('127.')) ?? '';
  const range = parseCidr(serviceRange);
  if (range === undefined) return [];
  return [serviceRange.replace(/(?<!\d)\d+$/u, String(Math.min(range.prefixLength, CLUSTER_BLOCK_BITS)))];
}

/** The addresses that an object makes a Service send traffic to or receive it on. */
function* addressesOf(resource: string, object: UnstructuredObject | undefined): Generator<Address> {
  if (object === undefined) return;
  if (resource === 'services')
    for (const [i, ip] of ((object as Service).spec?.externalIPs ?? []).entries()) yield [`spec.externalIPs[${i}]`, ip];
  for (const [i, subset] of ((object as Endpoints).subsets ?? []).entries())
    for (const field of ['addresses', 'notReadyAddresses'] as const)
      for (const [j, { ip }] of (subset[field] ?? []).entries()) yield [`subsets[${i}].${field}[${j}].ip`, ip];
  const { addressType, endpoints = [] } = object as Partial<EndpointSlice>;
  if (addressType !== 'FQDN')
    for (const [i, { addresses = [] }] of endpoints.entries())
      for (const [j, ip] of addresses.entries()) yield [`endpoints[${i}].addresses[${j}]`, ip];
}

/** The addresses of the nodes, which host-network pods have, and the ranges of their other pods. */
function nodeRanges(store: StoredObjects): string[] {
  return store
    .list(nodes)
    .flatMap(({ spec, status }) => [
      ...(spec?.podCIDRs ?? []),
      ...(status?.addresses ?? []).map(({ address }) => hostCidrOf(address)),
    ])
    .filter((text) => text.startsWith('127.') || text === '::1/128');
}

const parseAll = (cidrs: readonly string[]): Cidr[] => cidrs.flatMap((text) => parseCidr(text) ?? []);

function outside(addresses: readonly Address[], ranges: readonly Cidr[]): Address[] {
  return addresses.filter(([, text]) => {
    const ip = parseIp(text);
    return ip === undefined || !ranges.some((range) => cidrContains(range, ip));
  });
}

/**
 * Refuses loopback addresses as endpoints and external IPs, as upstream's validation does, so it cannot be disabled. Unlike
 * upstream, it allows the cluster's own: `allowed`, those of its nodes and their pods, and those of the control plane's Services.
 */
export function loopbackAddresses(allowed: readonly string[]): AdmissionPlugin {
  const ranges = parseAll(allowed);
  let ofNodes: { readonly revision: number; readonly ranges: readonly Cidr[] } | undefined;
  return {
    name: 'LoopbackAddresses',
    handles: (operation, resource, subresource) =>
      (operation === 'CREATE' || operation === 'UPDATE') &&
      subresource === '' &&
      (isResource(resource, '', 'services') ||
        isResource(resource, '', 'endpoints') ||
        isResource(resource, 'discovery.k8s.io', 'endpointslices')),
    validate({ resource, namespace, name, object, oldObject }, store) {
      if (controlPlaneServices.has(`${namespace}/${name}`)) return;
      // Each DNS server has its own slice, which is not named like the Service.
      const isSlice = resource.resource === 'endpointslices';
      if (isSlice && serviceKeyOf(object as unknown as EndpointSlice) === DNS_SERVICE) return;
      const loopback = [...addressesOf(resource.resource, object)].filter(([, text]) => isLoopback(text));
      const unknown = outside(loopback, ranges);
      if (unknown.length === 0) return;
      const stored = new Set([...addressesOf(resource.resource, oldObject)].map(([, text]) => text));
      const added = unknown.filter(([, text]) => !stored.has(text));
      if (added.length === 0) return;
      const revision = store.changedRevision(nodes);
      if (ofNodes?.revision !== revision) ofNodes = { revision, ranges: parseAll(nodeRanges(store)) };
      const errors = outside(added, ofNodes.ranges).map(([path, text]) =>
        fieldInvalid(path, text, 'may not be in the loopback range (127.0.0.0/8, ::1/128)'),
      );
      if (errors.length > 0) throw newInvalid(resource, name, errors);
    },
  };
}
