/** A cluster's objects, without the values that differ between any two clusters: times, UIDs, generated names and addresses. */
import type { ControlPlane, StoredObject } from './control-plane.ts';

/** By kind, namespace and name; objects whose names are generated share one. */
export type Observed = ReadonlyMap<string, readonly string[]>;

const resources: Readonly<Record<string, string>> = {
  '/api/v1': `nodes namespaces persistentvolumes persistentvolumeclaims pods services endpoints serviceaccounts secrets configmaps
    resourcequotas replicationcontrollers events`,
  '/apis/apps/v1': 'deployments replicasets statefulsets daemonsets controllerrevisions',
  '/apis/batch/v1': 'jobs cronjobs',
  '/apis/policy/v1': 'poddisruptionbudgets',
  '/apis/autoscaling/v2': 'horizontalpodautoscalers',
  '/apis/discovery.k8s.io/v1': 'endpointslices',
  '/apis/certificates.k8s.io/v1': 'certificatesigningrequests',
  '/apis/networking.k8s.io/v1': 'servicecidrs',
  '/apis/rbac.authorization.k8s.io/v1': 'clusterroles',
};
const words = (text: string): readonly string[] => text.split(/\s+/u);
const paths = Object.entries(resources).flatMap(([group, names]) => words(names).map((name) => `${group}/${name}`));

/** Write counters, random values, and fields that kubelets report: both sides run naru's kubelet. */
const leftOut: ReadonlySet<string> = new Set(
  words(`resourceVersion containerID hostIP hostIPs nodePort healthCheckNodePort daemonEndpoints nodeInfo podCIDR podCIDRs
    capacity allocatable`),
);
/** Lists whose order is insignificant. */
const unordered: ReadonlySet<string> = new Set(
  words('conditions endpoints subsets addresses ports ownerReferences finalizers tolerations'),
);

/** The alphabet of generated names. */
const letter = '[bcdfghjklmnpqrstvwxz2456789]';
const masks: readonly (readonly [RegExp, string])[] = [
  [/\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(?:\.\d+)?Z/gu, 'TIME'],
  [/[0-9a-f]{8}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{12}/gu, 'UID'],
  [/-----BEGIN [^]*/gu, 'PEM'],
  // In base64 they are a JWT and a certificate.
  [/\b(?:ZXlK|LS0t)[\w+/=]+/gu, 'CREDENTIAL'],
  [/\b10\.244\.\d+\.\d+/gu, 'POD-IP'],
  [/\b10\.0\.\d+\.\d+/gu, 'CLUSTER-IP'],
  [/\bnode-[12]\b/gu, 'NODE'],
  // A claim may bind to any of several identical volumes.
  [/\bdisk-[123]\b/gu, 'DISK'],
  // A CronJob's jobs are named after the minute.
  [/(?<=yearly-)\d{8}/gu, 'MINUTE'],
  [new RegExp(`(?:-${letter}{7,10})?-${letter}{5}\\b`, 'gu'), '-X'],
  [new RegExp(`-${letter}{7,10}\\b`, 'gu'), '-X'],
  [new RegExp(`^${letter}{7,10}$`, 'gu'), 'HASH'],
];

function maskText(text: string): string {
  return masks.reduce((masked, [pattern, replacement]) => masked.replaceAll(pattern, replacement), text);
}

function mask(value: unknown, field = ''): unknown {
  if (typeof value === 'string') return maskText(value);
  if (Array.isArray(value)) {
    if (field === 'managedFields') return managersOf(value);
    const masked = value.map((each) => mask(each));
    return unordered.has(field) ? masked.toSorted(byJson) : masked;
  }
  if (typeof value !== 'object' || value === null) return value;
  return Object.fromEntries(
    Object.entries(value)
      .filter(([key]) => !leftOut.has(key))
      .map(([key, each]) => [maskText(key), mask(each, key)])
      .toSorted(byJson),
  );
}

function byJson(a: unknown, b: unknown): number {
  return JSON.stringify(a) < JSON.stringify(b) ? -1 : 1;
}

function managersOf(entries: readonly { manager?: string; operation?: string; subresource?: string }[]): string[] {
  const names = entries.map(({ manager, operation, subresource = '' }) => `${manager} ${operation} ${subresource}`);
  return [...new Set(names)].toSorted();
}

interface EventFields {
  readonly involvedObject: { readonly kind: string; readonly name: string };
  readonly reason: string;
  readonly type: string;
  readonly message: string;
  readonly source?: { readonly component?: string };
  readonly reportingComponent?: string;
}

/**
 * The compared part of an event, without its count and reporter fields. Upstream's scheduler sets those of events.k8s.io, and naru's those
 * of the core API.
 */
function observeEvent(event: StoredObject): readonly [string, unknown] | undefined {
  const { involvedObject, reason, type, message, source, reportingComponent } = event as unknown as EventFields;
  const component = source?.component ?? reportingComponent;
  if (component === 'kubelet') return undefined;
  const { kind, name } = involvedObject;
  return [maskText(`Event ${kind} ${event.metadata.namespace}/${name} ${reason}: ${message}`), { type, component }];
}

function observe(object: StoredObject): readonly [string, unknown] | undefined {
  const { kind = '', metadata } = object;
  // Objects that the API server creates for itself.
  if (metadata.namespace === 'kube-system' && kind !== 'ServiceAccount') return undefined;
  if (metadata.namespace === 'default' && metadata.name.startsWith('kubernetes')) return undefined;
  if (kind === 'Event') return observeEvent(object);
  return [maskText(`${kind} ${metadata.namespace ?? ''}/${metadata.name}`), mask(object)];
}

export async function observeAll(plane: ControlPlane): Promise<Observed> {
  const lists = await Promise.all(paths.map(async (path) => await plane.list(path)));
  const observed = new Map<string, string[]>();
  for (const object of lists.flat()) {
    const found = observe(object);
    if (found === undefined) continue;
    const [key, value] = found;
    const present = observed.get(key) ?? [];
    if (object.kind === 'Event' && present.length > 0) continue;
    observed.set(key, [...present, JSON.stringify(value)]);
  }
  return new Map([...observed].map(([key, values]) => [key, values.toSorted()]));
}
