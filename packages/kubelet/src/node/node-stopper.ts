import { isMirrorPod, keyOf, mirrorAnnotation, type Pod, type Stored } from '@naru/api';
import { messageOf, type Clock } from '@naru/component';
import { hasCriticalPriority } from '../plan/eviction.ts';
import { gracePeriodSeconds, specOf } from '../plan/pod-spec.ts';
import { restoredPod } from '../plan/restored-pod.ts';
import { isRunning, sortRuntimePod, type RuntimePod } from '../plan/runtime-pod.ts';
import type { ContainerKiller } from '../pod/container-killer.ts';
import { GracePeriod } from '../pod/grace-period.ts';
import { SandboxQueue } from '../pod/sandbox-queue.ts';
import { labels, type RuntimeService } from '../runtime-service.ts';

const PROGRESS_MS = 5000;
const NAMED_PODS_MAX = 5;
const CSI_ATTEMPTS = 5;
const CSI_RETRY_MS = 500;
/** The time allowed for releasing one pod's CSI volumes: upstream's timeout of a CSI call. */
const CSI_SECONDS = 120;
/** The time allowed for releasing CSI volumes after a shortened grace period has expired. */
const CSI_SHORTENED_SECONDS = 10;

/** Best-effort access to the API server. Neither method rejects, and both return within seconds. */
export interface StoppingApi {
  /** The pods of this node; empty if the API server is unreachable. */
  listPods(): Promise<readonly Stored<Pod>[]>;
  reportNotReady(pods: readonly Stored<Pod>[]): Promise<void>;
}

export interface StoppingVolumes {
  /** The uids of the pods that have CSI volumes. */
  readonly podUids: readonly string[];
  /** Unpublishes and unstages a stopped pod's CSI volumes. */
  suspend(podUid: string): Promise<void>;
}

interface NodeStopperOptions {
  readonly runtime: RuntimeService;
  readonly killer: ContainerKiller;
  readonly api: StoppingApi;
  readonly volumes: StoppingVolumes;
  /** Whether a container needs a hostPath volume to reach the kubelet's directory. */
  readonly isolates: boolean;
  readonly clock: Clock;
  /** Receives progress lines for the user. */
  readonly report: (line: string) => void;
}

interface StoppingPod {
  readonly uid: string;
  readonly pod: Stored<Pod>;
  /** The pod from the API server. If undefined, `pod` was reconstructed from the runtime's annotations. */
  readonly inApi: Stored<Pod> | undefined;
  readonly runtime: RuntimePod;
}

const runs = ({ runtime }: StoppingPod): boolean => runtime.containers.some(isRunning);

/**
 * Stops the pods of a node whose kubelet has exited. Their phase in the API is unchanged, so the next kubelet treats them as
 * after a reboot. It marks the pods not ready, stops regular pods, releases their CSI volumes, and then stops critical pods and
 * CSI drivers.
 */
export class NodeStopper {
  readonly #options: NodeStopperOptions;
  /** The pods whose containers are being stopped, with their grace periods. */
  readonly #stopping = new Map<StoppingPod, GracePeriod>();
  readonly #csiPeriods: GracePeriod[] = [];
  readonly #teardowns: SandboxQueue;
  readonly #errors: string[] = [];
  /** When all grace periods expire at the latest, on the monotonic clock. */
  #deadline = Number.POSITIVE_INFINITY;
  #killsImmediately = false;

  constructor(options: NodeStopperOptions) {
    this.#options = options;
    this.#teardowns = new SandboxQueue(options);
  }

  /**
   * Limits all grace periods to `seconds` from now. If called with 0 before `stop`, pods are killed without status updates or
   * preStop hooks.
   */
  shorten(seconds: number): void {
    const { clock, killer } = this.#options;
    this.#deadline = Math.min(this.#deadline, clock.monotonic() + seconds * 1000);
    this.#killsImmediately ||= seconds === 0;
    for (const [{ uid }, grace] of this.#stopping) {
      grace.shorten(seconds);
      killer.shortenGracePeriod(uid, seconds);
    }
    for (const period of this.#csiPeriods) period.shorten(seconds + CSI_SHORTENED_SECONDS);
  }

  /** Stops all pods; one pod's failure does not block the others. @returns error messages for the pods that failed to stop */
  async stop(): Promise<readonly string[]> {
    const { api, volumes, report } = this.#options;
    const pods = await this.#findPods();
    const running = pods.filter(runs);
    if (running.length > 0) report(`stopping ${running.length} ${running.length === 1 ? 'pod' : 'pods'}`);
    await api.reportNotReady(running.flatMap(({ inApi }) => inApi ?? []));
    using _progress = this.#reportProgress();
    const { first = [], last = [] } = Object.groupBy(pods, (each) => (this.#stopsLast(each) ? 'last' : 'first'));
    const stopped = new Map(first.map((each) => [each.uid, this.#stopPod(each)]));
    const suspended = volumes.podUids.map(async (uid) => {
      const pod = pods.find((each) => each.uid === uid)?.pod;
      if ((await stopped.get(uid)) !== false) await this.#suspend(uid, pod === undefined ? uid : keyOf(pod));
    });
    await Promise.all([...stopped.values(), ...suspended]);
    await Promise.all(last.map(async (each) => await this.#stopPod(each)));
    // The runtime may have completed a sandbox that the kubelet requested just before it exited.
    const { runtime } = this.#options;
    const known = new Set(pods.flatMap((each) => each.runtime.sandboxes.map(({ id }) => id)));
    for (const { id } of await runtime.listPodSandbox()) if (!known.has(id)) await runtime.stopPodSandbox(id);
    if (running.length > 0 && this.#errors.length === 0) report('pods stopped');
    return this.#errors;
  }

  async #findPods(): Promise<readonly StoppingPod[]> {
    const { runtime, api } = this.#options;
    const [sandboxes, containers] = await Promise.all([runtime.listPodSandbox(), runtime.listContainers()]);
    const listed = this.#killsImmediately || !containers.some(isRunning) ? [] : await api.listPods();
    const byUid = new Map(listed.map((pod) => [pod.metadata.annotations?.[mirrorAnnotation] ?? pod.metadata.uid, pod]));
    return [...Map.groupBy(sandboxes, ({ metadata }) => metadata.uid)].flatMap(([uid, own]) => {
      const ofPod = containers.filter((each) => each.labels[labels.podUid] === uid);
      const state = sortRuntimePod(own, ofPod);
      const [sandbox] = state.sandboxes;
      if (sandbox === undefined) return [];
      const inApi = byUid.get(uid);
      const pod =
        inApi === undefined
          ? restoredPod(sandbox, state.containers)
          : { ...inApi, metadata: { ...inApi.metadata, uid } };
      return [{ uid, pod, inApi, runtime: state }];
    });
  }

  /**
   * Whether a pod is critical or may be a CSI driver. Nothing marks a driver, so every possible one outlives the pods that have
   * CSI volumes.
   */
  #stopsLast({ uid, pod, inApi }: StoppingPod): boolean {
    const { volumes, isolates } = this.#options;
    if (volumes.podUids.includes(uid)) return false;
    if (hasCriticalPriority(pod) || isMirrorPod(pod)) return true;
    const hasHostPath = specOf(pod).volumes?.some(({ hostPath }) => hostPath !== undefined) === true;
    return volumes.podUids.length > 0 && (hasHostPath || inApi === undefined || !isolates);
  }

  #secondsLeft(): number {
    return Math.max(0, Math.ceil((this.#deadline - this.#options.clock.monotonic()) / 1000));
  }

  /** @returns whether the pod has stopped */
  async #stopPod(stopping: StoppingPod): Promise<boolean> {
    const { runtime, killer, clock } = this.#options;
    const { pod } = stopping;
    const seconds = this.#killsImmediately ? 0 : gracePeriodSeconds(pod, this.#secondsLeft());
    this.#stopping.set(stopping, new GracePeriod(clock, seconds));
    try {
      await killer.killPod(pod, stopping.runtime, seconds);
      for (const { id } of stopping.runtime.sandboxes)
        await this.#teardowns.run(async () => await runtime.stopPodSandbox(id));
      return true;
    } catch (error) {
      this.#errors.push(`failed to stop pod ${keyOf(pod)}: ${messageOf(error)}`);
      return false;
    } finally {
      this.#stopping.delete(stopping);
    }
  }

  /**
   * Releases a pod's CSI volumes. A failure is only reported: the caller unmounts what remains, and the next kubelet has the
   * volume's record.
   */
  async #suspend(uid: string, name: string): Promise<void> {
    const { volumes, clock, report } = this.#options;
    const period = new GracePeriod(clock, Math.min(CSI_SECONDS, this.#secondsLeft() + CSI_SHORTENED_SECONDS));
    this.#csiPeriods.push(period);
    let failure: string | undefined = 'timed out waiting for the driver';
    const attempts = async (): Promise<void> => {
      for (let attempt = 1; attempt <= CSI_ATTEMPTS && failure !== undefined && period.leftMs > 0; attempt++) {
        if (attempt > 1) await clock.sleep(CSI_RETRY_MS);
        failure = await volumes.suspend(uid).then(() => undefined, messageOf);
      }
    };
    report(`releasing the CSI volumes of ${name}`);
    await period.wait(attempts());
    if (failure !== undefined) report(`the CSI driver did not release the volumes of ${name}: ${failure}`);
  }

  #reportProgress(): Disposable {
    const { clock, report } = this.#options;
    const tick = (): void => {
      const waiting = [...this.#stopping].map(
        ([{ pod }, { leftMs }]) => `${keyOf(pod)} (up to ${Math.ceil(leftMs / 1000)} s)`,
      );
      const more = waiting.length > NAMED_PODS_MAX ? ` and ${waiting.length - NAMED_PODS_MAX} more` : '';
      if (waiting.length > 0) report(`waiting for ${waiting.slice(0, NAMED_PODS_MAX).join(', ')}${more}`);
      cancel = clock.after(PROGRESS_MS, tick);
    };
    let cancel = clock.after(PROGRESS_MS, tick);
    return { [Symbol.dispose]: () => cancel() };
  }
}
