// The bundled ingress on the process runtime: its published addresses, with or without the right to bind low ports, and its restarts.
import { setTimeout as delay } from 'node:timers/promises';
import t from '@naru/testkit/tap';
import { lowestBindablePort } from '@naru/node';
import { eventually, ProcessCluster } from '@naru/testkit';
import { request } from 'undici';
import { backendTlsPolicies } from '../../packages/ingress/src/plan/gateway/objects.ts';
import { apiVersion, definitionOf, gatewayResources } from '../../packages/ingress/test/gateway-fixtures.ts';
import { describeCluster } from '../../packages/naru/src/machine/describe-machine.ts';
import { defaultOptions } from '../../packages/naru/src/spec/options.ts';
import { portOffsets } from '../../packages/naru/src/spec/ports.ts';
import {
  answersHello,
  apply,
  askHello,
  HELLO_HOST,
  helloManifest,
  patiently,
  publishedUrls,
  statusOf,
} from './hello-ingress.ts';

await using cluster = await ProcessCluster.create();
const { portBase } = cluster;
const { ingressAddress } = describeCluster({ ...defaultOptions, dataDir: cluster.dataDir, portBase });
/** Outside the cluster's own address ranges, and unique to its port base. */
const listenAddress = `127.0.77.${ingressAddress.split('.')[1]}`;
const [ownHttpPort, ownHttpsPort] = [portBase + portOffsets.ingressHttp, portBase + portOffsets.ingressHttps];
const base = `http://127.0.0.1:${ownHttpPort}/`;
const [httpPort, httpsPort] = lowestBindablePort() <= 80 ? [80, 443] : [ownHttpPort, ownHttpsPort];

await cluster.up(['--kv=1', '--apiservers=1', '--nodes=1', `--listen=${listenAddress}`]);
await apply(cluster, helloManifest);

await t.test('every address and port in the status answers, the --listen address first', async (t) => {
  const urls = await publishedUrls(cluster);
  t.strictSame(
    urls,
    [listenAddress, ingressAddress].flatMap((ip) => [`http://${ip}:${httpPort}/`, `https://${ip}:${httpsPort}/`]),
  );
  for (const url of [...urls, base, `http://${listenAddress}:${ownHttpPort}/`]) t.ok(await answersHello(url), url);
});

await t.test('a restarted ingress answers every request', async (t) => {
  const answers = new Set<string>();
  const done = new AbortController();
  const asking = (async () => {
    for (; !done.signal.aborted; await delay(10))
      answers.add(
        await askHello(base).then(
          (answer) => answer.slice(0, 3),
          () => 'refused',
        ),
      );
  })();
  await cluster.naru('restart', 'ingress');
  await answersHello(`http://${ingressAddress}:${httpPort}/`).finally(() => done.abort());
  await asking;
  t.strictSame([...answers], ['200']);
});

await t.test(
  'the bundled ingress reports a missing basic auth Secret, and checks passwords once it exists',
  async (t) => {
    const auth = ['auth-type=basic', 'auth-secret=users'].map(
      (each) => `--annotation=nginx.ingress.kubernetes.io/${each}`,
    );
    await cluster.kubectl('create', 'ingress', 'staff', '--rule=staff.example/=hello:8080', ...auth);
    const status = async (password: string): Promise<number> => {
      const headers = { host: 'staff.example', authorization: `Basic ${btoa(`ann:${password}`)}` };
      const { statusCode, body } = await request(base, { headers });
      await body.dump();
      return statusCode;
    };
    await eventually(async () => (await cluster.kubectl('get', 'events')).includes('InvalidAuthSecret'), patiently);
    t.equal(await status('secret'), 503);
    await cluster.kubectl('create', 'secret', 'generic', 'users', '--from-literal=auth=ann:{PLAIN}secret');
    await eventually(async () => (await status('secret')) === 200, patiently);
    t.equal(await status('guess'), 401);
  },
);

await t.test("the ingress may read a BackendTLSPolicy's ConfigMap and write its status", async (t) => {
  const list = (items: readonly object[]): string => JSON.stringify({ apiVersion: 'v1', kind: 'List', items });
  await apply(cluster, list([...gatewayResources, backendTlsPolicies].map(definitionOf)));
  await cluster.kubectl('wait', '--for=condition=Established', 'crd', '--all');
  const specs = {
    BackendTLSPolicy: {
      targetRefs: [{ group: '', kind: 'Service', name: 'hello' }],
      validation: {
        hostname: 'hello',
        caCertificateRefs: [{ group: '', kind: 'ConfigMap', name: 'kube-root-ca.crt' }],
      },
    },
    Gateway: { gatewayClassName: 'naru', listeners: [{ name: 'http', protocol: 'HTTP', port: ownHttpPort }] },
    HTTPRoute: {
      parentRefs: [{ name: 'tls' }],
      hostnames: ['tls.example'],
      rules: [{ backendRefs: [{ name: 'hello', port: 8080 }] }],
    },
  };
  await apply(
    cluster,
    list(Object.entries(specs).map(([kind, spec]) => ({ apiVersion, kind, metadata: { name: 'tls' }, spec }))),
  );
  const conditions = ['get', 'backendtlspolicy', 'tls', '-o', 'jsonpath={.status.ancestors[*].conditions[*].status}'];
  await eventually(async () => (await cluster.kubectl(...conditions)) === 'True True', patiently);
  const { statusCode, body } = await request(base, { headers: { host: 'tls.example' } });
  await body.dump();
  t.equal(statusCode, 502, 'the pod has no TLS');
});

await t.test("a redirect to HTTPS uses the HTTPS port that is paired with the request's HTTP port", async (t) => {
  await cluster.kubectl('annotate', 'ingress', 'hello', 'nginx.ingress.kubernetes.io/force-ssl-redirect=true');
  await eventually(async () => (await askHello(base)).startsWith('308'), patiently);
  t.equal(await askHello(base), `308 https://${HELLO_HOST}:${ownHttpsPort}/`);
  t.equal(
    await askHello(`http://${ingressAddress}:${httpPort}/`),
    `308 ${new URL(`https://${HELLO_HOST}:${httpsPort}/`).href}`,
  );
});

await t.test(
  "an Ingress that changes its class loses this controller's address, and another controller's address stays",
  async (t) => {
    await cluster.kubectl('create', 'ingress', 'foreign', '--class=other', '--rule=foreign.example/=hello:8080');
    const ours = await statusOf(cluster, 'hello');
    const patch = JSON.stringify({ status: { loadBalancer: { ingress: ours } } });
    await cluster.kubectl('patch', 'ingress', 'foreign', '--subresource=status', '--type=merge', '-p', patch);
    await cluster.kubectl('patch', 'ingress', 'hello', '-p', '{"spec":{"ingressClassName":"other"}}');
    await eventually(async () => (await statusOf(cluster, 'hello')).length === 0, patiently);
    t.strictSame(await statusOf(cluster, 'foreign'), ours);
  },
);

await t.test('an ingress that restarts while the API is down answers 503', async (t) => {
  await cluster.naru('kill', 'apiserver-1');
  await cluster.naru('restart', 'ingress');
  const answer = await eventually(async () => await askHello(base), patiently);
  t.equal(answer, '503 the ingress has not loaded its routes yet\n');
});
