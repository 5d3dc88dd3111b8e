import { setTimeout as delay } from 'node:timers/promises';
import {
  configMaps,
  deployments,
  namespaces,
  nodes,
  pods,
  secrets,
  services,
  type Deployment,
  type Node,
} from '@naru/api';
import { SharedInformer, withoutManagedFields, type Client, type SharedInformerDependencies } from '@naru/client';
import { createLogger, systemClock } from '@naru/component';
import type { ControlPlane } from '../control-plane/control-plane.ts';
import { Prober } from './prober.ts';
import { configMapOf, deploymentOf, secretOf, serviceOf, singlePodOf, type Workload } from './workloads.ts';

const CONCURRENT_REQUESTS = 16;
/** Of the driver's own caches, and of the API. */
const POLL_MS = { cache: 20, api: 200 };
const STARTUP_INTERVAL_MS = 50;
const OUTAGE_PROBE_INTERVAL_MS = 20;
/** The store has recovered when this many writes have succeeded since the kill. */
const RECOVERED_WRITES = 100;

/** The phases of the load. Each resolves when the cluster has reached the requested state, and rejects when its signal aborts. */
export class Load implements AsyncDisposable {
  readonly #plane: ControlPlane;
  readonly #client: Client;
  readonly #workloads: readonly Workload[];
  readonly #namespaces: readonly string[];
  readonly #watching: SharedInformerDependencies;
  readonly #deployments: SharedInformer<Deployment>;
  readonly #stop = new AbortController();

  constructor(plane: ControlPlane, client: Client, workloads: readonly Workload[]) {
    this.#plane = plane;
    this.#client = client;
    this.#workloads = workloads;
    this.#namespaces = [...new Set(workloads.map(({ namespace }) => namespace))];
    const logger = createLogger({ name: 'bench', level: 'error' });
    this.#watching = { client, clock: systemClock, logger, transform: withoutManagedFields };
    this.#deployments = new SharedInformer(deployments, {}, this.#watching);
    this.#deployments.start(this.#stop.signal);
  }

  async nodesReady(count: number, signal: AbortSignal): Promise<void> {
    await using informer = new SharedInformer(nodes, {}, this.#watching);
    informer.start(signal);
    for (let i = 1; i <= count; i++) await this.#until(() => isSchedulable(informer.get('', `node-${i}`)), signal);
  }

  async create(signal: AbortSignal): Promise<void> {
    const client = this.#client;
    for (const name of this.#namespaces)
      await client.create(namespaces, { apiVersion: 'v1', kind: 'Namespace', metadata: { name } }, { signal });
    for (const name of this.#namespaces)
      await this.#plane.waitFor(`/api/v1/namespaces/${name}/serviceaccounts/default`);
    await this.#rollOut(this.#workloads, signal, async (workload) => {
      await client.create(configMaps, configMapOf(workload), { signal });
      await client.create(secrets, secretOf(workload), { signal });
      if (workload.hasService) await client.create(services, serviceOf(workload), { signal });
      return await client.create(deployments, deploymentOf(workload), { signal });
    });
  }

  async scale(signal: AbortSignal): Promise<void> {
    const scaled = this.#workloads.filter(({ replicas, scaledReplicas }) => scaledReplicas !== replicas);
    await this.#patch(scaled, signal, ({ scaledReplicas }) => ({ replicas: scaledReplicas }));
  }

  async roll(signal: AbortSignal): Promise<void> {
    const rolled = this.#workloads.filter(({ isRolled }) => isRolled);
    await this.#patch(rolled, signal, () => ({ template: { metadata: { annotations: { version: '2' } } } }));
  }

  /** Starts single pods at a fixed rate. @returns for each, the milliseconds from its create request until a watch shows it Running */
  async startSinglePods(count: number, signal: AbortSignal): Promise<readonly number[]> {
    const namespace = 'default';
    const createdMs = new Map<string, number>();
    const latencies: number[] = [];
    await using informer = new SharedInformer(
      pods,
      { namespace, fieldSelector: 'status.phase=Running' },
      this.#watching,
    );
    informer.addHandlers({
      added: ({ metadata }) => void latencies.push(performance.now() - (createdMs.get(metadata.name) ?? Number.NaN)),
    });
    informer.start(signal);
    await informer.synced({ signal });
    await Promise.all(
      Array.from({ length: count }, async (_, i) => {
        await delay(i * STARTUP_INTERVAL_MS);
        createdMs.set(`single-${i}`, performance.now());
        await this.#client.create(pods, singlePodOf(namespace, `single-${i}`), { signal });
      }),
    );
    await this.#until(() => latencies.length >= count, signal);
    await this.#client.deleteCollection(pods, { namespace, signal });
    await this.#untilNoPods(namespace, signal);
    return latencies;
  }

  /** Kills the store's leader, and then scales a Deployment. @returns the longest gap between successful writes, in milliseconds */
  async killStoreLeader(signal: AbortSignal): Promise<number> {
    const { store } = this.#plane.system;
    const prober = new Prober(this.#client, OUTAGE_PROBE_INTERVAL_MS);
    const successes = (): number[] => prober.writes.filter(({ succeeded }) => succeeded).map(({ endMs }) => endMs);
    await prober.during(async () => {
      const leader = await store.leader();
      await this.#until(() => successes().length > 0, signal);
      await store.stopMember(leader, 'SIGKILL');
      const before = successes().length;
      await this.#until(() => successes().length >= before + RECOVERED_WRITES, signal);
    });
    await this.#patch(this.#workloads.slice(-1), signal, ({ scaledReplicas }) => ({ replicas: scaledReplicas + 1 }));
    return Math.max(...successes().map((endMs, i, all) => endMs - (all[i - 1] ?? endMs)));
  }

  async delete(signal: AbortSignal): Promise<void> {
    const client = this.#client;
    await concurrently(this.#workloads, async ({ namespace, name, hasService }) => {
      await client.delete(deployments, name, { namespace, signal, body: { propagationPolicy: 'Background' } });
      if (hasService) await client.delete(services, name, { namespace, signal });
      await client.delete(secrets, name, { namespace, signal });
      await client.delete(configMaps, name, { namespace, signal });
    });
    for (const namespace of this.#namespaces) await this.#untilNoPods(namespace, signal);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#stop.abort();
    await this.#deployments[Symbol.asyncDispose]();
  }

  async #patch(
    workloads: readonly Workload[],
    signal: AbortSignal,
    specOf: (workload: Workload) => object,
  ): Promise<void> {
    await this.#rollOut(workloads, signal, async (workload) => {
      const { namespace, name } = workload;
      return await this.#client.patch(deployments, name, 'merge', { spec: specOf(workload) }, { namespace, signal });
    });
  }

  /** Writes each workload's Deployment, and waits until all have rolled out what was written. */
  async #rollOut(
    workloads: readonly Workload[],
    signal: AbortSignal,
    write: (workload: Workload) => Promise<Deployment>,
  ): Promise<void> {
    const generations = new Map<Workload, number>();
    await concurrently(workloads, async (each) => {
      generations.set(each, (await write(each)).metadata.generation ?? 0);
    });
    for (const [{ namespace, name }, generation] of generations)
      await this.#until(() => isRolledOut(this.#deployments.get(namespace, name), generation), signal);
  }

  async #untilNoPods(namespace: string, signal: AbortSignal): Promise<void> {
    const isEmpty = async (): Promise<boolean> =>
      (await this.#client.list(pods, { namespace, limit: 1, signal })).items.length === 0;
    await this.#until(isEmpty, signal, POLL_MS.api);
  }

  async #until(isSo: () => boolean | Promise<boolean>, signal: AbortSignal, pollMs = POLL_MS.cache): Promise<void> {
    while (!(await isSo())) {
      this.#plane.checkRunning();
      signal.throwIfAborted();
      await delay(pollMs);
    }
  }
}

function isSchedulable(node: Node | undefined): boolean {
  const isReady = node?.status?.conditions?.some(({ type, status }) => type === 'Ready' && status === 'True') === true;
  return isReady && (node.spec?.taints ?? []).length === 0;
}

function isRolledOut(deployment: Deployment | undefined, generation: number): boolean {
  const { observedGeneration = 0, replicas, updatedReplicas, availableReplicas } = deployment?.status ?? {};
  return (
    observedGeneration >= generation &&
    [replicas, updatedReplicas, availableReplicas].every((each) => each === deployment?.spec?.replicas)
  );
}

async function concurrently<T>(items: readonly T[], work: (item: T) => Promise<void>): Promise<void> {
  const rest = items.values();
  const worker = async (): Promise<void> => {
    for (const item of rest) await work(item);
  };
  await Promise.all(Array.from({ length: CONCURRENT_REQUESTS }, worker));
}
