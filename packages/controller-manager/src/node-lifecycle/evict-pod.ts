import { formatTime, isConditionTrue, isNotFound, namespaceOf, pods, type Pod, type Stored } from '@naru/api';
import type { ControllerContext } from '../controller-context.ts';

interface Cause {
  readonly reason: string;
  readonly message: string;
}

/** The pod's DisruptionTarget condition for a strategic merge patch. A pod that is already a target keeps its transition time. */
export function disruptionTarget({ metadata, status }: Pod, cause: Cause, nowMs: number): object {
  const isTarget = isConditionTrue(status?.conditions, 'DisruptionTarget');
  const transition = isTarget ? {} : { lastTransitionTime: formatTime(nowMs) };
  return { type: 'DisruptionTarget', observedGeneration: metadata.generation, status: 'True', ...cause, ...transition };
}

/** Gives the pod a DisruptionTarget condition, and deletes it. */
export async function evictPod(
  { client, clock }: ControllerContext,
  pod: Stored<Pod>,
  cause: Cause,
  signal: AbortSignal,
): Promise<void> {
  const { name, uid } = pod.metadata;
  const namespace = namespaceOf(pod);
  const patch = { metadata: { uid }, status: { conditions: [disruptionTarget(pod, cause, clock.now())] } };
  try {
    await client.patch(pods, name, 'strategic', patch, { namespace, subresource: 'status', signal });
    await client.delete(pods, name, { namespace, signal, body: { preconditions: { uid } } });
  } catch (error) {
    if (!isNotFound(error)) throw error;
  }
}
