// With the default patience, a slow operator neither hides a bug nor raises a false alarm.
import { setTimeout as delay } from 'node:timers/promises';
import { configMaps, customResourceDefinitions, secrets, type ConfigMap, type Stored } from '@naru/api';
import { loadKubeconfig, RestClient, unlessGone } from '@naru/client';
import { startCluster, type ExploreOptions, type ExploreReport } from '@naru/naru';
import t from '@naru/testkit/tap';

await using cluster = await startCluster({ nodes: 0 });
const inDefault = { namespace: 'default' };

type Reconcile = (wish: Stored<ConfigMap>, client: RestClient, signal: AbortSignal) => Promise<unknown>;

/** It reconciles the ConfigMap `wish` at each event, and again 8 s after an error. */
const operatorOf =
  (reconcile: Reconcile): ExploreOptions['operator'] =>
  async ({ kubeconfigPath }) => {
    const client = new RestClient(await loadKubeconfig(kubeconfigPath));
    const stop = new AbortController();
    const { signal } = stop;
    const running = (async () => {
      for (; ; await delay(8000, undefined, { signal }))
        try {
          for await (const { type, object } of client.watch(configMaps, {
            fieldSelector: 'metadata.name=wish',
            signal,
          }))
            if (type !== 'DELETED') await reconcile(object, client, signal);
        } catch {
          // Retried.
        }
    })().catch(() => undefined);
    return {
      async stop() {
        stop.abort();
        await running;
        await client[Symbol.asyncDispose]();
      },
    };
  };

async function explore(
  reconcile: Reconcile,
  sizes: readonly string[],
  options: Partial<ExploreOptions>,
): Promise<ExploreReport> {
  return await cluster.explore({
    operator: operatorOf(reconcile),
    async scenario() {
      for (const size of sizes) {
        await cluster.apply({ apiVersion: 'v1', kind: 'ConfigMap', metadata: { name: 'wish' }, data: { size } });
        await cluster.settle();
      }
      await cluster.delete('ConfigMap/wish');
    },
    budget: { failures: 1 },
    onProgress: () => undefined,
    ...options,
  });
}

async function writeChild({ metadata: { name, uid }, data }: Stored<ConfigMap>, client: RestClient): Promise<void> {
  const metadata = {
    name: `child-${data?.['size']}`,
    ownerReferences: [{ apiVersion: 'v1', kind: 'ConfigMap', name, uid }],
  };
  const child = { apiVersion: 'v1', kind: 'Secret', metadata };
  await client.patch(secrets, metadata.name, 'apply', child, { ...inDefault, fieldManager: 'test' });
}

/** Its bug: it marks a size as done before it works on it. The size 2 takes 5 s. */
const marksFirst: Reconcile = async (wish, client, signal) => {
  const done = wish.data?.['size'] ?? '';
  if (wish.metadata.annotations?.['done'] === done) return;
  await client.patch(configMaps, 'wish', 'merge', { metadata: { annotations: { done } } }, inDefault);
  await delay(done === '2' ? 5000 : 0, undefined, { signal });
  if ((await unlessGone(client.get(configMaps, 'wish', inDefault))) !== undefined) await writeChild(wish, client);
};

for (const [title, sizes] of [
  ['the first step', ['2']],
  ['a later step', ['1', '2', '3']],
] as const)
  await t.test(`a child that comes after a pause in ${title} is compared`, async (t) => {
    const replay = { type: 'restart', target: 'ConfigMap/wish', step: sizes.indexOf('2') + 1 } as const;
    t.match(await explore(marksFirst, sizes, { replay }), {
      failures: [{ differences: ['Secret/child-2 is missing'] }],
    });
  });

await t.test('an operator that repairs a fault at its next requeue passes', async (t) => {
  const report = await explore(writeChild, ['1'], { faults: ['refuse'], budget: { trials: 1 } });
  t.match(report, { ok: true, trials: 1 });
  t.strictSame(report.unconfirmed, []);
});

await t.test('a CRD that comes and goes is no damage, nor is its APIService', async (t) => {
  const name = 'tickets.tickets.example.com';
  /** At each reconciliation, it creates a CRD and deletes it again. */
  const triesDefinition: Reconcile = async (wish, client, signal) => {
    const version = { name: 'v1', served: true, storage: true, schema: { openAPIV3Schema: { type: 'object' } } };
    const spec = {
      group: 'tickets.example.com',
      scope: 'Cluster',
      names: { kind: 'Ticket', plural: 'tickets' },
      versions: [version],
    };
    const definition = {
      apiVersion: 'apiextensions.k8s.io/v1',
      kind: 'CustomResourceDefinition',
      metadata: { name },
      spec,
    };
    await client.patch(customResourceDefinitions, name, 'apply', definition, { fieldManager: 'test' });
    await delay(300, undefined, { signal });
    await client.delete(customResourceDefinitions, name);
    await writeChild(wish, client);
  };
  const replay = { type: 'restart', target: 'Secret', step: 1 } as const;
  t.match(await explore(triesDefinition, ['1'], { replay, patience: '1s' }), { ok: true, trials: 1 });
});
