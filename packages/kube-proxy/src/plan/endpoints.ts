import { familyOf, type EndpointSlice, type IpFamilyName } from '@naru/api';
import { formatHostPort } from '@naru/component';
import { expected, invalid, type CheckedPort, type Report } from './checked-service.ts';
import { checkedPort, checkedUnicastAddress, type Address, type Port } from './checked-values.ts';

/** The address and port of an endpoint that can receive a Service's traffic. */
export interface Backend {
  /** `address:port`. */
  readonly key: string;
  readonly address: Address;
  readonly port: Port;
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

interface SliceOptions {
  /** The Service's ports. A slice's other ports are not expanded. */
  readonly ports: readonly CheckedPort[];
  readonly family: IpFamilyName;
  readonly node: PlanNode;
  readonly report: Report;
}

/**
 * Returns a function that lists the endpoints of a Service port in all of the Service's slices. The same address in two slices
 * counts once. Invalid addresses and ports are reported and left out.
 */
export function endpointsByPort(
  slices: readonly EndpointSlice[],
  options: SliceOptions,
): (port: CheckedPort) => readonly Endpoint[] {
  const byPort = new Map(
    options.ports.map(({ protocol, name }) => [`${protocol} ${name}`, new Map<string, Endpoint>()]),
  );
  for (const slice of slices) {
    if (slice.addressType !== options.family) continue;
    const field = `EndpointSlice ${slice.metadata.name}:`;
    const addressed = (slice.endpoints ?? []).flatMap((endpoint) => {
      const [text] = endpoint.addresses ?? [];
      if (text === undefined) return [];
      const address = checkedUnicastAddress(text);
      if (address !== undefined && familyOf(address) === options.family) return [{ endpoint, address }];
      return invalid(options.report, `${field} address`, text, `must be a unicast ${options.family} address`) ?? [];
    });
    for (const { name, protocol, port: number } of slice.ports ?? []) {
      if (number === undefined) continue;
      const port = checkedPort(number) ?? invalid(options.report, `${field} port`, number, expected.port);
      const endpoints = byPort.get(`${protocol ?? 'TCP'} ${name ?? ''}`);
      if (port === undefined || endpoints === undefined) continue;
      for (const { endpoint, address } of addressed) {
        const found = newEndpoint(endpoint, { address, port }, options.node);
        const known = endpoints.get(found.key);
        // An endpoint that is moving between slices appears in both; prefer the ready copy.
        if (known === undefined || (!known.ready && found.ready)) endpoints.set(found.key, found);
      }
    }
  }
  return ({ protocol, name }) =>
    [...(byPort.get(`${protocol} ${name}`)?.values() ?? [])].sort((a, b) => (a.key < b.key ? -1 : 1));
}

function newEndpoint(
  { conditions, nodeName, hints }: SliceEndpoint,
  { address, port }: Pick<Backend, 'address' | 'port'>,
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
