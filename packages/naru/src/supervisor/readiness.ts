/** Follows the start of a machine's processes and nodes, and finds out why they are not ready. */
import { setTimeout as delay } from 'node:timers/promises';
import { memoryLimitBytes } from '@naru/node/machine-memory';
import { heartbeatsFromNow, type Probe } from '../health/readiness.ts';
import { settingName } from '../spec/extra-config.ts';
import { registeredNodes } from '../spec/process-spec.ts';
import { quorumOf } from '../store/store-status.ts';
import { describeOomKills, explain, USAGE_EXIT, type Finding } from './diagnosis.ts';
import type { ManagedProcess } from './processes/managed-process.ts';
import type { ProcessSet } from './processes/process-set.ts';

/** Determines when a cluster counts as ready although a minority of its store members is down. */
export interface StoreGrace {
  /** Whether members are being replaced. */
  readonly isBusy: () => boolean;
  /** Whether other machines have members, which can serve while the local ones fail. */
  readonly hasRemoteMembers?: boolean | undefined;
  /** The time since startup after which the supervisor stops waiting for the missing members. */
  readonly deadlineMs: number;
}

const HEALTH_POLL_MS = 100;
/** How long an otherwise ready cluster waits for store members that are still starting or being replaced. */
export const MEMBER_GRACE_MS = 15_000;

export class Readiness {
  /** Undefined until `watch` is called. */
  probe: Probe | undefined;
  readyNodes: readonly string[] = [];
  /** The seconds from startup to readiness; undefined until the cluster is ready. */
  readySeconds: number | undefined;
  /** Set if kubelets were taken over. One that keeps running may not report for minutes. */
  hasAdopted = false;
  readonly #processes: ProcessSet;
  readonly #extraConfig: readonly string[];
  #diagnosis: readonly string[] = [];

  /** @param extraConfig the saved --extra-config, which the processes' flags already include */
  constructor(processes: ProcessSet, extraConfig: readonly string[] = []) {
    this.#processes = processes;
    this.#extraConfig = extraConfig;
  }

  /** Marks each started process as running once it is healthy, until the supervision ends. */
  async watch(probe: Probe, grace: StoreGrace | undefined): Promise<void> {
    this.probe = probe;
    const started = performance.now();
    const nodes = this.#processes.options.processes.flatMap(registeredNodes);
    // A Node stays Ready for a while after a stop, also if its kubelet can no longer reach the API.
    const isCurrent = this.hasAdopted ? undefined : heartbeatsFromNow();
    let servingSince: number | undefined;
    while (!this.#processes.signal.aborted) {
      const starting = this.#processes.all.filter((each) => each.state === 'starting');
      if (starting.length === 0 && this.readySeconds !== undefined) {
        await this.#processes.changed();
        continue;
      }
      await Promise.all(
        starting.map(async (each) => {
          if (each.pid !== undefined && (await probe.isHealthy(each.spec))) each.markRunning();
        }),
      );
      const missing = this.#processes.all.filter((each) => each.state !== 'running');
      if (this.readySeconds === undefined && this.#canServeWithout(missing, grace)) {
        const ready = new Set(await probe.readyNodes(isCurrent));
        this.readyNodes = nodes.filter((each) => ready.has(each));
        const now = performance.now();
        if (this.readyNodes.length === nodes.length) {
          servingSince ??= now;
          const isSettled = grace?.isBusy() !== true && missing.every((each) => each.status().exit !== undefined);
          if (isSettled || now - servingSince > MEMBER_GRACE_MS || now - started > (grace?.deadlineMs ?? Infinity))
            this.readySeconds = (now - started) / 1000;
        }
      }
      // Each poll lists all Nodes.
      const pollMs = Math.max(HEALTH_POLL_MS, this.readySeconds === undefined ? nodes.length / 2 : 0);
      await delay(pollMs, undefined, { signal: this.#processes.signal }).catch(() => undefined);
    }
  }

  /** True if the only missing processes are a minority of the store's members, on all machines. */
  #canServeWithout(missing: readonly ManagedProcess[], grace: StoreGrace | undefined): boolean {
    const isFailedMember = (each: ManagedProcess): boolean => each.spec.role === 'kv' && each.state === 'exited';
    if (grace?.hasRemoteMembers === true && missing.every(isFailedMember)) return true;
    const members = this.#processes.withRoles(['kv']).length;
    return (
      missing.every(({ spec }) => spec.role === 'kv') && missing.length <= Math.max(0, members - quorumOf(members))
    );
  }

  /** Reports OOM kills, also once the processes have recovered, and why processes or nodes are not ready. */
  async diagnose(): Promise<readonly string[]> {
    const unready = await this.#explainUnready();
    return [...describeOomKills(this.#processes.statuses(), memoryLimitBytes()), ...unready];
  }

  /** Empty if all processes and nodes are ready, or were taken down on purpose. */
  async #explainUnready(): Promise<readonly string[]> {
    const { all } = this.#processes;
    const isFailing = all.some(({ state }) => ['starting', 'exited', 'waiting'].includes(state));
    // A start that has failed stops the processes, possibly before the command that waits for it asks.
    if (this.#processes.signal.aborted) return this.readySeconds === undefined ? this.#diagnosis : [];
    if (!isFailing && this.readySeconds !== undefined) return [];
    const findings = await Promise.all(all.map(async (each) => await this.#examine(each, { isFailing })));
    if (this.#processes.signal.aborted) return this.#diagnosis;
    return (this.#diagnosis = explain(this.#processes.statuses(), findings.flat(), new Date()));
  }

  /** With `isFailing`, some process is not running, which explains why the nodes are not Ready. */
  async #examine(managed: ManagedProcess, { isFailing }: { readonly isFailing: boolean }): Promise<readonly Finding[]> {
    const { spec, state } = managed;
    const { name, role } = spec;
    // A server may have failed since it passed its health check.
    const isChecked = state === 'starting' || (state === 'running' && (role === 'kv' || role === 'apiserver'));
    const lateNode = isFailing ? undefined : registeredNodes(spec).find((each) => !this.readyNodes.includes(each));
    const check = isChecked ? await this.probe?.whyUnhealthy(spec) : lateNode && `the node ${lateNode} is not Ready`;
    if (state === 'running' && check === undefined) return [];
    const saved = managed.status().exit === USAGE_EXIT ? this.#extraConfig : [];
    const settings = [...new Set(saved.filter((each) => each.startsWith(`${role}.`)).map(settingName))];
    return [{ name, check, settings, error: await managed.lastError() }];
  }
}
