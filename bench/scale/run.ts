/** One run of the load on one side. */
import { loadKubeconfig, RestClient } from '@naru/client';
import { messageOf } from '@naru/component/message-of';
import type { NamedProcess } from '../cluster/idle.ts';
import { parseWork, workSince, type WorkCounts } from '../cluster/pod-work.ts';
import type { Side } from '../compare.ts';
import { startWithoutNodes, type Layout } from '../control-plane/control-plane.ts';
import { percentile, print } from '../machine.ts';
import { cpuSecondsOf, peakProportionalMiBOf } from '../process-figures.ts';
import { Load } from './load.ts';
import { Prober } from './prober.ts';
import { requestsIn, writeVerbs } from './request-metrics.ts';
import { PODS_PER_NODE, workloadsOf } from './workloads.ts';

const PROBE_INTERVAL_MS = 100;
/** kube-apiserver refuses loopback endpoints. Nothing connects to the pods' addresses. */
const layout: Layout = { storeMembers: 3, clusterCidr: '10.128.0.0/11', nodeCidrMaskSize: 24 };

export const sideNames = { ours: 'naru', theirs: 'Kubernetes' } as const;
export const timedPhases = ['nodes Ready', 'create', 'scale', 'roll', 'delete'] as const;
export const components = ['store', 'apiserver', 'controller-manager', 'scheduler'] as const;
export const HOLLOW_NODES = 'hollow nodes';

type Component = (typeof components)[number] | typeof HOLLOW_NODES;
type TimedPhase = (typeof timedPhases)[number];

export type FigureName =
  | `seconds: ${TimedPhase}`
  | `${'CPU seconds' | 'peak MiB'}: ${Component}`
  | `${'probe' | 'server'} p99 ms: ${'writes' | 'reads'}`
  | 'failed probes'
  | 'write requests'
  | 'Events'
  | `startup p${50 | 99} ms`
  | 'outage ms';

export interface RunOptions {
  readonly side: Side;
  readonly nodes: number;
  readonly singlePods: number;
  readonly phaseTimeoutSeconds: number;
  /** Whether to print the process IDs, each single pod's startup time, and the requests and watch events per pod. */
  readonly verbose: boolean;
}

export class Run {
  /** Has only what was measured. */
  readonly figures = new Map<FigureName, number>();
  /** Names the side and the phase. */
  failure: string | undefined;
  readonly #options: RunOptions;
  readonly #title: string;
  readonly #processes: NamedProcess[] = [];
  readonly #peaksMiB = new Map<NamedProcess, number>();
  #phase = 'start';

  constructor(options: RunOptions) {
    this.#options = options;
    this.#title = `${sideNames[options.side]}, ${options.nodes.toLocaleString('en')} nodes`;
  }

  async measure(): Promise<void> {
    try {
      await this.#runPhases();
    } catch (error) {
      this.failure = `${this.#title}: FAILED in phase "${this.#phase}"`;
      print(`${this.failure}: ${messageOf(error)}`);
    }
  }

  async #runPhases(): Promise<void> {
    const { side, nodes, singlePods, verbose } = this.#options;
    await using plane = await startWithoutNodes(side, layout);
    this.#processes.push(...plane.processes);
    const access = await loadKubeconfig(plane.kubeconfig);
    await using client = new RestClient(access);
    // On its own connections, so that probes do not queue behind the load.
    await using probeClient = new RestClient(access);
    await Prober.createObjects(probeClient);
    const prober = new Prober(probeClient, PROBE_INTERVAL_MS);
    await using load = new Load(plane, client, workloadsOf(nodes));
    try {
      await prober.during(async () => {
        await this.#timed('nodes Ready', async (signal) => {
          const pid = plane.startKubelet('kubelet', [`--hollow-nodes=count=${nodes}`, '--max-pods=110']);
          this.#processes.push({ name: HOLLOW_NODES, pid });
          if (verbose) print(this.#processes.map((each) => `${each.name}: pid ${each.pid}`).join(', '));
          await load.nodesReady(nodes, signal);
        });
        for (const phase of ['create', 'scale', 'roll'] as const)
          await this.#timed(phase, async (signal) => await load[phase](signal));
        await this.#run('pod startup', async (signal) => {
          const before = verbose ? parseWork(await plane.system.call('GET', '/metrics')) : undefined;
          const latencies = await load.startSinglePods(singlePods, signal);
          for (const rank of [50, 99] as const) this.figures.set(`startup p${rank} ms`, percentile(latencies, rank));
          if (before === undefined) return;
          print(`  startup ms, in order: ${latencies.map((each) => each.toFixed(0)).join(' ')}`);
          printPerPod(workSince(before, parseWork(await plane.system.call('GET', '/metrics'))), singlePods);
        });
      });
      await this.#run('kill the store leader', async (signal) => {
        this.figures.set('outage ms', await load.killStoreLeader(signal));
      });
      await prober.during(async () => await this.#timed('delete', async (signal) => await load.delete(signal)));
    } finally {
      this.#recordProbes(prober);
    }
    this.#phase = 'read the metrics';
    this.#recordMetrics(await plane.system.call('GET', '/metrics'));
  }

  /** Runs a phase whose time and CPU count. */
  async #timed(phase: TimedPhase, work: (signal: AbortSignal) => Promise<void>): Promise<void> {
    const cpuNow = async (): Promise<readonly number[]> =>
      await Promise.all(this.#processes.map(async ({ pid }) => await cpuSecondsOf(pid)));
    const before = await cpuNow();
    this.figures.set(`seconds: ${phase}`, await this.#run(phase, work));
    const used = (await cpuNow()).map((seconds, i) => seconds - (before[i] ?? 0));
    const byComponent = this.#sumByComponent((_, i) => used[i] ?? 0);
    for (const [name, seconds] of byComponent)
      this.figures.set(`CPU seconds: ${name}`, (this.figures.get(`CPU seconds: ${name}`) ?? 0) + seconds);
    print(`  CPU seconds: ${byComponent.map(([name, seconds]) => `${name} ${seconds.toFixed(1)}`).join(', ')}`);
  }

  /** @returns the phase's duration in seconds */
  async #run(phase: string, work: (signal: AbortSignal) => Promise<void>): Promise<number> {
    this.#phase = phase;
    const startMs = performance.now();
    try {
      await work(AbortSignal.timeout(this.#options.phaseTimeoutSeconds * 1000));
      const seconds = (performance.now() - startMs) / 1000;
      print(`${this.#title}: ${phase}: ${seconds.toFixed(1)} s`);
      return seconds;
    } finally {
      await this.#recordMemory();
    }
  }

  async #recordMemory(): Promise<void> {
    for (const each of this.#processes) {
      const peakMiB = await peakProportionalMiBOf(each.pid);
      // A killed process keeps its last figure.
      if (!Number.isNaN(peakMiB)) this.#peaksMiB.set(each, peakMiB);
    }
    for (const [name, peakMiB] of this.#sumByComponent((each) => this.#peaksMiB.get(each) ?? Number.NaN))
      this.figures.set(`peak MiB: ${name}`, peakMiB);
  }

  #sumByComponent(
    figureOf: (process: NamedProcess, index: number) => number,
  ): readonly (readonly [Component, number])[] {
    return ([...components, HOLLOW_NODES] as const).map((name) => [
      name,
      this.#processes.reduce((sum, each, i) => sum + (each.name === name ? figureOf(each, i) : 0), 0),
    ]);
  }

  #recordProbes(prober: Prober): void {
    for (const kind of ['writes', 'reads'] as const) {
      const latencies = prober[kind].map(({ succeeded, latencyMs }) => (succeeded ? latencyMs : Infinity));
      this.figures.set(`probe p99 ms: ${kind}`, percentile(latencies, 99));
    }
    this.figures.set('failed probes', [...prober.writes, ...prober.reads].filter(({ succeeded }) => !succeeded).length);
  }

  #recordMetrics(metrics: string): void {
    const writes = requestsIn(metrics, writeVerbs);
    this.figures.set('write requests', writes.count);
    this.figures.set('server p99 ms: writes', writes.p99Ms);
    this.figures.set('server p99 ms: reads', requestsIn(metrics, ['GET']).p99Ms);
    const work = parseWork(metrics);
    this.figures.set('Events', (work.get('request: POST events') ?? 0) + (work.get('request: PATCH events') ?? 0));
    if (this.#options.verbose) printPerPod(work, this.#options.nodes * PODS_PER_NODE);
  }
}

function printPerPod(work: WorkCounts, pods: number): void {
  for (const [name, count] of [...work].toSorted(([, a], [, b]) => b - a))
    if (count / pods >= 0.02) print(`  ${(count / pods).toFixed(2)} per pod, ${name}`);
}
