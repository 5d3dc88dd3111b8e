import t from 'tap';
import { findCondition, podDisruptionBudgets, pods, type OwnerReference, type Resource } from '@naru/api';
import { settle } from '@naru/testkit';
import { DisruptionController } from '../src/disruption/disruption-controller.ts';
import { Running, serveDiscovery } from './running.ts';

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
