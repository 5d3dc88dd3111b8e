/** Follows the start of a machine's processes and nodes, and finds out why they are not ready. */
import { pause } from '@naru/component/poll';
import { memoryLimitBytes } from '@naru/node/machine-memory';
import { heartbeatsFromNow, Readiness, type Probe, type StoreGrace } from '../health/readiness.ts';
import { settingName } from '../spec/extra-config.ts';
import { registeredNodes } from '../spec/process-spec.ts';
import { describeOomKills, explain, isFailingProcess, USAGE_EXIT, type Symptom } from './diagnosis.ts';
import type { ManagedProcess } from './processes/managed-process.ts';
import type { ProcessSet } from './processes/process-set.ts';

const HEALTH_POLL_MS = 100;

export interface WatchOptions extends StoreGrace {
  /** Set if kubelets were taken over. One that keeps running may not report for minutes. */
  readonly hasAdopted: boolean;
}

export class HealthWatch {
  readonly probe: Probe;
  readonly readiness: Readiness;
  readonly #processes: ProcessSet;
  readonly #nodes: readonly string[];
  #diagnosis: readonly string[] = [];

  constructor(processes: ProcessSet, probe: Probe, options?: WatchOptions) {
    this.#processes = processes;
    this.probe = probe;
    this.#nodes = processes.options.processes.flatMap(registeredNodes);
    // A Node stays Ready for a while after a stop, also if its kubelet can no longer reach the API.
    const isCurrent = options?.hasAdopted === true ? undefined : heartbeatsFromNow();
    const findReadyNodes = async (): Promise<readonly string[]> => {
      const ready = new Set(await probe.readyNodes(isCurrent));
      return this.#nodes.filter((each) => ready.has(each));
    };
    this.readiness = new Readiness(this.#nodes.length, findReadyNodes, options);
  }

  get #isReady(): boolean {
    return this.readiness.seconds !== undefined;
  }

  /** Marks each started process as running once it is healthy, until the supervision ends. */
  async run(): Promise<void> {
    while (!this.#processes.signal.aborted) {
      const starting = this.#processes.all.filter((each) => each.state === 'starting');
      if (starting.length === 0 && this.#isReady) {
        await this.#processes.changed();
        continue;
      }
      await Promise.all(
        starting.map(async (each) => {
          if (each.pid !== undefined && (await this.probe.isHealthy(each.spec))) each.markRunning();
        }),
      );
      await this.readiness.update(this.#processes.statuses());
      // Each poll lists all Nodes.
      const pollMs = Math.max(HEALTH_POLL_MS, this.#isReady ? 0 : this.#nodes.length / 2);
      await pause(pollMs, this.#processes.signal);
    }
  }

  /** Reports OOM kills, also once the processes have recovered, and why processes or nodes are not ready. */
  async diagnose(): Promise<readonly string[]> {
    const unready = await this.#explainUnready();
    return [...describeOomKills(this.#processes.statuses(), memoryLimitBytes()), ...unready];
  }

  /** Empty if all processes and nodes are ready, or were taken down on purpose. */
  async #explainUnready(): Promise<readonly string[]> {
    const { all } = this.#processes;
    const isFailing = all.some(isFailingProcess);
    // A start that has failed stops the processes, possibly before the command that waits for it asks.
    if (this.#processes.signal.aborted) return this.#isReady ? [] : this.#diagnosis;
    if (!isFailing && this.#isReady) return [];
    const symptoms = await Promise.all(all.map(async (each) => await this.#examine(each, { isFailing })));
    if (this.#processes.signal.aborted) return this.#diagnosis;
    return (this.#diagnosis = explain(this.#processes.statuses(), symptoms.flat(), new Date()));
  }

  /** With `isFailing`, some process is not running, which explains why the nodes are not Ready. */
  async #examine(managed: ManagedProcess, { isFailing }: { readonly isFailing: boolean }): Promise<readonly Symptom[]> {
    const { spec, state } = managed;
    const { name, role } = spec;
    // A server may have failed since it passed its health check.
    const isChecked = state === 'starting' || (state === 'running' && (role === 'kv' || role === 'apiserver'));
    const lateNode = isFailing
      ? undefined
      : registeredNodes(spec).find((each) => !this.readiness.readyNodes.includes(each));
    const check = isChecked ? await this.probe.whyUnhealthy(spec) : lateNode && `the node ${lateNode} is not Ready`;
    if (state === 'running' && check === undefined) return [];
    const saved = managed.status().exit === USAGE_EXIT ? (this.#processes.options.extraConfig ?? []) : [];
    const settings = [...new Set(saved.filter((each) => each.startsWith(`${role}.`)).map(settingName))];
    return [{ name, check, settings, error: await managed.lastError() }];
  }
}
