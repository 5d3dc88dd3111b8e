import type {
  CoreEvent,
  ComponentStatus,
  ConfigMap,
  Endpoints,
  Namespace,
  Node,
  Secret,
  Service,
  ServiceAccount,
} from '@naru/api';
import { formatHostPort } from '@naru/component';
import type { TableConvertor } from '../strategy.ts';
import { SHOWN_MAX, firstOf, formatLabels, orNone } from './cells.ts';
import { ageColumn, column, nameColumn, tableOf, wide } from './column.ts';
import { ageOf, type Elapsed } from './duration.ts';

/** An Event of either the core group or events.k8s.io. */
type AnyEvent = Partial<Omit<CoreEvent, 'metadata'>> &
  Pick<CoreEvent, 'metadata'> & {
    regarding?: CoreEvent['involvedObject'];
    note?: string;
    reportingController?: string;
    deprecatedSource?: CoreEvent['source'];
    deprecatedFirstTimestamp?: string;
    deprecatedLastTimestamp?: string;
    deprecatedCount?: number;
  };

const objectOf = (event: AnyEvent): CoreEvent['involvedObject'] => event.involvedObject ?? event.regarding ?? {};

function involvedObject(event: AnyEvent): string {
  const { kind = '', name = '' } = objectOf(event);
  return name === '' ? kind.toLowerCase() : `${kind.toLowerCase()}/${name}`;
}

const count = (map: object | undefined): number => Object.keys(map ?? {}).length;

function externalIp({ spec, status }: Service): string {
  const addresses = spec?.externalIPs ?? [];
  switch (spec?.type) {
    case 'ExternalName':
      return spec.externalName ?? '';
    case 'LoadBalancer': {
      const ingress = (status?.loadBalancer?.ingress ?? []).map(({ ip, hostname }) => ip ?? hostname ?? '');
      const all = [...ingress.filter((each) => each !== ''), ...addresses];
      return all.length === 0 ? '<pending>' : all.join(',');
    }
    default:
      return orNone(addresses.join(','));
  }
}

export const serviceTable: TableConvertor = tableOf<Service>([
  nameColumn(),
  column('Type', ({ spec }) => spec?.type ?? ''),
  column('Cluster-IP', ({ spec }) => orNone(spec?.clusterIPs?.[0] ?? spec?.clusterIP)),
  column('External-IP', externalIp),
  column('Port(s)', ({ spec }) =>
    orNone(
      (spec?.ports ?? [])
        .map(({ port, nodePort, protocol }) =>
          (nodePort ?? 0) > 0 ? `${port}:${nodePort}/${protocol}` : `${port}/${protocol}`,
        )
        .join(','),
    ),
  ),
  ageColumn(),
  wide('Selector', ({ spec }) => formatLabels(spec?.selector)),
]);

function nodeStatus({ spec, status }: Node): string {
  const ready = (status?.conditions ?? []).find(({ type }) => type === 'Ready');
  const words = [ready === undefined ? 'Unknown' : ready.status === 'True' ? 'Ready' : 'NotReady'];
  if (spec?.unschedulable === true) words.push('SchedulingDisabled');
  return words.join(',');
}

const roleLabelPrefix = 'node-role.kubernetes.io/';

function nodeRoles({ metadata }: Node): string {
  const roles = new Set<string>();
  for (const [label, value] of Object.entries(metadata.labels ?? {})) {
    if (label.startsWith(roleLabelPrefix) && label.length > roleLabelPrefix.length)
      roles.add(label.slice(roleLabelPrefix.length));
    if (label === 'kubernetes.io/role' && value !== '') roles.add(value);
  }
  return orNone([...roles].toSorted().join(','));
}

const nodeAddress =
  (wanted: string) =>
  ({ status }: Node): string =>
    orNone((status?.addresses ?? []).find(({ type }) => type === wanted)?.address);

const orUnknown = (text: string | undefined): string => (text === undefined || text === '' ? '<unknown>' : text);

export const nodeTable: TableConvertor = tableOf<Node>([
  nameColumn(),
  column('Status', nodeStatus),
  column('Roles', nodeRoles),
  ageColumn(),
  column('Version', ({ status }) => status?.nodeInfo?.kubeletVersion ?? ''),
  wide('Internal-IP', nodeAddress('InternalIP')),
  wide('External-IP', nodeAddress('ExternalIP')),
  wide('OS-Image', ({ status }) => orUnknown(status?.nodeInfo?.osImage)),
  wide('Kernel-Version', ({ status }) => orUnknown(status?.nodeInfo?.kernelVersion)),
  wide('Container-Runtime', ({ status }) => orUnknown(status?.nodeInfo?.containerRuntimeVersion)),
]);

export const namespaceTable: TableConvertor = tableOf<Namespace>([
  nameColumn(),
  column('Status', ({ status }) => status?.phase ?? ''),
  ageColumn(),
]);

export const configMapTable: TableConvertor = tableOf<ConfigMap>([
  nameColumn(),
  column('Data', ({ data, binaryData }) => count(data) + count(binaryData)),
  ageColumn(),
]);

export const secretTable: TableConvertor = tableOf<Secret>([
  nameColumn(),
  column('Type', ({ type }) => type ?? ''),
  column('Data', ({ data }) => count(data)),
  ageColumn(),
]);

export const serviceAccountTable: TableConvertor = tableOf<ServiceAccount>([nameColumn(), ageColumn()]);

function formatEndpoints({ subsets }: Endpoints): string {
  const list = (subsets ?? []).flatMap(({ addresses = [], ports = [] }) =>
    ports.length === 0
      ? addresses.map(({ ip }) => ip)
      : ports.flatMap(({ port }) => addresses.map(({ ip }) => formatHostPort({ host: ip, port }))),
  );
  return firstOf(list, SHOWN_MAX, '<none>');
}

export const endpointsTable: TableConvertor = tableOf<Endpoints>([
  nameColumn(),
  column('Endpoints', formatEndpoints),
  ageColumn(),
]);

function eventSource(event: AnyEvent): string {
  const { component = '', host = '' } = event.source ?? event.deprecatedSource ?? {};
  const name = component === '' ? (event.reportingComponent ?? event.reportingController ?? '') : component;
  const place = host === '' ? (event.reportingInstance ?? '') : host;
  return place === '' ? name : `${name}, ${place}`;
}

const firstSeen = ({ firstTimestamp, deprecatedFirstTimestamp, eventTime }: AnyEvent): Elapsed | string =>
  ageOf(firstTimestamp ?? deprecatedFirstTimestamp ?? eventTime);

function lastSeen(event: AnyEvent): Elapsed | string {
  if (event.series !== undefined) return ageOf(event.series.lastObservedTime);
  const last = event.lastTimestamp ?? event.deprecatedLastTimestamp;
  return last === undefined ? firstSeen(event) : ageOf(last);
}

function eventCount({ series, count: times, deprecatedCount }: AnyEvent): number {
  if (series !== undefined) return series.count ?? 0;
  return (times ?? deprecatedCount ?? 0) || 1;
}

export const eventTable: TableConvertor = tableOf<AnyEvent>([
  column('Last Seen', lastSeen),
  column('Type', ({ type }) => type ?? ''),
  column('Reason', ({ reason }) => reason ?? ''),
  column('Object', involvedObject),
  wide('Subobject', (event) => objectOf(event).fieldPath ?? ''),
  wide('Source', eventSource),
  column('Message', ({ message, note }) => (message ?? note ?? '').trim()),
  wide('First Seen', firstSeen),
  wide('Count', eventCount),
  column('Name', ({ metadata }) => metadata.name, { format: 'name', priority: 1 }),
]);

type ComponentCondition = NonNullable<ComponentStatus['conditions']>[number];

const healthOf = ({ conditions = [] }: ComponentStatus): ComponentCondition | undefined =>
  conditions.find((each) => each.type === 'Healthy');

const healthNames: Readonly<Record<string, string>> = { True: 'Healthy', False: 'Unhealthy' };

export const componentStatusTable: TableConvertor = tableOf<ComponentStatus>([
  nameColumn(),
  column('Status', (object) => healthNames[healthOf(object)?.status ?? ''] ?? 'Unknown'),
  column('Message', (object) => healthOf(object)?.message ?? ''),
  column('Error', (object) => healthOf(object)?.error ?? ''),
]);
