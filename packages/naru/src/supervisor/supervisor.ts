import { until } from '@naru/component/poll';
import { installedVersion } from '../base/installation.ts';
import { isListening } from '../health/health-probe.ts';
import type { Probe } from '../health/readiness.ts';
import { NodeCleanup } from '../host/processes/node-cleanup.ts';
import type { AgreementStatus } from '../spec/agreement.ts';
import { reserveOf } from '../state/disk-space.ts';
import { HealthWatch, type WatchOptions } from './health-watch.ts';
import type { ManagedProcess, ProcessStatus } from './processes/managed-process.ts';
import { ProcessControl } from './processes/process-control.ts';
import { ProcessSet, type ProcessSetOptions } from './processes/process-set.ts';
import { shutDown } from './shutdown.ts';

export interface SupervisorOptions extends ProcessSetOptions {
  /** Receives the notices, and the progress of a stop. */
  readonly print?: (line: string) => void;
  /** How long the API's clients wait for an API server to listen. Default: 3 s. */
  readonly listenWaitMs?: number;
}

export interface ClusterStatus {
  readonly supervisorPid: number;
  /** The supervisor's version. `naru upgrade` refuses a supervisor that reports none. */
  readonly version?: string;
  /** When the supervisor started or, after a handover, when its successor did. */
  readonly startedAt?: string;
  readonly ready: boolean;
  /** The seconds from startup to readiness; undefined until the cluster is ready. */
  readonly readySeconds?: number;
  readonly readyNodes: number;
  readonly processes: readonly ProcessStatus[];
  /** Messages about the store and removed nodes, which a `--detach` command repeats. */
  readonly notices?: readonly string[];
  /** The latest comparison with the other control-plane machines. */
  readonly agreement?: AgreementStatus | undefined;
  /** Includes the dashboard's token. Set once the cluster is ready. */
  readonly dashboardUrl?: string;
  /** Set once the cluster is being stopped. */
  readonly stopping?: true;
}

const LISTEN_POLL_MS = 25;
/** After this long, the API's clients start although no API server listens. */
const LISTEN_WAIT_MS = 3000;

/** Runs a cluster's processes on this machine, from their start to their stop. */
export class Supervisor implements AsyncDisposable {
  readonly processes: ProcessSet;
  readonly control: ProcessControl;
  readonly #options: SupervisorOptions;
  readonly #stop = new AbortController();
  readonly #notices: string[] = [];
  #watch: HealthWatch | undefined;
  #loops: Promise<unknown>[] = [];
  readonly #cleanup: NodeCleanup;
  readonly #startedAt = new Date().toISOString();
  readonly #stopProgress: string[] = [];
  readonly #stopped = Promise.withResolvers<readonly string[]>();

  constructor(options: SupervisorOptions) {
    this.#options = options;
    const { command, env } = options;
    const print = (line: string): void => {
      this.#stopProgress.push(line);
      options.print?.(line);
    };
    this.#cleanup = new NodeCleanup({ command, env, print });
    this.processes = new ProcessSet(options, this.#stop.signal);
    this.control = new ProcessControl(this.processes, () => this.#watch?.probe);
  }

  /** Ends the supervision, and leaves the processes and pods to a later supervisor. `stop` does nothing afterwards. */
  async abandon(): Promise<void> {
    if (this.#stop.signal.aborted) return;
    this.#stop.abort();
    for (const each of this.processes.all) each.abandon();
    this.#stopped.resolve([]);
    await this.processes.flushProcessTable();
  }

  /**
   * Starts all processes; each waits for its own dependencies. `status().ready` reports readiness. The API's clients start once an API
   * server listens: it holds their requests until it is ready, whereas a refused connection would send them into backoff.
   */
  async start(probe: Probe, options?: WatchOptions): Promise<void> {
    await this.processes.prepareLogs();
    const servers = this.processes.withRoles(['kv', 'apiserver', 'containerd']);
    for (const each of servers) each.start();
    const [apiserver] = this.processes.withRoles(['apiserver']);
    const listening = apiserver && this.#untilListening(apiserver);
    for (const each of this.processes.all)
      if (!servers.includes(each)) each.start(listening && (async () => await listening.then(() => each.spec.args)));
    this.#watch = new HealthWatch(this.processes, probe, options);
    this.#loops = [this.#watch.run(), this.processes.maintainFiles(), reserveOf(this.#options.dataDir).create()];
  }

  async #untilListening(server: ManagedProcess): Promise<void> {
    const isOver = async () =>
      server.state !== 'starting' || this.#stop.signal.aborted || (await isListening(server.spec.healthUrl));
    await until(isOver, this.#options.listenWaitMs ?? LISTEN_WAIT_MS, { intervalMs: LISTEN_POLL_MS });
  }

  status(): ClusterStatus {
    const { seconds: readySeconds, readyNodes = [] } = this.#watch?.readiness ?? {};
    return {
      supervisorPid: process.pid,
      version: installedVersion,
      startedAt: this.#startedAt,
      ready: readySeconds !== undefined,
      ...(readySeconds === undefined ? {} : { readySeconds }),
      readyNodes: readyNodes.length,
      processes: this.processes.statuses(),
      notices: this.#notices,
      ...(this.#stop.signal.aborted ? { stopping: true } : {}),
    };
  }

  /** See `HealthWatch.diagnose`. */
  async diagnose(): Promise<readonly string[]> {
    return (await this.#watch?.diagnose()) ?? [];
  }

  /** Prints a message, and keeps it for the `--detach` command that is waiting for readiness. */
  notify(text: string): void {
    this.#options.print?.(text);
    this.#notices.push(text);
  }

  /** Caps the pods' remaining grace period at `graceMs`, for the current or next shutdown. */
  shortenStop(graceMs: number): void {
    this.#cleanup.shorten(graceMs);
  }

  /** The shutdown progress lines so far. */
  get stopProgress(): readonly string[] {
    return this.#stopProgress;
  }

  /** Resolves with the result of `stop`. */
  get stopped(): Promise<readonly string[]> {
    return this.#stopped.promise;
  }

  /** See `shutDown`. */
  async stop({ hasLostDataDir = false } = {}): Promise<readonly string[]> {
    if (!this.#stop.signal.aborted) this.#stopped.resolve(this.#stopInOrder({ hasLostDataDir }));
    return await this.stopped;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.stop();
  }

  async #stopInOrder(circumstances: Parameters<typeof shutDown>[2]): Promise<readonly string[]> {
    this.#stop.abort();
    await Promise.all(this.#loops);
    return await shutDown(this.processes, this.#cleanup, circumstances);
  }
}
