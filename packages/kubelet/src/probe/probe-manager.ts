import { allContainers, isSidecar, type Pod, type Probe, type Stored } from '@naru/api';
import type { Cancel, Clock } from '@naru/component';
import type { ProbeResults } from '../plan/compute-pod-actions.ts';
import { allContainerStatuses, isInitContainer } from '../plan/pod-spec.ts';
import {
  initialState,
  observe,
  probeParameters,
  wantsProbe,
  type ProbeKind,
  type ProbeState,
} from '../plan/probe-state.ts';
import { isRunning, newestContainer, readySandbox, type RuntimePod } from '../plan/runtime-pod.ts';
import type { ProbeMetrics } from './probe-metrics.ts';
import type { Probed, ProbeTarget } from './prober.ts';

const kinds = { liveness: 'livenessProbe', readiness: 'readinessProbe', startup: 'startupProbe' } as const;
const kindNames = { liveness: 'Liveness', readiness: 'Readiness', startup: 'Startup' } as const;

/** The reason of the event for each outcome but success, and the words before the probe's output. */
const warnings = {
  warning: { reason: 'ProbeWarning', what: 'warning' },
  failure: { reason: 'Unhealthy', what: 'failed' },
  error: { reason: 'Unhealthy', what: 'errored and resulted in unknown state' },
} as const;

interface ProbeManagerOptions {
  readonly probe: (probe: Probe, target: ProbeTarget, timeoutMs: number) => Promise<Probed>;
  readonly clock: Clock;
  readonly metrics?: ProbeMetrics;
  /** Called when one of a pod's probe results changes. */
  readonly onChange: (podUid: string) => void;
  readonly onWarning: (target: ProbeTarget, event: { readonly reason: string; readonly message: string }) => void;
}

/** The probe manager as pod workers use it. */
export interface Probes extends Disposable {
  sync(pod: Stored<Pod>, runtime: RuntimePod): void;
  stopLiveness(podUid: string): void;
  remove(podUid: string): void;
  results(podUid: string): ProbeResults;
  isReady(podUid: string, containerId: string): boolean;
}

/** Runs the probes of all running containers, and keeps their results. */
export class ProbeManager implements Probes {
  readonly #options: ProbeManagerOptions;
  readonly #workers = new Map<string, Map<string, ProbeWorker>>();
  /** The pods that are paused. */
  readonly #suspended = new Set<string>();

  constructor(options: ProbeManagerOptions) {
    this.#options = options;
  }

  /** Starts probe workers for a pod's new running containers, and stops those of containers that have exited. */
  sync(pod: Stored<Pod>, runtime: RuntimePod): void {
    const uid = pod.metadata.uid;
    const podIP = readySandbox(runtime)?.ip ?? '';
    const wanted = new Map<string, ProbeWorker>();
    const known = this.#workers.get(uid);
    for (const container of allContainers(pod.spec)) {
      if (isInitContainer(pod, container.name) && !isSidecar(container)) continue;
      const status = newestContainer(runtime, container.name);
      if (status === undefined || !isRunning(status)) continue;
      for (const kind of Object.keys(kinds) as ProbeKind[]) {
        const probe = container[kinds[kind]];
        if (probe === undefined) continue;
        const key = `${status.id}/${kind}`;
        const target = { pod, container, containerId: status.id, podIP };
        const worker =
          known?.get(key) ??
          new ProbeWorker({
            ...this.#options,
            kind,
            spec: probe,
            target,
            startedAt: status.startedAt,
            isStarted: () => this.#isStarted(uid, status.id),
            isSuspended: () => this.#suspended.has(uid),
            onStarted: () => this.#workers.get(uid)?.get(`${status.id}/readiness`)?.start(),
          });
        wanted.set(key, worker);
      }
    }
    for (const [key, worker] of known ?? []) if (!wanted.has(key)) worker[Symbol.dispose]();
    if (wanted.size > 0) this.#workers.set(uid, wanted);
    else this.#workers.delete(uid);
    for (const [key, worker] of wanted) if (known?.has(key) !== true) worker.start();
  }

  /** Stops the liveness and startup probes of a terminating pod. Its readiness probes keep running. */
  stopLiveness(podUid: string): void {
    for (const worker of this.#workers.get(podUid)?.values() ?? [])
      if (worker.kind !== 'readiness') worker[Symbol.dispose]();
  }

  /** Runs none of a pod's probes until disposal, and discards the results of those in progress. */
  suspend(podUid: string): Disposable {
    this.#suspended.add(podUid);
    for (const worker of this.#workers.get(podUid)?.values() ?? []) worker.discardResult();
    return { [Symbol.dispose]: () => void this.#suspended.delete(podUid) };
  }

  remove(podUid: string): void {
    for (const worker of this.#workers.get(podUid)?.values() ?? []) worker[Symbol.dispose]();
    this.#workers.delete(podUid);
    this.#options.metrics?.remove(podUid);
  }

  results(podUid: string): ProbeResults {
    const failed = (kind: ProbeKind): Set<string> => {
      const workers = [...(this.#workers.get(podUid)?.values() ?? [])];
      return new Set(
        workers.filter((each) => each.kind === kind && each.result === 'failure').map((each) => each.containerId),
      );
    };
    return {
      livenessFailed: failed('liveness'),
      startupFailed: failed('startup'),
      isStarted: (containerId) => this.#isStarted(podUid, containerId),
    };
  }

  /** Whether a running container's readiness probe has succeeded; true if it has none. */
  isReady(podUid: string, containerId: string): boolean {
    const worker = this.#workers.get(podUid)?.get(`${containerId}/readiness`);
    return worker === undefined || worker.result === 'success';
  }

  [Symbol.dispose](): void {
    for (const uid of this.#workers.keys()) this.remove(uid);
  }

  #isStarted(podUid: string, containerId: string): boolean {
    const worker = this.#workers.get(podUid)?.get(`${containerId}/startup`);
    return worker === undefined || worker.result === 'success';
  }
}

interface ProbeWorkerOptions extends ProbeManagerOptions {
  readonly kind: ProbeKind;
  readonly spec: Probe;
  readonly target: ProbeTarget;
  readonly startedAt: number;
  readonly isStarted: () => boolean;
  readonly isSuspended: () => boolean;
  /** Called when the startup probe succeeds, so that the readiness probe runs immediately. */
  readonly onStarted: () => void;
}

/** Periodically runs one probe of one container. */
class ProbeWorker implements Disposable {
  readonly kind: ProbeKind;
  readonly containerId: string;
  readonly #options: ProbeWorkerOptions;
  #state: ProbeState;
  #cancel: Cancel | undefined;
  #stopped = false;
  #isProbing = false;
  #isDiscarded = false;

  constructor(options: ProbeWorkerOptions) {
    this.kind = options.kind;
    this.containerId = options.target.containerId;
    this.#options = options;
    this.#state = knownState(options) ?? initialState(options.kind);
  }

  get result(): ProbeState['result'] {
    return this.#state.result;
  }

  /** Starts probing after the initial delay. Calling it again runs the next probe early. */
  start(): void {
    if (this.#isProbing) return;
    this.#cancel?.();
    const { clock, spec, startedAt } = this.#options;
    this.#schedule(Math.max(0, startedAt + probeParameters(spec).initialDelayMs - clock.now()));
  }

  discardResult(): void {
    this.#isDiscarded = true;
  }

  [Symbol.dispose](): void {
    this.#stopped = true;
    this.#cancel?.();
  }

  #schedule(ms: number): void {
    if (this.#stopped) return;
    this.#cancel = this.#options.clock.after(ms, () => {
      const began = this.#options.clock.monotonic();
      this.#isProbing = true;
      this.#probe()
        .catch(() => undefined)
        .finally(() => {
          this.#isProbing = false;
          const { periodMs } = probeParameters(this.#options.spec);
          this.#schedule(Math.max(0, began + periodMs - this.#options.clock.monotonic()));
        });
    });
  }

  async #probe(): Promise<void> {
    const { kind, spec, target, isStarted, onStarted, onChange, onWarning, clock, metrics } = this.#options;
    if (
      this.#options.isSuspended() ||
      !wantsProbe({
        kind,
        result: this.#state.result,
        isStarted: kind === 'startup' ? this.#state.result === 'success' : isStarted(),
      })
    )
      return;
    const parameters = probeParameters(spec);
    const began = clock.monotonic();
    this.#isDiscarded = false;
    const answer = await this.#options.probe(spec, target, parameters.timeoutMs);
    if (this.#stopped || this.#isDiscarded) return;
    if (answer.result !== 'success') {
      const { reason, what } = warnings[answer.result];
      onWarning(target, { reason, message: `${kindNames[kind]} probe ${what}: ${answer.output}` });
    }
    if (answer.result === 'error') return;
    const result = answer.result === 'failure' ? 'failure' : 'success';
    metrics?.record(target, { type: kindNames[kind], result, seconds: (clock.monotonic() - began) / 1000 });
    const before = this.#state.result;
    this.#state = observe(this.#state, result, parameters);
    if (this.#state.result === before) return;
    if (kind === 'startup' && this.#state.result === 'success') onStarted();
    onChange(target.pod.metadata.uid);
  }
}

/**
 * Restores a successful readiness or startup result from the pod's status, so that a kubelet restart does not make ready pods
 * unready.
 */
function knownState({ kind, target }: ProbeWorkerOptions): ProbeState | undefined {
  const status = allContainerStatuses(target.pod.status).find(
    ({ containerID }) => containerID?.endsWith(`://${target.containerId}`) === true,
  );
  const isKnown = (kind === 'readiness' && status?.ready === true) || (kind === 'startup' && status?.started === true);
  return isKnown ? { result: 'success', last: 'success', run: 1 } : undefined;
}
