// Kubernetes' own kubelet joins a naru cluster by a token of `naru token create`. The same pods run on it and on our kubelet, and
// have the same mounts, modes, owners, statuses and events. CASES=REGEXP selects cases; OBSERVED=DIRECTORY keeps what both nodes did.
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import t from '@naru/testkit/tap';
import { canonicalQuantity, type Node } from '@naru/api';
import { eventually } from '@naru/testkit';
import { parseThresholds } from '../../packages/kubelet/src/plan/eviction.ts';
import { allocatable } from '../../packages/kubelet/src/plan/node-allocatable.ts';
import { ensureContainerd } from '../../scripts/programs.ts';
import { CaseRunner } from './kubelets/case-runner.ts';
import { csiCases } from './kubelets/csi-cases.ts';
import { CSI_DRIVER, startCsiDriver } from './kubelets/csi-driver.ts';
import { draCases } from './kubelets/dra-cases.ts';
import { IMAGE, KubeletCluster, nodeNames, upstreamReservation } from './kubelets/kubelet-cluster.ts';
import { lifecycleCases } from './kubelets/lifecycle-cases.ts';
import { compareMetrics } from './kubelets/metrics-comparison.ts';
import { probeCases } from './kubelets/probe-cases.ts';
import { statsCases } from './kubelets/stats-cases.ts';
import { statusCases } from './kubelets/status-cases.ts';
import { streamCases } from './kubelets/stream-cases.ts';
import { resourceCases } from './kubelets/resource-cases.ts';
import { volumeCases } from './kubelets/volume-cases.ts';
import { withoutUpstream } from './upstream-programs.ts';

const UPSTREAM_ERRORS_SHOWN = 30;
/** With all cases at once, this process answers as the CSI driver too late for the kubelets. */
const CONCURRENT_CASES = 12;
const programs = withoutUpstream === false ? await ensureContainerd() : undefined;
const skip = withoutUpstream === false && programs === undefined ? 'needs root and containerd' : withoutUpstream;
const allCases = [
  ...csiCases,
  ...volumeCases,
  ...resourceCases,
  ...statsCases,
  ...streamCases,
  ...lifecycleCases,
  ...statusCases,
  ...probeCases,
  ...draCases,
];
const selected = new RegExp(process.env['CASES'] ?? '', 'u');
const cases = allCases.filter(({ name }) => selected.test(name));
const METRICS_CASE = 'the series of /metrics and /metrics/cadvisor';

/** Runs a pod on Kubernetes' kubelet, reads its log and executes a command in it, all through our API server. */
async function hostnameOnUpstream(cluster: KubeletCluster): Promise<string> {
  const overrides = `--overrides=${JSON.stringify({ spec: { nodeSelector: { 'kubernetes.io/hostname': nodeNames.upstream } } })}`;
  await cluster.kubectl('run', 'pod', `--image=${IMAGE}`, overrides, '--', 'sh', '-c', 'echo hello; exec sleep 1000');
  await cluster.kubectl('wait', 'pod/pod', '--for=condition=Ready', '--timeout=60s');
  await eventually(async () => (await cluster.kubectl('logs', 'pod')) === 'hello\n');
  const hostname = await cluster.kubectl('exec', 'pod', '--', 'hostname');
  await cluster.kubectl('delete', 'pod', 'pod', '--now', '--wait=false');
  return hostname.trim();
}

await t.test('pods behave the same on the naru kubelet and the upstream kubelet', { skip }, async (t) => {
  await using cluster = await KubeletCluster.create();
  await using drivers = new AsyncDisposableStack();
  try {
    await cluster.start(programs?.busybox ?? '');
    const { status } = await cluster.get<Node>(`/api/v1/nodes/${nodeNames.upstream}`);
    t.match(status?.nodeInfo?.kubeletVersion, /^v1\.34\.\d+$/u, 'the upstream kubelet joins');
    const thresholds = parseThresholds(Object.entries(upstreamReservation.evictionHard).map((each) => each.join('<')));
    const reservation = { reserved: upstreamReservation.systemReserved, thresholds };
    const computed = Object.entries(allocatable(status?.capacity ?? {}, reservation));
    t.same(
      // As the API server stores them.
      Object.fromEntries(computed.map(([name, amount]) => [name, canonicalQuantity(amount)])),
      status?.allocatable,
      'naru computes the same allocatable resources',
    );
    for (const node of Object.values(nodeNames))
      await t.resolves(
        eventually(async () => await cluster.send('GET', `/apis/storage.k8s.io/v1/csinodes/${node}`)),
        `${node} has a CSINode without a driver`,
      );
    const storageClass = { metadata: { name: CSI_DRIVER }, provisioner: CSI_DRIVER, allowVolumeExpansion: true };
    await cluster.send('POST', '/apis/storage.k8s.io/v1/storageclasses', storageClass);
    const driver = { metadata: { name: CSI_DRIVER }, spec: { attachRequired: false } };
    await cluster.send('POST', '/apis/storage.k8s.io/v1/csidrivers', driver);
    for (const node of Object.values(nodeNames)) drivers.use(await startCsiDriver(cluster, node));
    t.equal(await hostnameOnUpstream(cluster), 'pod', 'the upstream kubelet serves logs and exec');
  } catch (error) {
    t.comment(cluster.upstreamErrors.slice(-UPSTREAM_ERRORS_SHOWN).join('\n'));
    throw error;
  }

  if (selected.test(METRICS_CASE)) await t.test(METRICS_CASE, async (t) => await compareMetrics(t, cluster));

  const runners = {
    ours: new CaseRunner(cluster, nodeNames.ours),
    upstream: new CaseRunner(cluster, nodeNames.upstream),
  };
  const results: { name: string; expected: RegExp; ours: string; upstream: string | undefined }[] = [];
  const queue = cases.entries();
  const work = async (): Promise<void> => {
    for (const [i, each] of queue) {
      const [ours, upstream] = await Promise.all([
        runners.ours.run(each),
        each.differs === undefined ? runners.upstream.run(each) : undefined,
      ]);
      results[i] = { name: each.name, expected: each.expected, ours, upstream };
      t.comment(`finished: ${each.name}`);
    }
  };
  await Promise.all(Array.from({ length: CONCURRENT_CASES }, work));
  const directory = process.env['OBSERVED'];
  if (directory !== undefined)
    for (const side of ['ours', 'upstream'] as const)
      await writeFile(join(directory, side), results.map((each) => `# ${each.name}\n${each[side] ?? ''}\n`).join(''));
  for (const { name, expected, ours, upstream } of results) {
    const observed = upstream ?? ours;
    const summary = observed.replaceAll(/\nstatus\..*/gu, '');
    t.ok(
      (expected.test(observed) || expected.test(summary)) && !observed.includes('FAILED'),
      `${name}: matches the expected result`,
      {
        observed,
      },
    );
    if (upstream !== undefined) t.equal(ours, upstream, `${name}: the same on both nodes`);
  }
});
