import { copyFile, mkdir, stat, truncate } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import type { Logger } from '@naru/component';
import { RefusedError } from '../errors.ts';
import { leaderOf, quorumOf, type StoreStatus } from '../store/store-status.ts';
import { files, type ProcessSpec } from '../topology.ts';
import { processCommand, type ComponentCommand } from './component-command.ts';
import { ManagedProcess, type Prepare, type ProcessStatus } from './managed-process.ts';
import { NodeCleanup } from './node-cleanup.ts';
import { processStartTime, writeProcessTable } from './process-table.ts';

/** The health checks that the supervisor runs. */
export interface Probe {
  isHealthy(spec: ProcessSpec): Promise<boolean>;
  /** Names of the nodes that are Ready. */
  readyNodes(): Promise<readonly string[]>;
  storeStatus(): Promise<readonly StoreStatus[]>;
}

interface SupervisorOptions {
  readonly dataDir: string;
  readonly processes: readonly ProcessSpec[];
  readonly command: ComponentCommand;
  readonly env: NodeJS.ProcessEnv;
  readonly logger: Logger;
  /** Receives the progress of a stop. */
  readonly print?: (line: string) => void;
  /** Returns the hook, if any, to run before each start of a process. */
  readonly prepare?: ((spec: ProcessSpec) => Prepare | undefined) | undefined;
}

/** Determines when a cluster counts as ready although a minority of its store members is down. */
export interface StoreGrace {
  /** Whether members are being replaced. */
  readonly isBusy: () => boolean;
  /** The time since startup after which the supervisor stops waiting for the missing members. */
  readonly deadlineMs: number;
}

export interface ClusterStatus {
  readonly supervisorPid: number;
  readonly ready: boolean;
  /** The seconds from startup to readiness; undefined until the cluster is ready. */
  readonly readySeconds?: number;
  readonly readyNodes: number;
  readonly processes: readonly ProcessStatus[];
  /** Messages about the store that the supervisor printed before the cluster was ready. */
  readonly notices?: readonly string[];
  /** Includes the dashboard's token. Set once the cluster is ready. */
  readonly dashboardUrl?: string;
  /** Set once the cluster is being stopped. */
  readonly stopping?: true;
}

/** The name in a control request matches no process or node. */
export class UnknownProcessError extends Error {
  override readonly name = 'UnknownProcessError';
}

const HEALTH_POLL_MS = 100;
/** How long an otherwise ready cluster waits for store members that are still starting or being replaced. */
export const MEMBER_GRACE_MS = 15_000;
const STOP_GRACE_MS = 10_000;
/** Longer than a new kube-proxy takes to sync all Services. */
const PROXY_OVERLAP_MS = 2000;
/**
 * How long the controllers keep running after the kubelets stop. It is long enough to remove terminating pods from Service
 * endpoints, and too short to mark the nodes unreachable and evict their pods.
 */
const CONTROLLERS_OVERLAP_MS = 5000;
const LOG_BYTES_MAX = 16 * 1024 * 1024;
const LOG_CHECK_MS = 30_000;

/** Only a userspace proxy carries traffic itself. In the other modes the kernel keeps forwarding while kube-proxy restarts. */
const isUserspaceProxy = ({ role, args }: ProcessSpec): boolean =>
  role === 'kube-proxy' && !args.some((each) => /^--proxy-mode=(?!userspace$)/u.test(each));

/** The order in which roles are stopped after the pods, whose preStop hooks may need any of them. */
const stopOrder: readonly (readonly ProcessSpec['role'][])[] = [
  ['kube-proxy', 'cluster-dns', 'ingress', 'metrics-server', 'containerd'],
  ['apiserver'],
  ['kv'],
];

/** Runs a cluster's processes on this machine. */
export class Supervisor implements AsyncDisposable {
  readonly #options: SupervisorOptions;
  readonly #processes: ReadonlyMap<string, ManagedProcess>;
  readonly #stop = new AbortController();
  #probe: Probe | undefined;
  readonly #notices: string[] = [];
  #readyNodes = 0;
  #readySeconds: number | undefined;
  #tableWrite: Promise<void> = Promise.resolve();
  /** Whether a write of the process table is queued but has not read the processes' state yet. */
  #isTableOutdated = false;
  /** Wakes the idle health check loop. */
  #wake = (): void => undefined;
  #loops: Promise<unknown>[] = [];
  readonly #cleanup: NodeCleanup;
  readonly #stopProgress: string[] = [];
  readonly #stopped = Promise.withResolvers<readonly string[]>();

  constructor(options: SupervisorOptions) {
    this.#options = options;
    const { dataDir, processes, command, env, logger } = options;
    const print = (line: string): void => {
      this.#stopProgress.push(line);
      options.print?.(line);
    };
    this.#cleanup = new NodeCleanup({ command, env, print });
    this.#processes = new Map(
      processes.map((spec) => [
        spec.name,
        new ManagedProcess({
          spec,
          command: processCommand(spec, command),
          prepare: options.prepare?.(spec),
          env,
          cwd: dataDir,
          logFile: this.logFile(spec.name),
          logger,
          onChange: () => {
            this.#recordProcesses();
            this.#wake();
          },
        }),
      ]),
    );
  }

  /** Starts all processes together; each waits for its own dependencies. `status().ready` reports readiness. */
  async start(probe: Probe, grace?: StoreGrace): Promise<void> {
    this.#probe = probe;
    await mkdir(join(this.#options.dataDir, files.logs), { recursive: true, mode: 0o700 });
    const started = performance.now();
    for (const each of this.#processes.values()) each.start();
    this.#loops = [this.#watchHealth(probe, started, grace), this.#boundLogs()];
  }

  logFile(name: string): string {
    return join(this.#options.dataDir, files.logs, `${name}.log`);
  }

  status(): ClusterStatus {
    return {
      supervisorPid: process.pid,
      ready: this.#readySeconds !== undefined,
      ...(this.#readySeconds === undefined ? {} : { readySeconds: this.#readySeconds }),
      readyNodes: this.#readyNodes,
      processes: [...this.#processes.values()].map((each) => each.status()),
      notices: this.#notices,
      ...(this.#stop.signal.aborted ? { stopping: true } : {}),
    };
  }

  /** Stores a message for the `--detach` command that is waiting for readiness. */
  addNotice(text: string): void {
    if (this.#readySeconds === undefined) this.#notices.push(text);
  }

  /**
   * Sends SIGKILL. A node name selects all of the node's processes and its pods, which simulates a power loss.
   * @returns the names of the killed processes
   */
  async kill(name: string): Promise<string[]> {
    const chosen = await this.#resolve(name);
    const isRuntime = ({ spec }: ManagedProcess): boolean => spec.role === 'containerd';
    await Promise.all(chosen.filter((each) => !isRuntime(each)).map(async (each) => await each.kill()));
    const kubelet = chosen.find(({ spec }) => spec.role === 'kubelet');
    if (kubelet !== undefined && kubelet.spec.node === name) await this.#killPods(kubelet.spec);
    // Kill containerd last, because the pod cleanup needs it.
    await Promise.all(chosen.filter(isRuntime).map(async (each) => await each.kill()));
    return chosen.map(({ spec }) => spec.name);
  }

  async pause(name: string): Promise<string[]> {
    return (await this.#resolve(name)).filter((each) => each.pause()).map(({ spec }) => spec.name);
  }

  async resume(name: string): Promise<string[]> {
    return (await this.#resolve(name)).filter((each) => each.resume()).map(({ spec }) => spec.name);
  }

  /** Stops a process gracefully and starts it again. A userspace kube-proxy is started first, so that its ports stay open. */
  async restart(name: string): Promise<string[]> {
    const chosen = await this.#resolve(name);
    for (const each of chosen)
      if (isUserspaceProxy(each.spec)) await each.replace({ overlapMs: PROXY_OVERLAP_MS, graceMs: STOP_GRACE_MS });
      else {
        await each.stop(STOP_GRACE_MS);
        each.start();
      }
    return chosen.map(({ spec }) => spec.name);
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

  /**
   * Stops the pods, then the processes, with the API servers and the store last.
   * @returns an error message for each remaining container or mount
   */
  async stop(): Promise<readonly string[]> {
    if (!this.#stop.signal.aborted) this.#stopped.resolve(this.#stopInOrder());
    return await this.stopped;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.stop();
  }

  async #stopInOrder(): Promise<readonly string[]> {
    this.#stop.abort();
    this.#wake();
    await Promise.all(this.#loops);
    // Pods outlive a killed or paused containerd, and cannot be stopped without it.
    for (const each of this.#withRoles(['containerd'])) if (!each.resume()) each.start();
    const nodes = Promise.all(
      this.#withRoles(['kubelet']).map(async (each) => {
        await each.stop(STOP_GRACE_MS);
        return await this.#cleanup.run(each.spec, this.logFile(each.spec.name));
      }),
    );
    await Promise.race([nodes, delay(CONTROLLERS_OVERLAP_MS, undefined, { ref: false })]);
    await this.#stopRoles(['scheduler', 'controller-manager']);
    const errors = (await nodes).flat();
    for (const roles of stopOrder) await this.#stopRoles(roles);
    await this.#tableWrite;
    return errors;
  }

  #withRoles(roles: readonly ProcessSpec['role'][]): readonly ManagedProcess[] {
    return [...this.#processes.values()].filter(({ spec }) => roles.includes(spec.role));
  }

  async #stopRoles(roles: readonly ProcessSpec['role'][]): Promise<void> {
    await Promise.all(this.#withRoles(roles).map(async (each) => await each.stop(STOP_GRACE_MS)));
  }

  async #resolve(name: string): Promise<ManagedProcess[]> {
    if (this.#stop.signal.aborted) throw new RefusedError('the cluster is stopping');
    const target = name === 'kv-leader' ? await this.#storeLeader() : name;
    const chosen = [...this.#processes.values()].filter(({ spec }) => spec.name === target || spec.node === target);
    if (chosen.length === 0)
      throw new UnknownProcessError(`unknown process or node: ${name}; \`naru status\` lists the processes`);
    return chosen;
  }

  async #storeLeader(): Promise<string> {
    if (!this.#options.processes.some(({ role }) => role === 'kv'))
      throw new UnknownProcessError('kv-leader: no store members are managed by this supervisor');
    const leader = leaderOf((await this.#probe?.storeStatus()) ?? []);
    if (leader === undefined) throw new UnknownProcessError('the store has no leader');
    return leader;
  }

  async #killPods(kubelet: ProcessSpec): Promise<void> {
    const { command, env, logger } = this.#options;
    const cleanup = new NodeCleanup({ command, env, print: () => undefined });
    cleanup.shorten(0);
    const errors = await cleanup.run(kubelet, this.logFile(kubelet.name));
    if (errors.length > 0) logger.error({ errors }, 'failed to clean up the pods of the node');
  }

  /** True if the only missing processes are a minority of the store's members. */
  #canServeWithout(missing: readonly ManagedProcess[]): boolean {
    const members = this.#options.processes.filter(({ role }) => role === 'kv').length;
    return (
      missing.every(({ spec }) => spec.role === 'kv') && missing.length <= Math.max(0, members - quorumOf(members))
    );
  }

  async #watchHealth(probe: Probe, started: number, grace: StoreGrace | undefined): Promise<void> {
    const { processes } = this.#options;
    const nodes = processes.flatMap(({ role, node }) => (role === 'kubelet' && node !== undefined ? [node] : []));
    let servingSince: number | undefined;
    while (!this.#stop.signal.aborted) {
      const starting = [...this.#processes.values()].filter((each) => each.state === 'starting');
      if (starting.length === 0 && this.#readySeconds !== undefined) {
        await new Promise<void>((resolve) => (this.#wake = resolve));
        continue;
      }
      await Promise.all(
        starting.map(async (each) => {
          if (await probe.isHealthy(each.spec)) each.markRunning();
        }),
      );
      const missing = [...this.#processes.values()].filter((each) => each.state !== 'running');
      if (this.#readySeconds === undefined && this.#canServeWithout(missing)) {
        const ready = new Set(await probe.readyNodes());
        this.#readyNodes = nodes.filter((each) => ready.has(each)).length;
        const now = performance.now();
        if (this.#readyNodes === nodes.length) {
          servingSince ??= now;
          const isSettled = grace?.isBusy() !== true && missing.every((each) => each.status().exit !== undefined);
          if (isSettled || now - servingSince > MEMBER_GRACE_MS || now - started > (grace?.deadlineMs ?? Infinity))
            this.#readySeconds = (now - started) / 1000;
        }
      }
      await delay(HEALTH_POLL_MS, undefined, { signal: this.#stop.signal }).catch(() => undefined);
    }
  }

  /** Rotates oversized logs by copy and truncate, keeping one older copy. The processes append, so truncation is safe. */
  async #boundLogs(): Promise<void> {
    while (!this.#stop.signal.aborted) {
      for (const name of this.#processes.keys()) {
        const path = this.logFile(name);
        const { size } = await stat(path).catch(() => ({ size: 0 }));
        if (size <= LOG_BYTES_MAX) continue;
        await copyFile(path, `${path}.1`);
        await truncate(path);
      }
      await delay(LOG_CHECK_MS, undefined, { signal: this.#stop.signal }).catch(() => undefined);
    }
  }

  #recordProcesses(): void {
    if (this.#isTableOutdated) return;
    this.#isTableOutdated = true;
    const path = join(this.#options.dataDir, files.processes);
    this.#tableWrite = this.#tableWrite
      .then(async () => {
        this.#isTableOutdated = false;
        const alive = [...this.#processes.values()].filter((each) => each.pid !== undefined);
        const records = alive.map(async ({ spec, pid = 0 }) => {
          return { name: spec.name, pid, startTime: (await processStartTime(pid)) ?? '' };
        });
        await writeProcessTable(path, await Promise.all(records));
      })
      .catch((error: unknown) => this.#options.logger.error({ err: error }, 'failed to write the process table'));
  }
}
