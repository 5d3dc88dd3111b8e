/** The addresses that NetworkPolicies can select: those of pods, and of cluster components that are not pods. */
import {
  isTerminalPhase,
  longRunningContainers,
  namespaceOf,
  podIPsOf,
  serviceKeyOf,
  type EndpointSlice,
  type Pod,
} from '@naru/api';
import {
  checkedPort,
  checkedProtocol,
  checkedUnicastAddress,
  type Address,
  type Port,
  type Protocol,
} from './checked-values.ts';

/** Marks an EndpointSlice in kube-system whose addresses policies select as if they were pods with the slice's labels. */
const PEER_LABEL = 'naru.dev/network-policy-peer';

export interface EndpointPort {
  readonly name: string | undefined;
  readonly protocol: Protocol;
  readonly port: Port;
}

export interface PolicyEndpoint {
  readonly address: Address;
  readonly namespace: string;
  readonly labels: Readonly<Record<string, string>>;
  readonly ports: readonly EndpointPort[];
  /** Undefined for the address of an EndpointSlice. */
  readonly pod: { readonly uid: string; readonly nodeName: string } | undefined;
}

/**
 * Omits hostNetwork pods, to which policies do not apply, and finished pods, whose status keeps an address they have released.
 * @param sandboxAddresses the addresses according to the kubelet, which count until the status has one
 */
export function podEndpoints(pod: Pod, sandboxAddresses: readonly string[] = []): readonly PolicyEndpoint[] {
  const { metadata, spec, status } = pod;
  if (spec?.hostNetwork === true || isTerminalPhase(status?.phase)) return [];
  const ports = longRunningContainers(spec)
    .flatMap((container) => container.ports ?? [])
    .flatMap(({ name, protocol, containerPort: port }) => portOf({ name, protocol, port }));
  const rest = { namespace: namespaceOf(pod), labels: metadata.labels ?? {}, ports };
  const owner = { uid: metadata.uid ?? '', nodeName: spec?.nodeName ?? '' };
  const addresses = [...(status?.podIP === undefined ? sandboxAddresses : [status.podIP]), ...podIPsOf(pod)];
  return checkedAddresses(addresses).map((address) => ({ address, ...rest, pod: owner }));
}

/**
 * Drops the addresses that several pods claim. This happens when an address is reused before its former pod's status is updated,
 * and neither pod may get the other's permissions.
 */
export function withoutContested(endpoints: readonly PolicyEndpoint[]): readonly PolicyEndpoint[] {
  return [...Map.groupBy(endpoints, ({ address }) => address).values()].filter(({ length }) => length === 1).flat();
}

/** The addresses of a slice that asks to be a peer. Only kube-system may ask, because a slice can name any address. */
export function peerEndpoints(slice: EndpointSlice): readonly PolicyEndpoint[] {
  const isPeer = namespaceOf(slice) === 'kube-system' && slice.metadata.labels?.[PEER_LABEL] === 'true';
  return isPeer ? sliceEndpoints(slice) : [];
}

/** The endpoints of the kube-dns Service that are not pods. */
export function dnsEndpoints(slice: EndpointSlice): readonly PolicyEndpoint[] {
  if (serviceKeyOf(slice) !== 'kube-system/kube-dns') return [];
  return sliceEndpoints({ ...slice, endpoints: (slice.endpoints ?? []).filter((e) => e.targetRef?.kind !== 'Pod') });
}

function sliceEndpoints(slice: EndpointSlice): readonly PolicyEndpoint[] {
  const ports = (slice.ports ?? []).flatMap(({ name, protocol, port }) => portOf({ name, protocol, port }));
  const rest = { namespace: namespaceOf(slice), labels: slice.metadata.labels ?? {}, ports, pod: undefined };
  const addresses = (slice.endpoints ?? []).flatMap((endpoint) => endpoint.addresses);
  return checkedAddresses(addresses).map((address) => ({ address, ...rest }));
}

const checkedAddresses = (texts: readonly (string | undefined)[]): readonly Address[] => [
  ...new Set(texts.flatMap((text) => checkedUnicastAddress(text ?? '') ?? [])),
];

function portOf(given: {
  readonly name: string | undefined;
  readonly protocol: string | undefined;
  readonly port: number | undefined;
}): readonly EndpointPort[] {
  const [protocol, port] = [checkedProtocol(given.protocol), checkedPort(given.port)];
  return protocol === undefined || port === undefined ? [] : [{ name: given.name, protocol, port }];
}
