// The controllers together, under RBAC, with the real API server, scheduler and hollow kubelets. Time is frozen.
import assert from 'node:assert/strict';
import { slow } from '@naru/testkit/scale';
import t from '@naru/testkit/tap';
import {
  configMaps,
  cronJobs,
  daemonSets,
  deployments,
  endpoints,
  endpointSlices,
  findCondition,
  jobs,
  namespaces,
  nodes,
  persistentVolumeClaims,
  pods,
  replicaSets,
  serviceAccounts,
  services,
  statefulSets,
  type Deployment,
  type KubeObject,
  type Resource,
} from '@naru/api';
import { listAll, RestClient } from '@naru/client';
import { start } from '@naru/embedded';
import { testEnvironment } from '@naru/testkit';

await using cluster = await start({ nodes: 2, time: 'frozen', seed: 1 }, testEnvironment());
await using client = new RestClient(cluster.api);
const namespace = 'default';

async function list<T extends KubeObject>(resource: Resource<T>, labelSelector = ''): Promise<T[]> {
  return (await listAll(client, resource, { namespace, labelSelector })).items;
}

const template = (app: string, image: string, rest: object = {}) => ({
  metadata: { labels: { app } },
  spec: { containers: [{ name: 'c', image, ports: [{ name: 'http', containerPort: 8080 }] }], ...rest },
});

const web = {
  apiVersion: 'apps/v1',
  kind: 'Deployment',
  metadata: { name: 'web', namespace },
  spec: { replicas: 3, selector: { matchLabels: { app: 'web' } }, template: template('web', 'v1') },
} satisfies Deployment;

/** Settles, and returns the Deployment. @throws AssertionError unless `kubectl rollout status` would report success */
async function rolledOut(): Promise<Deployment> {
  await cluster.settle();
  const found = await client.get(deployments, 'web', { namespace });
  const { replicas } = found.spec ?? {};
  assert.partialDeepStrictEqual(found.status, {
    observedGeneration: found.metadata.generation,
    replicas,
    updatedReplicas: replicas,
    availableReplicas: replicas,
  });
  return found;
}

async function update(spec: object): Promise<Deployment> {
  await client.patch(deployments, 'web', 'merge', { spec }, { namespace });
  return await rolledOut();
}

await t.test('a namespace gets its ServiceAccount and the root CA, and each node a pod CIDR', async (t) => {
  await t.resolves(client.get(serviceAccounts, 'default', { namespace }));
  t.match((await client.get(configMaps, 'kube-root-ca.crt', { namespace })).data, {
    'ca.crt': /^-----BEGIN CERTIFICATE-----/u,
  });
  const cidrs = (await listAll(client, nodes)).items.flatMap(({ spec }) => spec?.podCIDR ?? []);
  t.equal(new Set(cidrs).size, 2);
});

await t.test('a Deployment is rolled out, updated, rolled back and scaled, and its endpoints follow', async (t) => {
  const revisionOf = ({ metadata }: Deployment): unknown => metadata.annotations?.['deployment.kubernetes.io/revision'];
  const readiness = async (): Promise<unknown> =>
    (await list(endpointSlices, 'kubernetes.io/service-name=web')).map((slice) =>
      slice.endpoints?.map(({ conditions }) => conditions?.ready),
    );
  await client.create(deployments, web);
  await client.create(services, {
    apiVersion: 'v1',
    kind: 'Service',
    metadata: { name: 'web', namespace },
    spec: { selector: { app: 'web' }, ports: [{ port: 80, targetPort: 'http' }] },
  });
  t.equal(revisionOf(await rolledOut()), '1');
  t.strictSame(await readiness(), [[true, true, true]]);
  const { subsets } = await client.get(endpoints, 'web', { namespace });
  t.equal(subsets?.[0]?.addresses?.length, 3);
  t.match(subsets?.[0]?.ports, [{ port: 8080 }]);
  const updated = await update({ template: template('web', 'v2') });
  t.equal(revisionOf(updated), '2');
  t.match(findCondition(updated.status?.conditions, 'Progressing'), {
    status: 'True',
    reason: 'NewReplicaSetAvailable',
  });
  t.equal(revisionOf(await update({ replicas: 5, template: template('web', 'v1') })), '3');
  t.equal((await list(replicaSets)).length, 2, 'the first ReplicaSet is reused');
  t.strictSame(await readiness(), [[true, true, true, true, true]]);
  await update({ replicas: 4 });
  t.equal((await list(pods, 'app=web')).length, 4);
});

await t.test('the pods of a failed node are replaced on another node', slow, async (t) => {
  const tolerations = ['not-ready', 'unreachable'].map((key) => ({
    key: `node.kubernetes.io/${key}`,
    operator: 'Exists',
    effect: 'NoExecute',
    tolerationSeconds: 1,
  }));
  const runningOnFirst = async (): Promise<number> =>
    (await list(pods, 'app=web')).filter(
      ({ metadata, spec, status }) =>
        metadata.deletionTimestamp === undefined && spec?.nodeName === 'node-1' && status?.phase === 'Running',
    ).length;
  await update({ template: template('web', 'v3', { tolerations }) });
  t.ok((await runningOnFirst()) < 4);
  await cluster.stopNode('node-2');
  await cluster.advance('90s');
  t.equal(await runningOnFirst(), 4);
  const { spec, status } = await client.get(nodes, 'node-2');
  t.match(findCondition(status?.conditions, 'Ready'), { status: 'Unknown', reason: 'NodeStatusUnknown' });
  t.ok(spec?.taints?.some(({ key, effect }) => key === 'node.kubernetes.io/unreachable' && effect === 'NoExecute'));
  await cluster.startNode('node-2');
  await cluster.advance('10s');
  t.same((await client.get(nodes, 'node-2')).spec?.taints ?? [], []);
});

await t.test('background, foreground and orphan deletion of a Deployment', slow, async (t) => {
  const remove = async (propagationPolicy: 'Background' | 'Foreground' | 'Orphan'): Promise<void> => {
    await client.delete(deployments, 'web', { namespace, body: { propagationPolicy } });
    await cluster.settle();
    t.same(await list(deployments), []);
  };
  const podUids = async (): Promise<unknown> => (await list(pods, 'app=web')).map(({ metadata }) => metadata.uid);
  await remove('Background');
  t.same([await list(replicaSets), await podUids()], [[], []]);

  await client.create(deployments, web);
  await rolledOut();
  const blocker = (await list(replicaSets))[0]?.metadata.name ?? '';
  const setFinalizers = async (finalizers: readonly string[]): Promise<void> => {
    await client.patch(replicaSets, blocker, 'merge', { metadata: { finalizers } }, { namespace });
    await cluster.settle();
  };
  await setFinalizers(['example.com/hold']);
  await client.delete(deployments, 'web', { namespace, body: { propagationPolicy: 'Foreground' } });
  await cluster.settle();
  t.equal((await list(deployments)).length, 1, 'the owner waits for its dependents');
  await setFinalizers([]);
  t.same([await list(deployments), await list(replicaSets)], [[], []]);

  await client.create(deployments, web);
  await rolledOut();
  const before = await podUids();
  await remove('Orphan');
  t.equal((await list(replicaSets))[0]?.metadata.ownerReferences, undefined);
  const again = await client.create(deployments, web);
  await rolledOut();
  t.equal((await list(replicaSets))[0]?.metadata.ownerReferences?.[0]?.uid, again.metadata.uid);
  t.same(await podUids(), before, 'the ReplicaSet is adopted with its pods');
});

await t.test('a DaemonSet, a StatefulSet and a Job run their pods', slow, async (t) => {
  const selector = (app: string) => ({ matchLabels: { app } });
  const meta = (name: string) => ({ name, namespace });
  await client.create(daemonSets, {
    apiVersion: 'apps/v1',
    kind: 'DaemonSet',
    metadata: meta('agent'),
    spec: { selector: selector('agent'), template: template('agent', 'v1') },
  });
  await client.create(statefulSets, {
    apiVersion: 'apps/v1',
    kind: 'StatefulSet',
    metadata: meta('db'),
    spec: { replicas: 2, serviceName: 'db', selector: selector('db'), template: template('db', 'v1') },
  });
  const run = { spec: { restartPolicy: 'Never', containers: [{ name: 'c', image: 'true' }] } };
  await client.create(jobs, {
    apiVersion: 'batch/v1',
    kind: 'Job',
    metadata: meta('job'),
    spec: { completions: 3, parallelism: 2, template: run },
  });
  await client.create(cronJobs, {
    apiVersion: 'batch/v1',
    kind: 'CronJob',
    metadata: meta('cron'),
    spec: { schedule: '0 0 1 1 *', jobTemplate: { spec: { template: run } } },
  });
  await cluster.advance('10s');
  t.match((await client.get(daemonSets, 'agent', { namespace })).status, {
    desiredNumberScheduled: 2,
    updatedNumberScheduled: 2,
    numberReady: 2,
    numberAvailable: 2,
  });
  t.equal((await client.get(statefulSets, 'db', { namespace })).status?.readyReplicas, 2);
  t.same(
    (await list(pods, 'app=db')).map(({ metadata }) => metadata.name),
    ['db-0', 'db-1'],
  );
  const { status } = await client.get(jobs, 'job', { namespace });
  t.equal(findCondition(status?.conditions, 'Complete')?.status, 'True');
  t.equal(status?.succeeded, 3);
  t.same(
    (await list(pods, 'batch.kubernetes.io/job-name=job')).flatMap(({ metadata }) => metadata.finalizers ?? []),
    [],
  );
});

await t.test('deleting a namespace deletes its content, including a claim that is in use', slow, async (t) => {
  const inTeam = { namespace: 'team' };
  await client.create(namespaces, { apiVersion: 'v1', kind: 'Namespace', metadata: { name: 'team' } });
  for (const name of ['data', 'unused'])
    await client.create(persistentVolumeClaims, {
      apiVersion: 'v1',
      kind: 'PersistentVolumeClaim',
      metadata: { name, ...inTeam },
      spec: { accessModes: ['ReadWriteOnce'], resources: { requests: { storage: '1Gi' } } },
    });
  await cluster.settle();
  const volumes = [{ name: 'data', persistentVolumeClaim: { claimName: 'data' } }];
  await client.create(deployments, {
    ...web,
    metadata: { name: 'web', ...inTeam },
    spec: { ...web.spec, template: template('web', 'v1', { volumes }) },
  });
  await cluster.advance('10s');
  t.equal((await listAll(client, pods, inTeam)).items.filter(({ spec }) => spec?.nodeName !== undefined).length, 3);
  for (const name of ['data', 'unused']) await client.delete(persistentVolumeClaims, name, inTeam);
  await cluster.settle();
  t.strictSame(
    (await listAll(client, persistentVolumeClaims, inTeam)).items.map(({ metadata }) => metadata.name),
    ['data'],
    'a claim stays while pods use it',
  );
  await client.delete(namespaces, 'team');
  await cluster.advance('60s');
  await t.rejects(client.get(namespaces, 'team'), { code: 404 });
  t.same((await listAll(client, pods, inTeam)).items, []);
});
