// Pods reach the ingress, and NetworkPolicies select it as they would a pod.
import type { Test } from '@naru/testkit/tap';
import { eventually, type ProcessCluster } from '@naru/testkit';
import { definitionOf, gatewayResources } from '../../../packages/ingress/test/gateway-fixtures.ts';
import {
  answersHello,
  apply,
  askHello,
  HELLO_HOST,
  helloManifest,
  patiently,
  publishedUrls,
} from '../../e2e/hello-ingress.ts';
import { BUSYBOX_IMAGE } from '../busybox-image.ts';
import { field, networkOf } from '../container-cluster.ts';

const policy = (name: string, spec: string): string =>
  `{ apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: { name: ${name} }, spec: ${spec} }`;
const ingressPeer = `{
  namespaceSelector: { matchLabels: { kubernetes.io/metadata.name: kube-system } },
  podSelector: { matchLabels: { app.kubernetes.io/name: naru-ingress } } }`;

export async function testIngress(t: Test, cluster: ProcessCluster): Promise<void> {
  const { hostAddress, ingressAddress } = networkOf(cluster);
  const base = `http://127.0.0.1:${cluster.portBase + 8}/`;
  await apply(
    cluster,
    `${helloManifest}
---
apiVersion: v1
kind: Service
metadata: { name: side-door }
spec: { type: NodePort, selector: { app: hello }, ports: [{ port: 8080 }] }
---
apiVersion: v1
kind: Pod
metadata: { name: client }
spec: { terminationGracePeriodSeconds: 0, containers: [{ name: client, image: '${BUSYBOX_IMAGE}', command: [sleep, '3600'] }] }
`,
  );
  await cluster.kubectl('wait', '--for=condition=Ready', 'pod', '--all', '--timeout=100s');
  const nodePort = await field(cluster, 'service/side-door', '.spec.ports[0].nodePort');

  async function podReaches(url: string): Promise<boolean> {
    const wget = ['timeout', '3', 'wget', '-q', '-O', '-', '--header', `Host: ${HELLO_HOST}`, url];
    const { stdout } = await cluster.kubectlResult(['exec', 'client', '--', ...wget], { allowFailure: true });
    return stdout.startsWith('hello from hello');
  }

  const allowFrom = async (peers: string): Promise<void> =>
    await apply(
      cluster,
      `---\n${policy('hello', `{ podSelector: { matchLabels: { app: hello } }, ingress: [{ from: [${peers}] }] }`)}`,
    );

  await t.test('the address in the status answers on ports 80 and 443, to the host and to pods', async (t) => {
    const urls = await publishedUrls(cluster);
    t.strictSame(urls, [`http://${ingressAddress}:80/`, `https://${ingressAddress}:443/`]);
    for (const url of urls) t.ok(await answersHello(url), url);
    for (const host of [ingressAddress, 'naru-ingress.kube-system', `${hostAddress}:${nodePort}`])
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
    await cluster.kubectl('delete', 'gateway,httproute', '--all');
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

  await t.test(
    'a policy admits the ingress by its namespace and label, and not the NodePorts of the host',
    async (t) => {
      await allowFrom(ingressPeer);
      t.ok(await answersHello(base));
      // That answer came from one node. The other may not have applied the policy yet.
      t.ok(await eventually(async () => await podReaches(`http://${ingressAddress}/`), patiently));
      for (const host of ['hello:8080', `${hostAddress}:${nodePort}`, `${ingressAddress}:${nodePort}`])
        t.notOk(await podReaches(`http://${host}/`), host);
    },
  );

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
}
