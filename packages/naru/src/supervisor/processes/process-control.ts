/** The commands that act on named processes: the injected faults, restarts, and the steps of an upgrade. */
import { NODE_DOWN_ANNOTATION } from '@naru/api';
import { RefusedError } from '../../base/errors.ts';
import type { Probe } from '../../health/readiness.ts';
import { NodeCleanup } from '../../host/processes/node-cleanup.ts';
import type { ProcessSpec } from '../../spec/process-spec.ts';
import { leaderOf } from '../../store/store-status.ts';
import { COMPACT } from './compact-process.ts';
import type { ManagedProcess } from './managed-process.ts';
import { STOP_GRACE_MS } from './process-handle.ts';
import type { ProcessSet } from './process-set.ts';
import { carriesTraffic, overlapProcess, replaceProcess } from './replace-process.ts';

/** The name in a control request matches no process or node. */
export class UnknownProcessError extends Error {
  override readonly name = 'UnknownProcessError';
}

/** How long `restart` keeps the old process while the new one is not ready, for example because the API is down. */
const RESTART_OVERLAP_MS = 20_000;

export class ProcessControl {
  readonly #processes: ProcessSet;
  readonly #probe: () => Probe | undefined;
  /** The process that `replace` is working on. */
  #replacing: string | undefined;

  constructor(processes: ProcessSet, probe: () => Probe | undefined) {
    this.#processes = processes;
    this.#probe = probe;
  }

  /** @throws RefusedError while the cluster is stopping or a process is being replaced */
  refuseWhileBusy(): void {
    if (this.#processes.signal.aborted) throw new RefusedError('the cluster is stopping');
    if (this.#replacing !== undefined) throw new RefusedError(`another upgrade is restarting ${this.#replacing}`);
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
    for (const each of this.#processes.all) if (each.isCompact) each.resume();
    // A machine lists servers before their clients.
    for (const each of chosen.toReversed()) await each.stop(STOP_GRACE_MS);
    if (!this.#processes.signal.aborted) for (const each of chosen) each.start();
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
    const kubelets =
      role === 'containerd' ? this.#processes.withRoles(['kubelet']).filter(({ spec }) => spec.node === node) : [];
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
      isHealthy: async (spec, pid) => (await this.#probe()?.isHealthy(spec, pid)) === true,
      isWanted: () => this.#processes.get(name) !== undefined && !this.#processes.signal.aborted,
      timeoutMs,
      graceMs: STOP_GRACE_MS,
    };
  }

  async #resolve(name: string): Promise<ManagedProcess[]> {
    if (this.#processes.signal.aborted) throw new RefusedError('the cluster is stopping');
    const target = name === 'kv-leader' ? await this.#storeLeader() : name;
    const chosen = this.#processes.all.filter(
      ({ spec, isCompact }) => spec.name === target || spec.node === target || (isCompact && target === COMPACT),
    );
    if (chosen.length > 0) return chosen;
    const host = this.#processes.options.processes.find(({ sharedNodes }) => sharedNodes?.includes(target));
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
    if (this.#processes.withRoles(['kv']).length === 0)
      throw new UnknownProcessError('kv-leader: no store members are managed by this supervisor');
    const leader = leaderOf((await this.#probe()?.storeStatus()) ?? []);
    if (leader === undefined) throw new UnknownProcessError('the store has no leader');
    if (this.#processes.get(leader) === undefined)
      throw new RefusedError(`the leader, ${leader}, runs on another machine; \`naru member list\` names it`);
    return leader;
  }

  async #killPods(kubelet: ProcessSpec): Promise<void> {
    const { command, env, logger } = this.#processes.options;
    const cleanup = new NodeCleanup({ command, env, print: () => undefined });
    cleanup.shorten(0);
    const errors = await cleanup.run(kubelet, this.#processes.logFile(kubelet.name));
    if (errors.length > 0) logger.error({ errors }, 'failed to clean up the pods of the node');
  }
}
