/** Removed API versions that a patch may still name, as when an old manifest is sent as a merge patch. */
import { apiVersionOf, isJsonObject, type JsonObject } from '@naru/api';
import type { BodyKind } from '../../registry/object-decoder.ts';
import {
  claimFields,
  endpointSliceFields,
  ingressFields,
  moveFields,
  priorityLevelFields,
  resourceSliceFields,
  runtimeClassFields,
  type MovedFields,
} from './moved-fields.ts';

const [extensions, appsBeta1] = ['extensions/v1beta1', 'apps/v1beta1'];
const beta = ['v1beta1'];
const alphaAndBeta = ['v1alpha1', 'v1beta1'];

/** By model, the removed versions that have the fields of the served version. A version without a group is in the kind's own. */
const removedVersions: Readonly<Record<string, readonly string[]>> = {
  EventsV1Event: beta,
  ResourceV1ResourceClaim: ['v1beta2'],
  V1APIService: beta,
  V1CertificateSigningRequest: beta,
  V1ClusterRole: alphaAndBeta,
  V1ClusterRoleBinding: alphaAndBeta,
  V1ControllerRevision: ['v1beta1', 'v1beta2'],
  V1CronJob: beta,
  V1CSIDriver: beta,
  V1CSINode: beta,
  V1CSIStorageCapacity: alphaAndBeta,
  V1DaemonSet: [extensions, 'v1beta2'],
  V1Deployment: [extensions, 'v1beta1', 'v1beta2'],
  V1DeviceClass: ['v1beta1', 'v1beta2'],
  V1FlowSchema: ['v1beta1', 'v1beta2', 'v1beta3'],
  V1IngressClass: beta,
  V1IPAddress: beta,
  V1Lease: beta,
  V1MutatingAdmissionPolicy: alphaAndBeta,
  V1MutatingAdmissionPolicyBinding: alphaAndBeta,
  V1MutatingWebhookConfiguration: beta,
  V1NetworkPolicy: [extensions],
  V1PodDisruptionBudget: beta,
  V1PriorityClass: beta,
  V1PriorityLevelConfiguration: ['v1beta3'],
  V1ReplicaSet: [extensions, 'v1beta2'],
  V1ResourceClaimTemplate: ['v1beta2'],
  V1ResourceSlice: ['v1beta2'],
  V1Role: alphaAndBeta,
  V1RoleBinding: alphaAndBeta,
  V1RuntimeClass: beta,
  V1ServiceCIDR: beta,
  V1StatefulSet: ['v1beta1', 'v1beta2'],
  V1StorageClass: beta,
  V1ValidatingAdmissionPolicy: alphaAndBeta,
  V1ValidatingAdmissionPolicyBinding: alphaAndBeta,
  V1ValidatingWebhookConfiguration: beta,
  V1VolumeAttachment: alphaAndBeta,
  V1VolumeAttributesClass: alphaAndBeta,
};

/** By model, the removed versions that have other fields. */
const otherVersions: Readonly<
  Record<string, { readonly versions: readonly string[]; readonly fields: readonly MovedFields[] }>
> = {
  ResourceV1ResourceClaim: { versions: beta, fields: claimFields('spec') },
  V1EndpointSlice: { versions: beta, fields: endpointSliceFields },
  V1Ingress: { versions: [extensions, 'v1beta1'], fields: ingressFields },
  V1PriorityLevelConfiguration: { versions: ['v1beta1', 'v1beta2'], fields: priorityLevelFields },
  V1ResourceClaimTemplate: { versions: beta, fields: claimFields('spec.spec') },
  V1ResourceSlice: { versions: beta, fields: resourceSliceFields },
  V1RuntimeClass: { versions: ['v1alpha1'], fields: runtimeClassFields },
};

/**
 * Converts a patched object that names a removed version to the served version, in place. Leaves any other object alone.
 * Returns the paths of the fields that it dropped because that version lacks them.
 */
export function convertRemovedVersion(patched: JsonObject, kind: BodyKind): string[] {
  const { apiVersion, spec, webhooks } = patched;
  const isNamed = (version: string): boolean =>
    apiVersion === (version === extensions ? version : `${kind.group}/${version}`);
  const other = otherVersions[kind.model];
  if (other?.versions.some(isNamed) === true) {
    patched['apiVersion'] = apiVersionOf(kind);
    return moveFields(patched, other.fields);
  }
  if (removedVersions[kind.model]?.some(isNamed) !== true) return [];
  patched['apiVersion'] = apiVersionOf(kind);
  if (apiVersion === extensions || apiVersion === appsBeta1) defaultLabels(patched);
  if (Array.isArray(webhooks)) for (const webhook of webhooks.filter(isJsonObject)) defaultWebhook(webhook);
  if (kind.kind === 'PodDisruptionBudget' && isJsonObject(spec)) convertSelector(spec);
  return [];
}

interface PolicyRule {
  readonly ports?: unknown;
  readonly from?: readonly { readonly ipBlock?: { readonly except?: unknown } }[];
  readonly to?: PolicyRule['from'];
}

/**
 * Whether converting a decoded object from `apiVersion` increments its generation. Upstream converts some absent lists of a
 * NetworkPolicy to empty ones, and counts that as a change of the spec.
 */
export function conversionChangesSpec(object: JsonObject, apiVersion: unknown): boolean {
  if (object['kind'] !== 'NetworkPolicy' || apiVersion !== extensions) return false;
  const { ingress, egress } = (object['spec'] ?? {}) as Partial<Record<string, readonly PolicyRule[]>>;
  const rules = [...(ingress ?? []), ...(egress ?? [])];
  const blocks = rules.flatMap(({ from, to }) => from ?? to ?? []).flatMap(({ ipBlock }) => ipBlock ?? []);
  const lists = [
    ingress,
    egress,
    ...rules.map(({ ports }) => ports),
    ...(egress ?? []).map(({ to }) => to),
    ...blocks.map(({ except }) => except),
  ];
  return lists.includes(undefined);
}

interface Workload {
  readonly spec?: { readonly template?: { readonly metadata?: { readonly labels?: unknown } } };
}

/** A workload's labels default to those of its template. */
function defaultLabels(patched: JsonObject): void {
  const { metadata } = patched;
  const labels = (patched as Workload).spec?.template?.metadata?.labels;
  if (isJsonObject(metadata) && isJsonObject(labels) && Object.keys(metadata['labels'] ?? {}).length === 0)
    metadata['labels'] = { ...labels };
}

function defaultWebhook(webhook: JsonObject): void {
  webhook['failurePolicy'] ??= 'Ignore';
  webhook['matchPolicy'] ??= 'Exact';
  webhook['sideEffects'] ??= 'Unknown';
  webhook['timeoutSeconds'] ??= 30;
  webhook['admissionReviewVersions'] ??= ['v1beta1'];
}

/** An empty selector matches no pod in policy/v1beta1, but every pod in policy/v1. */
function convertSelector(spec: JsonObject): void {
  const { selector } = spec;
  if (!isJsonObject(selector) || Object.values(selector).some((each) => Object.keys(each ?? {}).length > 0)) return;
  const key = 'pdb.kubernetes.io/deprecated-v1beta1-empty-selector-match';
  spec['selector'] = { matchExpressions: [{ key, operator: 'Exists' }] };
}
