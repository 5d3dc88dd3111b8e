// The time methods of startCluster(), with @kubernetes/client-node as the user's program.
import { once } from 'node:events';
import { createServer } from 'node:https';
import type { AddressInfo } from 'node:net';
import { json } from 'node:stream/consumers';
import { BatchV1Api, CoreV1Api, KubeConfig, makeInformer } from '@kubernetes/client-node';
import t from '@naru/testkit/tap';
import { slow } from '@naru/testkit/scale';
import { startCluster, type ClusterObject } from '@naru/naru';
import { eventually } from '@naru/testkit';

const HOUR_MS = 3_600_000;
const namespace = 'default';

const cluster = await startCluster({ time: 'frozen' });
t.teardown(async () => await cluster.stop());
const config = new KubeConfig();
config.loadFromString(cluster.kubeconfig);
const core = config.makeApiClient(CoreV1Api);

const configMap = (name: string) => ({ apiVersion: 'v1', kind: 'ConfigMap', metadata: { name } });
const jobSpec = (runsFor: string) => ({
  template: {
    metadata: { annotations: { 'hollow.naru.dev/runs-for': runsFor } },
    spec: { restartPolicy: 'Never', containers: [{ name: 'main', image: 'app' }] },
  },
});
const hasSucceeded = ({ status }: ClusterObject): boolean => (status as { succeeded?: number }).succeeded === 1;
const align = async (periodMs: number): Promise<number> => {
  await cluster.advance(periodMs - (cluster.clock.now() % periodMs));
  return cluster.clock.now();
};

await t.test('invalid arguments are refused', async (t) => {
  await t.rejects(cluster.advance('soon'), { name: 'ClusterError', message: /invalid duration "soon"/u });
  await t.rejects(cluster.settle({ timeout: -1 }), /"timeout" must be/u);
  await t.rejects(cluster.attach({}), /at least one of the methods/u);
  await t.rejects(startCluster({ processes: true, seed: 1 }), /not available with \{ processes: true \}/u);
  using _ = await cluster.attach({ nextTimer: () => Number.NaN });
  await t.rejects(cluster.advance('1s'), /nextTimer\(\) must return milliseconds/u);
});

await t.test('an informer sees each run of a CronJob, without an error or a relist', slow, async (t) => {
  const batch = config.makeApiClient(BatchV1Api);
  let lists = 0;
  const informer = makeInformer(config, `/apis/batch/v1/namespaces/${namespace}/jobs`, async () => {
    lists++;
    return await batch.listNamespacedJob({ namespace });
  });
  const seen = { created: [] as number[], connects: 0, errors: [] as unknown[] };
  const startMs = await align(HOUR_MS);
  informer.on('add', ({ metadata }) =>
    seen.created.push((new Date(metadata?.creationTimestamp ?? 0).getTime() - startMs) / HOUR_MS),
  );
  informer.on('connect', () => seen.connects++);
  informer.on('error', (error: unknown) => seen.errors.push(error));
  await informer.start();
  const spec = { schedule: '0 * * * *', timeZone: 'UTC', jobTemplate: { spec: jobSpec('1s') } };
  await cluster.apply({ apiVersion: 'batch/v1', kind: 'CronJob', metadata: { name: 'hourly' }, spec });

  await cluster.advance('6h30m');
  const stored = (await cluster.list('Job')).map(({ metadata }) => metadata.resourceVersion).join();
  await eventually(
    () =>
      informer
        .list()
        .map(({ metadata }) => metadata?.resourceVersion)
        .join() === stored,
  );
  t.same({ ...seen, lists }, { created: [1, 2, 3, 4, 5, 6], connects: 1, errors: [], lists: 1 });
  await informer.stop();
  await cluster.delete('CronJob/hourly');
});

await t.test('a token expires in cluster time, but certificates outlast 400 days', slow, async (t) => {
  const issue = async (): Promise<CoreV1Api> => {
    const body = { spec: { audiences: [], expirationSeconds: 600 } };
    const { status } = await core.createNamespacedServiceAccountToken({ name: 'default', namespace, body });
    const own = new KubeConfig();
    own.loadFromString(cluster.kubeconfig);
    own.users = own.users.map(({ name }) => ({ name, token: status?.token ?? '' }));
    return own.makeApiClient(CoreV1Api);
  };
  const byToken = await issue();
  await cluster.advance('9m');
  await t.rejects(byToken.listNode(), { code: 403 });
  await cluster.advance('3m');
  await t.rejects(byToken.listNode(), { code: 401 });

  await cluster.advance('400d');
  t.equal((await core.listNode()).items.length, 1);
  await t.rejects((await issue()).listNode(), { code: 403 });
});

await t.test('a wait moves frozen time only as far as it must, and at most by its timeout', slow, async (t) => {
  const startMs = await align(1000);
  await cluster.apply({ apiVersion: 'batch/v1', kind: 'Job', metadata: { name: 'long' }, spec: jobSpec('10m') });
  await t.rejects(cluster.waitFor('Job/long', hasSucceeded, { timeout: 500 }), /Time is frozen/u);
  t.ok(cluster.clock.now() - startMs <= 500);
  await cluster.apply({ apiVersion: 'batch/v1', kind: 'Job', metadata: { name: 'longer' }, spec: jobSpec('11m') });
  await cluster.waitFor('Job/long', hasSucceeded, { timeout: '1h' });
  await cluster.settle();
  t.equal(Math.floor((cluster.clock.now() - startMs) / 10_000), 60);
  await cluster.waitFor('Job/longer', hasSucceeded, { timeout: '1h' });
});

await t.test(
  'a wait advances frozen time to periodic work, but not past a program that may still act',
  slow,
  async (t) => {
    const awaitDevice = async (name: string, timeout: string): Promise<number> => {
      await cluster.advance('10m');
      const startMs = cluster.clock.now();
      const node = await core.readNode({ name: 'node-1' });
      const limits = { [`example.com/${name}`]: '1' };
      Object.assign(node.status?.capacity ?? {}, limits);
      await core.replaceNodeStatus({ name: 'node-1', body: node });
      const containers = [{ name: 'main', image: 'app', resources: { limits } }];
      const spec = { activeDeadlineSeconds: 600, template: { spec: { restartPolicy: 'Never', containers } } };
      await cluster.apply({ apiVersion: 'batch/v1', kind: 'Job', metadata: { name }, spec });
      await cluster.waitFor(`Job/${name}`, hasSucceeded, { timeout });
      return cluster.clock.now() - startMs;
    };
    // The kubelet's next status update makes the device allocatable, and the pod then runs for a second.
    for (const timeout of ['30s', '1h']) {
      const movedMs = await awaitDevice(`gpu-${timeout}`, timeout);
      t.ok(movedMs > 1000 && movedMs <= 15_000, `with a timeout of ${timeout}, after ${movedMs} ms`);
    }

    const path = `/api/v1/namespaces/${namespace}/configmaps`;
    const informer = makeInformer(config, path, async () => await core.listNamespacedConfigMap({ namespace }));
    t.teardown(async () => await informer.stop());
    await informer.start();
    await cluster.apply(configMap('request'));
    await eventually(() => informer.get('request', namespace) !== undefined);
    const startMs = cluster.clock.now();
    const waited = cluster.waitFor('ConfigMap/response', () => true);
    // The steps of the wait take turns with these.
    for (let round = 0; round < 10; round++) await cluster.settle();
    await core.createNamespacedConfigMap({ namespace, body: configMap('response') });
    await waited;
    t.equal(cluster.clock.now(), startMs);
  },
);

await t.test(
  'time that a wait has spent on periodic work is not charged to a Job that comes later',
  slow,
  async (t) => {
    await cluster.apply(configMap('changed'));
    const startMs = cluster.clock.now();
    const waited = cluster.waitFor('Job/late', hasSucceeded, { timeout: '30s' });
    await eventually(() => cluster.clock.now() > startMs);
    const template = {
      metadata: { annotations: { 'hollow.naru.dev/runs-for': '29s' } },
      spec: { restartPolicy: 'Never', containers: [{ name: 'main', image: 'app' }] },
    };
    await cluster.apply({ apiVersion: 'batch/v1', kind: 'Job', metadata: { name: 'late' }, spec: { template } });
    await t.resolves(waited);
  },
);

await t.test('a wait moves frozen time to the expiry of an Event', slow, async (t) => {
  const startMs = cluster.clock.now();
  const involvedObject = { kind: 'Pod', name: 'any', namespace };
  await cluster.apply({ apiVersion: 'v1', kind: 'Event', metadata: { name: 'note' }, involvedObject });
  await cluster.waitForDeletion('Event/note', { timeout: '3h' });
  const minutes = (cluster.clock.now() - startMs) / 60_000;
  t.ok(minutes >= 60 && minutes <= 61, `after ${minutes} minutes`);
});

await t.test('an attached program acts at the exact times of its timers, and is waited for', async (t) => {
  const startMs = await align(1000);
  const timers = [startMs + 90_000, startMs + HOUR_MS, startMs + 3 * HOUR_MS];
  const fired: number[] = [];
  let due = 0;
  const attachment = await cluster.attach({
    nextTimer: () => timers[0],
    advanceTo(ms) {
      for (; (timers[0] ?? Infinity) <= ms; due++) timers.shift();
    },
    async idle() {
      for (; due > 0; due--) {
        const { metadata } = await core.createNamespacedConfigMap({ namespace, body: configMap(`t${timers.length}`) });
        fired.push(Number(metadata?.creationTimestamp) - startMs, cluster.clock.now() - startMs);
      }
    },
  });
  await cluster.advance('2h');
  attachment.detach();
  await cluster.advance('2h');
  t.same(fired, [90_000, 90_000, HOUR_MS, HOUR_MS]);
});

await t.test('time stands still during a webhook call', slow, async (t) => {
  const { caBundle, ...keys } = await cluster.webhookCertificate();
  const [called, released] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
  await using server = createServer(keys, (request, response) => {
    void json(request).then(async (body) => {
      const { request: review, ...typeMeta } = body as { request: { uid: string } };
      called.resolve();
      await released.promise;
      response.setHeader('connection', 'close');
      return response.end(JSON.stringify({ ...typeMeta, response: { uid: review.uid, allowed: true } }));
    });
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const webhook = {
    name: 'slow.example.com',
    clientConfig: { url: `https://127.0.0.1:${(server.address() as AddressInfo).port}`, caBundle },
    rules: [{ operations: ['CREATE'], apiGroups: [''], apiVersions: ['v1'], resources: ['configmaps'] }],
    sideEffects: 'None',
    admissionReviewVersions: ['v1'],
    timeoutSeconds: 30,
  };
  const kind = 'ValidatingWebhookConfiguration';
  await cluster.apply({
    apiVersion: 'admissionregistration.k8s.io/v1',
    kind,
    metadata: { name: 'slow' },
    webhooks: [webhook],
  });
  await cluster.settle();

  const startMs = cluster.clock.now();
  const creating = core.createNamespacedConfigMap({ namespace, body: configMap('checked') });
  await called.promise;
  await t.rejects(
    cluster.advance('1h', { timeout: 300 }),
    /create configmaps default \(in progress\)\n {2}webhook call to/u,
  );
  t.equal(cluster.clock.now(), startMs);
  const settling = cluster.settle();
  released.resolve();
  await settling;
  await t.resolves(cluster.get('ConfigMap/checked'));
  await creating;
});
