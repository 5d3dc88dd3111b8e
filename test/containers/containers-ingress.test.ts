// On container nodes, pods reach the ingress, and NetworkPolicies select it as they would a pod.
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { eventually, ProcessCluster } from '@naru/testkit';
import t from 'tap';
import { definitionOf, gatewayResources } from '../../packages/ingress/test/gateway-fixtures.ts';
import { containerNetwork } from '../../packages/naru/src/machine/container-network.ts';
import { ensureContainerd } from '../../scripts/programs.ts';
import { writeBusyboxImage } from './busybox-image.ts';
import {
  answersHello,
  apply,
  askHello,
  HELLO_HOST,
  helloManifest,
  patiently,
  publishedUrls,
} from '../e2e/hello-ingress.ts';

const PORT_BASE = 22_300;
const NODE_PORT = 30_623;
const image = 'naru.test/busybox:1';
const { hostAddress, ingressAddress } = containerNetwork({ portBase: PORT_BASE, nodes: 1 });
const base = `http://127.0.0.1:${PORT_BASE + 8}/`;

const programs = await ensureContainerd();
if (programs === undefined) {
  t.plan(0, 'container nodes need root and containerd');
  process.exit(0);
}
const folder = await mkdtemp(join(tmpdir(), 'naru-ingress-'));
const cluster = await ProcessCluster.start({
  root: join(import.meta.dirname, '..', '..'),
  portBase: PORT_BASE,
  flags: ['--kv=1', '--apiservers=1', '--nodes=1', '--runtime=containerd'],
});
t.teardown(async () => {
  await cluster[Symbol.asyncDispose]();
  await rm(folder, { recursive: true, force: true });
});
await writeBusyboxImage(join(folder, 'busybox.tar'), { name: image, busybox: programs.busybox });
await cluster.naru('load', join(folder, 'busybox.tar'));
await apply(
  cluster,
  `${helloManifest}
---
apiVersion: v1
kind: Service
metadata: { name: side-door }
spec: { type: NodePort, selector: { app: hello }, ports: [{ port: 8080, nodePort: ${NODE_PORT} }] }
---
apiVersion: v1
kind: Pod
metadata: { name: client }
spec: { terminationGracePeriodSeconds: 0, containers: [{ name: client, image: '${image}', command: [sleep, '3600'] }] }
`,
);
await cluster.kubectl('wait', '--for=condition=Ready', 'pod', '--all', '--timeout=100s');

async function podReaches(url: string): Promise<boolean> {
  const wget = ['timeout', '3', 'wget', '-q', '-O', '-', '--header', `Host: ${HELLO_HOST}`, url];
  const { stdout } = await cluster.kubectlResult(['exec', 'client', '--', ...wget], { allowFailure: true });
  return stdout.startsWith('hello from hello');
}

const policy = (name: string, spec: string): string =>
  `{ apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: { name: ${name} }, spec: ${spec} }`;
const allowFrom = async (peers: string): Promise<void> =>
  await apply(
    cluster,
    `---\n${policy('hello', `{ podSelector: { matchLabels: { app: hello } }, ingress: [{ from: [${peers}] }] }`)}`,
  );
const ingressPeer = `{
  namespaceSelector: { matchLabels: { kubernetes.io/metadata.name: kube-system } },
  podSelector: { matchLabels: { app.kubernetes.io/name: naru-ingress } } }`;

await t.test('the address in the status answers on ports 80 and 443, to the host and to pods', async (t) => {
  const urls = await publishedUrls(cluster);
  t.strictSame(urls, [`http://${ingressAddress}:80/`, `https://${ingressAddress}:443/`]);
  for (const url of urls) t.ok(await answersHello(url), url);
  for (const host of [ingressAddress, 'naru-ingress.kube-system', `${hostAddress}:${NODE_PORT}`])
    t.ok(await eventually(async () => await podReaches(`http://${host}/`), patiently), host);
});

await t.test("a Gateway's address answers on its listener port, to the host and to pods", async (t) => {
  const definitions = { apiVersion: 'v1', kind: 'List', items: gatewayResources.map(definitionOf) };
  await cluster.kubectlResult(['apply', '-f', '-'], { input: JSON.stringify(definitions) });
  await eventually(async () => await cluster.kubectl('get', 'gatewayclass', 'naru'), patiently);
  await apply(
    cluster,
    `apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: { name: web }
spec: { gatewayClassName: naru, listeners: [{ name: http, protocol: HTTP, port: 81 }] }
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: { name: hello }
spec: { parentRefs: [{ name: web }], rules: [{ backendRefs: [{ name: hello, port: 8080 }] }] }
`,
  );
  await cluster.kubectl('wait', '--for=condition=Programmed', 'gateway/web', '--timeout=100s');
  const address = await cluster.kubectl('get', 'gateway', 'web', '-o', 'jsonpath={.status.addresses[0].value}');
  t.ok(await answersHello(`http://${address}:81/`));
  for (const host of [address, 'web-naru'])
    t.ok(await eventually(async () => await podReaches(`http://${host}:81/`), patiently), host);
});

await t.test('a policy that does not select the ingress blocks it', async (t) => {
  await allowFrom('{ podSelector: { matchLabels: { app: other } } }');
  await eventually(async () => !(await podReaches('http://hello:8080/')), patiently);
  // A new process has no established connections to the pod.
  await cluster.naru('restart', 'ingress');
  const onceSynced = async (): Promise<string> => {
    const answer = await askHello(base);
    if (answer.startsWith('503')) throw new Error(answer);
    return answer;
  };
  t.match(await eventually(onceSynced, patiently), /^50[24] /u);
});

await t.test('a policy admits the ingress by its namespace and label, and not the NodePorts of the host', async (t) => {
  await allowFrom(ingressPeer);
  t.ok(await answersHello(base));
  t.ok(await podReaches(`http://${ingressAddress}/`));
  for (const host of ['hello:8080', `${hostAddress}:${NODE_PORT}`, `${ingressAddress}:${NODE_PORT}`])
    t.notOk(await podReaches(`http://${host}/`), host);
});

await t.test('a policy that admits all namespaces admits the ingress', async (t) => {
  await allowFrom('{ namespaceSelector: {} }');
  await eventually(async () => await podReaches('http://hello:8080/'), patiently);
  await cluster.naru('restart', 'ingress');
  t.ok(await answersHello(base));
});

await t.test('an egress policy selects the ingress too', async (t) => {
  const egress = `{ podSelector: {}, policyTypes: [Egress], egress: [{ to: [${ingressPeer}], ports: [{ port: http }] }] }`;
  await apply(cluster, `---\n${policy('egress', egress)}`);
  await eventually(async () => !(await podReaches('http://hello:8080/')), patiently);
  t.ok(await eventually(async () => await podReaches(`http://${ingressAddress}/`), patiently));
});
