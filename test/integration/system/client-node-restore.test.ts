// The informers of @kubernetes/client-node across snapshot() and restore().
import {
  CoreV1Api,
  CustomObjectsApi,
  KubeConfig,
  makeInformer,
  type KubernetesListObject,
  type KubernetesObject,
} from '@kubernetes/client-node';
import t from '@naru/testkit/tap';
import { startCluster, type Snapshot } from '@naru/naru';
import { eventually } from '@naru/testkit';

const cluster = await startCluster();
t.teardown(async () => await cluster.stop());
const config = new KubeConfig();
config.loadFromString(cluster.kubeconfig);
const core = config.makeApiClient(CoreV1Api);
const custom = config.makeApiClient(CustomObjectsApi);

const definition = `
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: { name: ferries.example.com }
spec:
  group: example.com
  scope: Namespaced
  names: { plural: ferries, kind: Ferry }
  versions: [{ name: v1, served: true, storage: true, schema: { openAPIV3Schema: { type: object } } }]`;
const ferry = (name: string, route: string): string =>
  `{ apiVersion: example.com/v1, kind: Ferry, metadata: { name: ${name}, labels: { route: ${route} } } }`;
const deployment = (replicas: number, route: string): string => `
apiVersion: apps/v1
kind: Deployment
metadata: { name: web }
spec:
  replicas: ${replicas}
  selector: { matchLabels: { app: web } }
  template:
    metadata: { labels: { app: web, route: ${route} } }
    spec: { containers: [{ name: main, image: app }] }`;

type List = () => Promise<KubernetesListObject<KubernetesObject>>;
const versionsOf = (objects: readonly KubernetesObject[]): string =>
  objects
    .map(({ metadata }) => `${metadata?.name} ${metadata?.uid} ${metadata?.resourceVersion}`)
    .toSorted()
    .join('\n');

async function follow(kind: 'pods' | 'ferries', labelSelector?: string) {
  const selection = { namespace: 'default', ...(labelSelector === undefined ? {} : { labelSelector }) };
  const list: List = async () =>
    kind === 'pods'
      ? await core.listNamespacedPod(selection)
      : await (custom.listNamespacedCustomObject({
          group: 'example.com',
          version: 'v1',
          plural: kind,
          ...selection,
        }) as ReturnType<List>);
  const seen = { lists: 0, errors: [] as unknown[], events: [] as string[], revisions: [] as number[] };
  const path = `${kind === 'pods' ? '/api/v1' : '/apis/example.com/v1'}/namespaces/default/${kind}`;
  const countedList: List = async () => {
    seen.lists++;
    return await list();
  };
  const informer = makeInformer(config, path, countedList, labelSelector);
  informer.on('error', (error: unknown) => seen.errors.push(error));
  await informer.start();
  for (const verb of ['add', 'update', 'delete'] as const)
    informer.on(verb, ({ metadata }) => {
      seen.events.push(`${verb} ${metadata?.name}`);
      seen.revisions.push(Number(metadata?.resourceVersion));
    });
  const caughtUp = async (): Promise<void> =>
    await eventually(async () => versionsOf(informer.list()) === versionsOf((await list()).items)).then(
      () => undefined,
    );
  return { seen, informer, caughtUp };
}

const empty = await cluster.snapshot();

await t.test('informers follow restores by ordinary events', async (t) => {
  await cluster.apply([definition, deployment(2, 'north'), ferry('changed', 'north'), ferry('replaced', 'north')]);
  const a = await cluster.snapshot();
  const selected = await follow('ferries', 'route=north');
  const all = [selected, await follow('ferries'), await follow('pods'), await follow('pods', 'route=north')];
  t.teardown(async () => await Promise.all(all.map(async ({ informer }) => await informer.stop())));
  const allCaughtUp = async (): Promise<unknown> =>
    await Promise.all(all.map(async ({ caughtUp }) => await caughtUp()));

  await cluster.delete('Ferry/replaced');
  await cluster.apply([deployment(3, 'south'), ferry('changed', 'south'), ferry('replaced', 'north')]);
  const b = await cluster.snapshot();
  await allCaughtUp();
  selected.seen.events.length = 0;
  await cluster.restore(a);
  await allCaughtUp();
  t.strictSame(selected.seen.events.toSorted(), ['add changed', 'add replaced', 'delete replaced']);
  for (const snapshot of [b, a]) {
    await cluster.restore(snapshot);
    await allCaughtUp();
  }
  for (const { seen } of all) {
    t.strictSame({ lists: seen.lists, errors: seen.errors }, { lists: 1, errors: [] });
    const increasing = [...new Set(seen.revisions)].toSorted((x, y) => x - y);
    t.strictSame(seen.revisions, increasing, 'each event has a new resourceVersion');
  }

  await cluster.restore(empty);
  await eventually(() => all.every(({ informer }) => informer.list().length === 0));
  await t.rejects(cluster.list('Ferry'), /doesn't have a resource type/u, 'the CRD is deleted after its objects');
  await cluster.restore(a);
  t.equal((await cluster.list('Ferry')).length, 2);
});

await t.test('an Event can be created right after a restore has removed another', async (t) => {
  const record = async (name: string): Promise<unknown> => {
    const involvedObject = { kind: 'Pod', namespace: 'default', name: 'web' };
    return await core.createNamespacedEvent({ namespace: 'default', body: { metadata: { name }, involvedObject } });
  };
  const snapshot = await cluster.snapshot();
  await record('recorded');
  await cluster.restore(snapshot);
  await t.resolves(record('recorded'));
});

await t.test('restore() takes only snapshots of its own cluster', async (t) => {
  await using other = await startCluster({ nodes: 0 });
  await t.rejects(other.restore(empty), /belongs to another cluster/u);
  const pending = other.snapshot();
  await t.rejects(other.restore(pending as unknown as Snapshot), /await the result of snapshot/u);
  for (const value of [undefined, null, 'clean', {}])
    await t.rejects(other.restore(value as Snapshot), /takes a result of snapshot/u);
  await t.resolves(other.restore(await pending));
});
