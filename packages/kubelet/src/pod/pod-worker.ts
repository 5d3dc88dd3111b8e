import { equalJson, isTerminalPhase, parseTime, type Pod, type PodStatus, type Stored } from '@naru/api';
import { messageOf, type Environment } from '@naru/component';
import type { DraManager } from '../dra/dra-manager.ts';
import type { KubeletMetrics } from '../kubelet-metrics.ts';
import type { Refusal, ResizingPod } from '../plan/admit.ts';
import { computePodActions, type ContainerToKill, type PodActions } from '../plan/compute-pod-actions.ts';
import {
  afterFailure,
  afterRemoval,
  afterUpdate,
  isDeleted,
  killOf,
  syncing,
  type PodState,
} from '../plan/pod-lifecycle.ts';
import { gracePeriodSeconds, specOf, findContainer } from '../plan/pod-spec.ts';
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
import { StartAttempts } from './start-attempts.ts';
import type { StatusManager } from './status-manager.ts';
import { SyncLoop } from './sync-loop.ts';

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
  /** Called when the pod has released its share of the node. */
  readonly onResourcesChanged: () => void;
  readonly probes: Probes;
  readonly storage: PodStorage;
  readonly dra?: Pick<DraManager, 'isUsedBy' | 'unprepare'> | undefined;
  readonly reporter: PodReporter;
  readonly statuses: Pick<StatusManager, 'flushed' | 'resend' | 'deletePod' | 'forget'>;
  readonly recorder: PodRecorder;
  /** Admits a new pod and allocates its devices, or resolves with the reason for rejecting it. It calls `reserve` as soon as the pod fits. */
  readonly admit: (pod: Stored<Pod>, reserve: () => void) => Promise<Refusal | undefined>;
  readonly setup: Pick<PodSetup, 'beforeSync'>;
  /** See `SyncPolicy`. */
  readonly syncPolicy: {
    readonly stopMs?: number;
    readonly interactiveStartMs?: number;
    readonly resumesFromStatus?: boolean;
  };
  readonly metrics?: KubeletMetrics | undefined;
  /** The pod has terminated and was deleted from the API, so the worker can be dropped. */
  readonly onFinished: () => void;
}

function earliest(a: number | undefined, b: number | undefined): number | undefined {
  if (a === undefined) return b;
  return b === undefined ? a : Math.min(a, b);
}

/**
 * Syncs one pod, one sync at a time: reads the runtime's state, plans, acts and reports the status. It is level-based, so a sync
 * does not depend on the event that triggered it.
 */
export class PodWorker {
  readonly uid: string;
  readonly #options: PodWorkerOptions;
  readonly #loop: SyncLoop;
  readonly #starts: StartAttempts;
  /** Aborts when the pod starts to terminate, which cancels the wait for a sandbox or a postStart hook. */
  readonly #terminating = new AbortController();
  #state: PodState;
  /** The latest pod from the API. */
  #desired: Stored<Pod>;
  /** The pod with its allocated resources, which lag behind the spec during a resize. */
  #pod: Stored<Pod>;
  /** Independent of the state, since a pod can fail or be deleted before or after its admission. */
  #isAdmitted = false;
  #hasRunAdmission = false;
  /** Set once a finished pod must give up its containers and logs. */
  #discards = false;
  #lastRead: RuntimePod = { sandboxes: [], containers: [] };
  /** The next sync's label in the metrics. */
  #syncType: 'create' | 'update' | 'sync' = 'create';
  /** Records the pod's start duration. Undefined once it has run. */
  #endStart: ((labels: object) => void) | undefined;

  constructor(pod: Stored<Pod>, options: PodWorkerOptions) {
    const { killer, resizer, recorder, syncPolicy, clock, random, logger, signal } = options;
    this.uid = pod.metadata.uid;
    this.#options = options;
    this.#state = afterUpdate(syncing, pod.metadata);
    this.#desired = pod;
    this.#pod = resizer.allocated(pod);
    if ((pod.status?.phase ?? 'Pending') === 'Pending') this.#endStart = options.metrics?.startTimer('podStart');
    this.#loop = new SyncLoop({
      sync: async () => await this.#sync(),
      runningContainers: () => this.#lastRead.containers.filter(isRunning),
      onWake: () => {
        if (isDeleted(this.#state)) killer.shortenGracePeriod(this.uid, this.#terminationGraceSeconds());
      },
      onError: (error) => logger.warn({ pod: this.#key(), err: messageOf(error) }, 'failed to sync pod, retrying'),
      clock,
      random,
      signal,
    });
    this.#starts = new StartAttempts({ loop: this.#loop, recorder, clock });
    if (syncPolicy.resumesFromStatus === true) {
      this.#starts.resume(this.#pod);
      this.#options.reporter.resume(this.#pod);
    }
  }

  get pod(): Stored<Pod> {
    return this.#pod;
  }

  /** Whether the pod was deleted from the API, or for a static pod, from the manifests. */
  get isGone(): boolean {
    return isDeleted(this.#state) && this.#state.isGone;
  }

  /** The kubelet's latest status for the pod, which may not have been written to the API yet. */
  get status(): PodStatus {
    return this.#options.reporter.status(this.#pod);
  }

  /** Whether the pod's containers may still use the node's resources. */
  get isActive(): boolean {
    return this.#state.name !== 'terminated' && !isTerminalPhase(this.status.phase);
  }

  /** The runtime's state when it was last read. */
  get lastRead(): RuntimePod {
    return this.#lastRead;
  }

  get isAdmitted(): boolean {
    return this.#isAdmitted;
  }

  get resizing(): ResizingPod {
    const pending = this.status.conditions?.find(({ type }) => type === 'PodResizePending');
    return {
      allocated: this.#pod,
      desired: this.#state.name === 'syncing' ? this.#desired : this.#pod,
      pendingSinceMs: Date.parse(pending?.lastTransitionTime ?? '') || Infinity,
    };
  }

  get #failure(): PodFailure | undefined {
    return killOf(this.#state)?.failure;
  }

  get #graceSecondsMax(): number {
    return killOf(this.#state)?.graceSecondsMax ?? Infinity;
  }

  update(pod: Stored<Pod>): void {
    if (!equalJson(pod.spec, this.#desired.spec)) this.#allowRetries();
    const isRoutine = isRoutineUpdate(pod, this.#desired);
    if (this.#syncType === 'sync' && pod.metadata.generation !== this.#desired.metadata.generation)
      this.#syncType = 'update';
    this.#desired = pod;
    this.#pod = this.#options.resizer.allocated(pod);
    this.#state = afterUpdate(this.#state, pod.metadata);
    if (pod.metadata.deletionTimestamp !== undefined) this.#terminating.abort();
    if (isRoutine) this.#loop.routineTrigger();
    else this.wake();
  }

  containerChanged({ containerId, type }: ContainerEvent): void {
    if (type === 'CONTAINER_CREATED_EVENT' || type === 'CONTAINER_STARTED_EVENT')
      this.#loop.routineTrigger(containerId);
    else this.wake();
  }

  /** Terminates the pod because it no longer exists in the API or the static manifests. */
  remove(): void {
    this.#state = afterRemoval(this.#state);
    this.#terminating.abort();
    this.wake();
  }

  /** Marks the pod as failed, and terminates it with a grace period of at most `graceSeconds`. */
  fail(failure: PodFailure, graceSeconds: number): void {
    if (!this.isActive) return;
    this.#state = afterFailure(this.#state, this.#failure ?? failure, Math.max(1, graceSeconds));
    this.#options.killer.shortenGracePeriod(this.uid, this.#graceSecondsMax);
    this.#terminating.abort();
    this.wake();
  }

  evict(cause: Omit<PodFailure, 'reason'>, graceSeconds: number): void {
    if (!this.isActive || this.#failure !== undefined) return;
    this.#event('Warning', 'Evicted', cause.message);
    this.fail({ ...cause, reason: 'Evicted' }, graceSeconds);
  }

  /** Removes the containers and logs of a pod whose terminal phase the API has stored, to free disk space. */
  async discardIfFinished(): Promise<void> {
    if (!isTerminalPhase(this.#desired.status?.phase) || this.#discards) return;
    this.#discards = true;
    this.wake();
    await this.idle();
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

  retryDeferredResize(): void {
    if (this.#state.name === 'syncing' && this.#options.resizer.progress.pending?.reason === 'Deferred') this.wake();
  }

  #allowRetries(): void {
    this.#starts.forgetFailures();
    this.#options.resizer.allowRetry();
  }

  /** Schedules a sync, unless the last one failed: a failed sandbox creation must not cut its own backoff short. */
  sandboxStopped(): void {
    if (!this.#loop.isFailing) this.wake();
  }

  /** Schedules a sync. */
  wake(): void {
    this.#loop.wake();
  }

  /** Reports probe results without waiting for the current sync, which may be slow. */
  reportProbes(): void {
    if (this.#state.name !== 'terminated') this.#options.reporter.reportProbes(this.#pod);
    this.wake();
  }

  /** Resolves when the current sync has finished. */
  async idle(): Promise<void> {
    await this.#loop.idle();
  }

  #key(): string {
    return `${this.#pod.metadata.namespace}/${this.#pod.metadata.name}`;
  }

  /** Runs one sync. Returns the time of the next one, if it needs a timer. */
  async #sync(): Promise<number | undefined> {
    const end = this.#options.metrics?.startTimer('podSync');
    const labels = { operation_type: this.#state.name === 'terminated' ? 'terminated' : this.#syncType };
    this.#syncType = 'sync';
    try {
      switch (this.#state.name) {
        case 'syncing':
        case 'failed':
          return await this.#syncPod();
        case 'terminating':
          if (!this.#awaitsStop(this.#state)) await this.#syncTerminatingPod();
          break;
        case 'terminated':
          await this.#syncTerminatedPod();
      }
      return undefined;
    } finally {
      end?.(labels);
    }
  }

  /** Syncs a pod that is not being deleted. The state can change at every `await`. */
  async #syncPod(): Promise<number | undefined> {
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
    const resize = earliest(deferred, await this.#options.resizer.resizePod(this.#pod));
    this.#syncProbes(runtime);
    this.#report(runtime);
    // The first report sets the start time. The timer is set here so that it also fires if the rest of the sync fails.
    const deadline = this.#deadline();
    if (deadline !== undefined) this.#loop.wakeAt(deadline);
    return earliest(resize, await this.#act(runtime));
  }

  /** Whether a deleted pod must keep running for the runtime's `stopMs`. A timer wakes the worker afterwards. */
  #awaitsStop(state: Extract<PodState, { name: 'terminating' }>): boolean {
    const { syncPolicy, clock } = this.#options;
    const { stopMs = 0 } = syncPolicy;
    if (stopMs === 0 || this.isGone || !this.isActive || this.#pod.metadata.deletionGracePeriodSeconds === 0)
      return false;
    if (state.stopDelay !== undefined) return state.stopDelay === 'waiting';
    this.#state = { ...state, stopDelay: 'waiting' };
    const end = (): void => {
      if (this.#state.name === 'terminating') this.#state = { ...this.#state, stopDelay: 'over' };
      this.wake();
    };
    // This kind also fires while cluster time is frozen, and costs no real time when cluster time is advanced.
    clock.after(stopMs, end, { kind: 'retry' });
    return true;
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
    const { reporter, resizer } = this.#options;
    const wasTerminal = isTerminalPhase(this.status.phase);
    reporter.report(this.#pod, runtime, {
      waiting: this.#starts.waiting,
      killed: this.#starts.killed,
      resize: resizer.progress,
      // The Failed phase is final, so it is reported only after all containers have stopped.
      failure: runtime.containers.some(isRunning) ? undefined : this.#failure,
      isTerminated,
    });
    if (this.status.phase === 'Running') {
      this.#endStart?.({});
      this.#endStart = undefined;
    }
    if (wasTerminal || !isTerminalPhase(this.status.phase) || isTerminated) return;
    // The pod has just reached a terminal phase: another sync stops its remaining containers and its sandbox.
    this.#loop.requeue();
    this.#options.onResourcesChanged();
  }

  /** Runs admission once. Pods that have already started on this node skip it. */
  async #admit(runtime: RuntimePod): Promise<void> {
    if (this.#hasRunAdmission) return;
    this.#hasRunAdmission = true;
    const phase = this.#pod.status?.phase ?? 'Pending';
    this.#isAdmitted = runtime.sandboxes.length > 0 || phase !== 'Pending';
    if (this.#isAdmitted) return;
    const refusal = await this.#options.admit(this.#pod, () => (this.#isAdmitted = true));
    if (refusal === undefined) return;
    this.#isAdmitted = false;
    const message = `Pod was rejected: ${refusal.message}`;
    this.#state = afterFailure(this.#state, { reason: refusal.reason, message, isRejection: true });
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
    this.#state = afterFailure(this.#state, { reason: 'DeadlineExceeded', message });
    this.#event('Normal', 'DeadlineExceeded', message);
  }

  /** Stops a failed or completed pod that still exists in the API. Its exited containers are kept for their logs, unless it was evicted. */
  async #stopPod(runtime: RuntimePod): Promise<void> {
    const { probes, storage, sandboxes } = this.#options;
    const own = specOf(this.#pod).terminationGracePeriodSeconds ?? 30;
    const grace = Math.min(own, this.#graceSecondsMax);
    probes.remove(this.uid);
    await this.#killPod(runtime, Math.max(1, grace));
    this.#report(await this.#readRuntime(), { isTerminated: true });
    await this.#unprepareClaims();
    await storage.unmount(this.uid);
    if (!this.#discards && this.status.reason !== 'Evicted') return;
    await sandboxes.remove(this.uid);
    await storage.removeLogs(this.#pod);
  }

  /** Stops the pod's containers, and then its sandboxes. */
  async #killPod(runtime: RuntimePod, graceSeconds: number): Promise<void> {
    const { killer, sandboxes, signal } = this.#options;
    try {
      await killer.killPod(this.#pod, runtime, graceSeconds);
      await sandboxes.stop(runtime);
    } catch (error) {
      if (!signal.aborted) this.#event('Warning', 'FailedKillPod', `error killing pod: ${messageOf(error)}`);
      throw error;
    }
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
      killed: this.#starts.killed,
      outdated: this.#options.resizer.progress.outdated,
    });
  }

  async #act(runtime: RuntimePod): Promise<number | undefined> {
    const { storage, sandboxes } = this.#options;
    const actions = this.#actions(runtime);
    const sandbox = readySandbox(runtime);
    if (actions.killPod) {
      if (actions.createSandbox !== undefined)
        this.#event('Normal', 'SandboxChanged', 'Pod sandbox changed, it will be killed and re-created.');
      for (const { id, metadata } of actions.createSandbox?.survivors ?? []) this.#starts.markKilled(metadata.name, id);
      await this.#killPod(runtime, gracePeriodSeconds(this.#pod));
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
    const next = earliest(resize, await this.#startContainers(actions, { sandbox, volumes }));
    await sandboxes.collectGarbage(this.#lastRead);
    return earliest(next, storage.nextCredentialRenewal(this.uid));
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
    if (this.#options.reporter.isAddressDeferred) this.#report(runtime);
  }

  /** Kills a container in the background, so that other containers and a deletion are not delayed. Its exit wakes the worker. */
  #kill({ id, name, message, reason, restarts }: ContainerToKill, runtime: RuntimePod): void {
    const { logger, killer } = this.#options;
    const status = runtime.containers.find((each) => each.id === id);
    if (status === undefined) return;
    if (restarts) this.#starts.markKilled(name, id);
    const graceSeconds = killer.probeGraceSeconds(this.#pod, name, reason);
    killer
      .kill({ pod: this.#pod, status, message, graceSeconds, podIP: readySandbox(runtime)?.ip ?? '' })
      .catch((error: unknown) => logger.warn({ pod: this.#key(), err: error }, 'failed to stop container'));
  }

  /** Syncs again immediately, so that containers start after sandbox creation without waiting for an event. */
  async #again(before: RuntimePod): Promise<number | undefined> {
    const { policyGate, reporter } = this.#options;
    const runtime = await this.#readRuntime(before.containers.length === 0 ? { containers: [] } : {});
    // Only the gate knows whether the address is needed before the containers run.
    if (policyGate === undefined || this.status.podIP !== undefined) this.#report(runtime);
    else reporter.deferAddress(() => this.#report(runtime));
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
    let isInteractive = false;
    for (const start of actions.containersToStart) {
      this.#options.signal.throwIfAborted();
      // Start no more containers if the pod was deleted in the meantime.
      if (isDeleted(this.#state)) return undefined;
      if (this.#starts.awaitsRetry(start)) continue;
      const wait = this.#starts.inBackoff(this.#pod, start);
      if (wait !== undefined) {
        next = earliest(next, wait);
        continue;
      }
      const container = findContainer(this.#pod, start.name);
      if (container === undefined) continue;
      const emit = containerEvents(this.#options.recorder, this.#pod, start.name);
      const request = { pod: this.#pod, container, attempt: start.attempt, emit, ...where };
      await this.#starts.attempt(
        start,
        async () => await this.#options.starter.start(request, this.#terminating.signal),
      );
      started = true;
      isInteractive ||= container.stdin === true && start.attempt === 0 && !this.#starts.waiting.has(start.name);
    }
    if (isInteractive) await this.#awaitShortCommand();
    if (!started && actions.containersToStart.length === 0) return next;
    // A start can fail because the sandbox has stopped.
    const runtime = await this.#readRuntime(
      this.#starts.waiting.size === 0 ? { sandboxes: this.#lastRead.sandboxes } : {},
    );
    this.#syncProbes(runtime);
    this.#report(runtime);
    // A started sidecar can unblock the next containers without any runtime event, so sync again.
    const { containersToStart } = this.#actions(runtime);
    if (containersToStart.some(({ name }) => findNamed(actions.containersToStart, name) === undefined))
      this.#loop.requeue();
    return next;
  }

  /**
   * `kubectl run -i` prints the log of a container that has exited, but attaches to a running one and misses its earlier output. A
   * short command must therefore never be reported as running.
   */
  async #awaitShortCommand(): Promise<void> {
    const { syncPolicy, clock, signal } = this.#options;
    if (syncPolicy.interactiveStartMs !== undefined) await clock.sleep(syncPolicy.interactiveStartMs, { signal });
  }

  async #updateContainers(containers: PodActions['containersToUpdate']): Promise<number | undefined> {
    const { resizer, clock } = this.#options;
    if (containers.length === 0 && resizer.progress.outdatedPod === undefined) return undefined;
    if (clock.now() < (resizer.retryAt ?? 0)) return resizer.retryAt;
    const next = await resizer.update(this.#pod, containers);
    this.#report(await this.#readRuntime());
    return next;
  }

  #terminationGraceSeconds(): number {
    // The pod was force-deleted, so its containers get a minimal grace period.
    const { deletionTimestamp } = this.#pod.metadata;
    if (this.isGone && deletionTimestamp !== undefined) return Math.min(1, gracePeriodSeconds(this.#pod));
    return Math.min(gracePeriodSeconds(this.#pod), this.#graceSecondsMax);
  }

  /** Terminates a pod that is being deleted: stops its containers and sandboxes, and reports the final status. */
  async #syncTerminatingPod(): Promise<void> {
    const { probes } = this.#options;
    const runtime = await this.#readRuntime();
    probes.stopLiveness(this.uid);
    await this.#killPod(runtime, this.#terminationGraceSeconds());
    probes.remove(this.uid);
    if (!this.isGone) this.#report(await this.#readRuntime(), { isTerminated: true });
    this.#state = { name: 'terminated', isGone: this.isGone };
    this.#options.onResourcesChanged();
    this.#starts.forgetFailures();
    this.#loop.requeue();
  }

  /**
   * Cleans up a terminated pod: tears down its volumes, flushes its status, deletes it from the API, and removes its sandboxes
   * and logs. Idempotent, since it runs on every sync until the pod is gone from the API.
   */
  async #syncTerminatedPod(): Promise<void> {
    const { storage, statuses, sandboxes, signal, onFinished } = this.#options;
    await this.#unprepareClaims();
    await storage.tearDown(this.uid);
    if (!this.isGone) {
      await statuses.flushed(this.uid);
      if (signal.aborted) return;
      await statuses.deletePod(this.#pod);
    }
    statuses.forget(this.uid);
    await sandboxes.remove(this.uid);
    await storage.removeLogs(this.#pod);
    if (this.isGone) onFinished();
  }

  #event(type: 'Normal' | 'Warning', reason: string, message: string): void {
    this.#options.recorder.event(this.#pod, { type, reason, message });
  }
}
