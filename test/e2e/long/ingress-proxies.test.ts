// `naru up --ingress-proxy`, with real pods. test/integration/native-proxies has the proxies' behavior.
import assert from 'node:assert/strict';
import { dirname } from 'node:path';
import { isPortInUse } from '@naru/component';
import { nativeProxies } from '@naru/node';
import { eventually, ProcessCluster } from '@naru/testkit';
import t, { containing } from '@naru/testkit/tap';
import { portOffsets } from '../../../packages/naru/src/spec/ports.ts';
import { ensureHaproxy, ensureNginx } from '../../../scripts/programs.ts';
import { answersHello, apply, helloManifest, patiently, publishedUrls } from '../hello-ingress.ts';
import { underTraffic } from '../steady-requests.ts';

process.env['PATH'] += `:${dirname(await ensureNginx())}:${dirname(await ensureHaproxy())}`;
await using cluster = await ProcessCluster.create();
const port = cluster.portBase + portOffsets.ingressHttp;
const base = `http://127.0.0.1:${port}/`;
const manifest = `${helloManifest}
---
apiVersion: apps/v1
kind: Deployment
metadata: { name: web }
spec:
  selector: { matchLabels: { app: web } }
  template:
    metadata: { labels: { app: web } }
    spec:
      containers:
        - name: web
          image: naru.dev/hello:1
          readinessProbe: { httpGet: { port: 8080 }, periodSeconds: 1 }
          lifecycle: { preStop: { sleep: { seconds: 2 } } }
---
{ apiVersion: v1, kind: Service, metadata: { name: web }, spec: { selector: { app: web }, ports: [{ port: 8080 }] } }
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: { name: web }
spec: { defaultBackend: { service: { name: web, port: { number: 8080 } } } }
`;

await t.test('a missing program is reported before anything starts', async (t) => {
  const flags = ['--ingress-proxy=nginx', '--extra-config=ingress.proxy-program=/missing/nginx'];
  await t.rejects(cluster.up(flags), /\/missing\/nginx was not found; install nginx 1\.22/u);
});

for (const name of nativeProxies)
  await t.test(`${name} serves every published address, through a rollout and a restart`, async (t) => {
    await cluster.up(['--kv=1', '--apiservers=1', '--nodes=1', `--ingress-proxy=${name}`]);
    await apply(cluster, manifest);
    await cluster.kubectl('annotate', '--overwrite', 'ingress/hello', 'nginx.ingress.kubernetes.io/enable-cors=true');
    for (const url of await publishedUrls(cluster)) t.ok(await answersHello(url), url);
    await cluster.kubectl('rollout', 'status', 'deployment/web');
    const tallies = await underTraffic([base], async () => {
      await cluster.kubectl('rollout', 'restart', 'deployment/web');
      await cluster.kubectl('rollout', 'status', 'deployment/web');
      await cluster.naru('restart', 'ingress');
    });
    t.match(tallies, [{ failures: [] }]);
    const { stdout, stderr } = await cluster.naruResult('status');
    t.match(
      stdout + stderr,
      containing(`ingress proxy: ${name}\n  native: *\n  through the built-in proxy (CORS): inside.example\n`),
    );
    await eventually(async () => {
      await (await fetch(`${base}logged`)).text();
      assert.match(await cluster.naru('logs', 'ingress'), new RegExp(`/logged.*default/web.*${name}`, 'u'));
    }, patiently);
    await cluster.naru('kill', 'ingress');
    t.ok(
      await eventually(async () => !(await isPortInUse({ host: '127.0.0.1', port }))),
      'the proxy ends with a killed ingress',
    );
    await cluster.naru('down');
  });
