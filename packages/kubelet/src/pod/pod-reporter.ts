import { allContainers, type Pod, type PodStatus, type Stored } from '@naru/api';
import type { Clock } from '@naru/component';
import { specOf } from '../plan/pod-spec.ts';
import { podStatus, withProbeResults } from '../plan/pod-status.ts';
import { handlerSupports } from '../plan/runtime-features.ts';
import type { RuntimePod } from '../plan/runtime-pod.ts';
import type { Probes } from '../probe/probe-manager.ts';
import type { RuntimeFeatures } from '../runtime-service.ts';
import type { PodStorage } from './pod-storage.ts';
import type { StatusManager } from './status-manager.ts';

interface PodReporterOptions {
  readonly statuses: Pick<StatusManager, 'get' | 'set'>;
  readonly probes: Pick<Probes, 'isReady' | 'results'>;
  readonly storage: Pick<PodStorage, 'terminationMessage'>;
  readonly runtimeName: () => string;
  readonly features: () => RuntimeFeatures;
  readonly hostIPs: readonly string[];
  readonly clock: Clock;
}

/** The inputs of a status that only the pod's worker knows. */
type WorkerState = Pick<Parameters<typeof podStatus>[0], 'waiting' | 'killed' | 'resize' | 'failure' | 'isTerminated'>;

/** Computes one pod's status and passes it to the status manager. */
export class PodReporter {
  readonly #options: PodReporterOptions;
  /** Termination messages by container id. They are cached because their files are deleted before the pod is. */
  readonly #messages = new Map<string, string>();

  constructor(options: PodReporterOptions) {
    this.#options = options;
  }

  /** The status as last reported, or else the API's, which may lag behind. */
  status(pod: Stored<Pod>): PodStatus {
    return this.#options.statuses.get(pod.metadata.uid) ?? pod.status ?? {};
  }

  /** The pod with its last reported status. Readiness gate conditions come from the API, since other controllers write them. */
  withStatus(pod: Stored<Pod>): Stored<Pod> {
    const written = this.#options.statuses.get(pod.metadata.uid);
    if (written === undefined) return pod;
    const gates = specOf(pod).readinessGates?.map(({ conditionType }) => conditionType) ?? [];
    const ofOthers = pod.status?.conditions?.filter(({ type }) => gates.includes(type)) ?? [];
    const own = written.conditions?.filter(({ type }) => !gates.includes(type)) ?? [];
    return { ...pod, status: { ...written, conditions: [...own, ...ofOthers] } };
  }

  report(pod: Stored<Pod>, runtime: RuntimePod, state: WorkerState): void {
    const { statuses, runtimeName, features, hostIPs } = this.#options;
    const handler = runtime.sandboxes[0]?.runtimeHandler ?? '';
    const status = podStatus({
      ...state,
      ...this.#probeFacts(pod),
      pod: this.withStatus(pod),
      runtime,
      runtimeName: runtimeName(),
      supportsRecursiveReadOnly: handlerSupports(features(), handler, 'recursiveReadOnlyMounts'),
      terminationMessage: (id) => this.#terminationMessage(pod, runtime, id),
      hostIPs,
    });
    statuses.set(pod, status);
  }

  /** Applies the current probe results to the last reported status, without asking the runtime. */
  reportProbes(pod: Stored<Pod>): void {
    const { statuses } = this.#options;
    const status = statuses.get(pod.metadata.uid);
    if (status === undefined) return;
    const current = this.withStatus(pod);
    statuses.set(pod, withProbeResults(current, { ...current.status, ...status }, this.#probeFacts(pod)));
  }

  #probeFacts({ metadata: { uid } }: Stored<Pod>) {
    const { probes, clock } = this.#options;
    return {
      isReady: (id: string) => probes.isReady(uid, id),
      isStarted: (id: string) => probes.results(uid).isStarted(id, ''),
      nowMs: clock.now(),
    };
  }

  #terminationMessage(pod: Stored<Pod>, runtime: RuntimePod, id: string): string | undefined {
    const known = this.#messages.get(id);
    if (known !== undefined) return known;
    const status = runtime.containers.find((each) => each.id === id);
    const container = allContainers(pod.spec).find(({ name }) => name === status?.metadata.name);
    if (status === undefined || container === undefined) return undefined;
    const message = this.#options.storage.terminationMessage(pod, container, status);
    if (message !== undefined) this.#messages.set(id, message);
    return message;
  }
}
