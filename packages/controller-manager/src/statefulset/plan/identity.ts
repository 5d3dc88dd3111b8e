/** Names, ordinals and labels by which a StatefulSet's pods are told apart. */
import type { Pod, StatefulSet, Stored } from '@naru/api';
import { HASH_LABEL } from '../../history/plan.ts';

const POD_NAME_LABEL = 'statefulset.kubernetes.io/pod-name';
const POD_INDEX_LABEL = 'apps.kubernetes.io/pod-index';

export const replicasOf = ({ spec }: Stored<StatefulSet>): number => spec?.replicas ?? 1;
export const startOf = ({ spec }: Stored<StatefulSet>): number => spec?.ordinals?.start ?? 0;
export const revisionOf = ({ metadata }: Stored<Pod>): string => metadata.labels?.[HASH_LABEL] ?? '';

/** The name of the set that a pod of this name would be of, and its ordinal; undefined for names without one. */
export function parsePodName(name: string): { readonly set: string; readonly ordinal: number } | undefined {
  const match = /^(.*)-(\d+)$/u.exec(name);
  return match === null ? undefined : { set: match[1] ?? '', ordinal: Number(match[2]) };
}

/** Ordinal of a pod's name; undefined for a name that is not of this set. */
export function ordinalOf(statefulSet: Stored<StatefulSet>, pod: Stored<Pod>): number | undefined {
  const parsed = parsePodName(pod.metadata.name);
  return parsed?.set === statefulSet.metadata.name ? parsed?.ordinal : undefined;
}

/** Whether the set is to have a pod of this ordinal. */
export function hasOrdinal(statefulSet: Stored<StatefulSet>, ordinal: number): boolean {
  const start = startOf(statefulSet);
  return ordinal >= start && ordinal < start + replicasOf(statefulSet);
}

export function identityLabels(name: string, ordinal: number): Record<string, string> {
  return { [POD_NAME_LABEL]: name, [POD_INDEX_LABEL]: String(ordinal) };
}
