/** Decides which nodes run a DaemonSet's pods, and pins each pod to its node. */
import {
  matchesNodeAffinity,
  tolerationFinder,
  type DaemonSet,
  type Node,
  type Pod,
  type PodTemplateSpec,
  type Stored,
  type Toleration,
} from '@naru/api';
import { HASH_LABEL } from '../../history/plan.ts';

/** Tolerations that keep daemon pods on unhealthy nodes and let them start on cordoned ones. */
function daemonTolerations(hostNetwork: boolean): readonly Toleration[] {
  const exists = (key: string, effect: string): Toleration => ({
    key: `node.kubernetes.io/${key}`,
    operator: 'Exists',
    effect,
  });
  return [
    exists('not-ready', 'NoExecute'),
    exists('unreachable', 'NoExecute'),
    exists('disk-pressure', 'NoSchedule'),
    exists('memory-pressure', 'NoSchedule'),
    exists('pid-pressure', 'NoSchedule'),
    exists('unschedulable', 'NoSchedule'),
    ...(hostNetwork ? [exists('network-unavailable', 'NoSchedule')] : []),
  ];
}

export const GENERATION_LABEL = 'pod-template-generation';

/** The number of a DaemonSet's template changes, which the API server counts. */
export function templateGenerationOf({ metadata }: Stored<DaemonSet>): string | undefined {
  return metadata.annotations?.['deprecated.daemonset.template.generation'];
}

/** The pod template for one node, with the daemon tolerations, the revision hash and a node affinity for that node. */
export function templateForNode(daemonSet: Stored<DaemonSet>, node: string, hash: string): PodTemplateSpec {
  const { metadata, spec } = daemonSet.spec?.template ?? {};
  const generation = templateGenerationOf(daemonSet);
  const ours = daemonTolerations(spec?.hostNetwork === true);
  const isSame = (a: Toleration, b: Toleration): boolean =>
    a.key === b.key && a.operator === b.operator && a.effect === b.effect && (a.value ?? '') === (b.value ?? '');
  // Replace matching tolerations of the template, so that their `tolerationSeconds` cannot evict the pod.
  const present = (spec?.tolerations ?? []).map((each) => ours.find((own) => isSame(own, each)) ?? each);
  const added = ours.filter((own) => !present.includes(own));
  // The template's own terms can be replaced: they were already evaluated to choose this node.
  const nodeSelectorTerms = [{ matchFields: [{ key: 'metadata.name', operator: 'In', values: [node] }] }];
  const nodeAffinity = spec?.affinity?.nodeAffinity;
  return {
    metadata: {
      ...metadata,
      labels: {
        ...metadata?.labels,
        ...(generation === undefined ? {} : { [GENERATION_LABEL]: generation }),
        [HASH_LABEL]: hash,
      },
    },
    spec: {
      ...(spec ?? { containers: [] }),
      tolerations: [...present, ...added],
      affinity: {
        ...spec?.affinity,
        nodeAffinity: { ...nodeAffinity, requiredDuringSchedulingIgnoredDuringExecution: { nodeSelectorTerms } },
      },
    },
  };
}

/** The node that a daemon pod runs on, or that its node affinity pins it to. */
export function targetNodeOf({ spec }: Stored<Pod>): string | undefined {
  if (spec?.nodeName !== undefined && spec.nodeName !== '') return spec.nodeName;
  const terms = spec?.affinity?.nodeAffinity?.requiredDuringSchedulingIgnoredDuringExecution?.nodeSelectorTerms;
  for (const { matchFields } of terms ?? [])
    for (const { key, operator, values } of matchFields ?? [])
      if (key === 'metadata.name' && operator === 'In' && values?.length === 1) return values[0];
  return undefined;
}

interface Placement {
  readonly shouldRun: boolean;
  readonly shouldContinueRunning: boolean;
}

export function placementOn(daemonSet: Stored<DaemonSet>, node: Stored<Node>): Placement {
  const spec = daemonSet.spec?.template?.spec;
  const elsewhere = (spec?.nodeName ?? '') !== '' && spec?.nodeName !== node.metadata.name;
  if (elsewhere || !matchesNodeAffinity(spec, node)) return { shouldRun: false, shouldContinueRunning: false };
  const tolerations = [...(spec?.tolerations ?? []), ...daemonTolerations(spec?.hostNetwork === true)];
  const tolerationOf = tolerationFinder(node.spec?.taints, tolerations);
  const untolerated = (effect: string): boolean =>
    (node.spec?.taints ?? []).some((taint) => taint.effect === effect && tolerationOf(taint) === undefined);
  if (untolerated('NoExecute')) return { shouldRun: false, shouldContinueRunning: false };
  return { shouldRun: !untolerated('NoSchedule'), shouldContinueRunning: true };
}
