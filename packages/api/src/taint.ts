/** Taints and tolerations (k8s.io/component-helpers/scheduling/corev1). */
import { type DeviceTaintRule, type Taint, type Toleration } from './object.ts';

/** Whether the toleration matches the taint. */
export function tolerates({ effect, key, operator, value }: Toleration, taint: Taint): boolean {
  if (effect !== undefined && effect !== '' && effect !== taint.effect) return false;
  if (key !== undefined && key !== '' && key !== taint.key) return false;
  switch (operator ?? '') {
    case 'Exists':
      return true;
    case '':
    case 'Equal':
      return (key ?? '') !== '' && (value ?? '') === (taint.value ?? '');
    default:
      return false;
  }
}

export function isTolerated(tolerations: readonly Toleration[] | undefined, taint: Taint): boolean {
  return tolerations?.some((each) => tolerates(each, taint)) ?? false;
}

/** Up to this many taints, scanning the tolerations for each is faster than indexing them. */
const SCANNED_TAINTS_MAX = 32;

/** Returns a function that finds the first toleration that matches one of `taints`. Calling it for all takes linear time. */
export function tolerationFinder(
  taints: readonly Taint[] = [],
  tolerations: readonly Toleration[] = [],
): (taint: Taint) => Toleration | undefined {
  if (taints.length <= SCANNED_TAINTS_MAX) return (taint) => tolerations.find((each) => tolerates(each, taint));
  const positions = new Map<string, number>();
  for (const [i, toleration] of tolerations.entries()) {
    const { effect = '', key = '', operator, value = '' } = toleration;
    const pattern = operator === 'Exists' ? `${effect} ${key}` : `${effect} ${key}=${value}`;
    if (!positions.has(pattern) && tolerates(toleration, { effect, key, value })) positions.set(pattern, i);
  }
  return ({ effect, key, value = '' }) => {
    const patterns = ['', key, `${key}=${value}`].flatMap((each) => [` ${each}`, `${effect} ${each}`]);
    return tolerations[Math.min(...patterns.map((each) => positions.get(each) ?? tolerations.length))];
  };
}

/** The first NoSchedule or NoExecute taint that pods with these tolerations do not tolerate. */
export function findUntoleratedTaint(
  taints: readonly Taint[] | undefined,
  tolerations: readonly Toleration[] | undefined,
): Taint | undefined {
  const tolerationOf = tolerationFinder(taints, tolerations);
  return taints?.find(
    (taint) => (taint.effect === 'NoSchedule' || taint.effect === 'NoExecute') && tolerationOf(taint) === undefined,
  );
}

/** Whether the rule taints the device. A rule without a selector taints none, and one with an empty selector all. */
export function ruleSelectsDevice(
  { spec: { deviceSelector } }: DeviceTaintRule,
  id: { readonly driver: string; readonly pool: string; readonly device: string },
): boolean {
  return (
    deviceSelector !== undefined &&
    (['driver', 'pool', 'device'] as const).every((key) => (deviceSelector[key] ?? id[key]) === id[key])
  );
}
