import { isSidecar, type Container, type Pod, type Stored } from '@naru/api';
import { unlessAborted, type Clock, type Logger } from '@naru/component';
import { findContainer, gracePeriodSeconds, specOf } from '../plan/pod-spec.ts';
import { isRunning, type RuntimePod } from '../plan/runtime-pod.ts';
import type { ContainerStatus, RuntimeService } from '../runtime-service.ts';
import { GracePeriod } from './grace-period.ts';
import type { Hooks } from './lifecycle-hooks.ts';
import { containerEvents, type PodRecorder } from './pod-events.ts';

/** The minimum grace period that a container gets after its preStop hook, as upstream. */
const GRACE_SECONDS_MIN = 2;

interface KillRequest {
  readonly pod: Stored<Pod>;
  readonly status: ContainerStatus;
  /** The message of the Killing event. */
  readonly message: string;
  readonly graceSeconds: number;
  readonly podIP: string;
}

interface ContainerKillerOptions {
  readonly runtime: Pick<RuntimeService, 'stopContainer'>;
  readonly hooks: Hooks;
  readonly recorder: PodRecorder;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Abandons the kills in progress, which then reject. The next kubelet repeats them. */
  readonly signal: AbortSignal;
}

interface PendingKill {
  readonly podUid: string;
  readonly grace: GracePeriod;
  readonly done: Promise<void>;
  readonly abandon: AbortController;
}

/**
 * Terminates containers: preStop hook, SIGTERM, grace period, SIGKILL. A second request for the same container joins the kill in
 * progress, and can only shorten its grace period.
 */
export class ContainerKiller {
  readonly #options: ContainerKillerOptions;
  readonly #pending = new Map<string, PendingKill>();

  constructor(options: ContainerKillerOptions) {
    this.#options = options;
    // One listener for all kills, of which there can be thousands.
    options.signal.addEventListener('abort', () => {
      for (const { abandon } of this.#pending.values()) abandon.abort(options.signal.reason);
    });
  }

  /** @param turn delays the stop signal until it resolves or the grace period expires; the preStop hook does not wait for it */
  async kill(request: KillRequest, turn: Promise<unknown> = Promise.resolve()): Promise<void> {
    this.#options.signal.throwIfAborted();
    const { id } = request.status;
    const known = this.#pending.get(id);
    if (known !== undefined) {
      known.grace.shorten(request.graceSeconds);
      await known.done;
      return;
    }
    const grace = new GracePeriod(this.#options.clock, request.graceSeconds);
    const abandon = new AbortController();
    const done = this.#terminate(request, { grace, turn, signal: abandon.signal }).finally(() =>
      this.#pending.delete(id),
    );
    this.#pending.set(id, { podUid: request.pod.metadata.uid, grace, done, abandon });
    await done;
  }

  /** Shortens the grace period of a pod's kills in progress to at most `graceSeconds` from now. */
  shortenGracePeriod(podUid: string, graceSeconds: number): void {
    for (const kill of this.#pending.values()) if (kill.podUid === podUid) kill.grace.shorten(graceSeconds);
  }

  /** Kills a pod's running containers: the regular ones in parallel, then the sidecars in reverse order. */
  async killPod(pod: Stored<Pod>, runtime: RuntimePod, graceSeconds: number): Promise<void> {
    const running = runtime.containers.filter(isRunning);
    const podIP = runtime.sandboxes[0]?.ip ?? '';
    const sidecars = (specOf(pod).initContainers ?? []).filter(isSidecar).map(({ name }) => name);
    const killAll = async (which: readonly ContainerStatus[], turn?: Promise<unknown>): Promise<void> => {
      const kills = which.map(async (status) => {
        const message = `Stopping container ${status.metadata.name}`;
        await this.kill({ pod, status, message, podIP, graceSeconds }, turn);
      });
      await Promise.all(kills);
    };
    let before = killAll(running.filter(({ metadata }) => !sidecars.includes(metadata.name)));
    for (const name of sidecars.toReversed()) {
      const mine = killAll(
        running.filter(({ metadata }) => metadata.name === name),
        before,
      );
      before = Promise.all([before, mine]).then(() => undefined);
    }
    await before;
  }

  async #terminate(
    request: KillRequest,
    {
      grace,
      turn,
      signal,
    }: { readonly grace: GracePeriod; readonly turn: Promise<unknown>; readonly signal: AbortSignal },
  ): Promise<void> {
    const { pod, status, message, graceSeconds, podIP } = request;
    const { recorder, runtime } = this.#options;
    const { name } = status.metadata;
    const container = findContainer(pod, name);
    containerEvents(recorder, pod, name)({ type: 'Normal', reason: 'Killing', message });
    if (container !== undefined && graceSeconds > 0)
      await grace.wait(unlessAborted(this.#preStop(pod, container, { status, graceSeconds, podIP, signal }), signal));
    await grace.wait(turn);
    signal.throwIfAborted();
    const stop = async (): Promise<'stopped'> => {
      const left = Math.ceil(grace.leftMs / 1000);
      const timeoutSeconds = graceSeconds > 0 ? Math.max(left, GRACE_SECONDS_MIN) : 0;
      await runtime.stopContainer(status.id, { timeoutSeconds });
      return 'stopped';
    };
    // Call StopContainer again with the new timeout whenever the grace period is shortened.
    for (;;) {
      const stopping = stop();
      if ((await unlessAborted(Promise.race([stopping, grace.shortened()]), signal)) === 'stopped') return;
      stopping.catch(() => undefined);
    }
  }

  /** The grace period for a kill: the failed liveness or startup probe's own, if it has one, or else the pod's. */
  probeGraceSeconds(pod: Stored<Pod>, name: string, reason: string): number {
    const container = findContainer(pod, name);
    const probe =
      reason === 'LivenessProbe'
        ? container?.livenessProbe
        : reason === 'StartupProbe'
          ? container?.startupProbe
          : undefined;
    return probe?.terminationGracePeriodSeconds ?? gracePeriodSeconds(pod);
  }

  async #preStop(
    pod: Stored<Pod>,
    container: Container,
    at: {
      readonly status: ContainerStatus;
      readonly graceSeconds: number;
      readonly podIP: string;
      readonly signal: AbortSignal;
    },
  ): Promise<void> {
    const handler = container.lifecycle?.preStop;
    if (handler === undefined) return;
    const { hooks, recorder, logger } = this.#options;
    const { status, graceSeconds, podIP, signal } = at;
    try {
      await hooks.run(
        handler,
        { pod, container, containerId: status.id, podIP },
        { timeoutMs: graceSeconds * 1000, signal },
      );
    } catch (error) {
      if (signal.aborted) return;
      logger.info({ pod: pod.metadata.name, container: container.name, err: error }, 'preStop hook failed');
      const emit = containerEvents(recorder, pod, container.name);
      // As upstream, the event leaves out the hook's output.
      emit({ type: 'Warning', reason: 'FailedPreStopHook', message: 'PreStopHook failed' });
    }
  }
}
