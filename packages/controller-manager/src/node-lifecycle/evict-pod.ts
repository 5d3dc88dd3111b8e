import { formatTime, isNotFound, namespaceOf, pods, type Pod, type Stored } from '@naru/api';
import type { ControllerContext } from '../controller-context.ts';

/** Gives the pod a DisruptionTarget condition, and deletes it. */
export async function evictPod(
  { client, clock }: ControllerContext,
  pod: Stored<Pod>,
  cause: { readonly reason: string; readonly message: string },
  signal: AbortSignal,
): Promise<void> {
  const { name, uid, generation: observedGeneration } = pod.metadata;
  const namespace = namespaceOf(pod);
  const lastTransitionTime = formatTime(clock.now());
  const condition = { type: 'DisruptionTarget', observedGeneration, status: 'True', ...cause, lastTransitionTime };
  const patch = { metadata: { uid }, status: { conditions: [condition] } };
  try {
    await client.patch(pods, name, 'strategic', patch, { namespace, subresource: 'status', signal });
    await client.delete(pods, name, { namespace, signal, body: { preconditions: { uid } } });
  } catch (error) {
    if (!isNotFound(error)) throw error;
  }
}
