import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { pods as podResource, type Pod } from '@naru/api';
import { loadKubeconfig, RestClient } from '@naru/client';
import { eventually, ProcessCluster } from '@naru/testkit';
import { CriClient } from '../../packages/kubelet/src/runtime/cri/cri-client.ts';
import { ensureContainerd } from '../../scripts/programs.ts';
import { BUSYBOX_IMAGE as IMAGE, loadBusybox } from '../../test/containers/busybox-image.ts';
import { median, print } from '../machine.ts';
import { benchOptions } from '../options.ts';
import { cpuSecondsOf, residentMiBOf } from '../process-figures.ts';
import { ResultTable } from '../row.ts';
import { CriPods } from './cri-pods.ts';

const NODE = 'node-1';
const IDLE_MS = 30_000;
const GONE_MS = 120_000;
/** The number of pods that start at once, and of rounds. */
const sizes = [
  { name: '1-pod', count: 1, rounds: 10 },
  { name: '20-pods', count: 20, rounds: 3 },
  { name: '100-pods', count: 100, rounds: 1 },
] as const;
const startTarget = { must: { kind: 'at most', ratio: 1.25 } } as const;
const names = [...sizes.map(({ name }) => name), 'idle'];

const usage = `usage: npm run bench -- containers [--quick] [--only NAME[,NAME…]]

Measures pod starts on a containerd node, beside direct CRI calls.
NAME: ${names.join(', ')}
--quick: one round of each size.
`;

/** Pods of one node, by the API: each is created, scheduled and started, and told to be Running. */
class ApiPods {
  readonly #client: RestClient;
  readonly #socket: string;
  #count = 0;

  constructor(client: RestClient, socket: string) {
    this.#client = client;
    this.#socket = socket;
  }

  /** @returns how long it took until all were Running, in milliseconds */
  async start(count: number): Promise<number> {
    const { resourceVersion = '' } = (await this.#client.list(podResource, { namespace: 'default', limit: 1 }))
      .metadata;
    const stop = new AbortController();
    const options = { namespace: 'default', resourceVersion, signal: stop.signal };
    const waiting = new Set(Array.from({ length: count }, () => `pod-${++this.#count}`));
    const startedMs = performance.now();
    const created = Promise.all([...waiting].map(async (name) => await this.#client.create(podResource, podOf(name))));
    for await (const { object } of this.#client.watch(podResource, options)) {
      if (object.status?.phase === 'Running') waiting.delete(object.metadata.name ?? '');
      if (waiting.size === 0) break;
    }
    const tookMs = performance.now() - startedMs;
    stop.abort();
    await created;
    return tookMs;
  }

  async removeAll(): Promise<void> {
    const { items } = await this.#client.list(podResource, { namespace: 'default' });
    const body = { gracePeriodSeconds: 1 };
    for (const { metadata } of items)
      await this.#client.delete(podResource, metadata.name ?? '', { namespace: 'default', body });
    await eventually(async () => (await this.#client.list(podResource, { namespace: 'default' })).items.length === 0, {
      deadlineMs: GONE_MS,
    });
    // The kubelet removes a sandbox after its pod has left the API. As in the baseline, that must not overlap the next round.
    using runtime = new CriClient(this.#socket);
    const sandboxes = async () =>
      await runtime.call<{ readonly items: readonly unknown[] }>('RuntimeService', 'ListPodSandbox');
    await eventually(async () => (await sandboxes()).items.length === 0, { deadlineMs: GONE_MS });
  }
}

function podOf(name: string): Pod {
  return {
    apiVersion: 'v1',
    kind: 'Pod',
    metadata: { name, namespace: 'default' },
    spec: {
      nodeSelector: { 'kubernetes.io/hostname': NODE },
      automountServiceAccountToken: false,
      containers: [{ name: 'main', image: IMAGE, command: ['sleep', '3600'] }],
    },
  };
}

/** The processes of a node by their names, without its pods'. */
async function processesOf(cluster: ProcessCluster): Promise<readonly number[]> {
  const status = await cluster.naru('status');
  return [...status.matchAll(/^(?:containerd|kubelet|kube-proxy)-1 +\S+ +(\d+)/gmu)].map(([, pid]) => Number(pid));
}

async function sum(pids: readonly number[], read: (pid: number) => Promise<number>): Promise<number> {
  return (await Promise.all(pids.map(read))).reduce((total, each) => total + each, 0);
}

async function idleCores(pids: readonly number[]): Promise<number> {
  const before = await sum(pids, cpuSecondsOf);
  await delay(IDLE_MS);
  return ((await sum(pids, cpuSecondsOf)) - before) / (IDLE_MS / 1000);
}

/** Prints how long pods of images take to start, beside the same containers asked of the runtime directly, and what a node costs. */
export async function benchContainers(args: readonly string[]): Promise<void> {
  const options = benchOptions(args, { names, usage });
  if (options === undefined) return;
  const wanted = sizes
    .filter(({ name }) => options.only.includes(name))
    .map(({ count, rounds }) => ({ count, rounds: options.quick ? 1 : rounds }));
  if ((await ensureContainerd()) === undefined) throw new Error('container nodes need root and containerd');
  await using stack = new AsyncDisposableStack();
  const dir = await mkdtemp(join(tmpdir(), 'naru-bench-'));
  stack.defer(async () => await rm(dir, { recursive: true, force: true }));
  const flags = ['--runtime=containerd', '--nodes=1'];
  const cluster = stack.use(await ProcessCluster.start({ flags }));
  await loadBusybox(async (...args) => await cluster.naru(...args));
  const client = stack.use(new RestClient(await loadKubeconfig(cluster.kubeconfig)));
  const socket = `/run/naru-${cluster.portBase}/${NODE}/containerd.sock`;
  const api = new ApiPods(client, socket);
  const rows = stack.use(new ResultTable({ ours: 'naru', theirs: 'CRI alone' }));
  // The first of each compile code.
  await api.start(1);
  await api.removeAll();
  // The kubelet would end what it does not know.
  await cluster.naru('pause', 'kubelet-1');
  const theirs: { readonly plain: number; readonly secured: number }[] = [];
  {
    await using cri = await CriPods.open({ dir, socket, image: IMAGE });
    await cri.start(1);
    for (const { count, rounds } of wanted) {
      print(`starting ${count} pods through CRI`);
      const plain: number[] = [];
      const secured: number[] = [];
      for (let i = 0; i < rounds; i++) {
        plain.push(await cri.start(count));
        await cri.removeAll();
        secured.push(await cri.start(count, podOf('secured')));
        await cri.removeAll();
      }
      theirs.push({ plain: median(plain), secured: median(secured) });
    }
  }
  await cluster.naru('resume', 'kubelet-1');
  await cluster.kubectl('wait', '--for=condition=Ready', `node/${NODE}`, '--timeout=60s');
  const pids = await processesOf(cluster);
  await delay(IDLE_MS / 3);
  const memory = await sum(pids, residentMiBOf);
  const idle = options.only.includes('idle') ? await idleCores(pids) : undefined;
  for (const [i, { count, rounds }] of wanted.entries()) {
    print(`starting ${count} pods through the API`);
    const figures: number[] = [];
    for (let round = 0; round < rounds; round++) {
      figures.push(await api.start(count));
      if (count < 100) await api.removeAll();
    }
    const work = count === 1 ? '1 pod, from creation to Running' : `${count} pods at once, until all are Running`;
    const { plain = Number.NaN, secured = Number.NaN } = theirs[i] ?? {};
    const ours = { unit: 'ms', ours: median(figures) };
    rows.push(
      { work, ...ours, theirs: plain, ...(count <= 20 ? startTarget : {}) },
      { work: '  with the same security contexts in the CRI calls', ...ours, theirs: secured },
    );
  }
  const grown = (await sum(pids, residentMiBOf)) - memory;
  if (idle !== undefined)
    print(
      `idle node (containerd, kubelet, kube-proxy): ${(idle * 100).toFixed(1)} % of a core, ${memory.toFixed(0)} MiB resident`,
    );
  if (options.only.includes('100-pods'))
    print(`additional memory per pod, with 100 pods: ${(grown / 100).toFixed(2)} MiB`);
  await api.removeAll();
}
