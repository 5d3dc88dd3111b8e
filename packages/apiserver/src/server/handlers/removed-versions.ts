/** Removed API versions that a patch may still name, as when an old manifest is sent as a merge patch. */
import { apiVersionOf, isJsonObject, type JsonObject } from '@naru/api';
import type { BodyKind } from '../../registry/object-decoder.ts';

const [extensions, appsBeta1, appsBeta2] = ['extensions/v1beta1', 'apps/v1beta1', 'apps/v1beta2'];
const rbac = ['rbac.authorization.k8s.io/v1beta1'];

/** By model, the removed versions whose fields mean the same as in the served version. */
const removedVersions: Readonly<Record<string, readonly string[]>> = {
  V1ClusterRole: rbac,
  V1ClusterRoleBinding: rbac,
  V1CronJob: ['batch/v1beta1'],
  V1DaemonSet: [extensions, appsBeta2],
  V1Deployment: [extensions, appsBeta1, appsBeta2],
  V1ReplicaSet: [extensions, appsBeta2],
  V1Role: rbac,
  V1RoleBinding: rbac,
  V1StatefulSet: [appsBeta1, appsBeta2],
};

interface Workload {
  readonly spec?: { readonly template?: { readonly metadata?: { readonly labels?: unknown } } };
}

/** Converts a patched object that names a removed version to the served version, in place. Leaves any other object alone. */
export function convertRemovedVersion(patched: JsonObject, kind: BodyKind): void {
  const { apiVersion, metadata } = patched;
  if (kind.schema !== undefined || typeof apiVersion !== 'string') return;
  if (removedVersions[kind.model]?.includes(apiVersion) !== true) return;
  patched['apiVersion'] = apiVersionOf(kind);
  // In these versions, a workload's labels default to those of its template.
  if ((apiVersion !== extensions && apiVersion !== appsBeta1) || !isJsonObject(metadata)) return;
  const labels = (patched as Workload).spec?.template?.metadata?.labels;
  if (isJsonObject(labels) && Object.keys(metadata['labels'] ?? {}).length === 0) metadata['labels'] = { ...labels };
}
