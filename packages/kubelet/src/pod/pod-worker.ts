import { equalJson, isTerminalPhase, parseTime, type Pod, type PodStatus, type Stored } from '@naru/api';
import { backoffMs, messageOf, type Cancel, type Environment, type TimerOptions } from '@naru/component';
import type { DraManager } from '../dra/dra-manager.ts';
import { StartError } from '../errors.ts';
import type { Refusal } from '../plan/admit.ts';
import {
  computePodActions,
  type ContainerToKill,
  type ContainerToStart,
  type PodActions,
} from '../plan/compute-pod-actions.ts';
import type { WaitingReason } from '../plan/container-statuses.ts';
import { backoffInMessage, CrashLoopBackoff, formatSeconds } from '../plan/crash-loop-backoff.ts';
import { allContainerStatuses, containerHash, gracePeriodSeconds, specOf, findContainer } from '../plan/pod-spec.ts';
import { findNamed } from '../plan/name-index.ts';
import type { PodFailure } from '../plan/pod-status.ts';
import { isRoutineUpdate } from '../plan/routine-update.ts';
import { isRunning, readySandbox, type RuntimePod } from '../plan/runtime-pod.ts';
import type { Probes } from '../probe/probe-manager.ts';
import { readRuntimePod } from '../read-runtime-pod.ts';
import { sandboxIPs, type ContainerEvent, type PodSandbox, type RuntimeService } from '../runtime-service.ts';
import type { ContainerKiller } from './container-killer.ts';
import type { ContainerStarter } from './container-starter.ts';
import type { NetworkPolicyGate } from './network-policy-gate.ts';
import { containerEvents, type PodRecorder } from './pod-events.ts';
import type { PodReporter } from './pod-reporter.ts';
import type { PodResizer } from './pod-resizer.ts';
import type { PodSandboxes } from './pod-sandboxes.ts';
import type { PodSetup } from './pod-setup.ts';
import type { PodStorage } from './pod-storage.ts';
import type { StatusManager } from './status-manager.ts';

/** The backoff after a failed sync, such as a volume setup error or an unreachable runtime. */
const retry = { baseMs: 1000, maxMs: 60_000, jitter: 0.2 };
/** The retry interval after a container fails to start. A change to a referenced object triggers an earlier retry. */
const START_RETRY_MS = 10_000;
/** How long the status with a new pod's address waits for the one with its containers, which makes it unnecessary. */
const ADDRESS_REPORT_DELAY_MS = 2000;
const BACKOFF_EVENT_REASON = 'BackOff';

/** A failed start of a container. */
interface FailedStart {
  /** See `ContainerToStart`. */
  readonly lastFinishedAt: number | undefined;
  /** On the monotonic clock. */
  readonly retryAt: number;
}

interface PodWorkerOptions extends Omit<Environment, 'uuid'> {
  readonly runtime: RuntimeService;
  readonly sandboxes: PodSandboxes;
  /** Whether a sandbox must be replaced because its IPs do not match the node's pod CIDRs. */
  readonly hasOutdatedIP?: ((sandbox: PodSandbox) => boolean) | undefined;
  readonly starter: ContainerStarter;
  /** Undefined if containers do not wait for NetworkPolicies. */
  readonly policyGate: Pick<NetworkPolicyGate, 'wait'> | undefined;
  readonly killer: ContainerKiller;
  readonly resizer: PodResizer;
  readonly probes: Probes;
  readonly storage: PodStorage;
  readonly dra?: Pick<DraManager, 'isUsedBy' | 'unprepare'> | undefined;
  readonly reporter: PodReporter;
  readonly statuses: Pick<StatusManager, 'flushed' | 'resend' | 'deletePod' | 'forget'>;
  readonly recorder: PodRecorder;
  /** Admits a new pod and allocates its devices, or resolves with the reason for rejecting it. */
  readonly admit: (pod: Stored<Pod>) => Promise<Refusal | undefined>;
  readonly setup: Pick<PodSetup, 'beforeSync'>;
  /** See `SyncPolicy`. */
  readonly syncPolicy: { readonly stopMs?: number; readonly resumesWaiting?: boolean };
  /** The pod has terminated and was deleted from the API, so the worker can be dropped. */
  readonly onFinished: () => void;
}

/**
 * Syncs one pod, one sync at a time: reads the runtime's state, plans, acts and reports the status. It is level-based, so a sync
 * does not depend on the event that triggered it.
 */
export class PodWorker {
  readonly uid: string;
  readonly #options: PodWorkerOptions;
  readonly #waiting = new Map<string, WaitingReason>();
  /** By container name. It keeps other triggers, such as the status write that reports a failure, from repeating the start. */
  readonly #failedStarts = new Map<string, FailedStart>();
  /** By container name, the id of the last container that the kubelet killed in order to restart it. */
  readonly #killed = new Map<string, string>();
  /** Aborts when the pod starts to terminate, which cancels the wait for a sandbox or a postStart hook. */
  readonly #terminating = new AbortController();
  readonly #startBackoff = new CrashLoopBackoff();
  /** The latest pod from the API. */
  #desired: Stored<Pod>;
  /** The pod with its allocated resources, which lag behind the spec during a resize. */
  #pod: Stored<Pod>;
  /** Whether the pod was deleted from the API, or for a static pod, from the manifests. */
  #isGone = false;
  #failure: PodFailure | undefined;
  #graceSecondsMax = Number.POSITIVE_INFINITY;
  #isAdmitted = false;
  #isTerminated = false;
  /** Whether the status after the pod's end was reported. As upstream, a later deletion does not change it. */
  #hasFinalStatus = false;
  #dirty = false;
  /** The runtime's state when it was last read. */
  #lastRead: RuntimePod = { sandboxes: [], containers: [] };
  /** Set if routine triggers arrived since the current sync began, to the ids of the containers that they announced. */
  #announced: Set<string> | undefined;
  #running: Promise<void> | undefined;
  /** The timers of the next sync. */
  readonly #timers: Cancel[] = [];
  /** Set while the status with the pod's address is deferred. */
  #cancelAddressReport: Cancel | undefined;
  /** The progress of the `stopMs` for which a deleted pod keeps running. */
  #stopDelay: 'waiting' | 'over' | undefined;
  /** Counts the changes that allow a failed start to be repeated at once. */
  #changes = 0;
  #failures = 0;
  /** When a failed resize may be repeated. Its error message, and so the status, can change with every attempt. */
  #resizeRetryAt: number | undefined;

  constructor(pod: Stored<Pod>, options: PodWorkerOptions) {
    this.uid = pod.metadata.uid;
    this.#desired = pod;
    this.#pod = options.resizer.allocated(pod);
    this.#options = options;
    if (options.syncPolicy.resumesWaiting === true) this.#resumeWaiting();
  }

  #resumeWaiting(): void {
    for (const { name, state, lastState } of allContainerStatuses(this.#pod.status)) {
      const { reason = '', message = '' } = state?.waiting ?? {};
      if (message === '') continue;
      this.#waiting.set(name, { reason, message });
      const delayMs = backoffInMessage(message);
      const startedAt = parseTime(lastState?.terminated?.startedAt);
      if (delayMs !== undefined) this.#startBackoff.resume(this.#backoffKey(name), delayMs, startedAt);
    }
  }

  get pod(): Stored<Pod> {
    return this.#pod;
  }

  /** Whether the pod was deleted from the API, or for a static pod, from the manifests. */
  get isGone(): boolean {
    return this.#isGone;
  }

  /** The kubelet's latest status for the pod, which may not have been written to the API yet. */
  get status(): PodStatus {
    return this.#options.reporter.status(this.#pod);
  }

  /** Whether the pod's containers may still use the node's resources. */
  get isActive(): boolean {
    return !this.#isTerminated && !isTerminalPhase(this.status.phase);
  }

  get isAdmitted(): boolean {
    return this.#isAdmitted;
  }

  update(pod: Stored<Pod>): void {
    if (!equalJson(pod.spec, this.#desired.spec)) this.#allowRetries();
    const isRoutine = isRoutineUpdate(pod, this.#desired);
    this.#desired = pod;
    this.#pod = this.#options.resizer.allocated(pod);
    if (pod.metadata.deletionTimestamp !== undefined) this.#terminating.abort();
    if (isRoutine) this.#routineTrigger();
    else this.wake();
  }

  containerChanged({ containerId, type }: ContainerEvent): void {
    if (type === 'CONTAINER_CREATED_EVENT' || type === 'CONTAINER_STARTED_EVENT') this.#routineTrigger(containerId);
    else this.wake();
  }

  /** Handles a trigger that is usually the effect of the worker's own sync. It is checked when that sync has ended. */
  #routineTrigger(containerId?: string): void {
    this.#announced ??= new Set();
    if (containerId !== undefined) this.#announced.add(containerId);
    if (this.#running === undefined) this.#checkRoutineTriggers();
  }

  /** Routine triggers need no sync if the last one succeeded and saw all of their containers running. */
  #checkRoutineTriggers(): void {
    const announced = this.#announced;
    if (announced === undefined) return;
    this.#announced = undefined;
    for (const { id } of this.#lastRead.containers.filter(isRunning)) announced.delete(id);
    if (announced.size > 0 || this.#failures > 0) this.wake();
  }

  /** Terminates the pod because it no longer exists in the API or the static manifests. */
  remove(): void {
    this.#isGone = true;
    this.#terminating.abort();
    this.wake();
  }

  /** Marks the pod as failed, and terminates it with a grace period of at most `graceSeconds`. */
  fail(failure: PodFailure, graceSeconds: number): void {
    if (!this.isActive) return;
    this.#failure ??= failure;
    this.#graceSecondsMax = Math.min(this.#graceSecondsMax, Math.max(1, graceSeconds));
    this.#options.killer.shortenGracePeriod(this.uid, this.#graceSecondsMax);
    this.#terminating.abort();
    this.wake();
  }

  evict(cause: Omit<PodFailure, 'reason'>, graceSeconds: number): void {
    if (!this.isActive || this.#failure !== undefined) return;
    this.#event('Warning', 'Evicted', cause.message);
    this.fail({ ...cause, reason: 'Evicted' }, graceSeconds);
  }

  /** Resolves when the API has the pod's latest status. */
  async reported(): Promise<void> {
    await this.#options.statuses.flushed(this.uid);
  }

  /** Schedules a sync that retries failed starts and resizes immediately, because something that the pod depends on has changed. */
  retry(): void {
    this.#allowRetries();
    this.wake();
  }

  #allowRetries(): void {
    this.#changes++;
    this.#failedStarts.clear();
    this.#resizeRetryAt = undefined;
  }

  /** Schedules a sync, unless the last one failed: a failed sandbox creation must not cut its own backoff short. */
  sandboxStopped(): void {
    if (this.#failures === 0) this.wake();
  }

  /** Schedules a sync. */
  wake(): void {
    this.#dirty = true;
    if (this.#isGone || this.#pod.metadata.deletionTimestamp !== undefined)
      this.#options.killer.shortenGracePeriod(this.uid, this.#terminationGraceSeconds());
    if (this.#running !== undefined || this.#options.signal.aborted) return;
    // Deferred, because a runtime may emit an event synchronously during the sync, and `#running` must be set by then.
    this.#running = Promise.resolve()
      .then(async () => await this.#run())
      .finally(() => {
        this.#running = undefined;
        if (this.#dirty) this.wake();
        else this.#checkRoutineTriggers();
      });
  }

  /** Reports probe results without waiting for the current sync, which may be slow. */
  reportProbes(): void {
    if (!this.#isTerminated) this.#options.reporter.reportProbes(this.#pod);
    this.wake();
  }

  /** Resolves when the current sync has finished. */
  async idle(): Promise<void> {
    await this.#running;
  }

  async #run(): Promise<void> {
    const { clock, random, logger, signal } = this.#options;
    while (this.#dirty && !signal.aborted) {
      this.#dirty = false;
      this.#announced = undefined;
      for (const cancel of this.#timers.splice(0)) cancel();
      try {
        const next = await this.#sync();
        this.#failures = 0;
        if (next !== undefined) this.#wakeAt(next);
      } catch (error) {
        if (signal.aborted) return;
        logger.warn({ pod: this.#key(), err: messageOf(error) }, 'failed to sync pod, retrying');
        this.#wakeAt(clock.now() + backoffMs(this.#failures++, { ...retry, random }), { kind: 'retry' });
      }
    }
  }

  #key(): string {
    return `${this.#pod.metadata.namespace}/${this.#pod.metadata.name}`;
  }

  #wakeAt(atMs: number, options?: TimerOptions): void {
    const { clock } = this.#options;
    this.#timers.push(clock.after(Math.max(0, atMs - clock.now()), () => this.wake(), options));
  }

  /** Runs one sync. Returns the time of the next one, if it needs a timer. */
  async #sync(): Promise<number | undefined> {
    if (this.#isTerminated) {
      await this.#finish();
      return undefined;
    }
    if (this.#isGone || this.#pod.metadata.deletionTimestamp !== undefined) {
      if (!this.#awaitsStop()) await this.#terminate();
      return undefined;
    }
    this.#options.setup.beforeSync?.(this.#pod);
    const runtime = await this.#readRuntime();
    await this.#admit(runtime);
    this.#checkDeadline();
    if (this.#failure !== undefined || isTerminalPhase(this.status.phase)) {
      await this.#stopPod(runtime);
      return undefined;
    }
    const deferred = this.#options.resizer.allocate(this.#desired, runtime);
    this.#pod = this.#options.resizer.allocated(this.#desired);
    const resize = this.#earliest(deferred, await this.#options.resizer.resizePod(this.#pod));
    this.#syncProbes(runtime);
    this.#report(runtime);
    // The first report sets the start time. The timer is set here so that it also fires if the rest of the sync fails.
    const deadline = this.#deadline();
    if (deadline !== undefined) this.#wakeAt(deadline);
    return this.#earliest(resize, await this.#act(runtime));
  }

  /** Whether a deleted pod must keep running for the runtime's `stopMs`. A timer wakes the worker afterwards. */
  #awaitsStop(): boolean {
    const { syncPolicy, clock } = this.#options;
    const { stopMs = 0 } = syncPolicy;
    if (stopMs === 0 || this.#isGone || !this.isActive || this.#pod.metadata.deletionGracePeriodSeconds === 0)
      return false;
    if (this.#stopDelay === undefined) {
      this.#stopDelay = 'waiting';
      const end = (): void => {
        this.#stopDelay = 'over';
        this.wake();
      };
      // This kind also fires while cluster time is frozen, and costs no real time when cluster time is advanced.
      clock.after(stopMs, end, { kind: 'retry' });
    }
    return this.#stopDelay === 'waiting';
  }

  /** @param known the parts that the worker's last action cannot have changed, which are not read again */
  async #readRuntime(known: Partial<RuntimePod> = {}): Promise<RuntimePod> {
    const { runtime, hasOutdatedIP } = this.#options;
    const { sandboxes, containers } = await readRuntimePod(runtime, this.uid, known);
    const judge = (each: PodSandbox): PodSandbox =>
      hasOutdatedIP?.(each) === true ? { ...each, state: 'SANDBOX_NOTREADY' } : each;
    this.#lastRead = { sandboxes, containers };
    return { sandboxes: sandboxes.map(judge), containers };
  }

  #syncProbes(runtime: RuntimePod): void {
    this.#options.probes.sync(this.#options.reporter.withStatus(this.#pod), runtime);
  }

  #report(runtime: RuntimePod, { isTerminated = false } = {}): void {
    this.#cancelAddressReport?.();
    this.#cancelAddressReport = undefined;
    if (this.#hasFinalStatus) return;
    const { reporter, resizer } = this.#options;
    const wasOver = isTerminalPhase(this.status.phase);
    reporter.report(this.#pod, runtime, {
      waiting: this.#waiting,
      killed: new Set(this.#killed.values()),
      resize: resizer.progress,
      // The Failed phase is final, so it is reported only after all containers have stopped.
      failure: runtime.containers.some(isRunning) ? undefined : this.#failure,
      isTerminated,
    });
    this.#hasFinalStatus = isTerminated && !runtime.containers.some(isRunning);
    // The pod has just reached a terminal phase: another sync stops what is left of it.
    if (!wasOver && isTerminalPhase(this.status.phase) && !isTerminated) this.#dirty = true;
  }

  /** Runs admission once. Pods that have already started on this node skip it. */
  async #admit(runtime: RuntimePod): Promise<void> {
    if (this.#isAdmitted) return;
    this.#isAdmitted = true;
    const phase = this.#pod.status?.phase ?? 'Pending';
    if (runtime.sandboxes.length > 0 || phase !== 'Pending') return;
    const refusal = await this.#options.admit(this.#pod);
    if (refusal === undefined) return;
    this.#failure = { reason: refusal.reason, message: `Pod was rejected: ${refusal.message}`, isRejection: true };
    this.#event('Warning', refusal.reason, refusal.message);
  }

  /** When activeDeadlineSeconds is exceeded; undefined if it is not set or the pod has no start time yet. */
  #deadline(): number | undefined {
    const { activeDeadlineSeconds } = specOf(this.#pod);
    if (activeDeadlineSeconds === undefined) return undefined;
    const startTime = parseTime(this.status.startTime);
    return Number.isNaN(startTime) ? undefined : startTime + activeDeadlineSeconds * 1000;
  }

  /** Fails the pod if activeDeadlineSeconds is exceeded. */
  #checkDeadline(): void {
    if (this.#options.clock.now() < (this.#deadline() ?? Infinity)) return;
    if (this.#failure !== undefined || isTerminalPhase(this.status.phase)) return;
    const message = 'Pod was active on the node longer than the specified deadline';
    this.#failure = { reason: 'DeadlineExceeded', message };
    this.#event('Normal', 'DeadlineExceeded', message);
  }

  /** Stops a failed or completed pod that still exists in the API. Its exited containers are kept for their logs. */
  async #stopPod(runtime: RuntimePod): Promise<void> {
    const { probes, storage, killer, sandboxes } = this.#options;
    const own = specOf(this.#pod).terminationGracePeriodSeconds ?? 30;
    const grace = Math.min(own, this.#graceSecondsMax);
    probes.remove(this.uid);
    await killer.killPod(this.#pod, runtime, Math.max(1, grace));
    await sandboxes.stop(runtime);
    this.#report(await this.#readRuntime(), { isTerminated: true });
    await this.#unprepareClaims();
    await storage.unmount(this.uid);
  }

  /** Releases the pod's ResourceClaims, and lets the status manager write the terminal phase that it held back. */
  async #unprepareClaims(): Promise<void> {
    const { dra, statuses } = this.#options;
    if (dra?.isUsedBy(this.uid) !== true) return;
    await dra.unprepare(this.uid).finally(() => statuses.resend(this.uid));
  }

  #actions(runtime: RuntimePod): PodActions {
    return computePodActions({
      pod: this.#pod,
      runtime,
      probes: this.#options.probes.results(this.uid),
      killed: new Set(this.#killed.values()),
      outdated: this.#options.resizer.progress.outdated,
    });
  }

  async #act(runtime: RuntimePod): Promise<number | undefined> {
    const { storage, sandboxes, killer } = this.#options;
    const actions = this.#actions(runtime);
    const sandbox = readySandbox(runtime);
    if (actions.killPod) {
      if (actions.createSandbox !== undefined)
        this.#event('Normal', 'SandboxChanged', 'Pod sandbox changed, it will be killed and re-created.');
      for (const { id, metadata } of actions.createSandbox?.survivors ?? []) this.#killed.set(metadata.name, id);
      await killer.killPod(this.#pod, runtime, gracePeriodSeconds(this.#pod));
      await sandboxes.stop(runtime);
      if (actions.createSandbox === undefined) {
        this.#report(await this.#readRuntime(), { isTerminated: isTerminalPhase(this.status.phase) });
        return undefined;
      }
    }
    for (const each of actions.containersToKill) this.#kill(each, runtime);
    // Volumes are set up before the sandbox, as upstream, so a pod that waits for a volume has no IP.
    const volumes = await storage.setUpVolumes(this.#pod, sandbox);
    // The volume manager wakes the worker when the volumes are mounted.
    if (volumes === undefined) return undefined;
    if (actions.createSandbox !== undefined) {
      const isCreated = await sandboxes.create(this.#pod, actions.createSandbox.attempt, this.#terminating.signal);
      return isCreated ? await this.#again(runtime) : undefined;
    }
    if (sandbox === undefined) return undefined;
    if (!(await this.#awaitNetworkPolicies(runtime, sandbox))) return this.#options.clock.now();
    const resize = await this.#updateContainers(actions.containersToUpdate);
    const next = this.#earliest(resize, await this.#startContainers(actions, { sandbox, volumes }));
    await sandboxes.collectGarbage(this.#lastRead);
    return this.#earliest(next, storage.nextTokenRenewal(this.uid));
  }

  /** Whether containers may start in the sandbox. Only its first one waits, so that restarts do not depend on kube-proxy. */
  async #awaitNetworkPolicies(runtime: RuntimePod, sandbox: PodSandbox): Promise<boolean> {
    const { policyGate, signal } = this.#options;
    const { id } = sandbox;
    if (policyGate === undefined || runtime.containers.some(({ podSandboxId }) => podSandboxId === id)) return true;
    return await policyGate.wait(this.#pod, sandboxIPs(sandbox), {
      reportAddress: () => this.#reportAddress(runtime),
      signal: AbortSignal.any([signal, this.#terminating.signal]),
    });
  }

  #reportAddress(runtime: RuntimePod): void {
    if (this.#cancelAddressReport !== undefined) this.#report(runtime);
  }

  /** Kills a container in the background, so that other containers and a deletion are not delayed. Its exit wakes the worker. */
  #kill({ id, name, message, reason, restarts }: ContainerToKill, runtime: RuntimePod): void {
    const { logger, killer } = this.#options;
    const status = runtime.containers.find((each) => each.id === id);
    if (status === undefined) return;
    if (restarts) this.#killed.set(name, id);
    const graceSeconds = killer.probeGraceSeconds(this.#pod, name, reason);
    killer
      .kill({ pod: this.#pod, status, message, graceSeconds, podIP: readySandbox(runtime)?.ip ?? '' })
      .catch((error: unknown) => logger.warn({ pod: this.#key(), err: error }, 'failed to stop container'));
  }

  /** Syncs again immediately, so that containers start after sandbox creation without waiting for an event. */
  async #again(before: RuntimePod): Promise<number | undefined> {
    const { policyGate, clock } = this.#options;
    const runtime = await this.#readRuntime(before.containers.length === 0 ? { containers: [] } : {});
    // Only the gate knows whether the address is needed before the containers run.
    if (policyGate === undefined || this.status.podIP !== undefined) this.#report(runtime);
    else this.#cancelAddressReport = clock.after(ADDRESS_REPORT_DELAY_MS, () => this.#report(runtime));
    try {
      return await this.#act(runtime);
    } finally {
      this.#reportAddress(runtime);
    }
  }

  async #startContainers(
    actions: PodActions,
    where: {
      readonly sandbox: PodSandbox;
      readonly volumes: ReadonlyMap<string, string>;
    },
  ): Promise<number | undefined> {
    let next: number | undefined;
    let started = false;
    for (const start of actions.containersToStart) {
      this.#options.signal.throwIfAborted();
      // Start no more containers if the pod was deleted in the meantime.
      if (this.#isGone || this.#pod.metadata.deletionTimestamp !== undefined) return undefined;
      if (this.#awaitsRetry(start)) continue;
      const wait = this.#inBackoff(start);
      if (wait !== undefined) {
        next = this.#earliest(next, wait);
        continue;
      }
      const container = findContainer(this.#pod, start.name);
      if (container === undefined) continue;
      const changes = this.#changes;
      try {
        const emit = containerEvents(this.#options.recorder, this.#pod, start.name);
        const request = { pod: this.#pod, container, attempt: start.attempt, emit, ...where };
        await this.#options.starter.start(request, this.#terminating.signal);
        this.#waiting.delete(start.name);
        this.#killed.delete(start.name);
        this.#failedStarts.delete(start.name);
      } catch (error) {
        if (!(error instanceof StartError)) throw error;
        this.#waiting.set(start.name, { reason: error.reason, message: error.message });
        // Image pulls have their own backoff, which the next sync reports. A change during the attempt may have cured the failure.
        if (error.reason !== 'ErrImagePull' && changes === this.#changes) this.#retryLater(start);
        else this.#timers.push(this.#options.clock.after(START_RETRY_MS, () => this.wake(), { kind: 'periodic' }));
      }
      started = true;
    }
    if (!started && actions.containersToStart.length === 0) return next;
    // A start can fail because the sandbox has stopped.
    const runtime = await this.#readRuntime(this.#waiting.size === 0 ? { sandboxes: this.#lastRead.sandboxes } : {});
    this.#syncProbes(runtime);
    this.#report(runtime);
    // A started sidecar can unblock the next containers without any runtime event, so sync again.
    const { containersToStart } = this.#actions(runtime);
    if (containersToStart.some(({ name }) => findNamed(actions.containersToStart, name) === undefined))
      this.#dirty = true;
    return next;
  }

  async #updateContainers(containers: PodActions['containersToUpdate']): Promise<number | undefined> {
    if (containers.length === 0 && this.#options.resizer.progress.outdatedPod === undefined) return undefined;
    if (this.#options.clock.now() < (this.#resizeRetryAt ?? 0)) return this.#resizeRetryAt;
    const next = await this.#options.resizer.update(this.#pod, containers);
    this.#resizeRetryAt = next;
    this.#report(await this.#readRuntime());
    return next;
  }

  /** Holds a failed start back until a timer ends the wait. Syncs in between neither cancel nor restart that timer. */
  #retryLater({ name, lastFinishedAt }: ContainerToStart): void {
    const { clock } = this.#options;
    const failed = { lastFinishedAt, retryAt: clock.monotonic() + START_RETRY_MS };
    this.#failedStarts.set(name, failed);
    const allow = (): void => {
      if (this.#isTerminated || this.#failedStarts.get(name) !== failed) return;
      // Starts that are due together share one sync, or each of a pod's containers would cause its own.
      const now = Math.max(clock.monotonic(), failed.retryAt);
      for (const [other, { retryAt }] of this.#failedStarts) if (retryAt <= now) this.#failedStarts.delete(other);
      this.wake();
    };
    clock.after(START_RETRY_MS, allow, { kind: 'periodic' });
  }

  /** Whether a failed start may not be repeated yet. If it left an exited container, the restart backoff applies instead. */
  #awaitsRetry({ name, lastFinishedAt }: ContainerToStart): boolean {
    const failed = this.#failedStarts.get(name);
    return failed !== undefined && failed.lastFinishedAt === lastFinishedAt;
  }

  /** The key includes the container's hash, so that a new image resets the backoff. */
  #backoffKey(name: string): string {
    const container = findContainer(this.#pod, name);
    return `${name}/${container === undefined ? '' : containerHash(container)}`;
  }

  /** When the container's restart backoff expires, or undefined if it may start now. */
  #inBackoff({ name, lastFinishedAt }: ContainerToStart): number | undefined {
    const { clock, recorder } = this.#options;
    const now = clock.now();
    if (lastFinishedAt === undefined) return undefined;
    const wait = this.#startBackoff.check(this.#backoffKey(name), lastFinishedAt, now);
    if (wait === undefined) {
      this.#startBackoff.next(this.#backoffKey(name), lastFinishedAt, now);
      return undefined;
    }
    const { name: podName, namespace } = this.#pod.metadata;
    const pod = `${podName}_${namespace}(${this.uid})`;
    const message = `back-off ${formatSeconds(wait.backoffMs)} restarting failed container=${name} pod=${pod}`;
    this.#waiting.set(name, { reason: 'CrashLoopBackOff', message });
    const emit = containerEvents(recorder, this.#pod, name);
    emit({
      type: 'Warning',
      reason: BACKOFF_EVENT_REASON,
      message: `Back-off restarting failed container ${name} in pod ${pod}`,
    });
    return wait.until;
  }

  #earliest(a: number | undefined, b: number | undefined): number | undefined {
    if (a === undefined) return b;
    return b === undefined ? a : Math.min(a, b);
  }

  #terminationGraceSeconds(): number {
    // The pod was force-deleted, so its containers get a minimal grace period.
    const { deletionTimestamp } = this.#pod.metadata;
    if (this.#isGone && deletionTimestamp !== undefined) return Math.min(1, gracePeriodSeconds(this.#pod));
    return Math.min(gracePeriodSeconds(this.#pod), this.#graceSecondsMax);
  }

  /** Terminates a pod that is being deleted: stops its containers and sandboxes, and reports the final status. */
  async #terminate(): Promise<void> {
    const { probes, killer, sandboxes } = this.#options;
    const runtime = await this.#readRuntime();
    probes.stopLiveness(this.uid);
    await killer.killPod(this.#pod, runtime, this.#terminationGraceSeconds());
    probes.remove(this.uid);
    await sandboxes.stop(runtime);
    if (!this.#isGone) this.#report(await this.#readRuntime(), { isTerminated: true });
    this.#isTerminated = true;
    this.#dirty = true;
  }

  /**
   * Cleans up a terminated pod: tears down its volumes, flushes its status, deletes it from the API, and removes its sandboxes
   * and logs. Idempotent, since it runs on every sync until the pod is gone from the API.
   */
  async #finish(): Promise<void> {
    const { storage, statuses, sandboxes, signal, onFinished } = this.#options;
    await this.#unprepareClaims();
    await storage.tearDown(this.uid);
    if (!this.#isGone) {
      await statuses.flushed(this.uid);
      if (signal.aborted) return;
      await statuses.deletePod(this.#pod);
    }
    statuses.forget(this.uid);
    await sandboxes.remove(this.uid);
    await storage.removeLogs(this.#pod);
    if (this.#isGone) onFinished();
  }

  #event(type: 'Normal' | 'Warning', reason: string, message: string): void {
    this.#options.recorder.event(this.#pod, { type, reason, message });
  }
}
