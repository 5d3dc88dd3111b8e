import { BoundedMap, getOrInsert, type Node, type Stored, type Taint } from '@naru/api';
import { HostPorts } from './host-ports.ts';
import type { PodInfo } from './pod-info.ts';
import { addResources, newResources, resourcesOf, type MutableResources, type Resources } from './resources.ts';
import type { Labels } from './selector.ts';

const SHARED_MAX = 256;

/**
 * Interns values by their JSON. Nodes in a pool are alike, and sharing their data reduces CPU cache misses when scanning them.
 */
function shared<T>(make: (json: string) => T): (json: string) => T {
  const known = new BoundedMap<string, T>(SHARED_MAX);
  return (json) => getOrInsert(known, json, () => make(json));
}

const sharedTaints = shared((json) => JSON.parse(json) as readonly Taint[]);
const sharedResources = shared((json) => resourcesOf(JSON.parse(json) as Record<string, string>));

/** A node with its pods, including assumed ones, and their total resource requests. */
export class NodeInfo {
  readonly name: string;
  readonly pods = new Map<string, PodInfo>();
  readonly requested: MutableResources = newResources();
  readonly nonZeroRequested: MutableResources = newResources();
  readonly usedPorts = new HostPorts();
  #node: Stored<Node> | undefined;
  #allocatable: Resources = newResources();
  #unschedulable = false;
  #labels: Labels = {};
  #taints: readonly Taint[] = [];
  #images: ReadonlyMap<string, number> = new Map();

  constructor(name: string) {
    this.name = name;
  }

  /** The Node object; undefined while only the node's pods are known. */
  get node(): Stored<Node> | undefined {
    return this.#node;
  }

  get allocatable(): Resources {
    return this.#allocatable;
  }

  get labels(): Labels {
    return this.#labels;
  }

  get taints(): readonly Taint[] {
    return this.#taints;
  }

  get unschedulable(): boolean {
    return this.#unschedulable;
  }

  /** The size in bytes of each image on the node, keyed by each of the image's names. */
  get images(): ReadonlyMap<string, number> {
    return this.#images;
  }

  setNode(node: Stored<Node> | undefined): void {
    this.#node = node;
    this.#allocatable = sharedResources(JSON.stringify(node?.status?.allocatable ?? node?.status?.capacity ?? {}));
    this.#labels = node?.metadata.labels ?? {};
    this.#unschedulable = node?.spec?.unschedulable === true;
    this.#taints = sharedTaints(JSON.stringify(node?.spec?.taints ?? []));
    this.#images = new Map(
      (node?.status?.images ?? []).flatMap(({ names, sizeBytes }) =>
        (names ?? []).map((name) => [name, sizeBytes ?? 0] as const),
      ),
    );
  }

  addPod(pod: PodInfo): void {
    this.pods.set(pod.uid, pod);
    this.#account(pod, 1);
  }

  /** Removes the pod and returns whether it was on the node. */
  removePod(pod: PodInfo): boolean {
    const present = this.pods.get(pod.uid);
    if (present === undefined) return false;
    this.pods.delete(pod.uid);
    this.#account(present, -1);
    return true;
  }

  #account(pod: PodInfo, sign: 1 | -1): void {
    addResources(this.requested, pod.requests, sign);
    addResources(this.nonZeroRequested, pod.nonZeroRequests, sign);
    this.usedPorts.add(pod.hostPorts, sign);
  }
}
