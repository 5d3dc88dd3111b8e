import { formatFieldError, type UnstructuredObject } from '@naru/api';
import type { Test } from '@naru/testkit/tap';
import { strategyFor } from '../../src/registry/strategies/strategies.ts';

export type Json = Record<string, unknown>;

const resources: Readonly<Record<string, { group: string; resource: string; model: string }>> = {
  Pod: { group: '', resource: 'pods', model: 'V1Pod' },
  Service: { group: '', resource: 'services', model: 'V1Service' },
  Node: { group: '', resource: 'nodes', model: 'V1Node' },
  Namespace: { group: '', resource: 'namespaces', model: 'V1Namespace' },
  ConfigMap: { group: '', resource: 'configmaps', model: 'V1ConfigMap' },
  Endpoints: { group: '', resource: 'endpoints', model: 'V1Endpoints' },
  Secret: { group: '', resource: 'secrets', model: 'V1Secret' },
  Event: { group: '', resource: 'events', model: 'CoreV1Event' },
  LimitRange: { group: '', resource: 'limitranges', model: 'V1LimitRange' },
  PersistentVolumeClaim: { group: '', resource: 'persistentvolumeclaims', model: 'V1PersistentVolumeClaim' },
  PersistentVolume: { group: '', resource: 'persistentvolumes', model: 'V1PersistentVolume' },
  ResourceQuota: { group: '', resource: 'resourcequotas', model: 'V1ResourceQuota' },
  HorizontalPodAutoscaler: {
    group: 'autoscaling',
    resource: 'horizontalpodautoscalers',
    model: 'V2HorizontalPodAutoscaler',
  },
  ValidatingWebhookConfiguration: {
    group: 'admissionregistration.k8s.io',
    resource: 'validatingwebhookconfigurations',
    model: 'V1ValidatingWebhookConfiguration',
  },
  Deployment: { group: 'apps', resource: 'deployments', model: 'V1Deployment' },
  ReplicaSet: { group: 'apps', resource: 'replicasets', model: 'V1ReplicaSet' },
  StatefulSet: { group: 'apps', resource: 'statefulsets', model: 'V1StatefulSet' },
  DaemonSet: { group: 'apps', resource: 'daemonsets', model: 'V1DaemonSet' },
  Job: { group: 'batch', resource: 'jobs', model: 'V1Job' },
  CronJob: { group: 'batch', resource: 'cronjobs', model: 'V1CronJob' },
  Lease: { group: 'coordination.k8s.io', resource: 'leases', model: 'V1Lease' },
  EndpointSlice: { group: 'discovery.k8s.io', resource: 'endpointslices', model: 'V1EndpointSlice' },
  Ingress: { group: 'networking.k8s.io', resource: 'ingresses', model: 'V1Ingress' },
  NetworkPolicy: { group: 'networking.k8s.io', resource: 'networkpolicies', model: 'V1NetworkPolicy' },
  ClusterRoleBinding: {
    group: 'rbac.authorization.k8s.io',
    resource: 'clusterrolebindings',
    model: 'V1ClusterRoleBinding',
  },
  ClusterRole: { group: 'rbac.authorization.k8s.io', resource: 'clusterroles', model: 'V1ClusterRole' },
  PriorityClass: { group: 'scheduling.k8s.io', resource: 'priorityclasses', model: 'V1PriorityClass' },
  CertificateSigningRequest: {
    group: 'certificates.k8s.io',
    resource: 'certificatesigningrequests',
    model: 'V1CertificateSigningRequest',
  },
  IPAddress: { group: 'networking.k8s.io', resource: 'ipaddresses', model: 'V1IPAddress' },
  PodDisruptionBudget: { group: 'policy', resource: 'poddisruptionbudgets', model: 'V1PodDisruptionBudget' },
  ResourceClaim: { group: 'resource.k8s.io', resource: 'resourceclaims', model: 'V1ResourceClaim' },
  ResourceSlice: { group: 'resource.k8s.io', resource: 'resourceslices', model: 'V1ResourceSlice' },
  VolumeAttributesClass: {
    group: 'storage.k8s.io',
    resource: 'volumeattributesclasses',
    model: 'V1VolumeAttributesClass',
  },
  CSIDriver: { group: 'storage.k8s.io', resource: 'csidrivers', model: 'V1CSIDriver' },
  ControllerRevision: { group: 'apps', resource: 'controllerrevisions', model: 'V1ControllerRevision' },
  PodTemplate: { group: '', resource: 'podtemplates', model: 'V1PodTemplate' },
};

export const context = { now: '2026-01-01T00:00:00Z', user: { name: 'alice', groups: ['devs'] } };

export function strategyOf(kind: string) {
  const resource = resources[kind];
  if (resource === undefined) throw new Error(`no resource for ${kind}`);
  return strategyFor(resource);
}

export function objectOf(kind: string, fields: Json): UnstructuredObject {
  const { metadata = {}, ...rest } = structuredClone(fields);
  return { apiVersion: 'v1', kind, metadata: { name: 'x', namespace: 'default', ...(metadata as object) }, ...rest };
}

/** Defaults, prepares and validates a new object, as the registry does. */
export function create(kind: string, fields: Json): { object: UnstructuredObject; errors: string[] } {
  const strategy = strategyOf(kind);
  const object = objectOf(kind, fields);
  strategy.applyDefaults?.(object);
  strategy.prepareForCreate?.(object, context);
  return { object, errors: (strategy.validate?.(object) ?? []).map(formatFieldError) };
}

/** Creates an object from `fields`, changes it, and returns the errors of that update. */
function update(kind: string, fields: Json, change: (object: UnstructuredObject) => void): string[] {
  const strategy = strategyOf(kind);
  const { object: old, errors } = create(kind, fields);
  if (errors.length > 0) throw new Error(errors.join('\n'));
  const object = structuredClone(old);
  change(object);
  strategy.applyDefaults?.(object);
  strategy.prepareForUpdate?.(object, old, context);
  return (strategy.validateUpdate?.(object, old) ?? []).map(formatFieldError);
}

export const spec = (object: UnstructuredObject): Json => object['spec'] as Json;
export const container = (fields: Json = {}): Json => ({ name: 'c', image: 'nginx:1', ...fields });
export const pod = (fields: Json = {}, containerFields: Json = {}): Json => ({
  spec: { containers: [container(containerFields)], ...fields },
});
export const labels = { app: 'web' };
export const workload = (fields: Json = {}, podSpec: Json = { containers: [container()] }): Json => ({
  spec: { selector: { matchLabels: labels }, template: { metadata: { labels }, spec: podSpec }, ...fields },
});
export const service = (fields: Json = {}): Json => ({ spec: { ports: [{ port: 80 }], selector: labels, ...fields } });

export const label63 =
  "a lowercase RFC 1123 label must consist of lower case alphanumeric characters or '-', and must start and end with an alphanumeric character (e.g. 'my-name',  or '123-abc', regex used for validation is '[a-z0-9]([-a-z0-9]*[a-z0-9])?')";

/** A kind, its fields, the change, and the expected errors. */
export type UpdateCase = readonly [string, Json, (object: UnstructuredObject) => void, readonly string[]];

/** A kind, its fields, a function that selects a value, and the expected value. */
type DefaultCase = readonly [string, Json, (object: UnstructuredObject) => unknown, unknown];

export function checkDefaults(t: Test, cases: readonly DefaultCase[]): void {
  for (const [kind, fields, pick, wanted] of cases) t.same(pick(create(kind, fields).object), wanted, kind);
}

export function checkErrors(t: Test, cases: readonly (readonly [string, Json, readonly string[]])[]): void {
  for (const [kind, fields, wanted] of cases)
    t.same(create(kind, fields).errors, wanted, `${kind} ${JSON.stringify(fields)}`);
}

export function checkUpdates(t: Test, cases: readonly UpdateCase[]): void {
  for (const [kind, fields, change, wanted] of cases)
    t.same(update(kind, fields, change), wanted, `${kind} ${change.toString()}`);
}

export const cidrMessage = 'must be a valid CIDR value, (e.g. 10.9.8.0/24 or 2001:db8::/64)';
