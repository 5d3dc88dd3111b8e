import type { Nominations } from './framework/framework.ts';
import { footprintChanged, type PodInfo } from './framework/pod-info.ts';

/** Tracks the pods that preemption has nominated to each node. */
export class Nominator implements Nominations {
  readonly #onRelease: (pod: PodInfo) => void;
  readonly #nodeOf = new Map<string, string>();
  readonly #byNode = new Map<string, Map<string, PodInfo>>();

  /** `onRelease` is called with the pod as it was nominated, whenever the room reserved for it may have become free. */
  constructor(onRelease: (pod: PodInfo) => void) {
    this.#onRelease = onRelease;
  }

  podsFor(nodeName: string): readonly PodInfo[] {
    // Hot path, called for every filtered node: skip the lookup in the usual case of no nominations.
    const pods = this.#byNode.size === 0 ? undefined : this.#byNode.get(nodeName);
    return pods === undefined ? none : [...pods.values()];
  }

  /** Nominates the pod to a node; an empty name clears its nomination. */
  set(pod: PodInfo, nodeName: string): void {
    const old = this.#byNode.get(nodeName)?.get(pod.uid);
    if (old === undefined || footprintChanged(pod, old)) this.delete(pod.uid);
    if (nodeName === '') return;
    this.#nodeOf.set(pod.uid, nodeName);
    const pods = this.#byNode.get(nodeName) ?? new Map<string, PodInfo>();
    this.#byNode.set(nodeName, pods.set(pod.uid, pod));
  }

  /** Replaces a nominated pod with its new version, on the same node. */
  update(pod: PodInfo): void {
    this.set(pod, this.#nodeOf.get(pod.uid) ?? '');
  }

  delete(uid: string): void {
    const nodeName = this.#nodeOf.get(uid);
    if (nodeName === undefined) return;
    this.#nodeOf.delete(uid);
    const pods = this.#byNode.get(nodeName);
    const pod = pods?.get(uid);
    pods?.delete(uid);
    if (pods?.size === 0) this.#byNode.delete(nodeName);
    if (pod !== undefined) this.#onRelease(pod);
  }
}

const none: readonly PodInfo[] = [];
