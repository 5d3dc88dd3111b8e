/** Plans the EndpointSlices that mirror user-managed Endpoints: one per set of ports and address type. */
import {
  derivedName,
  endpoints as endpointsResource,
  newControllerRef,
  parseIp,
  wellKnownAnnotations,
  wellKnownLabels,
  type Endpoints,
  type EndpointSlice,
  type Stored,
} from '@naru/api';
import { canonicalJson } from '../canonical-json.ts';
import { portsKey, type Endpoint, type EndpointPort, type EndpointSlicePlan } from '../endpointslice/plan.ts';

export const CONTROLLER_NAME = 'endpointslicemirroring-controller.k8s.io';
/** Annotations that are not copied from Endpoints to their slices. */
const ownAnnotations: ReadonlySet<string> = new Set([
  wellKnownAnnotations.lastChangeTriggerTime,
  wellKnownAnnotations.lastApplied,
]);

interface MirrorPlan extends EndpointSlicePlan {
  /** Number of addresses skipped because they are not valid IPs. */
  readonly invalid: number;
  /** Number of addresses skipped because their subset exceeds the limit. */
  readonly tooMany: number;
}

/** Whether Endpoints may be mirrored, if their Service has no selector. */
export function isMirrored({ metadata }: Endpoints): boolean {
  return (
    metadata.labels?.[wellKnownLabels.skipMirror] !== 'true' &&
    metadata.annotations?.[wellKnownAnnotations.leader] === undefined
  );
}

interface Group {
  readonly addressType: 'IPv4' | 'IPv6';
  readonly ports: readonly EndpointPort[];
  readonly endpoints: Map<string, Endpoint>;
}

/** `slices` are the existing mirrors of these Endpoints. */
export function planMirroring(
  endpoints: Stored<Endpoints>,
  slices: readonly Stored<EndpointSlice>[],
  addressesMax: number,
): MirrorPlan {
  const { groups, invalid, tooMany } = groupsOf(endpoints, addressesMax);
  const present = Map.groupBy(slices, ({ addressType, ports }) => `${addressType} ${portsKey(ports ?? [])}`);
  const create: EndpointSlice[] = [];
  const update: EndpointSlice[] = [];
  const remove: Stored<EndpointSlice>[] = [];
  for (const [key, group] of groups) {
    const [first, ...others] = present.get(key) ?? [];
    const wanted = sliceOf(endpoints, group);
    remove.push(...others);
    if (first === undefined) create.push(wanted);
    else if (facts(first) !== facts(wanted)) update.push(inPlaceOf(first, wanted));
  }
  for (const [key, each] of present) if (!groups.has(key)) remove.push(...each);
  // Reuse slices that would otherwise be deleted. The address type must match, because it is immutable.
  const unused = Map.groupBy(remove.toReversed(), ({ addressType }) => addressType);
  const left = create.filter((wanted) => {
    const reused = unused.get(wanted.addressType)?.pop();
    if (reused !== undefined) update.push(inPlaceOf(reused, wanted));
    return reused === undefined;
  });
  return { create: left, update, remove: [...unused.values()].flat().reverse(), invalid, tooMany };
}

function groupsOf(
  { subsets = [] }: Endpoints,
  addressesMax: number,
): { readonly groups: ReadonlyMap<string, Group>; readonly invalid: number; readonly tooMany: number } {
  const groups = new Map<string, Group>();
  let [invalid, tooMany] = [0, 0];
  for (const { ports = [], addresses = [], notReadyAddresses = [] } of subsets) {
    const slicePorts = ports.map(({ name = '', port, protocol = 'TCP', appProtocol }) => ({
      name,
      port,
      protocol,
      ...(appProtocol === undefined ? {} : { appProtocol }),
    }));
    const ofPorts = portsKey(slicePorts);
    const keys = { IPv4: `IPv4 ${ofPorts}`, IPv6: `IPv6 ${ofPorts}` };
    let added = 0;
    for (const [ready, list] of [
      [true, addresses],
      [false, notReadyAddresses],
    ] as const)
      for (const { ip, hostname, nodeName, targetRef } of list) {
        const family = parseIp(ip)?.family;
        if (family === undefined) invalid++;
        else if (added >= addressesMax) tooMany++;
        else {
          added++;
          const addressType = `IPv${family}` as const;
          const key = keys[addressType];
          const group = groups.get(key) ?? { addressType, ports: slicePorts, endpoints: new Map<string, Endpoint>() };
          groups.set(key, group);
          group.endpoints.set(ip, {
            addresses: [ip],
            conditions: { ready },
            ...(hostname === undefined || hostname === '' ? {} : { hostname }),
            ...(nodeName === undefined ? {} : { nodeName }),
            ...(targetRef === undefined ? {} : { targetRef }),
          });
        }
      }
  }
  return { groups, invalid, tooMany };
}

function sliceOf(endpoints: Stored<Endpoints>, group: Group): EndpointSlice {
  const { name, namespace, labels, annotations } = endpoints.metadata;
  const copied = Object.entries(annotations ?? {}).filter(([key]) => !ownAnnotations.has(key));
  return {
    apiVersion: 'discovery.k8s.io/v1',
    kind: 'EndpointSlice',
    metadata: {
      generateName: derivedName(name, '-'),
      ...(namespace === undefined ? {} : { namespace }),
      labels: {
        ...labels,
        [wellKnownLabels.serviceName]: name,
        [wellKnownLabels.endpointSliceManagedBy]: CONTROLLER_NAME,
      },
      ...(copied.length === 0 ? {} : { annotations: Object.fromEntries(copied) }),
      ownerReferences: [newControllerRef(endpoints, endpointsResource)],
    },
    addressType: group.addressType,
    ports: [...group.ports],
    endpoints: [...group.endpoints.values()],
  };
}

function inPlaceOf({ metadata }: EndpointSlice, wanted: EndpointSlice): EndpointSlice {
  const { labels, annotations, ownerReferences } = wanted.metadata;
  const { annotations: _annotations, ...kept } = metadata;
  return {
    ...wanted,
    metadata: {
      ...kept,
      labels,
      ownerReferences,
      ...(annotations === undefined ? {} : { annotations }),
    } as EndpointSlice['metadata'],
  };
}

/** Serializes a slice for comparison, ignoring the order of its endpoints. */
function facts({ metadata, ports, endpoints }: EndpointSlice): string {
  const list = (endpoints ?? []).map((each) => canonicalJson(each)).sort();
  return canonicalJson([metadata.labels ?? {}, metadata.annotations ?? {}, ports ?? [], list]);
}
