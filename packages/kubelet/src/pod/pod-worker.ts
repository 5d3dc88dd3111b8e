import { isNotFound, parseTime, pods, runtimeClasses, type Pod, type PodStatus } from '@naru/api';
import { backoffMs, type Cancel } from '@naru/component';
import { messageOf, StartError } from '../errors.ts';
import {
  computePodActions,
  type ContainerToKill,
  type ContainerToStart,
  type PodActions,
} from '../plan/compute-pod-actions.ts';
import type { Refusal } from '../plan/admit.ts';
import type { WaitingReason } from '../plan/container-statuses.ts';
import { formatSeconds } from '../plan/crash-loop-backoff.ts';
import { unenforcedFields } from '../plan/process-limits.ts';
import { portMappings } from '../plan/pod-network.ts';
import { allContainers, containerHash, gracePeriodSeconds, isTerminalPhase, specOf } from '../plan/pod-spec.ts';
import { podStatus, withProbeResults, type PodFailure } from '../plan/pod-status.ts';
import { handlerSupports, userNamespaceProblem } from '../plan/runtime-features.ts';
import { isRunning, readySandbox, type RuntimePod } from '../plan/runtime-pod.ts';
import type { PodSandboxConfig } from '../runtime-service.ts';
import type { ContainerKiller } from './container-killer.ts';
import { downwardFacts, type ContainerStarter } from './container-starter.ts';
import { containerFieldPath, podFolder, podLogFolder, sandboxConfig, type PodContext } from './pod-context.ts';
import { readRuntimePod } from '../read-runtime-pod.ts';
import { collectGarbage, removePod } from './pod-garbage.ts';
import { PodResizer } from './pod-resizer.ts';
import { readTerminationMessage } from './termination-message.ts';

/** Errors of a sync (a volume that cannot be set up, a runtime that does not answer) are tried again after this. */
const retry = { baseMs: 1000, maxMs: 60_000, jitter: 0.2 };
/** A container whose configuration or image is refused is tried again after this, or when what it refers to changes. */
const START_RETRY_MS = 10_000;
const BACKOFF_EVENT_REASON = 'BackOff';

interface PodWorkerOptions {
  readonly context: PodContext;
  readonly starter: ContainerStarter;
  readonly killer: ContainerKiller;
  /** The pod has ended here and the API has it no more: the worker can be dropped. */
  readonly onFinished: (uid: string) => void;
}

/**
 * One pod's life on this node: reads what the runtime has, plans, acts, reports; one thing at a time. What wakes it is not
 * an argument: it always looks at everything.
 */
export class PodWorker {
  readonly uid: string;
  readonly #options: PodWorkerOptions;
  readonly #waiting = new Map<string, WaitingReason>();
  /** The latest container of a name, if the kubelet killed it to start it again. */
  readonly #killed = new Map<string, string>();
  /** Aborts when the pod is to end: what its start waits for is waited for no longer. */
  readonly #ending = new AbortController();
  /** What ended containers left to say, by id: the folder that holds it goes before the pod. */
  readonly #messages = new Map<string, string>();
  readonly #resizer: PodResizer;
  /** As the API has it. */
  #wanted: Pod;
  /** As this node runs it: with the resources that it holds. */
  #pod: Pod;
  /** Not in the API any more: deleted without waiting for this kubelet, or never there. */
  #isGone = false;
  #failure: PodFailure | undefined;
  #graceSecondsMax = Number.POSITIVE_INFINITY;
  #isAdmitted = false;
  #isTerminating = false;
  #isTerminated = false;
  #dirty = false;
  #running: Promise<void> | undefined;
  #cancelTimer: Cancel | undefined;
  #failures = 0;

  constructor(pod: Pod, options: PodWorkerOptions) {
    this.uid = pod.metadata.uid ?? '';
    this.#resizer = new PodResizer(options.context, pod);
    this.#wanted = pod;
    this.#pod = this.#resizer.held(pod);
    this.#options = options;
  }

  get pod(): Pod {
    return this.#pod;
  }

  /** The API has it no more. */
  get isGone(): boolean {
    return this.#isGone;
  }

  get isTerminated(): boolean {
    return this.#isTerminated;
  }

  /** Its status as this kubelet sees it; the API may not have it yet. */
  get status(): PodStatus {
    return this.#status();
  }

  /** Whether its containers may still use the node's resources. */
  get isActive(): boolean {
    return !this.#isTerminated && !isTerminalPhase(this.#status().phase);
  }

  get isAdmitted(): boolean {
    return this.#isAdmitted;
  }

  update(pod: Pod): void {
    this.#wanted = pod;
    this.#pod = this.#resizer.held(pod);
    if (pod.metadata.deletionTimestamp !== undefined) this.#ending.abort();
    this.wake();
  }

  /** The pod is gone from the API. */
  remove(): void {
    this.#isGone = true;
    this.#ending.abort();
    this.wake();
  }

  /** Ends the pod within `graceSeconds` at most: it has failed. */
  fail(failure: PodFailure, graceSeconds: number): void {
    if (!this.isActive) return;
    this.#failure ??= failure;
    this.#graceSecondsMax = Math.min(this.#graceSecondsMax, Math.max(1, graceSeconds));
    this.#options.killer.hasten(this.uid, this.#graceSecondsMax);
    this.#ending.abort();
    this.wake();
  }

  evict(cause: Omit<PodFailure, 'reason'>, graceSeconds: number): void {
    if (!this.isActive || this.#failure !== undefined) return;
    this.#event('Warning', 'Evicted', cause.message);
    this.fail({ ...cause, reason: 'Evicted' }, graceSeconds);
  }

  /** Resolves when the API has the pod's latest status. */
  async reported(): Promise<void> {
    await this.#options.context.statuses.flushed(this.uid);
  }

  /** Looks at the pod as soon as it can. */
  wake(): void {
    this.#dirty = true;
    if (this.#isGone || this.#pod.metadata.deletionTimestamp !== undefined)
      this.#options.killer.hasten(this.uid, this.#terminationGraceSeconds());
    if (this.#running !== undefined || this.#options.context.signal.aborted) return;
    // Not within this call: a runtime may tell of an end while it is asked, and that must find the worker at work.
    this.#running = Promise.resolve()
      .then(async () => await this.#run())
      .finally(() => {
        this.#running = undefined;
        if (this.#dirty) this.wake();
      });
  }

  /** Beside what is under way, which may take long. */
  reportProbes(): void {
    const { context } = this.#options;
    const status = context.statuses.get(this.uid);
    if (status !== undefined && !this.#isTerminated)
      context.statuses.set(
        this.#pod,
        withProbeResults(this.#withStatus(), { ...this.#withStatus().status, ...status }, this.#probeFacts()),
      );
    this.wake();
  }

  #probeFacts() {
    const { probes, clock } = this.#options.context;
    return {
      isReady: (id: string) => probes.isReady(this.uid, id),
      isStarted: (id: string) => probes.results(this.uid).isStarted(id, ''),
      nowMs: clock.now(),
    };
  }

  /** Resolves when what is under way is done. */
  async idle(): Promise<void> {
    await this.#running;
  }

  async #run(): Promise<void> {
    const { clock, logger, signal } = this.#options.context;
    while (this.#dirty && !signal.aborted) {
      this.#dirty = false;
      this.#cancelTimer?.();
      this.#cancelTimer = undefined;
      try {
        const next = await this.#sync();
        this.#failures = 0;
        if (next !== undefined) this.#wakeAt(next);
      } catch (error) {
        if (signal.aborted) return;
        logger.warn({ pod: this.#key(), err: messageOf(error) }, 'failed to sync pod, retrying');
        this.#wakeAt(clock.now() + backoffMs(this.#failures++, retry));
      }
    }
  }

  #key(): string {
    return `${this.#pod.metadata.namespace}/${this.#pod.metadata.name}`;
  }

  #wakeAt(atMs: number): void {
    const { clock } = this.#options.context;
    this.#cancelTimer?.();
    this.#cancelTimer = clock.after(Math.max(0, atMs - clock.now()), () => this.wake());
  }

  /** Returns when to look again by itself, if at all. */
  async #sync(): Promise<number | undefined> {
    const { context } = this.#options;
    if (this.#isTerminated) {
      await this.#finish();
      return undefined;
    }
    if (this.#isGone || this.#pod.metadata.deletionTimestamp !== undefined) {
      await this.#terminate();
      return undefined;
    }
    const runtime = await readRuntimePod(context.runtime, this.uid);
    await this.#admit(runtime);
    const deadline = this.#checkDeadline();
    if (this.#failure !== undefined || isTerminalPhase(this.#status().phase)) {
      await this.#endPod(runtime);
      return undefined;
    }
    const resize = this.#resizer.allocate(this.#wanted, runtime);
    this.#pod = this.#resizer.held(this.#wanted);
    context.probes.sync(this.#withStatus(), runtime);
    this.#report(runtime);
    return this.#earliest(this.#earliest(deadline, resize), await this.#act(runtime));
  }

  /** The status as last written, over the API's, which may lag behind. */
  #status(): PodStatus {
    return this.#options.context.statuses.get(this.uid) ?? this.#pod.status ?? {};
  }

  #withStatus(): Pod {
    const written = this.#options.context.statuses.get(this.uid);
    if (written === undefined) return this.#pod;
    const gates = specOf(this.#pod).readinessGates?.map(({ conditionType }) => conditionType) ?? [];
    const ofOthers = this.#pod.status?.conditions?.filter(({ type }) => gates.includes(type)) ?? [];
    const own = written.conditions?.filter(({ type }) => !gates.includes(type)) ?? [];
    return { ...this.#pod, status: { ...written, conditions: [...own, ...ofOthers] } };
  }

  #report(runtime: RuntimePod): void {
    const { context } = this.#options;
    const status = podStatus({
      pod: this.#withStatus(),
      runtime,
      runtimeName: context.runtime.version.runtimeName,
      supportsRecursiveReadOnly: handlerSupports(
        context.features(),
        runtime.sandboxes[0]?.runtimeHandler ?? '',
        'recursiveReadOnlyMounts',
      ),
      waiting: this.#waiting,
      killed: new Set(this.#killed.values()),
      resize: this.#resizer.progress,
      ...this.#probeFacts(),
      terminationMessage: (id) => this.#terminationMessage(runtime, id),
      hostIP: context.hostIP,
      // Failed is final: nothing of such a pod may run.
      failure: runtime.containers.some(isRunning) ? undefined : this.#failure,
      isTerminated: this.#isTerminating,
    });
    const wasOver = isTerminalPhase(this.#status().phase);
    context.statuses.set(this.#pod, status);
    // It is over now: what is left of it must be ended.
    if (!wasOver && isTerminalPhase(status.phase) && !this.#isTerminating) this.#dirty = true;
  }

  #terminationMessage(runtime: RuntimePod, id: string): string | undefined {
    const { context } = this.#options;
    const known = this.#messages.get(id);
    if (known !== undefined || context.isHollow) return known;
    const status = runtime.containers.find((each) => each.id === id);
    const container = allContainers(this.#pod).find(({ name }) => name === status?.metadata.name);
    if (status === undefined || container === undefined) return undefined;
    const message = readTerminationMessage(podFolder(context, this.#pod), container, status);
    if (message !== undefined) this.#messages.set(id, message);
    return message;
  }

  /** A pod that has not begun here is looked at once: can this node run it at all? */
  async #admit(runtime: RuntimePod): Promise<void> {
    if (this.#isAdmitted) return;
    this.#isAdmitted = true;
    const phase = this.#pod.status?.phase ?? 'Pending';
    if (runtime.sandboxes.length > 0 || phase !== 'Pending') return;
    const refusal = this.#options.context.admit(this.#pod) ?? (await this.#allocateDevices());
    if (refusal === undefined) return;
    this.#failure = { reason: refusal.reason, message: `Pod was rejected: ${refusal.message}` };
    this.#event('Warning', refusal.reason, refusal.message);
  }

  async #allocateDevices(): Promise<Refusal | undefined> {
    try {
      await this.#options.context.devices?.allocate(this.#pod);
      return undefined;
    } catch (error) {
      const message = `Allocate failed due to ${messageOf(error)}, which is unexpected`;
      return { reason: 'UnexpectedAdmissionError', message };
    }
  }

  /** activeDeadlineSeconds. Returns when it will be over. */
  #checkDeadline(): number | undefined {
    const { activeDeadlineSeconds } = specOf(this.#pod);
    const startTime = parseTime(this.#status().startTime);
    if (activeDeadlineSeconds === undefined || Number.isNaN(startTime)) return undefined;
    const deadline = startTime + activeDeadlineSeconds * 1000;
    if (this.#options.context.clock.now() < deadline) return deadline;
    if (this.#failure === undefined && !isTerminalPhase(this.#status().phase)) {
      const message = 'Pod was active on the node longer than the specified deadline';
      this.#failure = { reason: 'DeadlineExceeded', message };
      this.#event('Normal', 'DeadlineExceeded', message);
    }
    return undefined;
  }

  /** The pod is over but still in the API: nothing of it may run, its containers stay for their logs. */
  async #endPod(runtime: RuntimePod): Promise<void> {
    const { context, killer } = this.#options;
    const own = specOf(this.#pod).terminationGracePeriodSeconds ?? 30;
    const grace = Math.min(own, this.#graceSecondsMax);
    context.probes.remove(this.uid);
    await killer.killPod(this.#pod, runtime, Math.max(1, grace));
    for (const { id } of runtime.sandboxes) await context.runtime.stopPodSandbox(id);
    this.#report(await readRuntimePod(context.runtime, this.uid));
    if (context.isHollow) return;
    await context.objects.release(this.uid);
    await context.volumes.unmount(this.uid);
  }

  #actions(runtime: RuntimePod): PodActions {
    return computePodActions({
      pod: this.#pod,
      runtime,
      probes: this.#options.context.probes.results(this.uid),
      killed: new Set(this.#killed.values()),
      outdated: this.#resizer.progress.outdated,
    });
  }

  async #act(runtime: RuntimePod): Promise<number | undefined> {
    const { context, killer } = this.#options;
    const actions = this.#actions(runtime);
    const sandbox = readySandbox(runtime);
    if (actions.killPod) {
      await killer.killPod(this.#pod, runtime, gracePeriodSeconds(this.#pod));
      for (const { id } of runtime.sandboxes) await context.runtime.stopPodSandbox(id);
      if (actions.createSandbox === undefined) {
        this.#report(await readRuntimePod(context.runtime, this.uid));
        return undefined;
      }
    }
    for (const each of actions.containersToKill) this.#kill(each, runtime);
    // Before the sandbox, as upstream: a pod whose volumes are missing has no address.
    const volumes = await this.#setUpVolumes(sandbox);
    // The volume manager wakes the worker when they are mounted.
    if (volumes === undefined) return undefined;
    if (actions.createSandbox !== undefined) {
      await this.#createSandbox(actions.createSandbox.attempt);
      return await this.#again();
    }
    if (sandbox === undefined) return undefined;
    const resize = await this.#updateContainers(actions.containersToUpdate);
    const next = this.#earliest(resize, await this.#startContainers(actions, { sandbox, volumes }));
    await collectGarbage(context, await readRuntimePod(context.runtime, this.uid));
    return this.#earliest(next, context.isHollow ? undefined : this.#volumesDue());
  }

  /** Not waited for: the pod's other containers, and whoever deletes it, need not wait either. Its end wakes the worker. */
  #kill({ id, name, message, reason, restarts }: ContainerToKill, runtime: RuntimePod): void {
    const { context, killer } = this.#options;
    const status = runtime.containers.find((each) => each.id === id);
    if (status === undefined) return;
    if (restarts) this.#killed.set(name, id);
    const graceSeconds = killer.probeGraceSeconds(this.#pod, name, reason);
    killer
      .kill({ pod: this.#pod, status, message, graceSeconds, podIP: readySandbox(runtime)?.ip ?? '' })
      .catch((error: unknown) => context.logger.warn({ pod: this.#key(), err: error }, 'failed to stop container'));
  }

  /** Looks again within this call, so that a pod gets from its sandbox to its containers without waiting for an event. */
  async #again(): Promise<number | undefined> {
    const { context } = this.#options;
    const runtime = await readRuntimePod(context.runtime, this.uid);
    this.#report(runtime);
    return await this.#act(runtime);
  }

  async #setUpVolumes(sandbox: ReturnType<typeof readySandbox>): Promise<ReadonlyMap<string, string> | undefined> {
    const { context } = this.#options;
    if (context.isHollow) return new Map();
    const facts = downwardFacts(context, this.#pod, sandbox?.ip ?? '');
    return await context.volumes.setUp(facts, { isRunning: sandbox !== undefined });
  }

  /** Tokens must be renewed in time; what else volumes show is followed by watches. */
  #volumesDue(): number | undefined {
    return this.#options.context.volumes.tokensDue(this.uid);
  }

  async #createSandbox(attempt: number): Promise<void> {
    const { context } = this.#options;
    try {
      const reason = specOf(this.#pod).hostNetwork === true ? undefined : context.networkNotReady();
      if (reason !== undefined) throw new Error(`network is not ready: ${reason}`);
      const runtimeHandler = await this.#runtimeHandler();
      const { runtimeHandler: handler = '' } = runtimeHandler;
      const problem = context.linux && userNamespaceProblem(this.#pod, context.features(), handler);
      if (problem !== undefined) throw new Error(problem);
      await context.runtime.runPodSandbox({ ...sandboxConfig(context, this.#pod, attempt), ...runtimeHandler });
      context.linux?.pods.limit(this.#pod);
      if (context.linux === undefined && !context.isHollow) this.#mentionUnsupported();
    } catch (error) {
      this.#event('Warning', 'FailedCreatePodSandBox', `Failed to create pod sandbox: ${messageOf(error)}`);
      throw error;
    }
  }

  /** What the pod's RuntimeClass calls a way to run it. Only runtimes that isolate containers have several. */
  async #runtimeHandler(): Promise<Pick<PodSandboxConfig, 'runtimeHandler'>> {
    const { client, linux, signal } = this.#options.context;
    const { runtimeClassName = '' } = specOf(this.#pod);
    if (runtimeClassName === '' || linux === undefined) return {};
    return { runtimeHandler: (await client.get(runtimeClasses, runtimeClassName, { signal })).handler };
  }

  /** Pods without a network of their own are reached at their own addresses alone, and there is one way to run them. */
  #mentionUnsupported(): void {
    const ports = portMappings(this.#pod).map(({ hostPort }) => hostPort);
    if (ports.length > 0) {
      const message = `hostPort ${ports.join(', ')} is ignored: this node's runtime does not support host ports; use the pod IP or a NodePort Service`;
      this.#event('Warning', 'HostPortNotSupported', message);
    }
    const { runtimeClassName = '' } = specOf(this.#pod);
    if (runtimeClassName !== '') {
      const message = `runtimeClassName ${runtimeClassName} is ignored: this node's runtime does not support RuntimeClass handlers`;
      this.#event('Warning', 'RuntimeClassNotSupported', message);
    }
    const fields = unenforcedFields(this.#pod);
    if (fields.length > 0) {
      const message = `the process runtime does not enforce ${fields.join(', ')}: containers run as host processes of the kubelet's user`;
      this.#event('Normal', 'NotEnforced', message);
    }
  }

  async #startContainers(
    actions: PodActions,
    where: {
      readonly sandbox: NonNullable<ReturnType<typeof readySandbox>>;
      readonly volumes: ReadonlyMap<string, string>;
    },
  ): Promise<number | undefined> {
    let next: number | undefined;
    let started = false;
    for (const start of actions.containersToStart) {
      // What was asked for meanwhile (a deletion) comes first.
      if (this.#isGone || this.#pod.metadata.deletionTimestamp !== undefined) return undefined;
      const wait = this.#inBackoff(start);
      if (wait !== undefined) {
        next = this.#earliest(next, wait);
        continue;
      }
      const container = allContainers(this.#pod).find(({ name }) => name === start.name);
      if (container === undefined) continue;
      try {
        await this.#options.starter.start({ pod: this.#pod, container, start, ending: this.#ending.signal, ...where });
        this.#waiting.delete(start.name);
        this.#killed.delete(start.name);
      } catch (error) {
        if (!(error instanceof StartError)) throw error;
        this.#waiting.set(start.name, { reason: error.reason, message: error.message });
        // One that was made but did not start ends at once; its end leads to the next try. Others are tried later.
        next = this.#earliest(next, this.#options.context.clock.now() + START_RETRY_MS);
      }
      started = true;
    }
    if (!started && actions.containersToStart.length === 0) return next;
    const { context } = this.#options;
    const runtime = await readRuntimePod(context.runtime, this.uid);
    context.probes.sync(this.#withStatus(), runtime);
    this.#report(runtime);
    // A sidecar that has started lets others start, and nothing more need happen for that.
    const { containersToStart } = this.#actions(runtime);
    if (containersToStart.some(({ name }) => !actions.containersToStart.some((each) => each.name === name)))
      this.#dirty = true;
    return next;
  }

  async #updateContainers(containers: PodActions['containersToUpdate']): Promise<number | undefined> {
    if (containers.length === 0) return undefined;
    const next = await this.#resizer.update(this.#pod, containers);
    this.#report(await readRuntimePod(this.#options.context.runtime, this.uid));
    return next;
  }

  /** Another image begins without the delays of the one before. */
  #backoffKey(name: string): string {
    const container = allContainers(this.#pod).find((each) => each.name === name);
    return `${this.uid}/${name}/${container === undefined ? '' : containerHash(container)}`;
  }

  /** When a container that ended may start again, or undefined if it may now. */
  #inBackoff({ name, lastFinishedAt }: ContainerToStart): number | undefined {
    const { startBackoff, clock, recorder } = this.#options.context;
    const now = clock.now();
    if (lastFinishedAt === undefined) return undefined;
    const wait = startBackoff.check(this.#backoffKey(name), lastFinishedAt, now);
    if (wait === undefined) {
      startBackoff.next(this.#backoffKey(name), lastFinishedAt, now);
      return undefined;
    }
    const { name: podName, namespace } = this.#pod.metadata;
    const pod = `${podName}_${namespace}(${this.uid})`;
    const message = `back-off ${formatSeconds(wait.backoffMs)} restarting failed container=${name} pod=${pod}`;
    this.#waiting.set(name, { reason: 'CrashLoopBackOff', message });
    recorder.event(
      this.#pod,
      {
        type: 'Warning',
        reason: BACKOFF_EVENT_REASON,
        message: `Back-off restarting failed container ${name} in pod ${pod}`,
      },
      { fieldPath: containerFieldPath(this.#pod, name) },
    );
    return wait.until;
  }

  #earliest(a: number | undefined, b: number | undefined): number | undefined {
    if (a === undefined) return b;
    return b === undefined ? a : Math.min(a, b);
  }

  #terminationGraceSeconds(): number {
    // Gone without waiting for us: it was deleted by force, so what runs must end soon.
    const { deletionTimestamp } = this.#pod.metadata;
    if (this.#isGone && deletionTimestamp !== undefined) return Math.min(1, gracePeriodSeconds(this.#pod));
    return Math.min(gracePeriodSeconds(this.#pod), this.#graceSecondsMax);
  }

  /** The pod is being deleted: ends what runs, says how it ended, lets the API forget it. */
  async #terminate(): Promise<void> {
    const { context, killer } = this.#options;
    this.#isTerminating = true;
    const runtime = await readRuntimePod(context.runtime, this.uid);
    context.probes.stopLiveness(this.uid);
    await killer.killPod(this.#pod, runtime, this.#terminationGraceSeconds());
    context.probes.remove(this.uid);
    for (const { id } of runtime.sandboxes) await context.runtime.stopPodSandbox(id);
    // How a hollow pod ended says nothing to anybody: one write less for each.
    if (!this.#isGone && !context.isHollow) this.#report(await readRuntimePod(context.runtime, this.uid));
    this.#isTerminated = true;
    this.#dirty = true;
  }

  /** After the last container's end: the final status, then the deletion, then what is left on the node. Repeated until done. */
  async #finish(): Promise<void> {
    const { context, onFinished } = this.#options;
    await context.objects.release(this.uid);
    await context.volumes.tearDown(this.uid);
    if (!this.#isGone) {
      await context.statuses.flushed(this.uid);
      if (context.signal.aborted) return;
      await this.#deleteFromApi();
    }
    context.statuses.forget(this.uid);
    await removePod(context, this.uid, podLogFolder(context.podLogsFolder, this.#pod));
    context.startBackoff.forget(`${this.uid}/`);
    context.linux?.images.forget(this.uid);
    if (this.#isGone) onFinished(this.uid);
  }

  async #deleteFromApi(): Promise<void> {
    const { name = '', namespace = '' } = this.#pod.metadata;
    // A finalizer keeps it in the API: deleting it once more changes nothing.
    if ((this.#pod.metadata.finalizers?.length ?? 0) > 0 && this.#pod.metadata.deletionGracePeriodSeconds === 0) return;
    try {
      await this.#options.context.client.delete(pods, name, {
        namespace,
        signal: this.#options.context.signal,
        body: { gracePeriodSeconds: 0, preconditions: { uid: this.uid } },
      });
    } catch (error) {
      if (!isNotFound(error)) throw error;
    }
  }

  #event(type: 'Normal' | 'Warning', reason: string, message: string): void {
    this.#options.context.recorder.event(this.#pod, { type, reason, message });
  }
}
