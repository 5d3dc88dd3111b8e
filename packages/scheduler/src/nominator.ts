import type { Nominations } from './framework/framework.ts';
import type { PodInfo } from './framework/pod-info.ts';

/** Pods for which room is being made, by the node on which it is made. */
export class Nominator implements Nominations {
  readonly #nodeOf = new Map<string, string>();
  readonly #byNode = new Map<string, Map<string, PodInfo>>();

  podsFor(nodeName: string): readonly PodInfo[] {
    // Asked for each node that is filtered: most of the time the name need not even be read.
    const pods = this.#byNode.size === 0 ? undefined : this.#byNode.get(nodeName);
    return pods === undefined ? none : [...pods.values()];
  }

  /** An empty name takes the nomination back. */
  set(pod: PodInfo, nodeName: string): void {
    this.delete(pod.uid);
    if (nodeName === '') return;
    this.#nodeOf.set(pod.uid, nodeName);
    const pods = this.#byNode.get(nodeName) ?? new Map<string, PodInfo>();
    this.#byNode.set(nodeName, pods.set(pod.uid, pod));
  }

  delete(uid: string): void {
    const nodeName = this.#nodeOf.get(uid);
    if (nodeName === undefined) return;
    this.#nodeOf.delete(uid);
    const pods = this.#byNode.get(nodeName);
    pods?.delete(uid);
    if (pods?.size === 0) this.#byNode.delete(nodeName);
  }
}

const none: readonly PodInfo[] = [];
