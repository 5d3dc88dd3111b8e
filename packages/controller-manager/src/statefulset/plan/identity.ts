/** The names, ordinals and labels that identify a StatefulSet's pods. */
import type { Pod, StatefulSet, Stored } from '@naru/api';
import { HASH_LABEL } from '../../history/plan.ts';

const POD_NAME_LABEL = 'statefulset.kubernetes.io/pod-name';
const POD_INDEX_LABEL = 'apps.kubernetes.io/pod-index';
const ORDINAL_MAX = 2 ** 31 - 1;

export const replicasOf = ({ spec }: Stored<StatefulSet>): number => spec?.replicas ?? 1;
export const startOf = ({ spec }: Stored<StatefulSet>): number => spec?.ordinals?.start ?? 0;
export const revisionOf = ({ metadata }: Stored<Pod>): string => metadata.labels?.[HASH_LABEL] ?? '';

/** Splits a pod name into StatefulSet name and ordinal. Returns undefined if it does not end in an ordinal. */
export function parsePodName(name: string): { readonly set: string; readonly ordinal: number } | undefined {
  const match = /^(.*)-(\d+)$/u.exec(name);
  return match === null ? undefined : { set: match[1] ?? '', ordinal: Number(match[2]) };
}

/** The pod's ordinal, or undefined if its name does not belong to this StatefulSet or the number is not an int32. */
export function ordinalOf(statefulSet: Stored<StatefulSet>, pod: Stored<Pod>): number | undefined {
  const parsed = parsePodName(pod.metadata.name);
  return parsed?.set === statefulSet.metadata.name && parsed.ordinal <= ORDINAL_MAX ? parsed.ordinal : undefined;
}

/** Whether the ordinal is within the StatefulSet's desired range. */
export function hasOrdinal(statefulSet: Stored<StatefulSet>, ordinal: number): boolean {
  const start = startOf(statefulSet);
  return ordinal >= start && ordinal < start + replicasOf(statefulSet);
}

export function identityMatches({ metadata }: Stored<Pod>): boolean {
  return metadata.labels?.[POD_NAME_LABEL] === metadata.name;
}

export function identityLabels(name: string, ordinal: number): Record<string, string> {
  return { [POD_NAME_LABEL]: name, [POD_INDEX_LABEL]: String(ordinal) };
}
