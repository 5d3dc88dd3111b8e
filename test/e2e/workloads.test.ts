// A Deployment on the default cluster: deploy, expose, scale, update, survive faults and a restart, and delete.
import { join } from 'node:path';
import t from '@naru/testkit/tap';
import type { Service } from '@naru/api';
import { eventually, ProcessCluster } from '@naru/testkit';
import { request } from 'undici';
import { definitionOf, gatewayResources } from '../../packages/ingress/test/gateway-fixtures.ts';
import { portOffsets } from '../../packages/naru/src/spec/ports.ts';
import { allRunning } from './cluster-status.ts';
import { publishedUrls } from './hello-ingress.ts';
import { codeOf } from './manual.ts';
import { underTraffic } from './steady-requests.ts';
import { crashWhileScaling, scalingComponents } from './workloads/component-crash.ts';
import { ask, everyPodAnswers, examples, HelloDeployment, isReady } from './workloads/hello-deployment.ts';
import { testStreaming } from './workloads/streaming.ts';

await using cluster = await ProcessCluster.start();
const hello = new HelloDeployment(cluster);

async function getJson<T>(...args: readonly string[]): Promise<T> {
  return JSON.parse(await cluster.kubectl('get', ...args, '-o', 'json')) as T;
}

async function askHost(
  host: string,
  url = `http://127.0.0.1:${cluster.portBase + portOffsets.ingressHttp}/`,
): Promise<string> {
  return await (await request(url, { headers: { host } })).body.text();
}

await t.test('the pods of a Deployment answer on the NodePort and the cluster IP', async (t) => {
  await hello.apply();
  const pods = await hello.readyPods(3);
  t.equal(new Set(pods.map(({ status }) => status?.podIP)).size, 3, 'each pod has an address of its own');
  t.ok(new Set(pods.map(({ spec }) => spec?.nodeName)).size > 1, 'the pods are spread over the nodes');
  await everyPodAnswers(hello.nodePortUrl, pods);
  const { spec } = await getJson<Service>('service', 'hello');
  // The highest port, since one below 1024 needs root.
  const port = Math.max(...(spec?.ports ?? []).map((each) => each.port));
  await everyPodAnswers(`http://${spec?.clusterIP}:${port}/`, pods);
});

await t.test('kubectl and `naru status` warn that process nodes do not enforce a NetworkPolicy', async (t) => {
  const warning = /^warning: NetworkPolicies are not enforced on node-1 and .*process runtime/imu;
  const policy = { apiVersion: 'networking.k8s.io/v1', kind: 'NetworkPolicy', metadata: { name: 'deny' }, spec: {} };
  t.notMatch((await cluster.naruResult('status')).stderr, warning);
  t.match((await cluster.kubectlResult(['create', '-f', '-'], { input: JSON.stringify(policy) })).stderr, warning);
  t.match((await cluster.naruResult('status')).stderr, warning);
  await cluster.kubectl('delete', 'networkpolicy', 'deny');
});

await t.test("the Ingress guide's manifest routes by host and path", async (t) => {
  const manifest = await codeOf('docs/guides/ingress.md', 'yaml');
  const base = `http://127.0.0.1:${cluster.portBase + portOffsets.ingressHttp}`;
  await cluster.kubectlResult(['apply', '-f', '-'], { input: manifest });
  await eventually(async () => (await askHost('hello.example', `${base}/greet`)).startsWith('hello from hello-'));
  t.equal(await askHost('hello.example', `${base}/other`), 'no Ingress or HTTPRoute matches this host and path\n');
});

await t.test('an Ingress routes to the Service by host name', async (t) => {
  await cluster.kubectl('apply', '-f', join(examples, 'ingress.yaml'));
  await eventually(async () => (await askHost('hello.example')).startsWith('hello from hello-'));
  t.equal(await askHost('other.example'), 'no Ingress or HTTPRoute matches this host and path\n');
  const [published = ''] = await publishedUrls(cluster);
  t.match(await askHost('hello.example', published), /^hello from hello-/u, 'the address in the status answers');
});

await t.test('a Gateway routes to the Service once its CRDs are installed', async (t) => {
  const list = { apiVersion: 'v1', kind: 'List', items: gatewayResources.map(definitionOf) };
  await cluster.kubectlResult(['apply', '-f', '-'], { input: JSON.stringify(list) });
  await eventually(async () => await cluster.kubectl('get', 'gatewayclass', 'naru'));
  await cluster.kubectl('apply', '-f', join(examples, 'gateway.yaml'));
  await cluster.kubectl('wait', '--for=condition=Programmed', 'gateway/web', '--timeout=30s');
  await eventually(async () => (await askHost('hello.gateway.example')).startsWith('hello from hello-'));
  const { status } = await getJson<{ readonly status: object }>('httproute', 'hello');
  const conditions = [
    { type: 'Accepted', status: 'True' },
    { type: 'ResolvedRefs', status: 'True' },
  ];
  t.match(status, { parents: [{ controllerName: 'naru.dev/gateway', conditions }] });
});

await t.test('kubectl logs shows the output of a pod', async (t) => {
  const [pod] = await hello.readyPods(3);
  const name = pod?.metadata.name ?? '';
  await eventually(async () => {
    const logs = await cluster.kubectl('logs', name);
    if (!logs.includes('GET /')) throw new Error(`no request in the log: ${logs}`);
  });
  t.match(await cluster.kubectl('logs', name, '--tail=1'), /\S/u);
  t.match(await cluster.kubectl('get', 'pods'), /hello-\S+ +1\/1 +Running +0 /u);
});

await t.test('exec, cp and port-forward reach the pods', async (t) => await testStreaming(t, cluster));

await t.test('new replicas receive requests', async () => {
  await everyPodAnswers(hello.nodePortUrl, await hello.scale(5));
});

await t.test('a rolling update fails no request, and can be undone', async (t) => {
  const [traffic] = await underTraffic([hello.nodePortUrl], async () => {
    await cluster.kubectl('set', 'image', 'deployment/hello', 'hello=naru.dev/hello:2');
    await hello.rolledOut();
    await hello.readyPods(5);
  });
  t.strictSame(traffic?.failures, []);
  t.ok(Number(traffic?.succeeded) > 20);
  const updated = await hello.readyPods(5);
  t.ok(updated.every(({ spec }) => spec?.containers[0]?.image === 'naru.dev/hello:2'));
  await everyPodAnswers(hello.nodePortUrl, updated);
  await cluster.kubectl('rollout', 'undo', 'deployment/hello');
  await hello.rolledOut();
  t.ok((await hello.readyPods(5)).every(({ spec }) => spec?.containers[0]?.image === 'naru.dev/hello:1'));
  t.match(await cluster.kubectl('rollout', 'history', 'deployment/hello'), /2[^]*3/u);
});

await t.test('components restart after SIGKILL, and no pod is lost or started twice', async (t) => {
  await crashWhileScaling(t, hello, scalingComponents);
});

await t.test('the pods of a failed node are replaced on the other node, and the failed node recovers', async (t) => {
  const tolerations = ['node.kubernetes.io/not-ready', 'node.kubernetes.io/unreachable'].map((key) => {
    return { key, operator: 'Exists', effect: 'NoExecute', tolerationSeconds: 1 };
  });
  const patch = JSON.stringify({ spec: { template: { spec: { tolerations } } } });
  await cluster.kubectl('patch', 'deployment', 'hello', '--type=merge', '-p', patch);
  await hello.rolledOut();
  t.match(await cluster.naru('kill', 'node-2'), /kubelet-2/u);
  await eventually(
    async () => {
      const elsewhere = (await hello.pods()).filter((pod) => isReady(pod) && pod.spec?.nodeName === 'node-1');
      if (elsewhere.length !== 5) throw new Error(`${elsewhere.length} ready pods on node-1, want 5`);
    },
    { deadlineMs: 180_000 },
  );
  t.match(await cluster.kubectl('get', 'nodes'), /node-2 +NotReady/u);
  await cluster.naru('restart', 'node-2');
  await cluster.kubectl('wait', '--for=condition=Ready', 'node/node-2', '--timeout=60s');
  await allRunning(cluster);
  await hello.readyPods(5);
});

await t.test('the same pods run after a restart of the cluster', async (t) => {
  const before = await hello.readyPods(5);
  await cluster.naru('down');
  await t.rejects(
    ask(hello.nodePortUrl),
    { code: 'ECONNREFUSED' },
    'the NodePort is closed while the cluster is stopped',
  );
  await cluster.up();
  const after = await hello.readyPods(5);
  t.same(new Set(after.map(({ metadata }) => metadata.uid)), new Set(before.map(({ metadata }) => metadata.uid)));
  await everyPodAnswers(hello.nodePortUrl, after);
});

await t.test('deleting the Deployment and the Service deletes their dependents and closes the NodePort', async (t) => {
  await cluster.kubectl('delete', '-f', join(examples, 'hello.yaml'), '--timeout=60s');
  for (const selector of ['app=hello', 'kubernetes.io/service-name=hello'])
    await eventually(async () => {
      const rest = await cluster.kubectl('get', 'pods,replicasets,endpointslices', '-l', selector, '-o', 'name');
      if (rest !== '') throw new Error(`not deleted: ${rest}`);
    });
  await t.rejects(ask(hello.nodePortUrl), { code: 'ECONNREFUSED' });
});
