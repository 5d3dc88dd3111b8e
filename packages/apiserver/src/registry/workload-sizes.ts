/** Remembers how many pods each workload had while the cluster had room. That tells a replacement from growth in a full cluster. */
import { controllerOf, type ObjectMeta } from '@naru/api';

/** Workloads without pods that are remembered, since a drain may have taken their last one. */
const EMPTY_WORKLOADS_MAX = 1000;

/** All ReplicaSets of a Deployment are one workload. Undefined for a pod without a controller. */
function workloadOf(metadata: ObjectMeta): string | undefined {
  const owner = controllerOf({ metadata });
  if (owner === undefined) return undefined;
  const suffix = `-${metadata.labels?.['pod-template-hash'] ?? ''}`;
  const name = owner.name.endsWith(suffix) ? owner.name.slice(0, -suffix.length) : owner.name;
  return `${metadata.namespace}/${owner.kind}/${name}`;
}

const nameOf = ({ namespace, name }: ObjectMeta): string => `${namespace}/${name}`;

interface Workload {
  readonly key: string;
  pods: number;
  /** The most pods that it has had while the cluster had room. */
  size: number;
}

export class WorkloadSizes {
  readonly #workloads = new Map<string, Workload>();
  /** By the pod's name, because it may change its owner. */
  readonly #byPod = new Map<string, Workload>();
  /** The keys of the workloads without pods, oldest first. */
  readonly #empty = new Set<string>();
  /** The names of the pods that count although the cache does not have them yet. */
  readonly #expected = new Set<string>();

  /** Counts a pod that is being created, so that the other pods of its batch cannot take the same place. */
  expect(metadata: ObjectMeta): void {
    if (this.#byPod.has(nameOf(metadata)) || workloadOf(metadata) === undefined) return;
    this.add(metadata, () => false);
    this.#expected.add(nameOf(metadata));
  }

  /** Undoes `expect`. */
  cancel(metadata: ObjectMeta): void {
    if (this.#expected.delete(nameOf(metadata))) this.delete(metadata);
  }

  /** Called for each version of a pod. */
  add(metadata: ObjectMeta, hasRoom: () => boolean): void {
    this.#expected.delete(nameOf(metadata));
    if (this.#byPod.has(nameOf(metadata))) return;
    const key = workloadOf(metadata);
    if (key === undefined) return;
    const workload = this.#workloads.get(key) ?? { key, pods: 0, size: 0 };
    this.#workloads.set(key, workload);
    this.#byPod.set(nameOf(metadata), workload);
    this.#empty.delete(key);
    if (++workload.pods > workload.size && hasRoom()) workload.size = workload.pods;
  }

  delete(metadata: ObjectMeta): void {
    const workload = this.#byPod.get(nameOf(metadata));
    this.#byPod.delete(nameOf(metadata));
    if (workload === undefined || --workload.pods > 0) return;
    this.#empty.add(workload.key);
    const [oldest = ''] = this.#empty;
    if (this.#empty.size <= EMPTY_WORKLOADS_MAX) return;
    this.#empty.delete(oldest);
    this.#workloads.delete(oldest);
  }

  /** Whether a new pod keeps its workload within its size, plus the one pod that a rolling update needs to make progress. */
  isReplacement(metadata: ObjectMeta): boolean {
    const key = workloadOf(metadata);
    if (key === undefined) return false;
    const { pods = 0, size = 0 } = this.#workloads.get(key) ?? {};
    return pods <= size;
  }
}
