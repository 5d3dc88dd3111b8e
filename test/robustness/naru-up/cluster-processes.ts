import { spawnSync } from 'node:child_process';
import { readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { loadKubeconfig, type RestClientOptions } from '@naru/client';
import { eventually, ProcessCluster } from '@naru/testkit';
import { describeCluster } from '../../../packages/naru/src/machine/describe-machine.ts';
import type { ControlPlane } from '../../../packages/naru/src/machine/machine.ts';
import { resolveOptions } from '../../../packages/naru/src/machine/saved-options.ts';
import { ControlClient } from '../../../packages/naru/src/supervisor/control/control-client.ts';
import { HealthProbe } from '../../../packages/naru/src/health/health-probe.ts';
import type { ClusterStatus } from '../../../packages/naru/src/supervisor/supervisor.ts';
import type { Undo } from '../undo.ts';
import type { Isolation } from './isolation.ts';

const NARU = join(import.meta.dirname, '..', '..', '..', 'packages', 'naru', 'src', 'main.ts');
const RUNNING_DEADLINE_MS = 90_000;
/** The size of a member's file system. */
const DISK_BYTES = 512 << 20;

/** A fault that was injected into a process. */
export interface Deed {
  readonly process: string;
  readonly at: number;
}

export interface LogLine {
  readonly time: number;
  readonly level: number;
  readonly msg: string;
  readonly err?: { readonly message: string };
}

export type Action = 'kill' | 'pause' | 'resume' | 'restart';

/** A whole `naru up` of hollow nodes, and the faults that were injected into its processes. */
export class ClusterProcesses implements AsyncDisposable {
  readonly api: RestClientOptions;
  readonly topology: ControlPlane;
  readonly isolation: Isolation | undefined;
  readonly deeds: Deed[] = [];
  /** The processes that are allowed to exit on their own. */
  readonly mayEnd = new Set<string>();
  readonly #cluster: ProcessCluster;
  readonly #control: ControlClient;
  readonly #probe: HealthProbe;
  readonly #restarts = new Map<string, number>();
  /** The read offset of each log. */
  readonly #logs = new Map<string, number>();

  private constructor(
    cluster: ProcessCluster,
    topology: ControlPlane,
    probe: HealthProbe,
    api: RestClientOptions,
    isolation: Isolation | undefined,
  ) {
    this.#cluster = cluster;
    this.topology = topology;
    this.#probe = probe;
    this.api = api;
    this.isolation = isolation;
    this.#control = new ControlClient(cluster.dataDir);
  }

  static async start(
    options: { readonly members: number; readonly nodes: number; readonly isolation: Isolation | undefined },
    undo: Undo,
  ): Promise<ClusterProcesses> {
    const { members, nodes, isolation } = options;
    const cluster = await ProcessCluster.start({
      flags: [
        `--kv=${members}`,
        '--apiservers=2',
        `--nodes=${nodes}`,
        '--runtime=hollow',
        // A lost node is detected quickly. Its kubelet renews the Lease every 10 s, and retries after node-status-update-frequency.
        '--extra-config=controller-manager.node-monitor-grace-period=25s',
        '--extra-config=kubelet.node-status-update-frequency=4s',
        '--extra-config=controller-manager.node-monitor-period=1s',
        // The store's history stops growing within the first rounds.
        '--extra-config=apiserver.etcd-compaction-interval=1m',
      ],
      prepare: (dataDir) => {
        undo.add(() => spawnSync(process.execPath, [NARU, 'reset', `--data-dir=${dataDir}`]));
        for (let i = 1; i <= members; i++) isolation?.mount(join(dataDir, `kv-${i}`), DISK_BYTES);
      },
    });
    const topology = describeCluster(await resolveOptions(cluster.dataDir, {}));
    const probe = await HealthProbe.open(topology);
    return new ClusterProcesses(cluster, topology, probe, await loadKubeconfig(cluster.kubeconfig), isolation);
  }

  get dataDir(): string {
    return this.#cluster.dataDir;
  }

  namesOf(role: string): readonly string[] {
    return this.topology.processes.filter((each) => each.role === role).map(({ name }) => name);
  }

  async status(): Promise<ClusterStatus> {
    return await this.#control.status();
  }

  async pidOf(name: string): Promise<number> {
    const { processes } = await this.status();
    const pid = processes.find((each) => each.name === name)?.pid;
    if (pid === undefined) throw new Error(`${name} does not run`);
    return pid;
  }

  /** Records a fault that was injected by other means than `act`. */
  note(process: string): void {
    this.deeds.push({ process, at: Date.now() });
  }

  /** @returns the names of the processes */
  async act(action: Action, name: string): Promise<readonly string[]> {
    // Recorded before and after, so that everything in between is attributed to this fault.
    if (!name.startsWith('kv-leader')) this.note(name);
    const names = await this.#control.act(action, name);
    for (const each of names) this.note(each);
    return names;
  }

  /** The store's leader, if it is known. */
  async storeLeader(): Promise<string | undefined> {
    return (await this.#probe.storeStatus()).find(({ leader }) => leader)?.member;
  }

  /** Removes all faults, and waits until every process runs and serves. */
  async recover(): Promise<void> {
    this.isolation?.heal();
    const { processes } = await this.status();
    for (const { name, state } of processes)
      if (state === 'paused') await this.#control.act('resume', name);
      else if (state === 'killed' || state === 'stopped') await this.#control.act('restart', name);
    await eventually(
      async () => {
        await delay(200);
        const down = (await this.status()).processes.filter(({ state }) => state !== 'running');
        if (down.length > 0) throw new Error(`not running: ${down.map(({ name }) => name).join(', ')}`);
        const ready = await this.#probe.readyNodes();
        if (ready.length < this.topology.nodeAddresses.length) throw new Error(`ready nodes: ${ready.join(', ')}`);
        const members = await this.#probe.storeStatus();
        if (members.length < this.topology.storeEndpoints.length) throw new Error('not all members answer');
      },
      { deadlineMs: RUNNING_DEADLINE_MS },
    );
  }

  /** The processes that have exited and restarted without an injected fault since the last call. */
  async endedByThemselves(): Promise<string[]> {
    const problems: string[] = [];
    for (const { name, restarts, exit } of (await this.status()).processes) {
      const before = this.#restarts.get(name) ?? 0;
      this.#restarts.set(name, restarts);
      if (restarts > before && !this.mayEnd.has(name))
        problems.push(`${name} ended by itself (${exit}): ${this.#tail(name)}`);
    }
    this.mayEnd.clear();
    return problems;
  }

  #tail(name: string): string {
    return readFileSync(join(this.dataDir, 'logs', `${name}.log`), 'utf8').slice(-1500);
  }

  /** New lines of a process's log. */
  logOf(name: string): readonly LogLine[] {
    const path = join(this.dataDir, 'logs', `${name}.log`);
    const from = this.#logs.get(name) ?? 0;
    const { size } = statSync(path);
    this.#logs.set(name, size);
    const lines = readFileSync(path)
      .subarray(size < from ? 0 : from, size)
      .toString()
      .split('\n');
    return lines.flatMap((line) => {
      try {
        const { time, level, msg, err } = JSON.parse(line) as LogLine;
        return [{ time: new Date(time).getTime(), level, msg, ...(err === undefined ? {} : { err }) }];
      } catch {
        return [];
      }
    });
  }

  /** Resident memory of each process in MiB, by name and pid. */
  async memory(): Promise<ReadonlyMap<string, number>> {
    const { processes } = await this.status();
    return new Map(
      processes.map(({ name, pid }) => {
        const status = readFileSync(`/proc/${pid}/status`, 'utf8');
        return [`${name} ${pid}`, Number(/^VmRSS:\s+(\d+) kB$/mu.exec(status)?.[1]) / 1024];
      }),
    );
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#probe[Symbol.asyncDispose]();
    await this.#cluster.naru('down').catch(() => undefined);
    if (this.isolation !== undefined)
      for (const name of this.namesOf('kv')) this.isolation.unmount(join(this.dataDir, name));
    await this.#cluster[Symbol.asyncDispose]();
  }
}
