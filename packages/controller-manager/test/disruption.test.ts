import t from '@naru/testkit/tap';
import {
  deployments,
  findCondition,
  formatTime,
  podDisruptionBudgets,
  pods,
  replicaSets,
  type PodDisruptionBudget,
  type OwnerReference,
  type Resource,
} from '@naru/api';
import { settle } from '@naru/testkit';
import { DisruptionController } from '../src/disruption/disruption-controller.ts';
import { planDisruption } from '../src/disruption/plan.ts';
import { defaultOptions } from '../src/options.ts';
import { pod } from './pods.ts';
import { Running, serveDiscovery } from './running.ts';

const NOW_MS = Date.UTC(2026, 0, 1, 12);
const namespace = 'default';
const widgets: Resource = {
  ...pods,
  group: 'example.com',
  version: 'v1',
  resource: 'widgets',
  singular: 'widget',
  kind: 'Widget',
  model: '',
};

await t.test('a budget takes the expected pods of a custom resource from its scale subresource', async (t) => {
  await using running = await Running.start(
    (context) => [new DisruptionController(context)],
    {},
    (server) => serveDiscovery(server, [widgets, { ...widgets, resource: 'widgets/scale', kind: 'Scale' }]),
  );
  const { client } = running;
  const widget = await client.create(widgets, {
    apiVersion: 'example.com/v1',
    kind: 'Widget',
    metadata: { name: 'w', namespace },
    spec: { replicas: 3 },
  } as never);
  const owner: OwnerReference = {
    apiVersion: 'example.com/v1',
    kind: 'Widget',
    name: 'w',
    uid: widget.metadata.uid ?? '',
    controller: true,
  };
  for (const name of ['a', 'b', 'c'])
    await client.create(pods, {
      apiVersion: 'v1',
      kind: 'Pod',
      metadata: { name, namespace, labels: { app: 'w' }, ownerReferences: [owner] },
      status: { phase: 'Running', conditions: [{ type: 'Ready', status: 'True' }] },
    });
  const budget = async (name: string, app: string): Promise<void> => {
    await client.create(podDisruptionBudgets, {
      apiVersion: 'policy/v1',
      kind: 'PodDisruptionBudget',
      metadata: { name, namespace },
      spec: { maxUnavailable: 1, selector: { matchLabels: { app } } },
    });
  };
  await budget('scaled', 'w');
  await settle();
  const { status } = await client.get(podDisruptionBudgets, 'scaled', { namespace });
  t.match(status, { expectedPods: 3, disruptionsAllowed: 1, desiredHealthy: 2, currentHealthy: 3 });
  await client.patch(widgets, 'w', 'merge', { spec: { replicas: 4 } }, { namespace });
  await client.patch(pods, 'a', 'merge', { metadata: { annotations: { any: 'change' } } }, { namespace });
  t.match(
    await statusOf(running, 'scaled'),
    { expectedPods: 4, disruptionsAllowed: 0 },
    'any pod update reads it again',
  );

  await client.create(pods, {
    apiVersion: 'v1',
    kind: 'Pod',
    metadata: { name: 'x', namespace, labels: { app: 'x' }, ownerReferences: [{ ...owner, kind: 'Gadget' }] },
  });
  await budget('unknown', 'x');
  await settle();
  const unknown = await client.get(podDisruptionBudgets, 'unknown', { namespace });
  const failed = findCondition(unknown.status?.conditions, 'DisruptionAllowed');
  t.match(failed, { status: 'False', reason: 'SyncFailed', message: /no matches for kind "Gadget"/u });
  t.equal(unknown.status?.observedGeneration, undefined, 'eviction is blocked while the counts are unknown');
});

const labels = { app: 'a' };

async function addBudget({ client }: Running, name: string, spec: PodDisruptionBudget['spec']): Promise<void> {
  await client.create(podDisruptionBudgets, {
    apiVersion: 'policy/v1',
    kind: 'PodDisruptionBudget',
    metadata: { name, namespace, finalizers: ['example.com/keep'] },
    spec: { selector: { matchLabels: labels }, ...spec },
  });
  await settle();
}

async function statusOf({ client }: Running, name: string): Promise<PodDisruptionBudget['status']> {
  await settle();
  return (await client.get(podDisruptionBudgets, name, { namespace })).status;
}

await t.test('a ReplicaSet gives its own scale unless an existing Deployment controls it', async (t) => {
  await using running = await Running.start((context) => [new DisruptionController(context)]);
  const { client } = running;
  const owned = (name: string, kind: string, owner: string, uid: string) => ({
    name,
    namespace,
    labels,
    // A restored object can still name the group that once served these kinds.
    ownerReferences: [
      { apiVersion: name === 'd' ? 'extensions/v1beta1' : 'apps/v1', kind, name: owner, uid, controller: true },
    ],
  });
  const spec = { selector: {}, template: {} };
  const web = await client.create(deployments, {
    apiVersion: 'apps/v1',
    kind: 'Deployment',
    metadata: { name: 'web', namespace },
    spec: { ...spec, replicas: 10 },
  });
  for (const metadata of [
    owned('a', 'Deployment', 'web', web.metadata.uid),
    owned('b', 'Deployment', 'gone', 'x'),
    owned('c', 'Rollout', 'web', 'y'),
    owned('d', 'Deployment', 'web', web.metadata.uid),
  ]) {
    const { name } = metadata;
    const set = await client.create(replicaSets, {
      apiVersion: 'apps/v1',
      kind: 'ReplicaSet',
      metadata,
      spec: { ...spec, replicas: 1 },
    });
    await client.create(pods, { ...pod(name), metadata: owned(name, 'ReplicaSet', name, set.metadata.uid) });
  }
  await addBudget(running, 'half', { minAvailable: '50%' });
  t.match(await statusOf(running, 'half'), { expectedPods: 12, desiredHealthy: 6 });
});

await t.test('overlapping and terminating budgets follow their pods, finished ones included', async (t) => {
  await using running = await Running.start((context) => [new DisruptionController(context)]);
  const { client } = running;
  await addBudget(running, 'first', { minAvailable: 1 });
  await addBudget(running, 'second', { selector: {}, minAvailable: 0 });
  await client.delete(podDisruptionBudgets, 'second', { namespace });
  await client.create(pods, pod('a', { labels }));
  await client.create(pods, pod('done', { labels, phase: 'Succeeded', ready: false }));
  t.match(await statusOf(running, 'first'), { expectedPods: 2, disruptionsAllowed: 0 });
  t.match(await statusOf(running, 'second'), { expectedPods: 2, disruptionsAllowed: 1 });
  t.same(await running.reasons('a'), ['MultiplePodDisruptionBudgets']);
});

await t.test('an eviction that does not delete its pod is undone after two minutes', async (t) => {
  await using running = await Running.start((context) => [new DisruptionController(context)]);
  const { client, clock } = running;
  const now = formatTime(clock.now());
  for (const reason of ['EvictionByEvictionAPI', 'TerminationByKubelet']) {
    const conditions = [{ type: 'DisruptionTarget', status: 'True', reason, lastTransitionTime: now }];
    await client.create(pods, {
      ...pod(reason === 'TerminationByKubelet' ? 'b' : 'a', { labels }),
      status: { conditions },
    });
  }
  await addBudget(running, 'budget', { minAvailable: 0 });
  const status = { disruptedPods: { a: now } };
  await client.patch(podDisruptionBudgets, 'budget', 'merge', { status }, { namespace, subresource: 'status' });
  const targets = async (): Promise<unknown[]> =>
    (await running.pods()).flatMap((each) => each.status?.conditions ?? []).map((each) => [each.status, each.reason]);
  const byKubelet = ['True', 'TerminationByKubelet'];
  await clock.advance(119_000);
  t.strictSame(await targets(), [['True', 'EvictionByEvictionAPI'], byKubelet]);
  t.same(await running.reasons('a'), []);
  await clock.advance(2000);
  t.strictSame(await targets(), [['False', undefined], byKubelet]);
  t.same(await running.reasons('a'), ['NotDeleted']);
});

await t.test('disruptionsAllowed follows from minAvailable, maxUnavailable and the disrupted pods', (t) => {
  const budget = (spec: PodDisruptionBudget['spec'], status?: PodDisruptionBudget['status']): PodDisruptionBudget => ({
    apiVersion: 'policy/v1',
    kind: 'PodDisruptionBudget',
    metadata: { name: 'b', namespace: 'default', generation: 1 },
    ...(spec === undefined ? {} : { spec }),
    ...(status === undefined ? {} : { status }),
  });
  const four = [pod('a'), pod('b'), pod('c'), pod('d', { ready: false })];
  const allowed = (each: PodDisruptionBudget): number | undefined =>
    planDisruption({ budget: each, pods: four, expectedScale: 4, nowMs: NOW_MS, now: formatTime(NOW_MS) }).status
      .disruptionsAllowed;
  t.equal(allowed(budget({})), 0);
  t.equal(allowed(budget({ minAvailable: 0 })), 3);
  t.equal(allowed(budget({ minAvailable: 2 })), 1);
  t.equal(allowed(budget({ minAvailable: 3 })), 0);
  t.equal(allowed(budget({ minAvailable: '50%' })), 1);
  t.equal(allowed(budget({ maxUnavailable: 1 })), 0);
  t.equal(allowed(budget({ maxUnavailable: 2 })), 1);
  t.equal(
    planDisruption({
      budget: budget({ maxUnavailable: 2 }),
      pods: four,
      expectedScale: undefined,
      nowMs: NOW_MS,
      now: formatTime(NOW_MS),
    }).status.disruptionsAllowed,
    0,
    'no disruption is allowed while the scale is unknown',
  );
  const status = {
    currentHealthy: 0,
    desiredHealthy: 0,
    disruptionsAllowed: 0,
    expectedPods: 0,
    disruptedPods: { a: formatTime(NOW_MS - 60_000), gone: formatTime(NOW_MS), b: formatTime(NOW_MS - 130_000) },
  };
  const plan = planDisruption({
    budget: budget({ minAvailable: 1 }, status),
    pods: four,
    expectedScale: 4,
    nowMs: NOW_MS,
    now: formatTime(NOW_MS),
  });
  t.match(plan, { requeueAfterMs: 60_000, status: { currentHealthy: 2, disruptionsAllowed: 1 } });
  t.same(
    Object.keys(plan.status.disruptedPods ?? {}),
    ['a'],
    'only a recent eviction of an existing pod stays in disruptedPods',
  );
  t.end();
});

await t.test('a second worker syncs a budget while another waits for the API server', async (t) => {
  const concurrentSyncs = { ...defaultOptions.concurrentSyncs, disruption: 2 };
  await using running = await Running.start((context) => [new DisruptionController(context)], { concurrentSyncs });
  running.server.reactor = ({ path }) => path.endsWith('/slow/status');
  for (const name of ['slow', 'quick']) await addBudget(running, name, { minAvailable: 1 });
  t.match(await statusOf(running, 'quick'), { desiredHealthy: 1 });
});
