import assert from 'node:assert/strict';
import { ApiException, KubeConfig } from '@kubernetes/client-node';
import { startCluster, type Cluster, type ClusterObject, type Snapshot } from 'naru';
import { startController, type Controller } from '../src/controller.ts';
import type { Ferry } from '../src/ferry.ts';
import { startWebhook, webhookConfiguration, type Webhook } from '../src/webhook.ts';

type Hook = (run: () => Promise<void>) => void;

/** The functions that node:test and vitest have in common. A project with one test runner imports them instead. */
export interface TestRunner {
  readonly test: (name: string, run: () => Promise<void>) => unknown;
  readonly beforeAll: Hook;
  readonly afterAll: Hook;
  readonly beforeEach: Hook;
  readonly afterEach: Hook;
}

const ferry = (name: string, spec: Partial<Ferry['spec']> = {}) => ({
  apiVersion: 'example.com/v1',
  kind: 'Ferry',
  metadata: { name },
  spec: { route: 'Jamsil to Ttukseom', image: 'naru.dev/hello:1', ...spec },
});

const isReady = ({ metadata, status }: Ferry): boolean =>
  status?.phase === 'Ready' && status.observedGeneration === metadata.generation;

export function defineTests({ test, beforeAll, afterAll, beforeEach, afterEach }: TestRunner): void {
  const config = new KubeConfig();
  let cluster: Cluster;
  let webhook: Webhook;
  let clean: Snapshot;
  let controller: Controller;
  let errors: unknown[];

  /** The only pod of a Ferry, apart from those that are being deleted. */
  async function podOf(name: string): Promise<ClusterObject> {
    const pods = await cluster.list('Pod', { labelSelector: `example.com/ferry=${name}` });
    const [pod, ...others] = pods.filter(({ metadata }) => metadata.deletionTimestamp === undefined);
    assert.ok(pod);
    assert.deepEqual(others, []);
    return pod;
  }

  beforeAll(async () => {
    cluster = await startCluster({ nodes: 2 });
    await cluster.apply(['crds/*.yaml', 'rbac.yaml']);
    // The controller gets only the permissions of rbac.yaml.
    config.loadFromString(await cluster.kubeconfigFor({ serviceAccount: 'ferry-system/ferry-operator' }));

    const { cert, key, caBundle } = await cluster.webhookCertificate();
    webhook = await startWebhook({ cert, key, host: '127.0.0.1', port: 0, registry: 'naru.dev' });
    await cluster.apply(webhookConfiguration({ url: `https://127.0.0.1:${webhook.port}`, caBundle }));
    clean = await cluster.snapshot();
  });

  afterAll(async () => {
    await cluster?.stop();
    await webhook?.stop();
  });

  beforeEach(async () => {
    errors = [];
    controller = await startController(config, (error) => errors.push(error));
  });

  afterEach(async () => {
    // A running controller would react to the restore, and could recreate objects.
    await controller.stop();
    await cluster.restore(clean);
    // Conflicts are normal, and are retried. Any other error, such as a missing permission, fails the test.
    const unexpected = errors.filter((error) => !(error instanceof ApiException && error.code === 409));
    assert.deepEqual(unexpected, []);
  });

  test('a Ferry becomes Ready when its pods are', async () => {
    await cluster.apply('ferry.yaml');
    const { metadata, status } = await cluster.waitFor('Ferry/one', isReady);
    assert.equal(status?.readyReplicas, 2);
    const deployment = await cluster.get('Deployment/one');
    assert.equal(deployment.metadata.ownerReferences?.[0]?.uid, metadata.uid);
  });

  test('a restore has removed the objects of the previous test', async () => {
    for (const kind of ['Ferry', 'Deployment', 'Pod']) assert.deepEqual(await cluster.list(kind), []);
  });

  test('a new image is rolled out', async () => {
    await cluster.apply(ferry('one'));
    await cluster.waitFor('Ferry/one', isReady);
    await cluster.apply(ferry('one', { image: 'naru.dev/hello:2' }));
    await cluster.waitFor('Ferry/one', isReady);
    assert.equal((await podOf('one')).spec.containers[0].image, 'naru.dev/hello:2');
  });

  test('a deleted Deployment is recreated', async () => {
    await cluster.apply(ferry('one'));
    await cluster.waitFor('Ferry/one', isReady);
    const { uid } = (await cluster.get('Deployment/one')).metadata;
    await cluster.delete('Deployment/one');
    const { status } = await cluster.waitFor(
      'Deployment/one',
      (each) => each.metadata.uid !== uid && each.status?.readyReplicas > 0,
    );
    assert.equal(status.readyReplicas, 1);
  });

  test('after a deletion, the finalizer updates the timetable and the garbage collector removes the pods', async () => {
    await cluster.apply([ferry('one', { route: 'east' }), ferry('two', { route: 'west' })]);
    for (const name of ['one', 'two']) await cluster.waitFor(`Ferry/${name}`, isReady);
    assert.deepEqual((await cluster.get('ConfigMap/timetable')).data, { one: 'east', two: 'west' });
    const pod = await podOf('one');

    await cluster.delete('Ferry/one');
    for (const ref of ['Ferry/one', 'Deployment/one', pod]) await cluster.waitForDeletion(ref);
    assert.deepEqual((await cluster.get('ConfigMap/timetable')).data, { two: 'west' });
  });

  test('the webhook rejects an image from another registry', async () => {
    await assert.rejects(
      cluster.apply(ferry('one', { image: 'example.org/boat:1' })),
      /admission webhook "ferries\.example\.com" denied the request: image example\.org\/boat:1 is not from naru\.dev/u,
    );
    assert.deepEqual(await cluster.list('Ferry'), []);
  });

  test('a Ferry is Pending while its container is in CrashLoopBackOff', async () => {
    await cluster.apply(ferry('one'));
    await cluster.waitFor('Ferry/one', isReady);
    const pod = await podOf('one');

    // The first restart is immediate. After the fifth crash, the kubelet waits for 80 seconds.
    for (let crashes = 0; crashes < 5; crashes++) {
      await cluster.advance('1m');
      await cluster.failPod(pod, { exitCode: 1 });
    }
    await cluster.waitFor('Ferry/one', (each) => each.status?.phase === 'Pending');
    await cluster.advance('2m');
    await cluster.waitFor('Ferry/one', isReady);
    assert.equal((await cluster.get(pod)).status.containerStatuses[0].restartCount, 5);
  });

  test('a Ferry moves off a failed node', async () => {
    await cluster.apply(ferry('one'));
    await cluster.waitFor('Ferry/one', isReady);
    const { nodeName } = (await podOf('one')).spec;

    await cluster.failNode(nodeName);
    await cluster.advance('2m');
    await cluster.waitFor('Ferry/one', (each) => each.status?.phase === 'Pending');
    // A pod tolerates an unreachable node for five minutes.
    await cluster.advance('5m');
    await cluster.waitFor('Ferry/one', isReady);
    assert.notEqual((await podOf('one')).spec.nodeName, nodeName);
  });
}
