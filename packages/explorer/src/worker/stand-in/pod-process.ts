import { setTimeout as delay } from 'node:timers/promises';
import type { Probe } from '@naru/api';
import { messageOf } from '@naru/component/message-of';
import type { StandInProcess } from '../../launcher.ts';

/** The bounds of the time between probes that have not passed. Between them, it is a tenth of the process's age. */
const PROBE_MS_MIN = 10;
const PROBE_MS_MAX = 200;

interface PodProcessOptions {
  readonly launch: StandInProcess;
  readonly probe: Pick<Probe, 'periodSeconds' | 'failureThreshold'> | undefined;
  /** The time after which a start is slower than usual. */
  readonly usualStartMs: number;
  /** Runs the probe. @returns why it failed, if it did */
  readonly check: () => Promise<string | undefined>;
  /** Resolves when the cluster shows the change. */
  readonly onReadiness: (readiness: { readonly isReady: boolean }) => Promise<void>;
  /** Is polled once the pod is Ready, since a probe often passes before the webhooks are served. */
  readonly isServing: (ageMs: number) => Promise<boolean>;
  readonly onStarted: () => void;
  readonly onStopped: () => Promise<void>;
}

/** One start of a stand-in. It probes the process, without an initial delay, and at the probe's period only while it passes. */
export class PodProcess {
  /** The time until the pod was first Ready and serving. */
  startMs: number | undefined;
  /** Why the pod is not Ready. */
  problem = 'it has not been probed';
  readonly #options: PodProcessOptions;
  readonly #stop = new AbortController();
  #startedAtMs = Infinity;
  #probing = Promise.resolve();

  constructor(options: PodProcessOptions) {
    this.#options = options;
  }

  get launch(): StandInProcess {
    return this.#options.launch;
  }

  get hasStarted(): boolean {
    return this.startMs !== undefined;
  }

  get isLate(): boolean {
    return performance.now() > this.#startedAtMs + this.#options.usualStartMs;
  }

  launched(): void {
    this.#startedAtMs = performance.now();
    this.#probing = this.#probe();
  }

  /** Calling it again has no effect. */
  async stopped(): Promise<void> {
    if (this.#stop.signal.aborted) return;
    this.#stop.abort();
    await this.#probing;
    await this.#options.onStopped();
  }

  async #probe(): Promise<void> {
    const {
      probe: { periodSeconds = 10, failureThreshold = 3 } = {},
      check,
      onReadiness,
      isServing,
      onStarted,
    } = this.#options;
    const { signal } = this.#stop;
    const ageMs = (): number => performance.now() - this.#startedAtMs;
    for (let [isReady, failures] = [false, 0]; !signal.aborted;) {
      try {
        const problem = await check();
        failures = problem === undefined ? 0 : failures + 1;
        this.problem = problem ?? 'its probe has passed';
        const passes: boolean = failures < (isReady ? failureThreshold : 1);
        if (passes !== isReady && !signal.aborted) await onReadiness({ isReady: passes });
        isReady = passes;
        if (isReady && !this.hasStarted && (await isServing(ageMs()))) {
          this.startMs = ageMs();
          onStarted();
        }
      } catch (error) {
        this.problem = messageOf(error);
      }
      const waitMs =
        isReady && this.hasStarted
          ? periodSeconds * 1000
          : Math.min(Math.max(ageMs() / 10, PROBE_MS_MIN), PROBE_MS_MAX);
      await delay(waitMs, undefined, { signal }).catch(() => undefined);
    }
  }
}
