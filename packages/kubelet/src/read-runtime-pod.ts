import { sortRuntimePod, type RuntimePod } from './plan/runtime-pod.ts';
import { labels, type RuntimeService } from './runtime-service.ts';

/** Lists a pod's sandboxes and containers. */
export async function readRuntimePod(runtime: RuntimeService, uid: string): Promise<RuntimePod> {
  const filter = { labelSelector: { [labels.podUid]: uid } };
  const [sandboxes, containers] = await Promise.all([runtime.listPodSandbox(filter), runtime.listContainers(filter)]);
  return sortRuntimePod(sandboxes, containers);
}
