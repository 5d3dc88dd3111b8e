import { cp } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import {
  configMaps,
  isNotFound,
  jobs,
  leases,
  namespaces,
  nodes,
  pods,
  type ConfigMap,
  type Job,
  type Lease,
  type Node,
  type Pod,
} from '@naru/api';
import { listAll, RestClient } from '@naru/client';
import { eventually, SeededRandom } from '@naru/testkit';
import { Undo } from '../undo.ts';
import { ClusterProcesses } from './cluster-processes.ts';
import { faultsOf, type Fault, type FaultContext } from './faults.ts';
import { Isolation } from './isolation.ts';
import { checkHolders, checkNodes, type Change } from './leadership.ts';
import { growing } from './memory-trend.ts';
import { ObjectClients } from './object-clients.ts';
import { checkTellings } from './told-events.ts';
import { Watcher } from './watcher.ts';
import { checkWorkloads } from './workload-check.ts';
import { WorkloadClients } from './workload-clients.ts';

export interface ScenarioOptions {
  readonly seed: number;
  readonly members: number;
  readonly nodes: number;
  /** Injected in order in a single round. With `minutes`, each round picks from them at random. */
  readonly faults: readonly string[];
  readonly minutes?: number | undefined;
  readonly roundSeconds: number;
  /** The directory that keeps the processes' logs after a failure. */
  readonly logs: string;
}

export interface RoundReport {
  readonly seed: number;
  readonly round: number;
  readonly problems: readonly string[];
  readonly faults: readonly string[];
  readonly answers: number;
  readonly failures: number;
  readonly steps: number;
  readonly events: number;
  readonly resumed: number;
  /** Log lines at the error level. */
  readonly errors: readonly string[];
  readonly memoryMiB: Readonly<Record<string, number>>;
  readonly seconds: number;
}

const OBJECT_CLIENTS = 5;
const FAULT_MS = [1500, 5000] as const;
const SETTLE_DEADLINE_MS = 120_000;
const PROGRESS_DEADLINE_MS = 60_000;
/** The number of consecutive successful requests before a fault that must be invisible to clients. */
const CALM_ANSWERS = 60;
const CALM_MS = 2000;
/** The time allowed for garbage collection. */
const REST_MS = 3000;
const PROBLEMS_MAX = 20;
/** The name of the processes that compete for each Lease. */
const electedBy = { 'kube-controller-manager': 'controller-manager', 'kube-scheduler': 'scheduler' } as const;

/** Runs rounds of clients, watchers and faults on one cluster; each ends with everything healed, settled and checked. */
export async function runScenario(
  options: ScenarioOptions,
  onRound: (report: RoundReport) => void,
  log: (line: string) => void,
): Promise<void> {
  const undo = new Undo();
  await using _undo = { [Symbol.asyncDispose]: async () => undo.run() };
  await using cluster = await ClusterProcesses.start({ ...options, isolation: Isolation.here() }, undo);
  log(`cluster of ${options.members} members and ${options.nodes} nodes runs`);
  await using client = new RestClient(cluster.api);
  const scenario = new Scenario(options, cluster, client, log);
  try {
    const until = performance.now() + (options.minutes ?? 0) * 60_000;
    for (let round = 1; round === 1 || performance.now() < until; round++) {
      const report = await scenario.round(round);
      onRound(report);
      if (report.problems.length === 0) continue;
      await cp(join(cluster.dataDir, 'logs'), options.logs, { recursive: true });
      log(`the logs are in ${options.logs}`);
      return;
    }
  } finally {
    await scenario.stop();
  }
}

class Scenario {
  readonly #options: ScenarioOptions;
  readonly #cluster: ClusterProcesses;
  readonly #client: RestClient;
  readonly #log: (line: string) => void;
  readonly #random: SeededRandom;
  readonly #faults: Readonly<Record<string, Fault>>;
  readonly #stop = new AbortController();
  readonly #configMaps: readonly Watcher<ConfigMap>[];
  readonly #pods: readonly Watcher<Pod>[];
  readonly #jobs: readonly Watcher<Job>[];
  readonly #others: readonly (Watcher<Lease> | Watcher<Node>)[];
  /** Log lines at the error level. */
  readonly #errors: string[] = [];
  #holders: Change[] = [];
  #unready: Change[] = [];
  #memory: ReadonlyMap<string, number>[] = [];

  constructor(options: ScenarioOptions, cluster: ClusterProcesses, client: RestClient, log: (line: string) => void) {
    this.#options = options;
    this.#cluster = cluster;
    this.#client = client;
    this.#log = log;
    this.#random = new SeededRandom(options.seed);
    this.#faults = faultsOf({
      hasPods: async (node) => {
        const { items } = await client.list(pods, { fieldSelector: `spec.nodeName=${node}` });
        return items.some(
          ({ metadata, status }) =>
            metadata.deletionTimestamp === undefined && status?.phase !== 'Succeeded' && status?.phase !== 'Failed',
        );
      },
    });
    const base = { api: cluster.api, signal: this.#stop.signal };
    const several = [1, 2, 3];
    this.#configMaps = several.map((i) => new Watcher({ ...base, name: `configmaps ${i}`, resource: configMaps }));
    this.#pods = several.map((i) => new Watcher({ ...base, name: `pods ${i}`, resource: pods }));
    this.#jobs = [1, 2].map((i) => new Watcher({ ...base, name: `jobs ${i}`, resource: jobs }));
    this.#others = [
      new Watcher({ ...base, name: 'leases', resource: leases, onEvent: (each) => this.#noteLease(each) }),
      new Watcher({ ...base, name: 'nodes', resource: nodes, onEvent: (each) => this.#noteNode(each) }),
    ];
  }

  get #watchers(): readonly Pick<Watcher<ConfigMap>, 'done' | 'problems' | 'resumed'>[] {
    return [...this.#configMaps, ...this.#pods, ...this.#jobs, ...this.#others];
  }

  async stop(): Promise<void> {
    this.#stop.abort();
    await Promise.all(this.#watchers.map(async ({ done }) => await done));
  }

  #noteLease({ metadata, spec }: Lease): void {
    const process = electedBy[metadata.name as keyof typeof electedBy];
    const value = spec?.holderIdentity ?? '';
    if (metadata.namespace !== 'kube-system' || process === undefined || value === '') return;
    if (this.#holders.findLast((each) => each.process === process)?.value !== value)
      this.#holders.push({ process, value, at: Date.now() });
  }

  #noteNode({ metadata, status }: Node): void {
    const process = (metadata.name ?? '').replace('node', 'kubelet');
    const value = status?.conditions?.find(({ type }) => type === 'Ready')?.status ?? 'none';
    if (this.#unready.findLast((each) => each.process === process)?.value !== value)
      this.#unready.push({ process, value, at: Date.now() });
  }

  async round(round: number): Promise<RoundReport> {
    const started = performance.now();
    const namespace = `round-${round}`;
    const cluster = this.#cluster;
    const client = this.#client;
    await this.#persist(async () => {
      await client.create(namespaces, { apiVersion: 'v1', kind: 'Namespace', metadata: { name: namespace } });
    });
    const load = { api: cluster.api, namespace };
    const objects = new ObjectClients({ ...load, clients: OBJECT_CLIENTS, random: this.#random.fork() });
    const workloads = new WorkloadClients({ ...load, random: this.#random.fork() });
    const random = this.#random.fork();
    const context: FaultContext = {
      cluster,
      random,
      durationMs: () => random.integer(...FAULT_MS),
      lostNodes: new Set(),
    };
    const problems: string[] = [];
    const faults: string[] = [];
    try {
      for (const name of this.#schedule(random, started)) {
        faults.push(name);
        problems.push(...(await this.#hurt(name, context, objects)));
        if (problems.length > 0) break;
      }
      await cluster.recover();
    } catch (error) {
      problems.push(String(error));
    } finally {
      await Promise.all([objects.stop(), workloads.stop()]);
    }
    this.#log(`${this.#since(started)} settling`);
    await this.#settle(async () => {
      const all = await workloads.read(client);
      return checkWorkloads(all, { mayRepeat: context.lostNodes.size > 0 });
    }).catch((error: unknown) => problems.push(String(error)));
    problems.push(
      ...objects.problems,
      ...workloads.problems,
      ...objects.check((await listAll(client, configMaps, { namespace })).items),
      ...workloads.check(await workloads.read(client)),
    );
    const told = await this.#checkWatches(objects);
    problems.push(...told.problems, ...(await this.#checkProcesses()));
    if (problems.length === 0) problems.push(...(await this.#cleanUp(namespace)));
    const memory = await cluster.memory();
    this.#memory.push(memory);
    return {
      seed: this.#options.seed,
      round,
      problems: problems.slice(0, PROBLEMS_MAX),
      faults,
      answers: objects.answers,
      failures: objects.failed.length,
      steps: workloads.steps,
      events: told.events,
      resumed: this.#watchers.reduce((sum, { resumed }) => sum + resumed, 0),
      errors: this.#errors.splice(0),
      memoryMiB: Object.fromEntries([...memory].map(([name, each]) => [name.split(' ')[0], Math.round(each)])),
      seconds: Math.round((performance.now() - started) / 100) / 10,
    };
  }

  #since(started: number): string {
    return `${((performance.now() - started) / 1000).toFixed(1)} s`;
  }

  *#schedule(random: SeededRandom, started: number): Generator<string> {
    const { faults, minutes, roundSeconds } = this.#options;
    if (minutes === undefined) yield* faults;
    else while (performance.now() - started < roundSeconds * 1000) yield random.pick(faults);
  }

  async #hurt(name: string, context: FaultContext, objects: ObjectClients): Promise<readonly string[]> {
    const fault = this.#faults[name];
    if (fault === undefined) throw new Error(`no fault ${name}; there are: ${Object.keys(this.#faults).join(', ')}`);
    await context.cluster.recover();
    await this.#calm(objects);
    this.#log(name);
    const failures = objects.failed.length;
    try {
      await fault.run(context);
    } catch (error) {
      return [`${name}: ${String(error)}`];
    }
    if (fault.unnoticed !== true) return [];
    await this.#answers(objects, CALM_ANSWERS);
    return objects.failed.slice(failures).map(({ what }) => `${name} was noticed: ${what}`);
  }

  /** Waits until client requests succeed steadily again. */
  async #calm(objects: ObjectClients): Promise<void> {
    await eventually(
      async () => {
        const failures = objects.failed.length;
        await this.#answers(objects, CALM_ANSWERS);
        await delay(CALM_MS);
        return objects.failed.length === failures;
      },
      { deadlineMs: PROGRESS_DEADLINE_MS },
    );
  }

  async #answers(objects: ObjectClients, count: number): Promise<void> {
    const before = objects.answers;
    await eventually(
      async () => {
        await delay(50);
        return objects.answers >= before + count;
      },
      { deadlineMs: PROGRESS_DEADLINE_MS },
    );
  }

  async #persist(ask: () => Promise<void>): Promise<void> {
    await eventually(
      async () => {
        await delay(100);
        await ask();
      },
      { deadlineMs: PROGRESS_DEADLINE_MS },
    );
  }

  /** Waits until the check finds no problem. @throws Error with the remaining problems */
  async #settle(check: () => Promise<readonly string[]>): Promise<void> {
    await eventually(
      async () => {
        await delay(300);
        const problems = await check();
        if (problems.length > 0) throw new Error(`${problems.length} problems: ${problems.slice(0, 8).join('; ')}`);
      },
      { deadlineMs: SETTLE_DEADLINE_MS },
    );
  }

  async #checkWatches(objects: ObjectClients): Promise<{ readonly problems: string[]; readonly events: number }> {
    const problems = this.#watchers.flatMap((each) => each.problems.splice(0));
    let events = 0;
    const groups = [
      { watchers: this.#configMaps, writes: objects.answered },
      { watchers: this.#pods, writes: [] },
      { watchers: this.#jobs, writes: [] },
    ];
    for (const { watchers, writes } of groups)
      try {
        const revision = await eventually(
          async () => {
            await delay(200);
            const [first] = watchers;
            if (first === undefined) return 0;
            const { items, resourceVersion } = await listAll(this.#client, first.resource);
            const differences = watchers.map((each) => each.difference(items)).filter((each) => each !== undefined);
            if (differences.length > 0) throw new Error(differences.join('; '));
            return Number(resourceVersion);
          },
          { deadlineMs: PROGRESS_DEADLINE_MS },
        );
        const tellings = watchers.flatMap((each) => each.take(revision));
        events += tellings.reduce((sum, each) => sum + each.events.length, 0);
        problems.push(...checkTellings(tellings, writes));
      } catch (error) {
        problems.push(String(error));
      }
    return { problems, events };
  }

  async #checkProcesses(): Promise<string[]> {
    const cluster = this.#cluster;
    const lost: Change[] = [];
    for (const { name: process } of cluster.topology.processes)
      for (const { time, level, msg, err } of cluster.logOf(process)) {
        if (level >= 50) this.#errors.push(`${process}: ${msg}: ${err?.message}`);
        if (msg === 'leadership lost') lost.push({ process, value: msg, at: time });
      }
    const holders = checkHolders(this.#holders, lost, cluster.deeds);
    const unready = checkNodes(this.#unready, cluster.deeds);
    // The latest change of each process is the baseline for the next round.
    const latest = (changes: readonly Change[]): Change[] => [
      ...new Map(changes.map((each) => [each.process, each])).values(),
    ];
    this.#holders = latest(this.#holders);
    this.#unready = latest(this.#unready);
    return [...(await cluster.endedByThemselves()), ...holders, ...unready];
  }

  /** Everything of the round goes, and nothing is left that grows. */
  async #cleanUp(namespace: string): Promise<string[]> {
    const client = this.#client;
    try {
      await client.delete(namespaces, namespace);
      await eventually(
        async () => {
          await delay(200);
          const gone = await client.get(namespaces, namespace).then(() => false, isNotFound);
          if (!gone) throw new Error(`${namespace} is still there`);
        },
        { deadlineMs: SETTLE_DEADLINE_MS },
      );
    } catch (error) {
      return [String(error)];
    }
    await delay(REST_MS);
    return growing([...this.#memory, await this.#cluster.memory()]);
  }
}
