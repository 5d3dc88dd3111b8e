/** The Endpoints of a Service: its pods' addresses, grouped by the ports that they share. */
import {
  clusterIPsOf,
  isBeingDeleted,
  namespaceOf,
  wellKnownLabels,
  type Endpoints,
  type Pod,
  type Service,
  type Stored,
} from '@naru/api';
import { canonicalJson } from '../canonical-json.ts';
import { addressOf, addressTypes, endpointPorts, type EndpointPort } from '../endpointslice/plan.ts';
import { withTriggerTime } from '../endpointslice/trigger-times.ts';
import { isPodReady, isPodTerminal } from '../pod/plan/pod-state.ts';

const MANAGED_BY = 'endpoints.kubernetes.io/managed-by';
const CONTROLLER_NAME = 'endpoint-controller';
const OVER_CAPACITY = 'endpoints.kubernetes.io/over-capacity';
/** Maximum number of addresses in an Endpoints object. Beyond it, the list is truncated and annotated as over capacity. */
const ADDRESSES_MAX = 1000;

type Subset = NonNullable<Endpoints['subsets']>[number];
type Address = NonNullable<Subset['addresses']>[number];
type Port = NonNullable<Subset['ports']>[number];

interface Entry {
  readonly address: Address;
  readonly ready: boolean;
}

type EndpointsPlan = { readonly type: 'none' } | { readonly type: 'create' | 'update'; readonly endpoints: Endpoints };

/** Plans the write that makes the Endpoints match the pods. `triggerTime` is the time of the triggering change, if known. */
export function planEndpoints(
  service: Stored<Service>,
  pods: readonly Stored<Pod>[],
  present: Endpoints | undefined,
  triggerTime?: string,
): EndpointsPlan {
  const all = subsetsOf(service, pods);
  const truncated = countOf(all, 'addresses') + countOf(all, 'notReadyAddresses') > ADDRESSES_MAX;
  const subsets = truncated ? truncate(all) : all;
  const { [wellKnownLabels.headless]: _headless, ...copied } = service.metadata.labels ?? {};
  const labels = {
    ...copied,
    ...(clusterIPsOf(service.spec).length === 0 ? { [wellKnownLabels.headless]: '' } : {}),
    [MANAGED_BY]: CONTROLLER_NAME,
  };
  const annotations = withTriggerTime(present?.metadata.annotations, triggerTime);
  if (truncated) annotations[OVER_CAPACITY] = 'truncated';
  else delete annotations[OVER_CAPACITY];
  const { name } = service.metadata;
  const namespace = namespaceOf(service);
  const { annotations: _before, ...kept }: Endpoints['metadata'] = present?.metadata ?? { name, namespace };
  const metadata = {
    ...kept,
    labels,
    ...(Object.keys(annotations).length === 0 ? {} : { annotations }),
  };
  const endpoints: Endpoints = { ...present, apiVersion: 'v1', kind: 'Endpoints', metadata, subsets };
  if (present === undefined) return { type: 'create', endpoints };
  const facts = (each: Endpoints): string =>
    canonicalJson([
      sorted(each.subsets ?? []),
      each.metadata.labels ?? {},
      withTriggerTime(each.metadata.annotations, undefined),
    ]);
  return facts(endpoints) === facts(present) ? { type: 'none' } : { type: 'update', endpoints };
}

/** The pods that have an address in the Endpoints. */
export function listedPods(pods: readonly Stored<Pod>[], { subsets = [] }: Endpoints): readonly Stored<Pod>[] {
  const all = subsets.flatMap(({ addresses = [], notReadyAddresses = [] }) => [...addresses, ...notReadyAddresses]);
  const listed = new Set(all.map(({ targetRef }) => targetRef?.uid));
  return pods.filter(({ metadata }) => listed.has(metadata.uid));
}

/** Normalizes subsets for comparison, since the API server and other writers may order them differently. */
function sorted(subsets: readonly Subset[]): string[] {
  return subsets.map((each) => canonicalJson(each)).sort();
}

function entryOf(service: Stored<Service>, pod: Stored<Pod>): Entry | undefined {
  const tolerant = service.spec?.publishNotReadyAddresses === true;
  const ip = addressOf(pod, addressTypes(service)[0] ?? 'IPv4');
  if (ip === undefined || isPodTerminal(pod) || (isBeingDeleted(pod) && !tolerant)) return undefined;
  const { name, uid } = pod.metadata;
  const namespace = namespaceOf(pod);
  const nodeName = pod.spec?.nodeName;
  const hostname = pod.spec?.subdomain === service.metadata.name ? pod.spec?.hostname : undefined;
  return {
    ready: tolerant || isPodReady(pod),
    address: {
      ip,
      ...(hostname === undefined || hostname === '' ? {} : { hostname }),
      ...(nodeName === undefined ? {} : { nodeName }),
      targetRef: { kind: 'Pod', namespace, name, uid },
    },
  };
}

function subsetsOf(service: Stored<Service>, pods: readonly Stored<Pod>[]): Subset[] {
  const byIp = (a: Entry, b: Entry): number => (a.address.ip < b.address.ip ? -1 : 1);
  const all = pods
    .map((pod) => ({ pod, entry: entryOf(service, pod) }))
    .filter((each): each is { pod: Stored<Pod>; entry: Entry } => each.entry !== undefined)
    .sort((a, b) => byIp(a.entry, b.entry));
  const byPort = new Map<string, { readonly port: EndpointPort | undefined; readonly entries: Entry[] }>();
  for (const { pod, entry } of all) {
    const ports = endpointPorts(service, pod);
    const headless = clusterIPsOf(service.spec).length === 0 && (service.spec?.ports ?? []).length === 0;
    for (const port of headless ? [undefined] : ports) {
      const key = `${port?.name}/${port?.port}/${port?.protocol}`;
      const group = byPort.get(key);
      if (group === undefined) byPort.set(key, { port, entries: [entry] });
      else group.entries.push(entry);
    }
  }
  // Ports served by the same set of pods share a subset.
  const subsets = Map.groupBy(byPort.values(), ({ entries }) =>
    entries.map(({ address }) => address.targetRef?.uid ?? '').join(),
  );
  return [...subsets.values()].map((groups) => {
    const entries = groups[0]?.entries ?? [];
    const ready = entries.filter((each) => each.ready).map(({ address }) => address);
    const notReady = entries.filter((each) => !each.ready).map(({ address }) => address);
    const ports = groups.map(({ port }) => port).filter((port) => port !== undefined);
    return {
      ...(ready.length === 0 ? {} : { addresses: ready }),
      ...(notReady.length === 0 ? {} : { notReadyAddresses: notReady }),
      ...(ports.length === 0 ? {} : { ports: ports.map(portOf).sort(byName) }),
    };
  });
}

function countOf(subsets: readonly Subset[], field: 'addresses' | 'notReadyAddresses'): number {
  return subsets.reduce((sum, each) => sum + (each[field]?.length ?? 0), 0);
}

/** Drops unready addresses first. Each subset keeps a share in proportion to its size. */
function truncate(subsets: readonly Subset[]): Subset[] {
  const ready = countOf(subsets, 'addresses');
  const field = ready > ADDRESSES_MAX ? 'addresses' : 'notReadyAddresses';
  const room = field === 'addresses' ? ADDRESSES_MAX : ADDRESSES_MAX - ready;
  const total = countOf(subsets, field);
  let left = room;
  return subsets.flatMap((subset) => {
    const { [field]: addresses = [], notReadyAddresses: _notReady, ...rest } = subset;
    const kept = addresses.slice(0, Math.min(left, Math.ceil((addresses.length / total) * room)));
    left -= kept.length;
    if (kept.length > 0) return [{ ...rest, [field]: kept }];
    // The API refuses a subset without addresses.
    return 'addresses' in rest ? [rest] : [];
  });
}

function portOf({ name = '', port = 0, protocol = 'TCP', appProtocol }: EndpointPort): Port {
  return {
    ...(name === '' ? {} : { name }),
    port,
    protocol,
    ...(appProtocol === undefined ? {} : { appProtocol }),
  };
}

function byName(a: Port, b: Port): number {
  return `${a.name ?? ''} ${a.port}` < `${b.name ?? ''} ${b.port}` ? -1 : 1;
}
