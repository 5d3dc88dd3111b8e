/** The situations in which naru and Kubernetes 1.34 may rightly go different ways. */
import { controllerOf, isBeingDeleted, type Pod, type StatefulSet } from '@naru/api';
import { imageOf, type Objects } from './description.ts';

interface Difference {
  /** Upstream's objects before the move, when the clusters were still equal. */
  readonly before: Objects;
  readonly ours: Objects;
  readonly upstream: Objects;
  /** The lines that only one of them has. */
  readonly lines: readonly string[];
}

export interface KnownDifference {
  readonly reason: string;
  /** `newer`: a change after 1.34. `chance`: two runs of upstream differ too. */
  readonly why: 'newer' | 'chance';
  readonly explains: (difference: Difference) => boolean;
  /** What must still hold when the kubelets of both clusters have nothing left to do. */
  readonly demands?: (ours: Objects, upstream: Objects) => boolean;
}

const templateOf = ({ workload }: Objects): string => imageOf(workload?.spec['template'] ?? {});
const outdatedPods = (objects: Objects, template = templateOf(objects)): readonly Pod[] =>
  objects.Pod.filter((pod) => imageOf(pod) !== template && !isBeingDeleted(pod));
const isRolling = ({ workload }: Objects): boolean =>
  (workload?.spec['updateStrategy'] as { readonly type?: string } | undefined)?.type === 'RollingUpdate';

/** The status counts terminating pods as available, but a rollout does not. */
function isAllAvailable({ workload, Pod }: Objects): boolean {
  const { spec, status } = (workload ?? {}) as StatefulSet;
  return (status?.availableReplicas ?? 0) >= (spec?.replicas ?? 0) && !Pod.some(isBeingDeleted);
}

function isUpdateComplete({ workload }: Objects): boolean {
  const { status } = (workload ?? {}) as StatefulSet;
  return status?.currentRevision === status?.updateRevision;
}

/** A rollout that upstream finishes, down to the partition, must not stall in naru. */
const goesAsFar = (ours: Objects, upstream: Objects): boolean =>
  !isAllAvailable(upstream) || outdatedPods(ours).length <= outdatedPods(upstream).length;

/** The clusters were equal once upstream had been made to sync. */
export const LATE_SYNC = 'Upstream overlooks some changes of nodes, pods and scales until its next sync.';

export const knownDifferences: readonly KnownDifference[] = [
  {
    reason:
      'Since 1.37, a Parallel StatefulSet first replaces its outdated pods that are unavailable, and counts every unavailable pod against maxUnavailable.',
    why: 'newer',
    explains({ before, upstream }) {
      const { spec } = (upstream.workload ?? {}) as StatefulSet;
      const hasOutdated = [before, upstream].some((each) => outdatedPods(each, templateOf(upstream)).length > 0);
      const isParallel = spec?.podManagementPolicy === 'Parallel' && isRolling(upstream);
      return isParallel && hasOutdated && !isAllAvailable(upstream);
    },
    demands: goesAsFar,
  },
  {
    reason: 'After 1.37, a Parallel StatefulSet scales down even if it cannot create a missing pod.',
    why: 'newer',
    explains({ ours, upstream }) {
      const { spec } = (upstream.workload ?? {}) as StatefulSet;
      const isSurplus = ({ metadata }: Pod): boolean => {
        const index = Number(metadata.name?.split('-').at(-1)) - (spec?.ordinals?.start ?? 0);
        return index < 0 || index >= (spec?.replicas ?? 0);
      };
      const keepsSurplus = ({ Pod }: Objects): boolean =>
        Pod.some((pod) => isSurplus(pod) && controllerOf(pod) !== undefined && !isBeingDeleted(pod));
      return spec?.podManagementPolicy === 'Parallel' && keepsSurplus(upstream) && !keepsSurplus(ours);
    },
  },
  {
    reason: "In 1.37, a StatefulSet's update completes with OnDelete too.",
    why: 'newer',
    explains: ({ ours, upstream, lines }) =>
      upstream.kind === 'StatefulSet' &&
      lines.every((line) => /^(?:StatefulSet|ControllerRevision) /u.test(line)) &&
      !isRolling(upstream) &&
      isAllAvailable(upstream) &&
      outdatedPods(upstream).length === 0 &&
      isUpdateComplete(ours) &&
      !isUpdateComplete(upstream),
  },
  {
    reason: "Whether a Deployment's first new pod counts as progress depends on the order of its syncs.",
    why: 'chance',
    explains: ({ lines: [ours, upstream, ...rest] }) =>
      rest.length === 0 &&
      ours !== undefined &&
      ours === upstream?.replace('NewReplicaSetCreated', 'ReplicaSetUpdated'),
  },
  {
    reason: 'Scaling during a rollout grows an old ReplicaSet for a moment, in which it may or may not create a pod.',
    why: 'chance',
    explains({ before, upstream, lines }) {
      const podLines = lines.filter((line) => line.startsWith('Pod '));
      return (
        upstream.kind === 'Deployment' &&
        before.workload?.spec['replicas'] !== upstream.workload?.spec['replicas'] &&
        before.ReplicaSet.filter(({ spec }) => spec?.replicas !== 0).length > 1 &&
        podLines.length > 0 &&
        podLines.every((line) => line.startsWith('Pod new: deleting'))
      );
    },
  },
  {
    reason: 'Since 1.36, the deadline of a Job that is resumed starts anew.',
    why: 'newer',
    explains: ({ before, upstream }) =>
      before.workload?.spec['suspend'] === true &&
      upstream.workload?.spec['suspend'] === false &&
      upstream.workload.spec['activeDeadlineSeconds'] !== undefined,
  },
  {
    reason: "A budget fails to sync while a pod outlives its ReplicaSet, but the ReplicaSet's deletion causes no sync.",
    why: 'chance',
    explains: ({ upstream: { kind, Pod, ReplicaSet }, lines }) =>
      kind === 'Deployment' &&
      lines.every((line) => line.startsWith('PodDisruptionBudget')) &&
      lines.some((line) => line.includes('SyncFailed')) &&
      Pod.some(
        (pod) =>
          controllerOf(pod) !== undefined &&
          !ReplicaSet.some(({ metadata }) => metadata.uid === controllerOf(pod)?.uid),
      ),
  },
  {
    reason: "A DaemonSet's rollout takes the nodes in a random order, which shows if they are not alike.",
    why: 'chance',
    explains({ before, ours, upstream }) {
      // The same pods must exist, but on any nodes.
      const census = ({ Pod }: Objects): string =>
        [templateOf(upstream), undefined]
          .map(
            (template) =>
              Pod.filter((pod) => (template ?? imageOf(pod)) === imageOf(pod) && !isBeingDeleted(pod)).length,
          )
          .join();
      const hadChoice = outdatedPods(before, templateOf(upstream)).length > 1 && outdatedPods(upstream).length > 0;
      return upstream.kind === 'DaemonSet' && isRolling(upstream) && hadChoice && census(ours) === census(upstream);
    },
  },
];
