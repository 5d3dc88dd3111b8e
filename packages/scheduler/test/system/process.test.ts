// The scheduler's process against an API server process, under RBAC as system:kube-scheduler.
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { events, leases, nodes, pods, priorityClasses, serviceAccounts, type Pod } from '@naru/api';
import { componentMain, eventually, startControlPlaneProcesses } from '@naru/testkit';
import t from '@naru/testkit/tap';
import { newNode, newPod, type PodShorthand } from '../fixtures.ts';

await using controlPlane = await startControlPlaneProcesses('system:kube-scheduler');
const { apiserver, client } = controlPlane;
const namespace = 'default';
// No node becomes ready here, so the pods tolerate the taint that admission adds.
const tolerations = [{ key: 'node.kubernetes.io/not-ready', operator: 'Exists' }];

async function createPod({ spec, ...pod }: PodShorthand): Promise<void> {
  const { metadata, ...rest } = newPod({ ...pod, spec: { tolerations, terminationGracePeriodSeconds: 0, ...spec } });
  const { uid: _, ...withoutUid } = metadata;
  await client.create(pods, { ...rest, metadata: withoutUid }, { namespace });
}

const podOf = async (name: string): Promise<Pod> => await client.get(pods, name, { namespace });
const nodeOf = async (name: string): Promise<string> =>
  await eventually(async () => (await podOf(name)).spec?.nodeName ?? false);
const conditionOf = async (name: string) =>
  (await podOf(name)).status?.conditions?.find(({ type }) => type === 'PodScheduled');

await client.create(
  serviceAccounts,
  { apiVersion: 'v1', kind: 'ServiceAccount', metadata: { name: 'default' } },
  { namespace },
);
const scheduler = await controlPlane.start('scheduler');

await t.test('pods are bound, and a pod that fits no node gets a condition and an event', async (t) => {
  for (const name of ['a', 'b']) await client.create(nodes, newNode({ name, allocatable: { cpu: '1' } }));
  for (const name of ['p1', 'p2']) await createPod({ name, requests: { cpu: '900m' } });
  t.same(new Set([await nodeOf('p1'), await nodeOf('p2')]), new Set(['a', 'b']));
  const bound = await eventually(async () => {
    const condition = await conditionOf('p1');
    return condition?.status === 'True' && condition;
  });
  t.match(bound, { status: 'True' });
  await createPod({ name: 'p3', requests: { cpu: '900m' } });
  const message =
    '0/2 nodes are available: 2 Insufficient cpu. preemption: 0/2 nodes are available: 2 No preemption victims found for incoming pod.';
  const condition = await eventually(async () => (await conditionOf('p3')) ?? false);
  t.match(condition, { status: 'False', reason: 'Unschedulable', message });
  const reasons = async () =>
    (await client.list(events, { namespace })).items.map((each) => `${each.reason} ${each.message}`);
  await eventually(async () => (await reasons()).includes(`FailedScheduling ${message}`));
  const scheduled = `Scheduled Successfully assigned default/p1 to ${await nodeOf('p1')}`;
  await eventually(async () => (await reasons()).includes(scheduled));
});

await t.test('deleting a pod frees capacity for a pending pod', async (t) => {
  const freed = await nodeOf('p1');
  await client.delete(pods, 'p1', { namespace, body: { gracePeriodSeconds: 0 } });
  t.equal(await nodeOf('p3'), freed);
});

await t.test('a completed pod frees capacity', async (t) => {
  await createPod({ name: 'p4', requests: { cpu: '900m' } });
  await eventually(async () => (await conditionOf('p4'))?.status === 'False');
  const freed = await nodeOf('p2');
  await client.patch(pods, 'p2', 'merge', { status: { phase: 'Succeeded' } }, { namespace, subresource: 'status' });
  t.equal(await nodeOf('p4'), freed);
  await client.delete(pods, 'p2', { namespace, body: { gracePeriodSeconds: 0 } });
});

await t.test('a pod with a higher priority preempts another', async (t) => {
  await client.create(priorityClasses, {
    apiVersion: 'scheduling.k8s.io/v1',
    kind: 'PriorityClass',
    metadata: { name: 'high' },
    value: 1000,
  });
  await createPod({ name: 'vip', requests: { cpu: '900m' }, spec: { priorityClassName: 'high' } });
  const victim = await eventually(async () => {
    const { items } = await client.list(pods, { namespace });
    return (
      items.find(({ metadata }) => metadata.deletionTimestamp !== undefined)?.metadata.name ??
      (items.length < 3 ? 'gone' : false)
    );
  });
  // There is no kubelet to complete the deletion.
  if (victim !== 'gone')
    await client.delete(pods, victim, { namespace, body: { gracePeriodSeconds: 0 } }).catch(() => undefined);
  t.match(await nodeOf('vip'), /^[ab]$/u);
});

await t.test('the process serves health and metrics, and releases its Lease on SIGTERM', async (t) => {
  const ready = await fetch(`http://127.0.0.1:${scheduler.port}/readyz`);
  t.equal(ready.status, 200);
  // An attempt is counted when the response to its binding arrives.
  await eventually(async () => {
    const metrics = await (await fetch(`http://127.0.0.1:${scheduler.port}/metrics`)).text();
    assert.match(metrics, /^scheduler_schedule_attempts_total\{result="scheduled",profile="default-scheduler"\} 5$/mu);
    assert.match(metrics, /^scheduler_pending_pods\{queue="active"\} 0$/mu);
  });
  scheduler.child.kill('SIGTERM');
  t.equal(await scheduler.exited, 0);
  const lease = await client.get(leases, 'kube-scheduler', { namespace: 'kube-system' });
  t.equal(lease.spec?.holderIdentity ?? '', '');
});

await t.test('a scheduler that missed its renew deadline reacquires its own Lease', async (t) => {
  const times = ['lease-duration=10m', 'renew-deadline=2s', 'retry-period=500ms'].map(
    (each) => `--leader-elect-${each}`,
  );
  const { countLogged } = await controlPlane.start('scheduler', times);
  const holder = async () =>
    (await client.get(leases, 'kube-scheduler', { namespace: 'kube-system' })).spec?.holderIdentity;
  await eventually(() => countLogged('scheduling') > 0);
  const before = await holder();
  apiserver.child.kill('SIGSTOP');
  await eventually(() => countLogged('leadership lost') > 0);
  apiserver.child.kill('SIGCONT');
  await eventually(() => countLogged('scheduling') > 1);
  t.equal(await holder(), before);
});

await t.test('a usage error exits with 2', (t) => {
  const { status, stderr } = spawnSync(process.execPath, [componentMain('scheduler')], { encoding: 'utf8' });
  t.equal(status, 2);
  t.match(stderr, /required flag: --kubeconfig/u);
  t.end();
});
