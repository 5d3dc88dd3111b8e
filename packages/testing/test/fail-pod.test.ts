import t from '@naru/testkit/tap';
import { slow } from '@naru/testkit/scale';
import type { Job, Pod } from '@naru/api';
import { startCluster } from '@naru/naru';

await using cluster = await startCluster();

const containers = (...names: readonly string[]) => names.map((name) => ({ name, image: 'app:1' }));
const isReady = (pod: Pod) => pod.status?.conditions?.some(({ type, status }) => type === 'Ready' && status === 'True');
const statusOf = async (name: string) => (await cluster.get<Pod>(`pod/${name}`)).status;

async function run(name: string, spec: object): Promise<void> {
  await cluster.apply({ apiVersion: 'v1', kind: 'Pod', metadata: { name }, spec });
  await cluster.waitFor(`pod/${name}`, isReady);
}

await t.test('a failed container restarts at once the first time, and then backs off', async (t) => {
  await run('web', { containers: containers('app', 'other') });
  await cluster.failPod('pod/web', { container: 'app', exitCode: 137, reason: 'OOMKilled', message: 'no memory' });
  const { status } = await cluster.waitFor<Pod>('pod/web', isReady);
  t.match(status?.containerStatuses, [
    { restartCount: 1, lastState: { terminated: { exitCode: 137, reason: 'OOMKilled', message: 'no memory' } } },
    { restartCount: 0 },
  ]);
  await cluster.failPod('pod/web', { container: 'app' });
  const looping = await cluster.waitFor<Pod>('pod/web', (pod) => pod.status?.containerStatuses?.[0]?.state?.waiting);
  t.match(looping.status?.containerStatuses?.[0], {
    restartCount: 1,
    state: { waiting: { reason: 'CrashLoopBackOff' } },
    lastState: { terminated: { exitCode: 1, reason: 'Error' } },
  });
});

await t.test('a pod that is not restarted fails or succeeds with all its containers', async (t) => {
  const initContainers = [{ name: 'sidecar', image: 'app:1', restartPolicy: 'Always' }];
  for (const [name, exitCode, phase] of [
    ['fails', 3, 'Failed'],
    ['succeeds', 0, 'Succeeded'],
  ] as const) {
    await run(name, { restartPolicy: 'Never', initContainers, containers: containers('a', 'b') });
    await cluster.failPod(`pod/${name}`, { exitCode });
    const exited = { state: { terminated: { exitCode } } };
    t.match(await statusOf(name), { phase, containerStatuses: [exited, exited] });
  }
  await t.rejects(cluster.failPod('pod/fails'), { message: /is not running \(phase: Failed, a: Error, b: Error\)$/u });
});

await t.test("a Job's podFailurePolicy sees the exit code", slow, async (t) => {
  const template = {
    metadata: { annotations: { 'hollow.naru.dev/runs-for': '1h' } },
    spec: { restartPolicy: 'Never', containers: containers('work') },
  };
  const podFailurePolicy = { rules: [{ action: 'FailJob', onExitCodes: { operator: 'In', values: [42] } }] };
  await cluster.apply({
    apiVersion: 'batch/v1',
    kind: 'Job',
    metadata: { name: 'job' },
    spec: { podFailurePolicy, template },
  });
  await cluster.waitFor<Job>('job/job', ({ status }) => status?.ready === 1);
  const [pod] = await cluster.list<Pod>('pods', { labelSelector: 'job-name=job' });
  await cluster.failPod(pod as Pod, { exitCode: 42 });
  const failed = (job: Job) => job.status?.conditions?.find(({ type }) => type === 'Failed');
  t.equal(failed(await cluster.waitFor<Job>('job/job', failed))?.reason, 'PodFailurePolicy');
});

await t.test("applying only an annotation makes a controller's pod unready, and ready again", async (t) => {
  const labels = { app: 'db' };
  const template = { metadata: { labels }, spec: { containers: containers('db') } };
  const spec = { selector: { matchLabels: labels }, template };
  await cluster.apply({ apiVersion: 'apps/v1', kind: 'StatefulSet', metadata: { name: 'db' }, spec });
  await cluster.waitFor('pod/db-0', isReady);
  for (const ready of [false, true]) {
    const annotations = { 'hollow.naru.dev/ready': String(ready) };
    await cluster.apply({ apiVersion: 'v1', kind: 'Pod', metadata: { name: 'db-0', annotations } });
    const { status } = await cluster.waitFor<Pod>('pod/db-0', (pod) => isReady(pod) === ready);
    t.match(status?.containerStatuses, [{ ready, restartCount: 0 }]);
  }
});

await t.test('a request that cannot be carried out is rejected, and changes nothing', slow, async (t) => {
  await run('healthy', { containers: containers('app') });
  const spec = { nodeSelector: { no: 'node' }, containers: containers('app') };
  await cluster.apply({ apiVersion: 'v1', kind: 'Pod', metadata: { name: 'pending' }, spec });
  for (const [reference, options, message] of [
    ['pod/healthy', { container: 'ap' }, /has no container "ap"; its containers are app$/u],
    ['pod/healthy', { exitCode: 256 }, /"exitCode" must be an integer from 0 to 255/u],
    ['pod/pending', {}, /is not running \(phase: Pending\)$/u],
    ['pod/absent', {}, /does not exist$/u],
    ['node/node-1', {}, /is not a Pod$/u],
  ] as const)
    await t.rejects(cluster.failPod(reference, options), { name: 'ClusterError', message });
  t.equal((await cluster.get<Pod>('pod/healthy')).metadata.annotations, undefined);

  await cluster.failNode('node-1');
  await t.rejects(cluster.failPod('pod/healthy', { timeout: 200 }), { message: /waiting for the kubelet to report/u });
});
