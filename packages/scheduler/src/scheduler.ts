import { isNotFound, keyOf, namespaceOf, pods, type Binding, type Pod, type Stored } from '@naru/api';
import type { Client, EventRecorder } from '@naru/client';
import { messageOf, type Clock, type Logger } from '@naru/component';
import type { ClusterState } from './cluster-state.ts';
import { isAssigned } from './cluster-state.ts';
import { DeviceBinder, type AssumedDevices } from './device-binder.ts';
import { EXTENDER, type Extenders } from './extender/extenders.ts';
import { fitErrorMessage, type Diagnosis } from './framework/diagnosis.ts';
import type { Framework, ScheduleResult } from './framework/framework.ts';
import { newPodInfo, type PodInfo } from './framework/pod-info.ts';
import { chooseCandidate, findCandidates, preempt, type PreemptionResult } from './framework/preemption.ts';
import type { SchedulerMetrics } from './metrics.ts';
import type { Nominator } from './nominator.ts';
import { PodStatusWriter } from './pod-status-writer.ts';
import type { QueuedPod, SchedulingQueue } from './queue/scheduling-queue.ts';
import { DYNAMIC_RESOURCES, needsDevices } from './plugins/dynamic-resources.ts';
import { VOLUME_BINDING } from './plugins/volume-binding.ts';
import { TaskPool } from './task-pool.ts';
import { VolumeBinder, type AssumedVolumes } from './volume-binder.ts';

/** Maximum number of bindings in flight; scheduling pauses at the limit. */
const BINDINGS_MAX = 64;
/** Maximum number of assumed pods that wait for volumes or devices; scheduling pauses at the limit. */
const SLOW_BINDINGS_MAX = 1000;
/** After scheduling for this long, the scheduler yields to the event loop. */
const TIME_SLICE_MS = 10;
/** The limit of events.k8s.io, through which upstream's scheduler reports. */
const NOTE_LENGTH_MAX = 1024;

interface SchedulerOptions {
  readonly client: Client;
  readonly recorder: EventRecorder;
  readonly state: ClusterState;
  readonly queue: SchedulingQueue;
  readonly nominator: Nominator;
  /** The framework of each profile, by schedulerName. */
  readonly frameworks: ReadonlyMap<string, Framework>;
  readonly extenders: Extenders;
  readonly metrics: SchedulerMetrics;
  readonly clock: Clock;
  readonly uuid: () => string;
  readonly logger: Logger;
}

interface Assumed {
  readonly nodeName: string;
  readonly volumes: AssumedVolumes | undefined;
  readonly devices: AssumedDevices | undefined;
}

/**
 * Pops pods from the queue, schedules each in one synchronous step, and binds them in the background. Scheduling pauses while
 * extenders are being called for a pod.
 * Invariant: a pod is never both in the queue and in the cache.
 */
export class Scheduler implements AsyncDisposable {
  readonly #options: SchedulerOptions;
  readonly #bindings = new TaskPool({ concurrency: BINDINGS_MAX, waitingMax: 0, onFree: () => this.wake() });
  /** A separate pool for pods that wait for volumes or devices, so that slow provisioning does not block other bindings. */
  readonly #slowBindings = new TaskPool({
    concurrency: SLOW_BINDINGS_MAX,
    waitingMax: 0,
    onFree: () => this.wake(),
  });
  readonly #volumes: VolumeBinder;
  readonly #devices: DeviceBinder;
  readonly #statuses: PodStatusWriter;
  #running = false;
  #nextTimeSlice: NodeJS.Immediate | undefined;
  /** The scheduling attempt that is waiting for extenders, if any. */
  #extenderAttempt: Promise<void> | undefined;

  constructor(options: SchedulerOptions) {
    this.#options = options;
    this.#statuses = new PodStatusWriter({ ...options, onEvictionFailed: (pod) => options.queue.activate(pod) });
    const podExists = (pod: PodInfo): boolean => this.#running && this.#latest(pod) !== undefined;
    this.#volumes = new VolumeBinder({ ...options, cache: options.state.volumes, podExists });
    this.#devices = new DeviceBinder({ ...options, cache: options.state.devices, podExists });
  }

  /** Schedules pods until `signal` aborts; resolves once the bindings in flight have finished. */
  async run(signal: AbortSignal): Promise<void> {
    signal.throwIfAborted();
    const { promise: aborted, resolve } = Promise.withResolvers<void>();
    signal.addEventListener('abort', () => resolve(), { once: true });
    this.#running = true;
    this.wake();
    await aborted;
    await this[Symbol.asyncDispose]();
  }

  /** Resumes the scheduling loop, because a pod may be ready or a binding slot free. */
  wake(): void {
    if (!this.#running || this.#nextTimeSlice !== undefined) return;
    this.#nextTimeSlice = setImmediate(() => {
      this.#nextTimeSlice = undefined;
      this.#runTimeSlice();
    });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#running = false;
    if (this.#nextTimeSlice !== undefined) clearImmediate(this.#nextTimeSlice);
    this.#nextTimeSlice = undefined;
    this.#volumes.wake();
    this.#devices.wake();
    await this.#extenderAttempt;
    await Promise.all([
      this.#bindings[Symbol.asyncDispose](),
      this.#slowBindings[Symbol.asyncDispose](),
      this.#statuses[Symbol.asyncDispose](),
    ]);
  }

  #runTimeSlice(): void {
    const { queue, clock } = this.#options;
    const endMs = clock.monotonic() + TIME_SLICE_MS;
    while (
      this.#running &&
      this.#extenderAttempt === undefined &&
      this.#bindings.hasRoom &&
      this.#slowBindings.hasRoom
    ) {
      const queued = queue.pop();
      if (queued === undefined) return;
      this.#scheduleOne(queued);
      if (clock.monotonic() >= endMs) {
        this.wake();
        return;
      }
    }
  }

  #scheduleOne(queued: QueuedPod): void {
    const { state, queue, frameworks, clock, recorder } = this.#options;
    const { info } = queued;
    const framework = frameworks.get(info.pod.spec?.schedulerName ?? '');
    if (framework === undefined || state.cache.isPlaced(info.uid)) return;
    if (info.terminating) {
      const message = `skip schedule deleting pod: ${queued.key}`;
      recorder.event(info.pod, { type: 'Warning', reason: 'FailedScheduling', message });
      return;
    }
    if (this.#devices.hasExtendedClaim(info)) {
      queue.addBackoff(queued);
      this.#bindings.run(async () => await this.#devices.discardExtendedClaims(info));
      return;
    }
    const startMs = clock.monotonic();
    try {
      this.#attempt(queued, framework, startMs);
    } catch (error) {
      // One pod must not end the process: it would be the first in the queue again after each restart.
      if (state.cache.isAssumed(info.uid)) state.cache.forgetPod(info.uid);
      this.#requeueAfterError(queued, framework, error, 'failed to schedule pod');
      this.#observe('error', framework, startMs);
    }
  }

  #attempt(queued: QueuedPod, framework: Framework, startMs: number): void {
    const { state, metrics, clock, extenders } = this.#options;
    const { info } = queued;
    const result = framework.schedule(info, state.cache);
    metrics.algorithmDuration.observe((clock.monotonic() - startMs) / 1000);
    if (extenders.areInterestedIn(info.pod))
      this.#extenderAttempt = this.#scheduleWithExtenders(queued, framework, result, startMs).finally(() => {
        this.#extenderAttempt = undefined;
        this.wake();
      });
    else if (result.kind === 'fits') this.#assume(queued, framework, result, startMs);
    else {
      const { diagnosis } = result;
      const preemption = this.#mayPreempt(framework, diagnosis)
        ? preempt(framework, info, diagnosis, state.cache, state.disruptionBudgets())
        : undefined;
      this.#rejected(queued, framework, diagnosis, preemption);
      this.#observe('unschedulable', framework, startMs);
    }
  }

  /**
   * Finishes a scheduling attempt that involves extenders. The cluster may change during their calls, so the pod is rechecked.
   */
  async #scheduleWithExtenders(
    queued: QueuedPod,
    framework: Framework,
    first: ScheduleResult,
    startMs: number,
  ): Promise<void> {
    const { extenders, state } = this.#options;
    const { info } = queued;
    const isSettled = (): boolean => this.#latest(info) === undefined || state.cache.isPlaced(info.uid);
    try {
      const result = first.kind === 'fits' ? await this.#applyExtenders(info, framework, first) : first;
      if (isSettled()) return;
      if (result.kind === 'fits') {
        this.#assume(queued, framework, result, startMs);
        return;
      }
      const { diagnosis } = result;
      let preemption: PreemptionResult | undefined;
      if (this.#mayPreempt(framework, diagnosis)) {
        const found = findCandidates(framework, info, diagnosis, state.cache, state.disruptionBudgets());
        preemption =
          found.kind === 'none' ? found : chooseCandidate(await extenders.processPreemption(info, found.candidates));
        if (isSettled()) return;
      }
      this.#rejected(queued, framework, diagnosis, preemption);
      this.#observe('unschedulable', framework, startMs);
    } catch (error) {
      this.#requeueAfterError(queued, framework, error, 'failed to call extenders');
      this.#observe('error', framework, startMs);
    }
  }

  /**
   * Calls the extenders on the feasible nodes, then schedules among those left.
   * @throws Error if a non-ignorable extender fails
   */
  async #applyExtenders(
    info: PodInfo,
    framework: Framework,
    first: ScheduleResult & { readonly kind: 'fits' },
  ): Promise<ScheduleResult> {
    const { extenders, state } = this.#options;
    const nodes = first.feasible.map(({ node }) => node).filter((node) => node !== undefined);
    const before = first.diagnose();
    const { allowed, rejections } = await extenders.filterAndScore(info.pod, nodes);
    const second = framework.schedule(info, state.cache, allowed);
    if (second.kind === 'fits') return second;
    const { diagnosis } = second;
    return {
      kind: 'unschedulable',
      diagnosis: {
        numAllNodes: diagnosis.numAllNodes,
        rejections: new Map([...before.rejections, ...rejections, ...diagnosis.rejections]),
        plugins: new Set([...before.plugins, ...diagnosis.plugins, EXTENDER]),
      },
    };
  }

  #mayPreempt(framework: Framework, { numAllNodes }: Diagnosis): boolean {
    if (numAllNodes === 0 || !framework.profile.preempts) return false;
    this.#options.metrics.preemptionAttempts.inc();
    return true;
  }

  #assume(
    queued: QueuedPod,
    framework: Framework,
    result: ScheduleResult & { readonly kind: 'fits' },
    startMs: number,
  ): void {
    const { state, nominator, logger } = this.#options;
    const { info } = queued;
    const { nodeName } = result;
    state.cache.assumePod(info, nodeName);
    nominator.delete(info.uid);
    logger.debug({ pod: queued.key, node: nodeName, evaluatedNodes: result.evaluatedNodes }, 'pod assumed');
    const target = state.cache.node(nodeName);
    const node = target?.node;
    const uses = (plugin: string): boolean => framework.profile.filters.some(({ name }) => name === plugin);
    const devices = target !== undefined && uses(DYNAMIC_RESOURCES) ? this.#devices.assume(info, target) : undefined;
    const volumes = node !== undefined && uses(VOLUME_BINDING) ? this.#volumes.assume(info, node) : undefined;
    const pool = volumes !== undefined || devices?.mayWait === true ? this.#slowBindings : this.#bindings;
    pool.run(async () => await this.#bind(queued, { nodeName, volumes, devices }, framework, startMs));
  }

  async #bind(
    queued: QueuedPod,
    { nodeName, volumes, devices }: Assumed,
    framework: Framework,
    startMs: number,
  ): Promise<void> {
    const { client, recorder, extenders, metrics, clock, logger } = this.#options;
    const { info } = queued;
    const { name, uid } = info.pod.metadata;
    const binding: Binding = {
      apiVersion: 'v1',
      kind: 'Binding',
      metadata: { name, namespace: namespaceOf(info.pod), uid },
      target: { kind: 'Node', name: nodeName },
    };
    let areClaimsBound = false;
    try {
      if (volumes !== undefined)
        await this.#volumes.bind(info, volumes, { timeoutMs: framework.profile.bindTimeoutMs });
      if (devices !== undefined)
        await this.#devices.bind(info, devices, { timeoutMs: framework.profile.deviceBindingTimeoutMs });
      areClaimsBound = true;
      if (!(await extenders.bind(info.pod, binding)))
        await client.createSubresource(pods, info.name, 'binding', binding, { namespace: info.namespace });
    } catch (error) {
      if (volumes !== undefined) this.#volumes.forget(volumes);
      if (devices !== undefined) await this.#devices.forget(info, devices);
      this.#bindFailed(queued, framework, error, areClaimsBound && isNotFound(error));
      this.#observe('error', framework, startMs);
      return;
    }
    this.#observe('scheduled', framework, startMs);
    metrics.podAttempts.observe(queued.attempts);
    const attempts = queued.attempts >= 15 ? '15+' : String(queued.attempts);
    metrics.sliDuration.observe({ attempts }, (clock.monotonic() - queued.firstSeenMs) / 1000);
    logger.info({ pod: queued.key, node: nodeName }, 'pod bound');
    const message = `Successfully assigned ${queued.key} to ${nodeName}`;
    recorder.event(info.pod, { type: 'Normal', reason: 'Scheduled', message });
  }

  /** Forgets the assumed pod, requeues the pods that its resources may help, and retries it unless it was deleted. */
  #bindFailed(queued: QueuedPod, framework: Framework, error: unknown, isPodGone: boolean): void {
    const { state, queue, logger } = this.#options;
    const { info } = queued;
    if (state.cache.isAssumed(info.uid)) {
      state.cache.forgetPod(info.uid);
      queue.moveOnEvent({ kind: 'AssignedPodDelete', pod: info });
    }
    if (isPodGone) logger.info({ pod: queued.key }, 'pod was deleted before it was bound');
    else if (this.#running) this.#requeueAfterError(queued, framework, error, 'binding rejected');
  }

  /** Requeues a pod with backoff and reports a SchedulerError, unless the pod has been deleted or bound. */
  #requeueAfterError(queued: QueuedPod, framework: Framework, error: unknown, what: string): void {
    const { queue, logger } = this.#options;
    const latest = this.#latest(queued.info);
    if (latest === undefined) {
      logger.info({ pod: queued.key }, 'pod was deleted before it was bound');
      return;
    }
    if (isAssigned(latest)) {
      logger.info({ pod: queued.key, node: latest.spec?.nodeName }, 'pod is already bound to a node');
      return;
    }
    const message = messageOf(error);
    logger.warn({ pod: queued.key, err: error, profile: framework.profile.schedulerName }, what);
    queued.info = newPodInfo(latest);
    queue.addBackoff(queued);
    this.#report(queued.info, { reason: 'SchedulerError', message: `${what}: ${message}` });
  }

  #rejected(
    queued: QueuedPod,
    framework: Framework,
    diagnosis: Diagnosis,
    preemption: PreemptionResult | undefined,
  ): void {
    const { queue, metrics, nominator, logger } = this.#options;
    const { info } = queued;
    let postFilterMessage = '';
    let nominatedNodeName: string | undefined;
    if (preemption?.kind === 'nominated') {
      ({ nodeName: nominatedNodeName } = preemption);
      metrics.preemptionVictims.observe(preemption.victims.length);
      for (const other of nominator.podsFor(nominatedNodeName))
        if (other.priority < info.priority) this.#clearNomination(other);
      nominator.set(info, nominatedNodeName);
    } else if (preemption !== undefined) {
      postFilterMessage = preemption.message;
      if (preemption.clearsNomination) {
        nominatedNodeName = '';
        nominator.delete(info.uid);
      }
    }
    const messages = [this.#deallocateIdleClaim(info, diagnosis), postFilterMessage].filter((each) => each !== '');
    const message = fitErrorMessage(diagnosis, preemption?.kind === 'nominated' ? '' : messages.join(', '));
    logger.debug({ pod: queued.key, message }, 'pod is unschedulable');
    queue.addUnschedulable(queued, diagnosis.plugins);
    // The pod is queued first, so that a failed eviction can requeue it.
    if (preemption?.kind === 'nominated') this.#statuses.evict(preemption.victims, info, preemption.nodeName);
    this.#report(info, { reason: 'Unschedulable', message, nominatedNodeName });
  }

  /** Frees a claim whose allocation may be what keeps the pod pending. Returns upstream's message about that attempt. */
  #deallocateIdleClaim(info: PodInfo, diagnosis: Diagnosis): string {
    const { state, queue, logger } = this.#options;
    if (!needsDevices(info, state.devices) || diagnosis.preFilterMessage !== undefined) return '';
    const claim = this.#devices.idleClaim(info, diagnosis);
    if (claim === undefined) return 'still not schedulable';
    this.#bindings.run(async () => {
      try {
        await this.#devices.deallocate(claim);
      } catch (err) {
        logger.warn({ claim: keyOf(claim), err }, 'failed to deallocate claim');
        queue.activate(info);
      }
    });
    return 'deallocation of ResourceClaim completed';
  }

  #clearNomination(pod: PodInfo): void {
    this.#options.nominator.delete(pod.uid);
    const latest = this.#latest(pod);
    if (latest !== undefined) this.#statuses.setNominatedNode(latest, '');
  }

  #report(
    info: PodInfo,
    outcome: {
      readonly reason: 'Unschedulable' | 'SchedulerError';
      readonly message: string;
      readonly nominatedNodeName?: string | undefined;
    },
  ): void {
    const { recorder } = this.#options;
    const { message } = outcome;
    const note = message.length > NOTE_LENGTH_MAX ? `${message.slice(0, NOTE_LENGTH_MAX - 4)} ...` : message;
    recorder.event(info.pod, { type: 'Warning', reason: 'FailedScheduling', message: note });
    this.#statuses.setUnscheduled(this.#latest(info) ?? info.pod, outcome);
  }

  /** The informer's current version of the pod; undefined if it was deleted or replaced by one with another UID. */
  #latest(info: PodInfo): Stored<Pod> | undefined {
    const latest = this.#options.state.pods.get(info.namespace, info.name);
    return latest?.metadata.uid === info.pod.metadata.uid ? latest : undefined;
  }

  #observe(result: 'scheduled' | 'unschedulable' | 'error', framework: Framework, startMs: number): void {
    const { metrics, clock } = this.#options;
    const labels = { result, profile: framework.profile.schedulerName };
    metrics.scheduleAttempts.inc(labels);
    metrics.attemptDuration.observe(labels, (clock.monotonic() - startMs) / 1000);
  }
}
