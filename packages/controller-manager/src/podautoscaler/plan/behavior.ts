/** Applies an autoscaler's replica bounds, stabilization windows and scaling policies. */
import type { HorizontalPodAutoscaler } from '@naru/api';

export type Behavior = NonNullable<NonNullable<HorizontalPodAutoscaler['spec']>['behavior']>;
type Rules = NonNullable<Behavior['scaleUp']>;

/** A replica count that the metrics proposed, before stabilization and limits. */
interface Recommendation {
  readonly replicas: number;
  readonly at: number;
}

/** A scale event: the number of replicas added or removed, and when. */
interface Change {
  readonly by: number;
  readonly at: number;
}

/** The recent recommendations and scale events of one target. */
export interface History {
  readonly recommendations: readonly Recommendation[];
  readonly ups: readonly Change[];
  readonly downs: readonly Change[];
}

export interface Condition {
  readonly type: 'AbleToScale' | 'ScalingActive' | 'ScalingLimited' | 'ScaledToZero';
  readonly status: 'True' | 'False';
  readonly reason: string;
  readonly message: string;
}

interface Decision {
  readonly replicas: number;
  readonly conditions: readonly Condition[];
  readonly recommendations: readonly Recommendation[];
}

interface ScaleRequest {
  readonly currentReplicas: number;
  readonly desiredReplicas: number;
  readonly minReplicas: number;
  readonly maxReplicas: number;
}

/** The longest policy period or stabilization window that the API allows. */
const HISTORY_RETENTION_MS = 3_600_000;

/** Upstream's defaults, which the API server fills in as well. */
const scaleUpDefaults: Rules = {
  stabilizationWindowSeconds: 0,
  selectPolicy: 'Max',
  policies: [
    { type: 'Pods', value: 4, periodSeconds: 15 },
    { type: 'Percent', value: 100, periodSeconds: 15 },
  ],
};
const scaleDownDefaults: Rules = {
  selectPolicy: 'Max',
  policies: [{ type: 'Percent', value: 100, periodSeconds: 15 }],
};

const withDefaults = (rules: Rules | undefined, defaults: Rules): Rules => ({
  ...defaults,
  ...rules,
  policies: rules?.policies === undefined || rules.policies.length === 0 ? (defaults.policies ?? []) : rules.policies,
});

const since = <T extends { readonly at: number }>(entries: readonly T[], at: number): readonly T[] =>
  entries.filter((each) => each.at > at);

const able = (reason: string, message: string): Condition => ({ type: 'AbleToScale', status: 'True', reason, message });
const readyForNewScale = able('ReadyForNewScale', 'recommended size matches current size');
const scaleDownStabilized = able(
  'ScaleDownStabilized',
  'recent recommendations were higher than current one, applying the highest recent recommendation',
);
const scaleUpStabilized = able(
  'ScaleUpStabilized',
  'recent recommendations were lower than current one, applying the lowest recent recommendation',
);

interface Limited {
  readonly replicas: number;
  readonly reason: string;
  readonly message: string;
}

const withinRange = (replicas: number): Limited => ({
  replicas,
  reason: 'DesiredWithinRange',
  message: 'the desired count is within the acceptable range',
});
const tooMany = (replicas: number): Limited => ({
  replicas,
  reason: 'TooManyReplicas',
  message: 'the desired replica count is more than the maximum replica count',
});
const tooFew = (replicas: number): Limited => ({
  replicas,
  reason: 'TooFewReplicas',
  message: 'the desired replica count is less than the minimum replica count',
});
const tooFast = (replicas: number, direction: 'Up' | 'Down'): Limited => ({
  replicas,
  reason: `Scale${direction}Limit`,
  message: `the desired replica count is ${direction === 'Up' ? 'increasing' : 'decreasing'} faster than the maximum scale rate`,
});

/** Stabilizes and limits the desired replica count. `downscaleStabilizationMs` is the default scale-down window. */
export function decide(
  request: ScaleRequest,
  behavior: Behavior | undefined,
  history: History,
  { nowMs, downscaleStabilizationMs }: { readonly nowMs: number; readonly downscaleStabilizationMs: number },
): Decision {
  const recommendations = [
    ...since(history.recommendations, nowMs - HISTORY_RETENTION_MS),
    { replicas: request.desiredReplicas, at: nowMs },
  ];
  const rules = {
    up: withDefaults(behavior?.scaleUp, scaleUpDefaults),
    down: withDefaults(behavior?.scaleDown, scaleDownDefaults),
  };
  const stable =
    behavior === undefined
      ? Math.max(
          request.desiredReplicas,
          ...since(recommendations, nowMs - downscaleStabilizationMs).map(({ replicas }) => replicas),
        )
      : stabilize(request, recommendations, {
          upSince: nowMs - (rules.up.stabilizationWindowSeconds ?? 0) * 1000,
          downSince: nowMs - (rules.down.stabilizationWindowSeconds ?? downscaleStabilizationMs / 1000) * 1000,
        });
  const limited =
    behavior === undefined
      ? limitByDefault({ ...request, desiredReplicas: stable })
      : limitByRules({ ...request, desiredReplicas: stable }, rules, history, nowMs);
  const isUp = behavior !== undefined && request.desiredReplicas >= request.currentReplicas;
  const { replicas, reason, message } = limited;
  return {
    replicas,
    recommendations,
    conditions: [
      stable === request.desiredReplicas ? readyForNewScale : isUp ? scaleUpStabilized : scaleDownStabilized,
      { type: 'ScalingLimited', status: replicas === stable ? 'False' : 'True', reason, message },
    ],
  };
}

/** Clamps the current replica count between the scale-up window's lowest and the scale-down window's highest recommendation. */
function stabilize(
  { currentReplicas, desiredReplicas }: ScaleRequest,
  recommendations: readonly Recommendation[],
  { upSince, downSince }: { readonly upSince: number; readonly downSince: number },
): number {
  const of = (at: number): readonly number[] => since(recommendations, at).map(({ replicas }) => replicas);
  const least = Math.min(desiredReplicas, ...of(upSince));
  const most = Math.max(desiredReplicas, ...of(downSince));
  return Math.min(Math.max(currentReplicas, least), most);
}

function limitByDefault({ currentReplicas, desiredReplicas, minReplicas, maxReplicas }: ScaleRequest): Limited {
  const fastest = Math.max(2 * currentReplicas, 4);
  if (desiredReplicas < minReplicas) return tooFew(minReplicas);
  if (desiredReplicas > Math.min(maxReplicas, fastest))
    return maxReplicas > fastest ? tooFast(fastest, 'Up') : tooMany(maxReplicas);
  return withinRange(desiredReplicas);
}

function limitByRules(
  { currentReplicas, desiredReplicas, minReplicas, maxReplicas }: ScaleRequest,
  rules: { readonly up: Rules; readonly down: Rules },
  history: History,
  nowMs: number,
): Limited {
  if (desiredReplicas > currentReplicas) {
    const fastest = Math.max(currentReplicas, limitOf(rules.up, 1, currentReplicas, history, nowMs));
    if (desiredReplicas > Math.min(maxReplicas, fastest))
      return maxReplicas > fastest ? tooFast(fastest, 'Up') : tooMany(maxReplicas);
  } else if (desiredReplicas < currentReplicas) {
    const fastest = Math.min(currentReplicas, limitOf(rules.down, -1, currentReplicas, history, nowMs));
    if (desiredReplicas < Math.max(minReplicas, fastest))
      return minReplicas < fastest ? tooFast(fastest, 'Down') : tooFew(minReplicas);
  }
  return withinRange(desiredReplicas);
}

/** The furthest replica count that the policies allow, each relative to the count at the start of its period. */
function limitOf(
  { selectPolicy, policies = [] }: Rules,
  sign: 1 | -1,
  currentReplicas: number,
  { ups, downs }: History,
  nowMs: number,
): number {
  if (selectPolicy === 'Disabled') return currentReplicas;
  const total = (changes: readonly Change[], at: number): number =>
    since(changes, at).reduce((sum, { by }) => sum + by, 0);
  const limits = policies.map(({ type, value, periodSeconds }) => {
    const at = nowMs - periodSeconds * 1000;
    const start = currentReplicas - total(ups, at) + total(downs, at);
    if (type === 'Pods') return start + sign * value;
    const scaled = start * (1 + (sign * value) / 100);
    return sign === 1 ? Math.ceil(scaled) : Math.trunc(scaled);
  });
  // The largest change is the highest limit when scaling up, and the lowest when scaling down.
  return (selectPolicy === 'Min') === (sign === 1) ? Math.min(...limits) : Math.max(...limits);
}

/** Returns the history with a completed scale event added and expired events dropped. */
export function recordScaleEvent(history: History, from: number, to: number, nowMs: number): History {
  const add = (changes: readonly Change[], by: number): readonly Change[] => [
    ...since(changes, nowMs - HISTORY_RETENTION_MS),
    ...(by > 0 ? [{ by, at: nowMs }] : []),
  ];
  return { ...history, ups: add(history.ups, to - from), downs: add(history.downs, from - to) };
}
