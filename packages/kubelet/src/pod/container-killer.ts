import type { Container, Pod } from '@naru/api';
import { allContainers, gracePeriodSeconds, isSidecar, specOf } from '../plan/pod-spec.ts';
import { isRunning, type RuntimePod } from '../plan/runtime-pod.ts';
import type { ContainerStatus } from '../runtime-service.ts';
import { GracePeriod } from './grace-period.ts';
import { hookFailure } from './lifecycle-hooks.ts';
import { containerFieldPath, type PodContext } from './pod-context.ts';

/** What is left to a container after its preStop hook, at least, as upstream. */
const GRACE_SECONDS_MIN = 2;

interface KillRequest {
  readonly pod: Pod;
  readonly status: ContainerStatus;
  /** For the event. */
  readonly message: string;
  readonly graceSeconds: number;
  readonly podIP: string;
}

type KillContext = Pick<PodContext, 'runtime' | 'hooks' | 'recorder' | 'clock' | 'logger' | 'isHollow'>;

interface Ending {
  readonly podUid: string;
  readonly grace: GracePeriod;
  readonly done: Promise<void>;
}

/**
 * Ends containers: preStop, SIGTERM, grace, SIGKILL. Each is ended once: who asks again joins in, and may only leave it less
 * time.
 */
export class ContainerKiller {
  readonly #context: KillContext;
  readonly #endings = new Map<string, Ending>();

  constructor(context: KillContext) {
    this.#context = context;
  }

  /** `turn`: what the container outlives; its preStop hook does not wait for that. */
  async kill(request: KillRequest, turn: Promise<unknown> = Promise.resolve()): Promise<void> {
    const { id } = request.status;
    const known = this.#endings.get(id);
    if (known !== undefined) {
      known.grace.shorten(request.graceSeconds);
      await known.done;
      return;
    }
    const grace = new GracePeriod(this.#context.clock, request.graceSeconds);
    const done = this.#end(request, grace, turn).finally(() => this.#endings.delete(id));
    this.#endings.set(id, { podUid: request.pod.metadata.uid ?? '', grace, done });
    await done;
  }

  /** What is being ended of a pod has no more than this left. */
  hasten(podUid: string, graceSeconds: number): void {
    for (const ending of this.#endings.values()) if (ending.podUid === podUid) ending.grace.shorten(graceSeconds);
  }

  /** All running containers of a pod: the regular ones together, then the sidecars from the last to the first. */
  async killPod(pod: Pod, runtime: RuntimePod, graceSeconds: number): Promise<void> {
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

  async #end(request: KillRequest, grace: GracePeriod, turn: Promise<unknown>): Promise<void> {
    const { pod, status, message, graceSeconds, podIP } = request;
    const { recorder, runtime } = this.#context;
    const { name } = status.metadata;
    const container = allContainers(pod).find((each) => each.name === name);
    recorder.event(pod, { type: 'Normal', reason: 'Killing', message }, { fieldPath: containerFieldPath(pod, name) });
    if (container !== undefined && graceSeconds > 0)
      await grace.wait(this.#preStop(pod, container, { status, graceSeconds, podIP }));
    await grace.wait(turn);
    const stop = async (): Promise<'stopped'> => {
      const left = Math.ceil(grace.leftMs / 1000);
      const timeoutSeconds = graceSeconds > 0 ? Math.max(left, GRACE_SECONDS_MIN) : 0;
      await runtime.stopContainer(status.id, { timeoutSeconds });
      return 'stopped';
    };
    // The runtime is asked again when there is less time than it was told.
    for (;;) {
      const stopping = stop();
      if ((await Promise.race([stopping, grace.shortened()])) === 'stopped') return;
      stopping.catch(() => undefined);
    }
  }

  /** Liveness and startup probes may have a grace period of their own. */
  probeGraceSeconds(pod: Pod, name: string, reason: string): number {
    const container = allContainers(pod).find((each) => each.name === name);
    const probe =
      reason === 'LivenessProbe'
        ? container?.livenessProbe
        : reason === 'StartupProbe'
          ? container?.startupProbe
          : undefined;
    return probe?.terminationGracePeriodSeconds ?? gracePeriodSeconds(pod);
  }

  async #preStop(
    pod: Pod,
    container: Container,
    at: { readonly status: ContainerStatus; readonly graceSeconds: number; readonly podIP: string },
  ): Promise<void> {
    const handler = container.lifecycle?.preStop;
    if (handler === undefined || this.#context.isHollow) return;
    const { hooks, recorder, logger } = this.#context;
    const { status, graceSeconds, podIP } = at;
    try {
      await hooks.run(handler, { container, containerId: status.id, podIP }, { timeoutMs: graceSeconds * 1000 });
    } catch (error) {
      logger.info({ pod: pod.metadata.name, container: container.name, err: error }, 'preStop hook failed');
      recorder.event(
        pod,
        { type: 'Warning', reason: 'FailedPreStopHook', message: hookFailure(handler, error) },
        { fieldPath: containerFieldPath(pod, container.name) },
      );
    }
  }
}
