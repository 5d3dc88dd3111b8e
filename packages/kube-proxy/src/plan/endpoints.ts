import type { EndpointSlice, ServicePort } from '@naru/api';
import { formatHostPort } from '@naru/component';

export type IPFamily = 'IPv4' | 'IPv6';

/** The address and port of an endpoint that can receive a Service's traffic. */
export interface Backend {
  /** `address:port`. */
  readonly key: string;
  readonly address: string;
  readonly port: number;
}

/** An endpoint of one Service port. */
export interface Endpoint extends Backend {
  readonly ready: boolean;
  readonly serving: boolean;
  readonly terminating: boolean;
  readonly isLocal: boolean;
  /** Whether the endpoint is known to be on another node. False if it has no nodeName. */
  readonly isRemote: boolean;
  /** Topology hint: the zones that should use this endpoint; undefined without a hint. */
  readonly zones: readonly string[] | undefined;
  /** Topology hint: the nodes that should use this endpoint; undefined without a hint. */
  readonly nodes: readonly string[] | undefined;
}

/** The node for which rules are planned. */
export interface PlanNode {
  readonly name: string;
  readonly zone: string | undefined;
}

type SliceEndpoint = NonNullable<EndpointSlice['endpoints']>[number];

/** The endpoints of a Service port in all of the Service's slices; the same address in two slices counts once. */
export function endpointsOf(
  port: ServicePort,
  slices: readonly EndpointSlice[],
  options: { readonly family: IPFamily; readonly node: PlanNode },
): readonly Endpoint[] {
  const endpoints = new Map<string, Endpoint>();
  for (const slice of slices) {
    if (slice.addressType !== options.family) continue;
    for (const { name, protocol, port: number } of slice.ports ?? []) {
      if ((name ?? '') !== (port.name ?? '') || (protocol ?? 'TCP') !== (port.protocol ?? 'TCP')) continue;
      if (number === undefined) continue;
      for (const endpoint of slice.endpoints ?? []) {
        const [address] = endpoint.addresses;
        if (address === undefined) continue;
        const found = newEndpoint(endpoint, { address, port: number }, options.node);
        const known = endpoints.get(found.key);
        // An endpoint that is moving between slices appears in both; prefer the ready copy.
        if (known === undefined || (!known.ready && found.ready)) endpoints.set(found.key, found);
      }
    }
  }
  return [...endpoints.values()].sort((a, b) => (a.key < b.key ? -1 : 1));
}

function newEndpoint(
  { conditions, nodeName, hints }: SliceEndpoint,
  { address, port }: { readonly address: string; readonly port: number },
  node: PlanNode,
): Endpoint {
  const ready = conditions?.ready ?? true;
  return {
    key: formatHostPort({ host: address, port }),
    address,
    port,
    ready,
    serving: conditions?.serving ?? ready,
    terminating: conditions?.terminating ?? false,
    isLocal: nodeName === node.name,
    isRemote: nodeName !== undefined && nodeName !== node.name,
    zones: hints?.forZones?.map(({ name }) => name),
    nodes: hints?.forNodes?.map(({ name }) => name),
  };
}

/**
 * Selects the endpoints for a traffic policy: ready ones, or else serving terminating ones (KEP-1669). `Local` uses only this
 * node's endpoints. `Cluster` follows node hints, then zone hints, provided that every ready endpoint has such a hint and at
 * least one matches (KEP-2433, KEP-3015).
 */
export function usableEndpoints(
  endpoints: readonly Endpoint[],
  policy: 'Cluster' | 'Local',
  node: PlanNode,
): readonly Endpoint[] {
  const candidates = policy === 'Local' ? endpoints.filter(({ isLocal }) => isLocal) : endpoints;
  const ready = candidates.filter((each) => each.ready);
  if (ready.length === 0) return candidates.filter(({ serving, terminating }) => serving && terminating);
  if (policy === 'Local') return ready;
  return hintedFor(ready, 'nodes', node.name) ?? hintedFor(ready, 'zones', node.zone) ?? ready;
}

/** The endpoints hinted for this node or zone; undefined if any endpoint lacks a hint or none matches. */
function hintedFor(
  endpoints: readonly Endpoint[],
  hint: 'nodes' | 'zones',
  place: string | undefined,
): readonly Endpoint[] | undefined {
  if (place === undefined || endpoints.some((each) => (each[hint] ?? []).length === 0)) return undefined;
  const near = endpoints.filter((each) => each[hint]?.includes(place));
  return near.length === 0 ? undefined : near;
}
