import {
  claimReferencesOf,
  equalJson,
  longRunningContainers,
  namespaceOf,
  reservedSpec,
  type Affinity,
  type ClaimReference,
  type Pod,
  type Stored,
} from '@naru/api';
import {
  DEFAULT_MEMORY_REQUEST_BYTES,
  DEFAULT_MILLI_CPU_REQUEST,
  podRequests,
  type MutableResources,
  type Resources,
} from './resources.ts';
import { compileLabelSelector, type LabelMatcher, type Labels } from './selector.ts';

export interface HostPort {
  readonly hostIP: string;
  readonly protocol: string;
  readonly hostPort: number;
}

/** A compiled pod affinity or anti-affinity term. */
export interface AffinityTerm {
  /** Equal for terms that select the same pods, regardless of their topology key. */
  readonly key: string;
  readonly topologyKey: string;
  readonly namespaces: ReadonlySet<string>;
  readonly namespaceSelector: LabelMatcher | undefined;
  readonly selector: LabelMatcher;
}

interface WeightedAffinityTerm extends AffinityTerm {
  readonly weight: number;
}

/** An immutable pod with its scheduling data precomputed. */
export interface PodInfo {
  readonly pod: Stored<Pod>;
  readonly uid: string;
  readonly namespace: string;
  readonly name: string;
  readonly labels: Labels;
  readonly priority: number;
  readonly terminating: boolean;
  readonly requests: Resources;
  /** Requests for scoring, with defaults for containers that request no CPU or memory. */
  readonly nonZeroRequests: Resources;
  readonly hostPorts: readonly HostPort[];
  readonly claims: readonly ClaimReference[];
  readonly requiredAffinity: readonly AffinityTerm[];
  readonly requiredAntiAffinity: readonly AffinityTerm[];
  readonly preferredAffinity: readonly WeightedAffinityTerm[];
  readonly preferredAntiAffinity: readonly WeightedAffinityTerm[];
}

/** The pod's key, `namespace/name`. */
export function podKey(pod: Stored<Pod>): string {
  return `${namespaceOf(pod)}/${pod.metadata.name}`;
}

/** The pod's UID, or its key if it has none. */
export function podUid(pod: Stored<Pod>): string {
  return pod.metadata.uid ?? podKey(pod);
}

/** The reason of the DisruptionTarget condition on a preemption victim. */
export const PREEMPTION_BY_SCHEDULER = 'PreemptionByScheduler';

export function isTerminatingByPreemption({ metadata, status }: Stored<Pod>): boolean {
  if (metadata.deletionTimestamp === undefined) return false;
  const condition = status?.conditions?.find(({ type }) => type === 'DisruptionTarget');
  return condition?.status === 'True' && condition.reason === PREEMPTION_BY_SCHEDULER;
}

type PodAffinityTerm = NonNullable<
  NonNullable<Affinity['podAffinity']>['requiredDuringSchedulingIgnoredDuringExecution']
>[number];

function compileTerm(term: PodAffinityTerm, pod: Stored<Pod>): AffinityTerm {
  const own = namespaceOf(pod);
  const named = term.namespaces ?? [];
  const namespaces = new Set(named.length === 0 && term.namespaceSelector === undefined ? [own] : named);
  const namespaceSelector =
    term.namespaceSelector === undefined ? undefined : compileLabelSelector(term.namespaceSelector);
  const labels: Labels = pod.metadata.labels ?? {};
  // A key that the API server has merged into the selector keeps the value that the pod had at creation.
  const merged = new Set(term.labelSelector?.matchExpressions?.map(({ key, operator }) => `${key} ${operator}`));
  const keys = (operator: 'In' | 'NotIn', names: readonly string[] | undefined) =>
    (names ?? []).flatMap((key) =>
      labels[key] === undefined || merged.has(`${key} ${operator}`) ? [] : [{ key, operator, values: [labels[key]] }],
    );
  const extra = [...keys('In', term.matchLabelKeys), ...keys('NotIn', term.mismatchLabelKeys)];
  const selector = compileLabelSelector(
    term.labelSelector === undefined || extra.length === 0
      ? term.labelSelector
      : {
          ...term.labelSelector,
          matchExpressions: [...(term.labelSelector.matchExpressions ?? []), ...extra],
        },
  );
  return {
    key: `${[...namespaces].sort().join(',')}|${namespaceSelector?.key ?? '!'}|${selector.key}`,
    topologyKey: term.topologyKey,
    namespaces,
    namespaceSelector,
    selector,
  };
}

function portsOf(pod: Stored<Pod>): readonly HostPort[] {
  return longRunningContainers(pod.spec).flatMap(({ ports }) =>
    (ports ?? []).flatMap(({ hostPort, hostIP, protocol }) =>
      hostPort === undefined || hostPort === 0
        ? []
        : [
            {
              hostPort,
              hostIP: hostIP === undefined || hostIP === '' ? '0.0.0.0' : hostIP,
              protocol: protocol ?? 'TCP',
            },
          ],
    ),
  );
}

export function newPodInfo(pod: Stored<Pod>): PodInfo {
  const affinity = pod.spec?.affinity;
  const weighted = (
    terms: readonly { readonly weight: number; readonly podAffinityTerm: PodAffinityTerm }[] | undefined,
  ): readonly WeightedAffinityTerm[] =>
    (terms ?? []).map(({ weight, podAffinityTerm }) => ({ ...compileTerm(podAffinityTerm, pod), weight }));
  const required = (terms: readonly PodAffinityTerm[] | undefined): readonly AffinityTerm[] =>
    (terms ?? []).map((term) => compileTerm(term, pod));
  const spec = reservedSpec(pod);
  const requests: MutableResources = podRequests(spec);
  return {
    pod,
    uid: podUid(pod),
    namespace: namespaceOf(pod),
    name: pod.metadata.name,
    labels: pod.metadata.labels ?? {},
    priority: pod.spec?.priority ?? 0,
    terminating: pod.metadata.deletionTimestamp !== undefined,
    requests,
    nonZeroRequests: podRequests(spec, {
      defaults: { milliCpu: DEFAULT_MILLI_CPU_REQUEST, memory: DEFAULT_MEMORY_REQUEST_BYTES },
    }),
    hostPorts: portsOf(pod),
    claims: claimReferencesOf(pod),
    requiredAffinity: required(affinity?.podAffinity?.requiredDuringSchedulingIgnoredDuringExecution),
    requiredAntiAffinity: required(affinity?.podAntiAffinity?.requiredDuringSchedulingIgnoredDuringExecution),
    preferredAffinity: weighted(affinity?.podAffinity?.preferredDuringSchedulingIgnoredDuringExecution),
    preferredAntiAffinity: weighted(affinity?.podAntiAffinity?.preferredDuringSchedulingIgnoredDuringExecution),
  };
}

/** Whether two versions of a pod differ in a mutable property that can keep other pods off its node. */
export function footprintChanged(pod: PodInfo, old: PodInfo): boolean {
  return (
    pod.terminating !== old.terminating ||
    pod.requests.milliCpu !== old.requests.milliCpu ||
    pod.requests.memory !== old.requests.memory ||
    !equalJson(pod.labels, old.labels)
  );
}

/** Whether `pod` matches the term's namespaces and label selector. */
export function termMatches(
  term: AffinityTerm,
  pod: PodInfo,
  namespaceLabels: (namespace: string) => Labels | undefined,
): boolean {
  const inNamespace =
    term.namespaces.has(pod.namespace) || (term.namespaceSelector?.matches(namespaceLabels(pod.namespace)) ?? false);
  return inNamespace && term.selector.matches(pod.labels);
}
