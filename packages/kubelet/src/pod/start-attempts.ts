import { parseTime, type Pod, type Stored } from '@naru/api';
import type { Clock } from '@naru/component';
import { StartError } from '../errors.ts';
import type { ContainerToStart } from '../plan/compute-pod-actions.ts';
import type { WaitingReason } from '../plan/container-statuses.ts';
import { backoffInMessage, CrashLoopBackoff, formatSeconds } from '../plan/crash-loop-backoff.ts';
import { allContainerStatuses, containerHash, findContainer } from '../plan/pod-spec.ts';
import { containerEvents, type PodRecorder } from './pod-events.ts';
import type { SyncLoop } from './sync-loop.ts';

/** The retry interval after a container fails to start. A change to a referenced object triggers an earlier retry. */
const START_RETRY_MS = 10_000;

/** A failed start of a container. */
interface FailedStart {
  /** See `ContainerToStart`. */
  readonly lastFinishedAt: number | undefined;
  /** On the monotonic clock. */
  readonly retryAt: number;
}

interface StartAttemptsOptions {
  readonly loop: Pick<SyncLoop, 'wake' | 'wakeAfter'>;
  readonly recorder: PodRecorder;
  readonly clock: Clock;
}

/** The key includes the container's hash, so that a new image resets the backoff. */
function backoffKey(pod: Stored<Pod>, name: string): string {
  const container = findContainer(pod, name);
  return `${name}/${container === undefined ? '' : containerHash(container)}`;
}

/** Tracks the starts of one pod's containers: why each is waiting, and when it may be retried or restarted. */
export class StartAttempts {
  readonly #options: StartAttemptsOptions;
  readonly #waiting = new Map<string, WaitingReason>();
  /** By container name. It keeps other triggers, such as the status write that reports a failure, from repeating the start. */
  readonly #failedStarts = new Map<string, FailedStart>();
  /** By container name, the id of the last container that the kubelet killed in order to restart it. */
  readonly #killed = new Map<string, string>();
  readonly #startBackoff = new CrashLoopBackoff();
  /** Counts the changes that allow a failed start to be repeated at once. */
  #changes = 0;

  constructor(options: StartAttemptsOptions) {
    this.#options = options;
  }

  /** By container name. */
  get waiting(): ReadonlyMap<string, WaitingReason> {
    return this.#waiting;
  }

  /** The ids of the containers that were killed for a restart, and have no successor yet. */
  get killed(): ReadonlySet<string> {
    return new Set(this.#killed.values());
  }

  markKilled(name: string, id: string): void {
    this.#killed.set(name, id);
  }

  /** Takes the waiting reasons and the restart backoff from the pod's status. */
  resume(pod: Stored<Pod>): void {
    for (const { name, state, lastState } of allContainerStatuses(pod.status)) {
      const { reason = '', message = '' } = state?.waiting ?? {};
      if (message === '') continue;
      this.#waiting.set(name, { reason, message });
      const delayMs = backoffInMessage(message);
      const startedAt = parseTime(lastState?.terminated?.startedAt);
      if (delayMs !== undefined) this.#startBackoff.resume(backoffKey(pod, name), delayMs, startedAt);
    }
  }

  /** Forgets the failed starts, so that the next sync may repeat them, and their timers wake no sync. */
  forgetFailures(): void {
    this.#changes++;
    this.#failedStarts.clear();
  }

  /** Runs a start and records its outcome. A StartError becomes the container's waiting reason, and is retried. */
  async attempt(start: ContainerToStart, run: () => Promise<unknown>): Promise<void> {
    const changes = this.#changes;
    try {
      await run();
      this.#waiting.delete(start.name);
      this.#killed.delete(start.name);
      this.#failedStarts.delete(start.name);
    } catch (error) {
      if (!(error instanceof StartError)) throw error;
      this.#waiting.set(start.name, { reason: error.reason, message: error.message });
      // Image pulls have their own backoff, which the next sync reports. A change during the attempt may have cured the failure.
      if (error.reason !== 'ErrImagePull' && changes === this.#changes) this.#retryLater(start);
      else this.#options.loop.wakeAfter(START_RETRY_MS, { kind: 'periodic' });
    }
  }

  /** Holds a failed start back until a timer ends the wait. Syncs in between neither cancel nor restart that timer. */
  #retryLater({ name, lastFinishedAt }: ContainerToStart): void {
    const { clock, loop } = this.#options;
    const failed = { lastFinishedAt, retryAt: clock.monotonic() + START_RETRY_MS };
    this.#failedStarts.set(name, failed);
    const allow = (): void => {
      if (this.#failedStarts.get(name) !== failed) return;
      // Starts that are due together share one sync, or each of a pod's containers would cause its own.
      const now = Math.max(clock.monotonic(), failed.retryAt);
      for (const [other, { retryAt }] of this.#failedStarts) if (retryAt <= now) this.#failedStarts.delete(other);
      loop.wake();
    };
    clock.after(START_RETRY_MS, allow, { kind: 'periodic' });
  }

  /** Whether a failed start may not be repeated yet. If it left an exited container, the restart backoff applies instead. */
  awaitsRetry({ name, lastFinishedAt }: ContainerToStart): boolean {
    const failed = this.#failedStarts.get(name);
    return failed !== undefined && failed.lastFinishedAt === lastFinishedAt;
  }

  /** When the container's restart backoff expires, or undefined if it may start now. */
  inBackoff(pod: Stored<Pod>, { name, lastFinishedAt }: ContainerToStart): number | undefined {
    const { clock, recorder } = this.#options;
    const now = clock.now();
    if (lastFinishedAt === undefined) return undefined;
    const wait = this.#startBackoff.check(backoffKey(pod, name), lastFinishedAt, now);
    if (wait === undefined) {
      this.#startBackoff.next(backoffKey(pod, name), lastFinishedAt, now);
      return undefined;
    }
    const { name: podName, namespace, uid } = pod.metadata;
    const podId = `${podName}_${namespace}(${uid})`;
    const message = `back-off ${formatSeconds(wait.backoffMs)} restarting failed container=${name} pod=${podId}`;
    this.#waiting.set(name, { reason: 'CrashLoopBackOff', message });
    const emit = containerEvents(recorder, pod, name);
    emit({
      type: 'Warning',
      reason: 'BackOff',
      message: `Back-off restarting failed container ${name} in pod ${podId}`,
    });
    return wait.until;
  }
}
