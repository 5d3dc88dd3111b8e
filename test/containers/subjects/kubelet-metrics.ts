// The series that the standard dashboards and alerts read from a kubelet.
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import type { Test } from '@naru/testkit/tap';
import { eventually, type ProcessCluster } from '@naru/testkit';
import { CgroupStats } from '../../../packages/kubelet/src/runtime/cri/cgroup-stats.ts';
import { BUSYBOX_IMAGE } from '../busybox-image.ts';
import { apply, container, SLOWNESS } from '../container-cluster.ts';
import { parseSeries, select, type Series } from '../scraped-series.ts';

const deadline = { deadlineMs: 120_000 * SLOWNESS };
const pod = 'measured';

export async function testKubeletMetrics(t: Test, cluster: ProcessCluster): Promise<void> {
  const scrape = async (path: string): Promise<readonly Series[]> =>
    parseSeries(await cluster.kubectl('get', '--raw', `/api/v1/nodes/node-1/proxy${path}`));
  const containers = [
    container('sender', 'head -c 3145728 /dev/zero > /data/f; ping -c 1 -s 20000 $NODE; exec sleep 1000', {
      env: [{ name: 'NODE', valueFrom: { fieldRef: { fieldPath: 'status.hostIP' } } }],
      volumeMounts: [{ name: 'data', mountPath: '/data' }],
    }),
    container('throttled', 'while :; do :; done', { resources: { limits: { cpu: '30m' } } }),
  ];
  const spec = { nodeName: 'node-1', containers, volumes: [{ name: 'data', emptyDir: { medium: 'Memory' } }] };
  await apply(cluster, { apiVersion: 'v1', kind: 'Pod', metadata: { name: pod }, spec });

  const series = await eventually(async () => {
    const all = await scrape('/metrics/cadvisor');
    const value = (name: string, container: string): number =>
      select(all, `container_${name}`, { pod, container })[0]?.value ?? Number.NaN;
    const throttled =
      value('cpu_cfs_throttled_periods_total', 'throttled') / value('cpu_cfs_periods_total', 'throttled');
    assert.ok(throttled > 0.25, "the share of throttled periods exceeds CPUThrottlingHigh's threshold");
    assert.ok(value('memory_cache', 'sender') > 2 << 20, 'the file is in the page cache');
    assert.ok(value('network_transmit_bytes_total', '') > 20_000, 'the ping is counted');
    return all;
  }, deadline);
  const labelsOf = (name: string) => select(series, name, { pod }).map(({ labels }) => labels);
  const limited = labelsOf('container_cpu_cfs_periods_total');
  t.match(limited, [{ container: 'throttled', image: BUSYBOX_IMAGE, id: /burstable/u }]);
  t.match(
    labelsOf('container_network_receive_packets_total').filter((each) => each['interface'] === 'eth0'),
    [{ container: '', image: /pause/u }],
    'the network is reported once, on the sandbox',
  );
  t.equal(labelsOf('container_memory_rss').length, 4, 'the pod, the sandbox and both containers are measured');

  const pid = new CgroupStats().processOf(limited[0]?.['id'] ?? '');
  const shim = Number(/^PPid:\s+(\d+)/mu.exec(readFileSync(`/proc/${pid}/status`, 'latin1'))?.[1]);
  assert.match(readFileSync(`/proc/${shim}/comm`, 'latin1'), /^containerd-shim/u);
  process.kill(shim, 'SIGSTOP');
  const [own, ofContainers] = await Promise.all([scrape('/metrics'), scrape('/metrics/cadvisor')]).finally(() =>
    process.kill(shim, 'SIGCONT'),
  );
  t.equal(select(ofContainers, 'container_memory_rss', { pod }).length, 4, 'a stuck shim does not affect a scrape');
  const plugin = 'kubernetes.io/empty-dir';
  const positive = {
    kubelet_node_name: { node: 'node-1' },
    kubelet_running_pods: {},
    kubelet_running_containers: { container_state: 'running' },
    kubelet_pod_start_duration_seconds_sum: {},
    kubelet_pod_worker_duration_seconds_sum: { operation_type: 'create' },
    kubelet_pleg_relist_duration_seconds_sum: {},
    kubelet_pleg_relist_interval_seconds_sum: {},
    kubelet_runtime_operations_total: { operation_type: 'run_podsandbox' },
    kubelet_cgroup_manager_duration_seconds_sum: { operation_type: 'create' },
    storage_operation_duration_seconds_sum: {
      operation_name: 'volume_mount',
      status: 'success',
      volume_plugin: plugin,
    },
    volume_manager_total_volumes: { plugin_name: plugin, state: 'actual_state_of_world' },
  };
  for (const [name, labels] of Object.entries(positive)) t.ok((select(own, name, labels)[0]?.value ?? 0) > 0, name);

  await cluster.kubectl('delete', 'pod', pod, '--now');
  t.same(select(await scrape('/metrics/cadvisor'), 'container_last_seen', { pod }), [], 'the series end with the pod');
  t.same(select(await scrape('/metrics'), 'volume_manager_total_volumes', { plugin_name: plugin }), []);
}
