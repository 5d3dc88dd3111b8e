/** Matches pods and PVCs against ResourceQuota scopes (k8s.io/kubernetes/pkg/quota/v1/evaluator/core). */
import type { KubeObject, PersistentVolumeClaim, Pod, ResourceQuota } from '../object.ts';
import { podQosClass } from '../pod-qos.ts';

export interface ScopeRequirement {
  readonly scopeName: string;
  readonly operator: string;
  readonly values?: readonly string[];
}

/** The quota's `scopes` and `scopeSelector` as one list of requirements, all of which an object must match. */
export function scopesOf({ spec }: ResourceQuota): ScopeRequirement[] {
  return [
    ...(spec?.scopes ?? []).map((scopeName) => ({ scopeName, operator: 'Exists' })),
    ...(spec?.scopeSelector?.matchExpressions ?? []),
  ];
}

/** Whether a pod matches the scope requirement. Scopes that do not apply to pods never match. */
export function podMatchesScope(pod: Pod, { scopeName, operator, values = [] }: ScopeRequirement): boolean {
  const spec = pod.spec;
  switch (scopeName) {
    case 'Terminating':
      return isTerminatingByDeadline(pod);
    case 'NotTerminating':
      return !isTerminatingByDeadline(pod);
    case 'BestEffort':
      return spec !== undefined && podQosClass(spec) === 'BestEffort';
    case 'NotBestEffort':
      return spec === undefined || podQosClass(spec) !== 'BestEffort';
    case 'PriorityClass':
      return valueMeets(spec?.priorityClassName, operator, values);
    case 'CrossNamespacePodAffinity':
      return usesCrossNamespaceAffinity(pod);
    default:
      return false;
  }
}

/** Whether a PVC matches the scope requirement. Only the VolumeAttributesClass scope applies to PVCs. */
export function claimMatchesScope(claim: KubeObject, { scopeName, operator, values = [] }: ScopeRequirement): boolean {
  if (scopeName !== 'VolumeAttributesClass') return false;
  const { spec, status } = claim as PersistentVolumeClaim;
  const names = [
    spec?.volumeAttributesClassName,
    status?.currentVolumeAttributesClassName,
    status?.modifyVolumeStatus?.targetVolumeAttributesClassName,
  ].filter((name) => name !== undefined && name !== '');
  if (names.length === 0) return valueMeets(undefined, operator, values);
  return names.some((name) => valueMeets(name, operator, values));
}

function isTerminatingByDeadline({ spec }: Pod): boolean {
  return spec?.activeDeadlineSeconds !== undefined && spec.activeDeadlineSeconds >= 0;
}

function valueMeets(value: string | undefined, operator: string, values: readonly string[]): boolean {
  const isSet = value !== undefined && value !== '';
  switch (operator) {
    case 'In':
      return isSet && values.includes(value);
    case 'NotIn':
      return !isSet || !values.includes(value);
    case 'Exists':
      return isSet;
    case 'DoesNotExist':
      return !isSet;
    default:
      return false;
  }
}

function usesCrossNamespaceAffinity({ spec }: Pod): boolean {
  const { podAffinity, podAntiAffinity } = spec?.affinity ?? {};
  return [podAffinity, podAntiAffinity].some((affinity) =>
    [
      ...(affinity?.requiredDuringSchedulingIgnoredDuringExecution ?? []),
      ...(affinity?.preferredDuringSchedulingIgnoredDuringExecution ?? []).map((each) => each.podAffinityTerm),
    ].some((term) => (term.namespaces ?? []).length > 0 || term.namespaceSelector !== undefined),
  );
}
