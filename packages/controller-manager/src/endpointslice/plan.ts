/** Computes a Service's endpoints from its pods and packs them into EndpointSlices with few writes. */
import {
  clusterIPsOf,
  controllerOf,
  familyOf,
  findOfFamily,
  formatIp,
  isBeingDeleted,
  longRunningContainers,
  newControllerRef,
  parseIp,
  podIPsOf,
  semanticDeepEqual,
  services,
  wellKnownLabels,
  type EndpointSlice,
  type IpFamilyName,
  type Node,
  type Pod,
  type Service,
  type Stored,
} from '@naru/api';
import { isPodReady, isPodTerminal } from '../pod/plan/pod-state.ts';
import { assignZones, isTopologyAware } from './plan/topology-hints.ts';
import { withTriggerTime } from './trigger-times.ts';

export const CONTROLLER_NAME = 'endpointslice-controller.k8s.io';
/** Slice labels that the controller sets itself and never copies from the Service. */
const reserved: ReadonlySet<string> = new Set([
  wellKnownLabels.headless,
  wellKnownLabels.endpointSliceManagedBy,
  wellKnownLabels.serviceName,
]);

export type Endpoint = NonNullable<EndpointSlice['endpoints']>[number];
export type EndpointPort = NonNullable<EndpointSlice['ports']>[number];
type AddressType = IpFamilyName;

interface ObservedService {
  readonly service: Stored<Service>;
  /** Pods that the Service selects. */
  readonly pods: readonly Stored<Pod>[];
  readonly nodeOf: (name: string) => Node | undefined;
  /** Lists all nodes. Only topology-aware routing needs them. */
  readonly nodes: () => readonly Node[];
  /** The Service's slices that this controller manages. */
  readonly slices: readonly Stored<EndpointSlice>[];
  readonly maxEndpointsPerSlice: number;
  /** Time of the change that triggered this sync, if known. */
  readonly triggerTime?: string | undefined;
}

export interface EndpointSlicePlan {
  readonly create: readonly EndpointSlice[];
  readonly update: readonly EndpointSlice[];
  readonly remove: readonly Stored<EndpointSlice>[];
}

/** The outcome of topology-aware routing for one address type. */
export interface TopologyOutcome {
  readonly addressType: AddressType;
  /** Why the endpoints have no hints, although the Service asks for them. */
  readonly problem: string | undefined;
}

interface ServicePlan extends EndpointSlicePlan {
  readonly topology: readonly TopologyOutcome[];
  /** The pods that are left out because their Node does not exist. */
  readonly withoutNode: readonly Stored<Pod>[];
}

export function planEndpointSlices(observed: ObservedService): ServicePlan {
  const topology: TopologyOutcome[] = [];
  const create: EndpointSlice[] = [];
  const update: EndpointSlice[] = [];
  const remove: Stored<EndpointSlice>[] = [];
  const types = addressTypes(observed.service);
  // The garbage collector is about to delete the slices of an earlier Service with this name.
  const usable = (slice: Stored<EndpointSlice>): boolean =>
    types.includes(slice.addressType as AddressType) && controllerOf(slice)?.uid === observed.service.metadata.uid;
  remove.push(...observed.slices.filter((slice) => !usable(slice)));
  for (const type of types) {
    const slices = observed.slices.filter((slice) => usable(slice) && slice.addressType === type);
    const groups = groupByPorts(observed, type);
    const problem = isTopologyAware(observed.service) ? addZoneHints(groups, slices, observed.nodes()) : undefined;
    topology.push({ addressType: type, problem });
    const plan = planAddressType(observed, type, groups, slices);
    create.push(...plan.create);
    update.push(...plan.update);
    remove.push(...plan.remove);
  }
  const annotated = (slice: EndpointSlice): EndpointSlice => {
    const { annotations: before, ...metadata } = slice.metadata;
    const annotations = withTriggerTime(before, observed.triggerTime);
    return { ...slice, metadata: Object.keys(annotations).length === 0 ? metadata : { ...metadata, annotations } };
  };
  return {
    // A terminating Service still routes traffic, but new slices would work against the garbage collector.
    create: isBeingDeleted(observed.service) ? [] : create.map(annotated),
    update: update.map(annotated),
    remove,
    topology,
    withoutNode: observed.pods.filter(
      (pod) => lacksNode(observed, pod) && !isPodTerminal(pod) && podIPsOf(pod).length > 0,
    ),
  };
}

/** A pod whose Node does not exist has an endpoint only with `publishNotReadyAddresses`. */
function lacksNode({ service, nodeOf }: ObservedService, { spec }: Pod): boolean {
  return service.spec?.publishNotReadyAddresses !== true && nodeOf(spec?.nodeName ?? '') === undefined;
}

/** The Service's IP families, the primary one first. */
export function addressTypes({ spec }: Service): readonly AddressType[] {
  const families = spec?.ipFamilies ?? [];
  if (families.length > 0) return families as AddressType[];
  return [familyOf(spec?.clusterIP ?? '')];
}

interface PortGroup {
  readonly ports: readonly EndpointPort[];
  readonly endpoints: Endpoint[];
}

function groupByPorts(observed: ObservedService, type: AddressType): ReadonlyMap<string, PortGroup> {
  const groups = new Map<string, PortGroup>();
  for (const pod of observed.pods) {
    const endpoint = endpointOf(observed, pod, type);
    if (endpoint === undefined) continue;
    const ports = endpointPorts(observed.service, pod);
    const key = portsKey(ports);
    const group = groups.get(key);
    if (group === undefined) groups.set(key, { ports, endpoints: [endpoint] });
    else group.endpoints.push(endpoint);
  }
  return groups;
}

/** Sets the hints of topology-aware routing on the ready endpoints, or returns why it cannot. */
function addZoneHints(
  groups: ReadonlyMap<string, PortGroup>,
  slices: readonly Stored<EndpointSlice>[],
  nodes: readonly Node[],
): string | undefined {
  const isReady = ({ conditions }: Endpoint): boolean => conditions?.ready === true;
  const all = [...groups.values()].flatMap(({ endpoints }) => endpoints);
  const ready = all.filter(isReady);
  const present = new Map(slices.flatMap(({ endpoints }) => endpoints ?? []).map((each) => [endpointKey(each), each]));
  // Any change of the endpoints assigns the zones afresh, which returns endpoints to their own zone where possible.
  const isUnchanged =
    all.length === present.size &&
    all.every((endpoint) => {
      const { hints: _hints, ...old } = present.get(endpointKey(endpoint)) ?? {};
      return semanticDeepEqual(endpoint, old);
    });
  const placements = ready.map((endpoint) => ({
    zone: endpoint.zone,
    hint: isUnchanged ? present.get(endpointKey(endpoint))?.hints?.forZones?.[0]?.name : undefined,
  }));
  const assignment = assignZones(placements, nodes);
  if ('problem' in assignment) return assignment.problem;
  for (const [i, endpoint] of ready.entries()) endpoint.hints = { forZones: [{ name: assignment.zones[i] ?? '' }] };
  return undefined;
}

function planAddressType(
  observed: ObservedService,
  type: AddressType,
  groups: ReadonlyMap<string, PortGroup>,
  slices: readonly Stored<EndpointSlice>[],
): EndpointSlicePlan {
  const create: EndpointSlice[] = [];
  const update: EndpointSlice[] = [];
  const remove: Stored<EndpointSlice>[] = [];
  const byPorts = Map.groupBy(slices, ({ ports }) => portsKey(ports ?? []));
  for (const [key, group] of groups) {
    const plan = planPorts(observed, type, group, byPorts.get(key) ?? []);
    create.push(...plan.create);
    update.push(...plan.update);
    remove.push(...plan.remove);
  }
  for (const [key, present] of byPorts) if (!groups.has(key)) remove.push(...present);
  // A Service without endpoints keeps one empty placeholder slice.
  const left = slices.length - remove.length + create.length;
  if (left > 0) return withReusedSlices({ create, update, remove });
  const labels = sliceLabels(observed.service);
  const placeholder = remove.find(
    ({ metadata, ports, endpoints }) =>
      (ports ?? []).length === 0 && (endpoints ?? []).length === 0 && semanticDeepEqual(metadata.labels, labels),
  );
  if (placeholder !== undefined) return { create, update, remove: remove.filter((each) => each !== placeholder) };
  return withReusedSlices({ create: [newSlice(observed.service, type, [], [])], update, remove });
}

/** Turns each pair of a creation and a deletion into one update, as upstream. The slices must have one owner and address type. */
function withReusedSlices({ create, update, remove }: EndpointSlicePlan): EndpointSlicePlan {
  const reused = remove.flatMap(({ metadata }, i) => {
    const slice = create[i];
    return slice === undefined ? [] : [{ ...slice, metadata: { ...metadata, ...slice.metadata } }];
  });
  return { create: create.slice(reused.length), update: [...update, ...reused], remove: remove.slice(reused.length) };
}

/** Packs endpoints with the same ports into slices. Existing endpoints are updated in place; new ones fill free capacity. */
function planPorts(
  observed: ObservedService,
  type: AddressType,
  { ports, endpoints }: PortGroup,
  slices: readonly Stored<EndpointSlice>[],
): EndpointSlicePlan {
  const max = observed.maxEndpointsPerSlice;
  const desired = new Map(endpoints.map((endpoint) => [endpointKey(endpoint), endpoint]));
  const labels = sliceLabels(observed.service);
  const unchanged: Stored<EndpointSlice>[] = [];
  const changed = new Map<Stored<EndpointSlice>, Endpoint[]>();
  const remove: Stored<EndpointSlice>[] = [];
  for (const slice of slices) {
    let dirty = !semanticDeepEqual(slice.metadata.labels ?? {}, labels);
    const kept: Endpoint[] = [];
    for (const present of slice.endpoints ?? []) {
      const wanted = desired.get(endpointKey(present));
      if (wanted === undefined) {
        dirty = true;
        continue;
      }
      desired.delete(endpointKey(present));
      kept.push(wanted);
      if (!semanticDeepEqual(wanted, present)) dirty = true;
    }
    if (kept.length === 0) remove.push(slice);
    else if (dirty) changed.set(slice, kept);
    else unchanged.push(slice);
  }
  const left = [...desired.values()];
  // First fill the slices that need an update anyway, the fullest first.
  for (const kept of [...changed.values()].sort((a, b) => b.length - a.length))
    if (kept.length < max) kept.push(...left.splice(0, max - kept.length));
  const create: EndpointSlice[] = [];
  while (left.length >= max) create.push(newSlice(observed.service, type, ports, left.splice(0, max)));
  // Put the remainder into the fullest slice that can hold it, rather than into a new one.
  if (left.length > 0) {
    const count = ({ endpoints: present = [] }: Stored<EndpointSlice>): number => present.length;
    const fitting = unchanged
      .filter((slice) => count(slice) + left.length <= max)
      .sort((a, b) => count(b) - count(a))[0];
    if (fitting === undefined) create.push(newSlice(observed.service, type, ports, left));
    else changed.set(fitting, [...(fitting.endpoints ?? []), ...left]);
  }
  const update = [...changed].map(([slice, kept]) => withEndpoints(observed.service, slice, kept));
  return { create, update, remove };
}

function withEndpoints(service: Stored<Service>, slice: Stored<EndpointSlice>, endpoints: Endpoint[]): EndpointSlice {
  return { ...slice, metadata: { ...slice.metadata, labels: sliceLabels(service) }, endpoints };
}

function newSlice(
  service: Stored<Service>,
  addressType: AddressType,
  ports: readonly EndpointPort[],
  endpoints: Endpoint[],
): EndpointSlice {
  const { name, namespace } = service.metadata;
  return {
    apiVersion: 'discovery.k8s.io/v1',
    kind: 'EndpointSlice',
    metadata: {
      generateName: `${name}-`,
      ...(namespace === undefined ? {} : { namespace }),
      labels: sliceLabels(service),
      ownerReferences: [newControllerRef(service, services)],
    },
    addressType,
    ports: [...ports],
    endpoints,
  };
}

/** The Service's labels, plus the reserved labels that identify its slices. */
function sliceLabels(service: Stored<Service>): Record<string, string> {
  const own = Object.entries(service.metadata.labels ?? {}).filter(([name]) => !reserved.has(name));
  return {
    ...Object.fromEntries(own),
    ...(clusterIPsOf(service.spec).length === 0 ? { [wellKnownLabels.headless]: '' } : {}),
    [wellKnownLabels.serviceName]: service.metadata.name,
    [wellKnownLabels.endpointSliceManagedBy]: CONTROLLER_NAME,
  };
}

/** The slice without the endpoints that `present` lacks; undefined if its endpoints and ports then equal those. */
export function withoutNewEndpoints(slice: EndpointSlice, present: EndpointSlice): EndpointSlice | undefined {
  const listed = new Set(present.endpoints?.map(endpointKey));
  const endpoints = (slice.endpoints ?? []).filter((each) => listed.has(endpointKey(each)));
  const isSame = semanticDeepEqual([endpoints, slice.ports ?? []], [present.endpoints ?? [], present.ports ?? []]);
  return isSame ? undefined : { ...slice, endpoints };
}

/** Identifies an endpoint by its pod's UID, or else by its addresses. */
function endpointKey({ targetRef, addresses }: Endpoint): string {
  return targetRef?.uid ?? addresses.join(',');
}

export function portsKey(ports: readonly EndpointPort[]): string {
  return ports
    .map(({ name = '', protocol = 'TCP', port = 0, appProtocol = '' }) =>
      JSON.stringify([name, protocol, port, appProtocol]),
    )
    .sort()
    .join();
}

/** The pod's IP of this family in canonical form. The pod's status may spell an IPv6 address in any way. */
export function addressOf(pod: Pod, type: AddressType): string | undefined {
  const text = findOfFamily(podIPsOf(pod), type);
  const ip = text === undefined || type === 'IPv4' ? undefined : parseIp(text);
  return ip === undefined ? text : formatIp(ip);
}

/** The pod's endpoint, or undefined if the pod is terminal, or lacks its Node or an IP of this family. */
function endpointOf(observed: ObservedService, pod: Stored<Pod>, type: AddressType): Endpoint | undefined {
  const { service, nodeOf } = observed;
  const address = addressOf(pod, type);
  if (address === undefined || isPodTerminal(pod) || lacksNode(observed, pod)) return undefined;
  const { name, namespace, uid, deletionTimestamp } = pod.metadata;
  const serving = isPodReady(pod);
  const terminating = deletionTimestamp !== undefined;
  const ready = service.spec?.publishNotReadyAddresses === true || (serving && !terminating);
  const nodeName = pod.spec?.nodeName;
  const zone = nodeOf(nodeName ?? '')?.metadata.labels?.[wellKnownLabels.zone] || undefined;
  const hostname = pod.spec?.subdomain === service.metadata.name ? pod.spec?.hostname : undefined;
  const hints = ready && !isTopologyAware(service) ? hintsOf(service, { nodeName, zone }) : undefined;
  return {
    addresses: [address],
    conditions: { ready, serving, terminating },
    targetRef: {
      kind: 'Pod',
      ...(namespace === undefined ? {} : { namespace }),
      name,
      uid,
    },
    ...(nodeName === undefined ? {} : { nodeName }),
    ...(zone === undefined ? {} : { zone }),
    ...(hostname === undefined || hostname === '' ? {} : { hostname }),
    ...(hints === undefined ? {} : { hints }),
  };
}

/** Topology hints for the Service's `trafficDistribution`: the endpoint's zone and, for PreferSameNode, its node. */
function hintsOf(
  { spec }: Stored<Service>,
  { nodeName, zone }: { readonly nodeName: string | undefined; readonly zone: string | undefined },
): Endpoint['hints'] {
  const distribution = spec?.trafficDistribution;
  const forZones = zone === undefined ? {} : { forZones: [{ name: zone }] };
  const forNodes = nodeName === undefined ? {} : { forNodes: [{ name: nodeName }] };
  if (distribution === 'PreferSameNode') return { ...forZones, ...forNodes };
  return (distribution === 'PreferSameZone' || distribution === 'PreferClose') && zone !== undefined
    ? forZones
    : undefined;
}

/** Resolves the Service's target ports for this pod. Named ports that the pod lacks are omitted. */
export function endpointPorts(service: Stored<Service>, pod: Stored<Pod>): EndpointPort[] {
  const ports: EndpointPort[] = [];
  let named: ReadonlyMap<string, number> | undefined;
  for (const { name = '', port: servicePort, targetPort, protocol = 'TCP', appProtocol } of service.spec?.ports ?? []) {
    const target = targetPort === undefined || targetPort === 0 || targetPort === '' ? servicePort : targetPort;
    const port = typeof target === 'number' ? target : (named ??= namedPortsOf(pod)).get(`${target}/${protocol}`);
    if (port === undefined) continue;
    ports.push({ name, port, protocol, ...(appProtocol === undefined ? {} : { appProtocol }) });
  }
  return ports;
}

/** The pod's port numbers by `NAME/PROTOCOL`. Of ports with the same name, the first counts. */
function namedPortsOf({ spec }: Stored<Pod>): ReadonlyMap<string, number> {
  const ports = longRunningContainers(spec).flatMap((container) => container.ports ?? []);
  return new Map(
    ports.reverse().map(({ name = '', protocol = 'TCP', containerPort }) => [`${name}/${protocol}`, containerPort]),
  );
}
