import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { NODE_DOWN_ANNOTATION } from '@naru/api';
import { messageOf, type Logger } from '@naru/component';
import { unmountTree } from '@naru/node';
import { RefusedError } from '../base/errors.ts';
import { installedVersion } from '../base/installation.ts';
import { memoryLimitBytes, OomKills } from '../base/machine-memory.ts';
import { COMPACT, CompactProcess } from '../process/compact-process.ts';
import { processCommand, type ComponentCommand } from '../process/component-command.ts';
import { ManagedProcess, type Prepare, type ProcessStatus } from '../process/managed-process.ts';
import { NodeCleanup, volumeDirectories } from '../process/node-cleanup.ts';
import { killPodProcesses } from '../process/pod-processes.ts';
import { adoptedHandle, STOP_GRACE_MS, terminate } from '../process/process-handle.ts';
import { processStartTime, writeProcessTable, type ProcessRecord } from '../process/process-table.ts';
import { carriesTraffic, overlapProcess, replaceProcess } from '../process/replace-process.ts';
import { sharedPortArgs } from '../process/shared-port.ts';
import type { Verdict } from '../spec/agreement.ts';
import { files } from '../spec/data-dir-layout.ts';
import { settingName } from '../spec/extra-config.ts';
import { registeredNodes, type ProcessSpec } from '../spec/process-spec.ts';
import { releaseReserve, reserveSpace } from '../state/disk-space.ts';
import { boundLog, logFileOf, prepareLogs, SUPERVISOR_LOG } from '../state/log-files.ts';
import { leaderOf, quorumOf, type StoreStatus } from '../store/store-status.ts';
import { describeOomKills, explain, USAGE_EXIT, type Finding } from './diagnosis.ts';
import { isListening } from './health.ts';

/** The health checks that the supervisor runs. */
export interface Probe {
  /** With a `pid`, the answer of another process on the same port does not count. */
  isHealthy(spec: ProcessSpec, pid?: number): Promise<boolean>;
  /** Undefined if the process is healthy. */
  whyUnhealthy(spec: ProcessSpec): Promise<string | undefined>;
  /** Names of the nodes that are Ready. */
  readyNodes(): Promise<readonly string[]>;
  storeStatus(): Promise<readonly StoreStatus[]>;
}

interface SupervisorOptions {
  readonly dataDir: string;
  readonly processes: readonly ProcessSpec[];
  /** The saved --extra-config, which the processes' flags already include. */
  readonly extraConfig?: readonly string[] | undefined;
  readonly command: ComponentCommand;
  readonly env: NodeJS.ProcessEnv;
  readonly logger: Logger;
  /** Receives the progress of a stop. */
  readonly print?: (line: string) => void;
  /** Returns the hook, if any, to run before each start of a process. */
  readonly prepare?: ((spec: ProcessSpec) => Prepare | undefined) | undefined;
  /** Returns arguments to append, at each start of a process. */
  readonly startArgs?: (spec: ProcessSpec) => readonly string[];
  /** How long the API's clients wait for an API server to listen. Default: 3 s. */
  readonly listenWaitMs?: number;
}

/** Determines when a cluster counts as ready although a minority of its store members is down. */
export interface StoreGrace {
  /** Whether members are being replaced. */
  readonly isBusy: () => boolean;
  /** Whether other machines have members, which can serve while the local ones fail. */
  readonly hasRemoteMembers?: boolean | undefined;
  /** The time since startup after which the supervisor stops waiting for the missing members. */
  readonly deadlineMs: number;
}

export interface AgreementStatus extends Verdict {
  /** The addresses of the machines whose supervisor does not respond. */
  readonly silent: readonly string[];
}

export interface ClusterStatus {
  readonly supervisorPid: number;
  /** The supervisor's version. Releases without a handover do not report it. */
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

/** The name in a control request matches no process or node. */
export class UnknownProcessError extends Error {
  override readonly name = 'UnknownProcessError';
}

const HEALTH_POLL_MS = 100;
const LISTEN_POLL_MS = 25;
/** After this long, the API's clients start although no API server listens. */
const LISTEN_WAIT_MS = 3000;
/** How long an otherwise ready cluster waits for store members that are still starting or being replaced. */
export const MEMBER_GRACE_MS = 15_000;
/** How long `restart` keeps the old process while the new one is not ready, for example because the API is down. */
const RESTART_OVERLAP_MS = 20_000;
/**
 * How long the controllers keep running after the kubelets stop. It is long enough to remove terminating pods from Service
 * endpoints, and too short to mark the nodes unreachable and evict their pods.
 */
const CONTROLLERS_OVERLAP_MS = 5000;
const FILE_CHECK_MS = 10_000;

/** The order in which roles are stopped after the pods, whose preStop hooks may need any of them. */
const stopOrder: readonly (readonly ProcessSpec['role'][])[] = [
  ['kube-proxy', 'cluster-dns', 'ingress', 'metrics-server', 'containerd'],
  ['apiserver'],
  ['kv'],
];

/** Runs a cluster's processes on this machine. */
export class Supervisor implements AsyncDisposable {
  /** Shown in the status. */
  agreement: AgreementStatus | undefined;
  /** Set before the stop, if the data directory is being deleted or was moved. */
  hasLostDataDir = false;
  readonly #options: SupervisorOptions;
  readonly #processes: Map<string, ManagedProcess>;
  readonly #compact: CompactProcess;
  readonly #stop = new AbortController();
  #probe: Probe | undefined;
  readonly #notices: string[] = [];
  #readyNodes: readonly string[] = [];
  #diagnosis: readonly string[] = [];
  #readySeconds: number | undefined;
  #tableWrite: Promise<void> = Promise.resolve();
  /** Whether a write of the process table is queued but has not read the processes' state yet. */
  #isTableOutdated = false;
  #hasTableWriteFailed = false;
  /** Wakes the idle health check loop. */
  #wake = (): void => undefined;
  #loops: Promise<unknown>[] = [];
  readonly #cleanup: NodeCleanup;
  readonly #startedAt = new Date().toISOString();
  /** The process that `replace` is working on. */
  #replacing: string | undefined;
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
    this.#compact = new CompactProcess({
      command: command(COMPACT),
      env,
      cwd: dataDir,
      logFile: this.logFile(COMPACT),
    });
    const oomKills = new OomKills();
    this.#processes = new Map(
      processes.map((spec) => [
        spec.name,
        new ManagedProcess({
          spec,
          command: processCommand(spec, command),
          compact: spec.compact === true ? this.#compact : undefined,
          prepare: options.prepare?.(spec),
          startArgs: () => [...(options.startArgs?.(spec) ?? []), ...sharedPortArgs(spec, this.#processes.values())],
          oomKills,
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

  /**
   * Takes over the processes of an earlier supervisor, and stops those that this one has no use for. That includes a compact process,
   * whose IPC channel closed with its supervisor. Call it before `start`.
   */
  async adopt(records: readonly ProcessRecord[]): Promise<void> {
    const surplus: ProcessRecord[] = [];
    for (const record of records) {
      const managed = this.#processes.get(record.name);
      if (managed === undefined || managed.isCompact || managed.pid !== undefined) surplus.push(record);
      else managed.adopt(record);
    }
    await Promise.all(surplus.map(async (each) => await terminate(adoptedHandle(each), STOP_GRACE_MS)));
  }

  /** Ends the supervision, and leaves the processes and pods to a later supervisor. `stop` does nothing afterwards. */
  async abandon(): Promise<void> {
    if (this.#stop.signal.aborted) return;
    this.#stop.abort();
    this.#wake();
    for (const each of this.#processes.values()) each.abandon();
    this.#stopped.resolve([]);
    await this.#tableWrite;
  }

  /** @throws RefusedError while the cluster is stopping or a process is being replaced */
  refuseWhileBusy(): void {
    if (this.#stop.signal.aborted) throw new RefusedError('the cluster is stopping');
    if (this.#replacing !== undefined) throw new RefusedError(`another upgrade is restarting ${this.#replacing}`);
  }

  /** Resolves once the process table is current. It remains so until the next turn of the event loop. */
  async flushProcessTable(): Promise<void> {
    for (let write; write !== this.#tableWrite; await write) write = this.#tableWrite;
  }

  /**
   * Starts all processes; each waits for its own dependencies. `status().ready` reports readiness. The API's clients start once an API
   * server listens: it holds their requests until it is ready, whereas a refused connection would send them into backoff.
   */
  async start(probe: Probe, grace?: StoreGrace): Promise<void> {
    this.#probe = probe;
    await prepareLogs(this.#options.dataDir, this.#logNames);
    const started = performance.now();
    const servers = this.#withRoles(['kv', 'apiserver', 'containerd']);
    for (const each of servers) each.start();
    const [apiserver] = this.#withRoles(['apiserver']);
    const listening = apiserver && this.#untilListening(apiserver);
    for (const each of this.#processes.values())
      if (!servers.includes(each)) each.start(listening && (async () => await listening.then(() => each.spec.args)));
    this.#loops = [
      this.#watchHealth(probe, started, grace),
      this.#maintainFiles(),
      reserveSpace(this.#options.dataDir),
    ];
  }

  async #untilListening(server: ManagedProcess): Promise<void> {
    const deadline = performance.now() + (this.#options.listenWaitMs ?? LISTEN_WAIT_MS);
    while (server.state === 'starting' && performance.now() < deadline && !this.#stop.signal.aborted) {
      if (await isListening(server.spec.healthUrl)) return;
      await delay(LISTEN_POLL_MS);
    }
  }

  logFile(name: string): string {
    return logFileOf(this.#options.dataDir, name);
  }

  get #logNames(): readonly string[] {
    return [...this.#processes.keys(), COMPACT, SUPERVISOR_LOG];
  }

  /** Reports OOM kills, also once the processes have recovered, and why processes or nodes are not ready. */
  async diagnose(): Promise<readonly string[]> {
    const unready = await this.#explainUnready();
    return [...describeOomKills(this.status().processes, memoryLimitBytes()), ...unready];
  }

  /** Empty if all processes and nodes are ready, or were taken down on purpose. */
  async #explainUnready(): Promise<readonly string[]> {
    const all = [...this.#processes.values()];
    const isFailing = all.some(({ state }) => ['starting', 'exited', 'waiting'].includes(state));
    // A start that has failed stops the processes, possibly before the command that waits for it asks.
    if (this.#stop.signal.aborted) return this.#readySeconds === undefined ? this.#diagnosis : [];
    if (!isFailing && this.#readySeconds !== undefined) return [];
    const findings = await Promise.all(all.map(async (each) => await this.#examine(each, { isFailing })));
    if (this.#stop.signal.aborted) return this.#diagnosis;
    return (this.#diagnosis = explain(this.status().processes, findings.flat(), new Date()));
  }

  /** With `isFailing`, some process is not running, which explains why the nodes are not Ready. */
  async #examine(managed: ManagedProcess, { isFailing }: { readonly isFailing: boolean }): Promise<readonly Finding[]> {
    const { spec, state } = managed;
    const { name, role } = spec;
    // A server may have failed since it passed its health check.
    const isChecked = state === 'starting' || (state === 'running' && (role === 'kv' || role === 'apiserver'));
    const lateNode = isFailing ? undefined : registeredNodes(spec).find((each) => !this.#readyNodes.includes(each));
    const check = isChecked ? await this.#probe?.whyUnhealthy(spec) : lateNode && `the node ${lateNode} is not Ready`;
    if (state === 'running' && check === undefined) return [];
    const saved = managed.status().exit === USAGE_EXIT ? (this.#options.extraConfig ?? []) : [];
    const settings = [...new Set(saved.filter((each) => each.startsWith(`${role}.`)).map(settingName))];
    return [{ name, check, settings, error: await managed.lastError() }];
  }

  status(): ClusterStatus {
    return {
      supervisorPid: process.pid,
      version: installedVersion,
      startedAt: this.#startedAt,
      ready: this.#readySeconds !== undefined,
      ...(this.#readySeconds === undefined ? {} : { readySeconds: this.#readySeconds }),
      readyNodes: this.#readyNodes.length,
      processes: [...this.#processes.values()].map((each) => each.status()),
      notices: this.#notices,
      agreement: this.agreement,
      ...(this.#stop.signal.aborted ? { stopping: true } : {}),
    };
  }

  /** Stores a message for the `--detach` command that is waiting for readiness. */
  addNotice(text: string): void {
    this.#notices.push(text);
  }

  /**
   * Sends SIGKILL. A node name selects all of the node's processes and its pods, which simulates a power loss.
   * @returns the names of the killed processes
   */
  async kill(name: string): Promise<string[]> {
    const chosen = await this.#resolveForSignal(name);
    const isRuntime = ({ spec }: ManagedProcess): boolean => spec.role === 'containerd';
    await Promise.all(chosen.filter((each) => !isRuntime(each)).map(async (each) => await each.kill()));
    const kubelet = chosen.find(({ spec }) => spec.role === 'kubelet');
    if (kubelet !== undefined && kubelet.spec.node === name) await this.#killPods(kubelet.spec);
    // Kill containerd last, because the pod cleanup needs it.
    await Promise.all(chosen.filter(isRuntime).map(async (each) => await each.kill()));
    return chosen.map(({ spec }) => spec.name);
  }

  async pause(name: string): Promise<string[]> {
    return (await this.#resolveForSignal(name)).filter((each) => each.pause()).map(({ spec }) => spec.name);
  }

  async resume(name: string): Promise<string[]> {
    return (await this.#resolveForSignal(name)).filter((each) => each.resume()).map(({ spec }) => spec.name);
  }

  /** Stops a process gracefully and starts it again. One that carries API or Service traffic is started first, so that its ports stay open. */
  async restart(name: string): Promise<string[]> {
    const chosen = await this.#resolve(name);
    await this.#restartCompact(chosen.filter(({ isCompact }) => isCompact));
    for (const each of chosen.filter(({ isCompact }) => !isCompact)) {
      const options = this.#replaceOptions(each, RESTART_OVERLAP_MS);
      if (carriesTraffic(each.spec) && (await overlapProcess(each, options)) === undefined) continue;
      await each.stop(STOP_GRACE_MS);
      if (options.isWanted()) each.start();
    }
    return chosen.map(({ spec }) => spec.name);
  }

  /** Stops all of the components before it starts any, so that restarting every one replaces the process. */
  async #restartCompact(chosen: readonly ManagedProcess[]): Promise<void> {
    if (chosen.length === 0) return;
    for (const each of this.#processes.values()) if (each.isCompact) each.resume();
    // The topology lists servers before their clients.
    for (const each of chosen.toReversed()) await each.stop(STOP_GRACE_MS);
    if (!this.#stop.signal.aborted) for (const each of chosen) each.start();
  }

  /**
   * One step of an upgrade: restarts a process, with containerd also its kubelet, and waits until it is healthy.
   * @returns the new pids by name; empty if the process has been removed
   * @throws RefusedError if it does not become healthy
   */
  async replace(name: string, timeoutMs: number): Promise<Readonly<Record<string, number | undefined>>> {
    this.refuseWhileBusy();
    const managed = this.#processes.get(name);
    if (managed === undefined) return {};
    this.#replacing = name;
    // A kubelet would report failed probes and a failed runtime while its containerd restarts.
    const { role, node } = managed.spec;
    const kubelets = role === 'containerd' ? this.#withRoles(['kubelet']).filter(({ spec }) => spec.node === node) : [];
    const failures: string[] = [];
    try {
      for (const each of kubelets) await each.stop(STOP_GRACE_MS);
      for (const each of [managed, ...kubelets]) {
        const failure = await replaceProcess(each, this.#replaceOptions(each, timeoutMs));
        if (failure !== undefined) failures.push(`${each.spec.name} did not become healthy (${failure})`);
      }
    } finally {
      this.#replacing = undefined;
    }
    if (failures.length > 0) throw new RefusedError(failures.join('; '));
    return Object.fromEntries([managed, ...kubelets].map(({ spec, pid }) => [spec.name, pid]));
  }

  #replaceOptions({ spec: { name } }: ManagedProcess, timeoutMs: number): Parameters<typeof replaceProcess>[1] {
    return {
      isHealthy: async (spec, pid) => (await this.#probe?.isHealthy(spec, pid)) === true,
      logFile: this.logFile(name),
      isWanted: () => this.#processes.has(name) && !this.#stop.signal.aborted,
      timeoutMs,
      graceMs: STOP_GRACE_MS,
    };
  }

  /** Stops a process gracefully and forgets it: it no longer counts for the status, readiness or the quorum. Idempotent. */
  async remove(name: string): Promise<void> {
    const removed = this.#processes.get(name);
    await removed?.stop(STOP_GRACE_MS);
    this.#processes.delete(name);
    // A concurrent `restart` may have started it again.
    await removed?.kill();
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
    await releaseReserve(this.#options.dataDir);
    // Pods outlive a killed or paused containerd, and cannot be stopped without it.
    const runtimes = this.#withRoles(['containerd']);
    for (const each of runtimes) if (!each.resume()) each.start();
    const nodes = Promise.all(
      this.#withRoles(['kubelet']).map(async (each) => {
        await each.stop(STOP_GRACE_MS);
        if (!this.hasLostDataDir || runtimes.length === 0)
          return await this.#cleanup.run(each.spec, this.logFile(each.spec.name));
        // containerd cannot stop a sandbox without its files. The release of the host kills the containers.
        return await Promise.all(volumeDirectories([each.spec]).map(unmountTree)).then(
          () => [],
          (error: unknown) => [messageOf(error)],
        );
      }),
    );
    await Promise.race([nodes, delay(CONTROLLERS_OVERLAP_MS, undefined, { ref: false })]);
    await this.#stopRoles(['scheduler', 'controller-manager']);
    const errors = (await nodes).flat();
    // The cleanup knows nothing of containers whose files were deleted.
    await killPodProcesses(this.#options.dataDir, 'all');
    for (const roles of stopOrder) await this.#stopRoles(roles);
    await this.#tableWrite;
    // The next start would take it for the user's file.
    if (this.hasLostDataDir) await rm(join(this.#options.dataDir, files.processes), { force: true });
    return errors;
  }

  #withRoles(roles: readonly ProcessSpec['role'][]): readonly ManagedProcess[] {
    return [...this.#processes.values()].filter(({ spec }) => roles.includes(spec.role));
  }

  async #stopRoles(roles: readonly ProcessSpec['role'][]): Promise<void> {
    // After SIGTERM, kube-proxy would keep its load balancer addresses for a successor.
    const signalOf = ({ spec }: ManagedProcess) => (spec.role === 'kube-proxy' ? 'SIGINT' : 'SIGTERM');
    await Promise.all(this.#withRoles(roles).map(async (each) => await each.stop(STOP_GRACE_MS, signalOf(each))));
  }

  async #resolve(name: string): Promise<ManagedProcess[]> {
    if (this.#stop.signal.aborted) throw new RefusedError('the cluster is stopping');
    const target = name === 'kv-leader' ? await this.#storeLeader() : name;
    const chosen = [...this.#processes.values()].filter(
      ({ spec, isCompact }) => spec.name === target || spec.node === target || (isCompact && target === COMPACT),
    );
    if (chosen.length > 0) return chosen;
    const host = this.#options.processes.find(({ sharedNodes }) => sharedNodes?.includes(target));
    if (host !== undefined)
      throw new RefusedError(
        `${name} shares the process ${host.name} with other nodes; to stop it alone, annotate its Node with ${NODE_DOWN_ANNOTATION}=true`,
      );
    throw new UnknownProcessError(`unknown process or node: ${name}; \`naru status\` lists the processes`);
  }

  /** @throws RefusedError if a signal would also reach components that `name` does not select */
  async #resolveForSignal(name: string): Promise<ManagedProcess[]> {
    const chosen = await this.#resolve(name);
    if (name !== COMPACT && chosen.some(({ isCompact }) => isCompact))
      throw new RefusedError(
        `${name} shares a process with other components, so it can only be restarted; the name \`${COMPACT}\` selects the whole process`,
      );
    return chosen;
  }

  async #storeLeader(): Promise<string> {
    if (this.#withRoles(['kv']).length === 0)
      throw new UnknownProcessError('kv-leader: no store members are managed by this supervisor');
    const leader = leaderOf((await this.#probe?.storeStatus()) ?? []);
    if (leader === undefined) throw new UnknownProcessError('the store has no leader');
    if (!this.#processes.has(leader))
      throw new RefusedError(`the leader, ${leader}, runs on another machine; \`naru member list\` names it`);
    return leader;
  }

  async #killPods(kubelet: ProcessSpec): Promise<void> {
    const { command, env, logger } = this.#options;
    const cleanup = new NodeCleanup({ command, env, print: () => undefined });
    cleanup.shorten(0);
    const errors = await cleanup.run(kubelet, this.logFile(kubelet.name));
    if (errors.length > 0) logger.error({ errors }, 'failed to clean up the pods of the node');
  }

  /** True if the only missing processes are a minority of the store's members, on all machines. */
  #canServeWithout(missing: readonly ManagedProcess[], grace: StoreGrace | undefined): boolean {
    const isFailedMember = (each: ManagedProcess): boolean => each.spec.role === 'kv' && each.state === 'exited';
    if (grace?.hasRemoteMembers === true && missing.every(isFailedMember)) return true;
    const members = this.#withRoles(['kv']).length;
    return (
      missing.every(({ spec }) => spec.role === 'kv') && missing.length <= Math.max(0, members - quorumOf(members))
    );
  }

  async #watchHealth(probe: Probe, started: number, grace: StoreGrace | undefined): Promise<void> {
    const nodes = this.#options.processes.flatMap(registeredNodes);
    let servingSince: number | undefined;
    while (!this.#stop.signal.aborted) {
      const starting = [...this.#processes.values()].filter((each) => each.state === 'starting');
      if (starting.length === 0 && this.#readySeconds !== undefined) {
        await new Promise<void>((resolve) => (this.#wake = resolve));
        continue;
      }
      await Promise.all(
        starting.map(async (each) => {
          if (each.pid !== undefined && (await probe.isHealthy(each.spec))) each.markRunning();
        }),
      );
      const missing = [...this.#processes.values()].filter((each) => each.state !== 'running');
      if (this.#readySeconds === undefined && this.#canServeWithout(missing, grace)) {
        const ready = new Set(await probe.readyNodes());
        this.#readyNodes = nodes.filter((each) => ready.has(each));
        const now = performance.now();
        if (this.#readyNodes.length === nodes.length) {
          servingSince ??= now;
          const isSettled = grace?.isBusy() !== true && missing.every((each) => each.status().exit !== undefined);
          if (isSettled || now - servingSince > MEMBER_GRACE_MS || now - started > (grace?.deadlineMs ?? Infinity))
            this.#readySeconds = (now - started) / 1000;
        }
      }
      // Each poll lists all Nodes.
      const pollMs = Math.max(HEALTH_POLL_MS, this.#readySeconds === undefined ? nodes.length / 2 : 0);
      await delay(pollMs, undefined, { signal: this.#stop.signal }).catch(() => undefined);
    }
  }

  /** Bounds the logs, and repeats a write of the process table that has failed, as on a full disk. */
  async #maintainFiles(): Promise<void> {
    while (!this.#stop.signal.aborted) {
      for (const name of this.#logNames) await boundLog(this.logFile(name));
      if (this.#hasTableWriteFailed) this.#recordProcesses();
      await delay(FILE_CHECK_MS, undefined, { signal: this.#stop.signal }).catch(() => undefined);
    }
  }

  #recordProcesses(): void {
    if (this.#isTableOutdated) return;
    this.#isTableOutdated = true;
    const path = join(this.#options.dataDir, files.processes);
    this.#tableWrite = this.#tableWrite
      .then(async () => {
        this.#isTableOutdated = false;
        const separate = [...this.#processes.values()].filter(({ isCompact }) => !isCompact);
        const records = [...separate, { spec: { name: COMPACT }, pids: this.#compact.pids }].flatMap(({ spec, pids }) =>
          pids.map(async (pid) => ({ name: spec.name, pid, startTime: (await processStartTime(pid)) ?? '' })),
        );
        await writeProcessTable(path, await Promise.all(records));
        this.#hasTableWriteFailed = false;
      })
      .catch((error: unknown) => {
        if (!this.#hasTableWriteFailed)
          this.#options.logger.error({ reason: messageOf(error) }, 'failed to write the process table');
        this.#hasTableWriteFailed = true;
      });
  }
}
