import { messageOf, waitAtMost, type Clock, type Logger } from '@naru/component';
import { hasCriticalPriority } from '../plan/eviction.ts';
import type { PodWorker } from '../pod/pod-worker.ts';

const POLL_MS = 1000;
const ENDED_POLL_MS = 100;
/** Extra time after the grace period for killing the pods and writing their status. */
const REPORT_MS = 2000;

const failure = {
  reason: 'Terminated',
  message: 'Pod was terminated in response to imminent node shutdown.',
  isDisruption: true,
} as const;

export interface InhibitorLock {
  isHeld(): boolean;
  release(): void;
}

/** The system service that announces a shutdown, and delays it for up to `delayMsMax` while a lock is held. */
export interface Inhibitor {
  state(): Promise<{ readonly isShuttingDown: boolean; readonly delayMsMax: number }>;
  lock(): Promise<InhibitorLock>;
}

export interface ShutdownPolicy {
  /** The total time for all pods to terminate. */
  readonly graceMs: number;
  /** The final part of `graceMs`, which is reserved for critical pods. */
  readonly criticalGraceMs: number;
}

interface ShutdownManagerOptions {
  readonly policy: ShutdownPolicy;
  readonly inhibitor: Inhibitor;
  readonly pods: () => readonly Pick<PodWorker, 'pod' | 'isActive' | 'fail' | 'reported'>[];
  /** Called when a shutdown begins or is canceled, with the message for the Node's event. */
  readonly onChange: (message: string) => void;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** Graceful node shutdown (KEP-2000): delays a host shutdown until the pods have terminated, critical pods last. */
export class ShutdownManager {
  readonly #options: ShutdownManagerOptions;
  #isShuttingDown = false;
  #lock: InhibitorLock | undefined;

  constructor(options: ShutdownManagerOptions) {
    this.#options = options;
  }

  get isShuttingDown(): boolean {
    return this.#isShuttingDown;
  }

  /** Polls for a shutdown until the signal aborts. Never rejects. */
  async run(signal: AbortSignal): Promise<void> {
    const { clock, logger } = this.#options;
    let isFailing = false;
    while (!signal.aborted) {
      try {
        await this.#poll(signal);
        isFailing = false;
      } catch (error) {
        if (!isFailing && !signal.aborted)
          logger.error(
            { err: messageOf(error) },
            'failed to set up graceful node shutdown with systemd-logind, retrying',
          );
        isFailing = true;
      }
      await clock.sleep(POLL_MS, { signal }).catch(() => undefined);
    }
    this.#lock?.release();
  }

  async #poll(signal: AbortSignal): Promise<void> {
    const { inhibitor, policy, pods, onChange, logger } = this.#options;
    const { isShuttingDown, delayMsMax } = await inhibitor.state();
    const hasChanged = isShuttingDown !== this.#isShuttingDown;
    this.#isShuttingDown = isShuttingDown;
    if (hasChanged) onChange(`Shutdown manager detected shutdown ${isShuttingDown ? 'event' : 'cancellation'}`);
    if (isShuttingDown && hasChanged) {
      const { critical = [], regular = [] } = Object.groupBy(pods(), ({ pod }) =>
        hasCriticalPriority(pod) ? 'critical' : 'regular',
      );
      await this.#terminate(regular, policy.graceMs - policy.criticalGraceMs, signal);
      await this.#terminate(critical, policy.criticalGraceMs, signal);
      this.#lock?.release();
    } else if (!isShuttingDown && this.#lock?.isHeld() !== true) {
      this.#lock = await inhibitor.lock();
      if (delayMsMax < policy.graceMs)
        logger.error(
          { delayMsMax },
          'InhibitDelayMaxSec is shorter than --shutdown-grace-period; raise it in logind.conf',
        );
    }
  }

  async #terminate(
    pods: ReturnType<ShutdownManagerOptions['pods']>,
    graceMs: number,
    signal: AbortSignal,
  ): Promise<void> {
    const { clock } = this.#options;
    const deadline = clock.monotonic() + graceMs + REPORT_MS;
    for (const pod of pods) pod.fail(failure, Math.floor(graceMs / 1000));
    while (pods.some(({ isActive }) => isActive) && clock.monotonic() < deadline)
      await clock.sleep(ENDED_POLL_MS, { signal });
    const reported = Promise.all(pods.map(async (pod) => await pod.reported()));
    await waitAtMost(clock, Math.max(0, deadline - clock.monotonic()), reported);
  }
}
