/** The progress of a workload, from the fields that `kubectl rollout status` waits for. */
import {
  findCondition,
  isDeploymentComplete,
  type DaemonSet,
  type Deployment,
  type KubeObject,
  type StatefulSet,
} from '@naru/api';
import type { WorkloadSummary } from '../protocol.ts';

type Replicas = Pick<WorkloadSummary, 'desired' | 'ready' | 'updated'>;

function replicasOf(object: KubeObject): Replicas {
  if (object.kind === 'DaemonSet') {
    const {
      desiredNumberScheduled = 0,
      numberReady = 0,
      updatedNumberScheduled = 0,
    } = (object as DaemonSet).status ?? {};
    return { desired: desiredNumberScheduled, ready: numberReady, updated: updatedNumberScheduled };
  }
  const { spec, status } = object as Deployment;
  return { desired: spec?.replicas ?? 1, ready: status?.readyReplicas ?? 0, updated: status?.updatedReplicas ?? 0 };
}

function isComplete(object: KubeObject, { desired, ready, updated }: Replicas): boolean {
  if (object.kind === 'Deployment') return isDeploymentComplete(object, (object as Deployment).status);
  if (object.kind === 'DaemonSet')
    return updated >= desired && ((object as DaemonSet).status?.numberAvailable ?? 0) >= desired;
  if (object.kind === 'ReplicaSet') return ready === desired;
  const partition = (object as StatefulSet).spec?.updateStrategy?.rollingUpdate?.partition ?? 0;
  return ready === desired && updated >= desired - partition;
}

export function rolloutOf(object: KubeObject): Replicas & Pick<WorkloadSummary, 'complete' | 'failure'> {
  const replicas = replicasOf(object);
  const { observedGeneration = 0, conditions } = (object as Deployment).status ?? {};
  // The status still describes an earlier spec.
  if (observedGeneration < (object.metadata.generation ?? 0)) return { ...replicas, complete: false };
  const failed = (type: string, status: string): string | undefined => {
    const condition = findCondition(conditions, type);
    return condition?.status === status ? condition.reason : undefined;
  };
  const failure = failed('ReplicaFailure', 'True') ?? failed('Progressing', 'False');
  return { ...replicas, complete: isComplete(object, replicas), ...(failure === undefined ? {} : { failure }) };
}
