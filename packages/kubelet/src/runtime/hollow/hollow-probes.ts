import type { Pod, Stored } from '@naru/api';
import type { Cancel, Clock } from '@naru/component';
import type { ProbeResults } from '../../plan/compute-pod-actions.ts';
import { hollowReadyMs, isHollowUnready } from './hollow-life.ts';
import { isRunning, type RuntimePod } from '../../plan/runtime-pod.ts';
import type { Probes } from '../../probe/probe-manager.ts';

interface Waiting {
  readonly readyAt: number;
  readonly cancel: Cancel;
}

/** Simulated probes for hollow pods. All succeed immediately, except as the `ready` and `ready-after` annotations say. */
export class HollowProbes implements Probes {
  readonly #clock: Clock;
  readonly #onChange: (podUid: string) => void;
  /** Containers that are not ready yet, by pod. */
  readonly #waiting = new Map<string, Map<string, Waiting>>();
  /** The uids of the pods that are annotated as not ready. */
  readonly #unready = new Set<string>();

  constructor(options: { readonly clock: Clock; readonly onChange: (podUid: string) => void }) {
    this.#clock = options.clock;
    this.#onChange = options.onChange;
  }

  sync(pod: Stored<Pod>, runtime: RuntimePod): void {
    const uid = pod.metadata.uid;
    // The annotations may have changed.
    this.remove(uid);
    if (isHollowUnready(pod)) this.#unready.add(uid);
    const readyMs = hollowReadyMs(pod);
    if (readyMs === 0) return;
    const waiting = new Map<string, Waiting>();
    this.#waiting.set(uid, waiting);
    for (const status of runtime.containers) {
      const readyAt = status.startedAt + readyMs;
      if (!isRunning(status) || readyAt <= this.#clock.now()) continue;
      const cancel = this.#clock.after(readyAt - this.#clock.now(), () => this.#onChange(uid));
      waiting.set(status.id, { readyAt, cancel });
    }
  }

  /** A no-op, since hollow liveness probes never fail. */
  stopLiveness(): void {}

  remove(podUid: string): void {
    for (const { cancel } of this.#waiting.get(podUid)?.values() ?? []) cancel();
    this.#waiting.delete(podUid);
    this.#unready.delete(podUid);
  }

  results(): ProbeResults {
    return { livenessFailed: new Set(), startupFailed: new Set(), isStarted: () => true };
  }

  isReady(podUid: string, containerId: string): boolean {
    if (this.#unready.has(podUid)) return false;
    const waiting = this.#waiting.get(podUid)?.get(containerId);
    return waiting === undefined || waiting.readyAt <= this.#clock.now();
  }

  [Symbol.dispose](): void {
    for (const uid of this.#waiting.keys()) this.remove(uid);
  }
}
