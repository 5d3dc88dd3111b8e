import { sortRuntimePod, type RuntimePod } from './plan/runtime-pod.ts';
import { labels, type RuntimeService } from './runtime-service.ts';

/** Lists a pod's sandboxes and containers, except those that are `known`. */
export async function readRuntimePod(
  runtime: RuntimeService,
  uid: string,
  known: Partial<RuntimePod> = {},
): Promise<RuntimePod> {
  const filter = { labelSelector: { [labels.podUid]: uid } };
  const [sandboxes, containers] = await Promise.all([
    known.sandboxes ?? runtime.listPodSandbox(filter),
    known.containers ?? runtime.listContainers(filter),
  ]);
  return sortRuntimePod(sandboxes, containers);
}
