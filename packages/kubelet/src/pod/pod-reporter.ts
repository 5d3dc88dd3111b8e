import { allContainers, findCondition, isTerminalPhase, type Pod, type PodStatus, type Stored } from '@naru/api';
import type { Cancel, Clock } from '@naru/component';
import { specOf } from '../plan/pod-spec.ts';
import { podStatus, withProbeResults } from '../plan/pod-status.ts';
import { handlerSupports } from '../plan/runtime-features.ts';
import { isRunning, type RuntimePod } from '../plan/runtime-pod.ts';
import type { Probes } from '../probe/probe-manager.ts';
import type { RuntimeFeatures } from '../runtime-service.ts';
import type { PodStorage } from './pod-storage.ts';
import type { StatusManager } from './status-manager.ts';

/** How long the status with a new pod's address waits for the one with its containers, which makes it unnecessary. */
const ADDRESS_REPORT_DELAY_MS = 2000;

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
  /** Whether the status after the pod's end was reported. As upstream, a later deletion does not change it. */
  #hasFinalStatus = false;
  #cancelAddressReport: Cancel | undefined;

  constructor(options: PodReporterOptions) {
    this.#options = options;
  }

  /** Keeps the final status that an earlier worker reported for a deleted pod. */
  resume({ metadata, status }: Stored<Pod>): void {
    this.#hasFinalStatus =
      metadata.deletionGracePeriodSeconds === 0 &&
      isTerminalPhase(status?.phase) &&
      findCondition(status?.conditions, 'PodReadyToStartContainers')?.status === 'False';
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

  get isAddressDeferred(): boolean {
    return this.#cancelAddressReport !== undefined;
  }

  /** Calls `report` after a delay, unless another status is reported first. */
  deferAddress(report: () => void): void {
    this.#cancelAddressReport?.();
    this.#cancelAddressReport = this.#options.clock.after(ADDRESS_REPORT_DELAY_MS, report);
  }

  report(pod: Stored<Pod>, runtime: RuntimePod, state: WorkerState): void {
    this.#cancelAddressReport?.();
    this.#cancelAddressReport = undefined;
    if (this.#hasFinalStatus) return;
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
    this.#hasFinalStatus = state.isTerminated === true && !runtime.containers.some(isRunning);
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
