// Compares /metrics/cadvisor and /metrics. Kubernetes' cAdvisor watches our node's containerd, so both measure the same containers.
import assert from 'node:assert/strict';
import type { Test } from '@naru/testkit/tap';
import { eventually } from '@naru/testkit';
import { IoCgroup } from '../../../bench/kv/io-cgroup.ts';
import { LoopDisk } from '../../../bench/kv/loop-disk.ts';
import { parseSeries, select, type Series } from '../../containers/scraped-series.ts';
import { IMAGE, nodeNames, type KubeletCluster } from './kubelet-cluster.ts';

const deadline = { deadlineMs: 240_000 };
const pod = 'metrics';
/** Uses CPU, disk and network, and then nothing, so that the figures settle. */
const SCRIPT = `
i=0; while [ $i -lt 30000 ]; do i=$((i + 1)); done
dd if=/dev/zero of=/disk/$NODE bs=1M count=3 oflag=direct
dd if=/disk/$NODE of=/file bs=1M count=2 iflag=direct conv=fsync
ping -c 1 -s 20000 $NODE
echo ready; exec sleep 1000`;

/** The families that only cAdvisor has for a container. */
const omitted =
  /^container_(?:blkio_|cpu_load_|pressure_|file_descriptors|memory_kernel_|processes|sockets|spec_memory_(?:reservation|swap)_|tasks_state|threads_max|ulimits_)/u;
/** These have series only with a claim, after a failure, or with settings that this test's upstream kubelet lacks. */
const notCompared = /volume_stats|operations_errors|cgroup_manager|manager_client/u;

async function runPod(cluster: KubeletCluster, node: string, path: string): Promise<void> {
  const container = {
    name: 'c',
    image: IMAGE,
    command: ['sh', '-ec', SCRIPT],
    env: [{ name: 'NODE', valueFrom: { fieldRef: { fieldPath: 'status.hostIP' } } }],
    resources: { limits: { cpu: '50m', memory: '64Mi' } },
    volumeMounts: [{ name: 'disk', mountPath: '/disk' }],
  };
  const spec = { nodeName: node, containers: [container], volumes: [{ name: 'disk', hostPath: { path } }] };
  const pods = `/api/v1/namespaces/${node}/pods`;
  await cluster.send('POST', pods, { metadata: { name: pod }, spec });
  await eventually(async () => assert.match(await cluster.send('GET', `${pods}/${pod}/log`), /^ready$/mu), deadline);
}

const namesOf = (all: readonly Series[]): ReadonlySet<string> => new Set(all.map(({ name }) => name));

function describe({ name, labels, value }: Series): string {
  // cAdvisor has no names for loop devices.
  const pairs = Object.entries(labels).map(([label, text]) => `${label}=${text.replace(/^\/dev\/loop\d+$/u, '')}`);
  return `${name} ${pairs.toSorted().join()} ${/last_seen|start_time/u.test(name) ? 'TIME' : value.toFixed(6)}`;
}

/** A family's type, label names and buckets. */
function shapeOf(text: string, family: string): readonly string[] {
  const series = parseSeries(text).filter(({ name }) => name === family || name === `${family}_bucket`);
  const shapes = series.map(({ labels }) => `${Object.keys(labels).toSorted().join()} ${labels['le'] ?? ''}`);
  return [...text.split('\n').filter((line) => line.startsWith(`# TYPE ${family} `)), ...new Set(shapes)];
}

export async function compareMetrics(t: Test, cluster: KubeletCluster): Promise<void> {
  using disk = new LoopDisk();
  // Under cgroup v1, the kernel counts a device's I/O only once some cgroup has a limit for it.
  using limited = new IoCgroup();
  limited.limitWrites(disk.device, 2 ** 30);
  await Promise.all(Object.values(nodeNames).map(async (node) => await runPod(cluster, node, disk.directory)));
  const scrape = async (path: string): Promise<readonly [string, string]> => [
    await cluster.send('GET', `/api/v1/nodes/${nodeNames.ours}/proxy${path}`),
    await cluster.send('GET', `/api/v1/nodes/${nodeNames.upstream}/proxy${path}`),
  ];

  const [own, upstreams] = await scrape('/metrics');
  for (const [, family = ''] of own.matchAll(/^# TYPE ((?:kubelet|storage|volume)_\w+)/gmu))
    if (!notCompared.test(family)) t.same(shapeOf(own, family), shapeOf(upstreams, family), family);

  const { texts, ours, upstream } = await eventually(async () => {
    const texts = await scrape('/metrics/cadvisor');
    const [ours = [], upstream = []] = texts.map((text) =>
      parseSeries(text).filter(({ labels }) => labels['pod'] === pod && labels['name'] !== ''),
    );
    const names = namesOf(ours);
    assert.deepEqual(
      ours.map(describe).toSorted(),
      upstream
        .filter(({ name }) => names.has(name))
        .map(describe)
        .toSorted(),
    );
    assert.ok(names.has('container_cpu_cfs_periods_total'));
    return { texts, ours, upstream };
  }, deadline);
  t.comment(`${ours.length} series have the same labels and values`);
  for (const name of ['cpu_cfs_throttled_periods', 'fs_reads_bytes', 'fs_writes', 'network_transmit_bytes'])
    t.ok(
      select(ours, `container_${name}_total`).some(({ value }) => value > 0),
      `${name} is not 0`,
    );
  t.same(
    [...namesOf(upstream).difference(namesOf(ours))].filter((name) => !omitted.test(name)),
    [],
    'no other family is missing',
  );
  t.same(
    texts[0].match(/^# TYPE .*/gmu)?.filter((line) => !texts[1].includes(line)),
    [],
    'the types are the same',
  );
}
