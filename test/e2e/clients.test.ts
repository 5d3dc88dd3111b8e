// kubectl, Helm, @kubernetes/client-node and Gateway clients, where they need real pods or components that only `naru up` runs.
import { equal, match } from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { PassThrough } from 'node:stream';
import { text } from 'node:stream/consumers';
import { Exec, KubeConfig, Log, PortForward, type V1Status } from '@kubernetes/client-node';
import t, { containing } from '@naru/testkit/tap';
import { eventually, freePort, ProcessCluster, reservePortBase } from '@naru/testkit';
import { request } from 'undici';
import {
  apiVersion,
  ask,
  definitionOf,
  gatewayResources,
  ruleTo,
} from '../../packages/ingress/test/gateway-fixtures.ts';
import { clientPrograms } from '../integration/client-programs.ts';

const namespace = 'default';
const dir = t.testdir();
using nodePorts = await reservePortBase();
await using cluster = await ProcessCluster.start({
  flags: [
    '--kv=1',
    '--apiservers=1',
    '--nodes=1',
    `--extra-config=apiserver.service-node-port-range=${nodePorts.portBase}-${nodePorts.portBase + 98}`,
    '--extra-config=metrics-server.metric-resolution=2s',
    '--extra-config=controller-manager.horizontal-pod-autoscaler-sync-period=2s',
  ],
});
const { kubectl, helm, env } = clientPrograms(cluster.kubeconfig, dir);
const output = async (line: string): Promise<string> => (await kubectl(line)).stdout;
const create = async (...items: readonly object[]): Promise<unknown> =>
  await kubectl('create -f -', { input: JSON.stringify({ apiVersion: 'v1', kind: 'List', items }) });

await kubectl('create deployment web --image=naru.dev/hello:1');
await kubectl('expose deployment web --port=80 --target-port=8080');
await kubectl(
  `run busy --image=host --command -- sh -c 'trap exit TERM; echo one; echo two; while :; do sleep 1; done'`,
);
await kubectl('wait --for=condition=Ready pod/busy --timeout=60s');
const servicePath = '/api/v1/namespaces/default/services/web:80/proxy/';
await eventually(async () => await kubectl(`get --raw ${servicePath}`));
const webPod = await output('get pods -l app=web -o jsonpath={.items[0].metadata.name}');
await eventually(async () => equal(await output('logs busy'), 'one\ntwo\n'));

await t.test('kubectl reports the health of the components', async (t) => {
  const statuses = await output('get componentstatuses');
  t.match(statuses, /etcd-0 +Healthy/u);
  t.match(statuses, /scheduler +Healthy/u);
});

await t.test('kubectl logs, exec, run, debug and cp reach containers', async (t) => {
  t.match(await output('logs -l app=web --prefix --tail=1'), /^\[pod\/web-/mu);
  t.equal(await output('exec busy -- echo hi'), 'hi\n');
  const echo = "sh -c 'while read -r line; do echo got $line; done; echo over'";
  const talk = await kubectl(`run talk -i --rm --restart=Never --image=host --command -- ${echo}`, {
    input: 'hello\n',
  });
  t.match(talk.stdout, /got hello\nover\n[\s\S]*deleted/u);
  const look = "sh -c 'read -r line; echo saw $line'";
  const debug = await kubectl(`debug busy -i --image=host -c looker -- ${look}`, { input: 'it\n' });
  t.match(debug.stdout, /saw it/u);
  t.equal(await output('logs busy -c looker'), 'saw it\n');
  await writeFile(join(dir, 'file'), 'content');
  await kubectl(`cp '${dir}/file' busy:copied`);
  await kubectl(`cp busy:copied '${dir}/back'`);
  t.equal(await readFile(join(dir, 'back'), 'utf8'), 'content');
});

await t.test('kubectl proxy and the proxy subresource reach a Service and a node', async (t) => {
  using proxy = spawn('kubectl', ['proxy', '--port=0'], { env, stdio: ['ignore', 'pipe', 'inherit'] });
  const [line] = (await once(createInterface({ input: proxy.stdout }), 'line')) as [string];
  const { body } = await request(`http://${/127\.0\.0\.1:\d+/u.exec(line)?.[0]}${servicePath}`);
  t.match(await body.text(), /hello from web-/u);
  t.match(await output(`get --raw ${servicePath}`), /hello from web-/u);
  t.match(await output('get --raw /api/v1/nodes/node-1/proxy/healthz'), /ok/u);
});

await t.test('exec, logs and port-forward of @kubernetes/client-node reach a pod', async (t) => {
  const config = new KubeConfig();
  config.loadFromFile(cluster.kubeconfig);

  const [stdin, stdout] = [new PassThrough(), new PassThrough()];
  let written = '';
  stdout.on('data', (chunk: Buffer) => (written += chunk.toString()));
  const ended = Promise.withResolvers<V1Status>();
  const command = ['sh', '-c', 'read line; echo "got $line"; exit 3'];
  await new Exec(config).exec(namespace, 'busy', 'busy', command, stdout, stdout, stdin, false, ended.resolve);
  stdin.write('hello\n');
  t.match(await ended.promise, {
    status: 'Failure',
    reason: 'NonZeroExitCode',
    details: { causes: [{ message: '3' }] },
  });
  t.equal(written, 'got hello\n');

  // The log is not followed, because aborting that is an uncaught error in this library.
  const log = new PassThrough();
  await new Log(config).log(namespace, 'busy', 'busy', log, { tailLines: 1, timestamps: false });
  t.equal(await text(log), 'two\n');

  const [sent, received] = [new PassThrough(), new PassThrough()];
  let response = '';
  received.on('data', (chunk: Buffer) => (response += chunk.toString()));
  const socket = await new PortForward(config).portForward(namespace, webPod, [8080], received, null, sent);
  sent.write('GET / HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n');
  await eventually(() => match(response, /hello from web/u));
  t.match(response, /^HTTP\/1\.1 200 OK/u);
  if ('close' in socket) socket.close();
});

await t.test("helm test runs a pod that reaches the release's Service, and prints its log", async (t) => {
  // The generated test pod uses the Service's DNS name and wget. This one needs neither.
  const script = 'fetch(`http://${process.env.SITE_DEMO_SERVICE_HOST}:8080/`).then((r) => r.text()).then(console.log)';
  const testPod = {
    apiVersion: 'v1',
    kind: 'Pod',
    metadata: { name: 'site-test', annotations: { 'helm.sh/hook': 'test' } },
    spec: {
      restartPolicy: 'Never',
      containers: [{ name: 'get', image: 'host', command: [process.execPath, '-e', script] }],
    },
  };
  await helm('create demo');
  await writeFile(join(dir, 'demo', 'templates', 'tests', 'test-connection.yaml'), JSON.stringify(testPod));
  await helm('install site demo --set=image.repository=naru.dev/hello,image.tag=1,service.port=8080 --wait');
  const clusterIP = await output('get service site-demo -o jsonpath={.spec.clusterIP}');
  await eventually(async () => equal((await ask(`${clusterIP}:8080`)).outcome, 200));
  t.match(await helm('test site --logs'), /Phase: +Succeeded[\s\S]*hello from site-demo-/u);
});

await t.test(
  "kube-proxy forwards a Gateway's address and node port, also after a restart of the ingress",
  async (t) => {
    const [port, newPort] = [await freePort(), await freePort()];
    await create(...gatewayResources.map(definitionOf));
    await kubectl('wait --for=condition=Established crd --all --timeout=60s');
    const metadata = { name: 'web' };
    const listeners = [{ name: 'http', protocol: 'HTTP', port }];
    await create(
      { apiVersion, kind: 'Gateway', metadata, spec: { gatewayClassName: 'naru', listeners } },
      { apiVersion, kind: 'HTTPRoute', metadata, spec: { parentRefs: [metadata], rules: [ruleTo('web')] } },
    );
    await kubectl('wait --for=condition=Programmed gateway/web --timeout=60s');
    const address = await output('get gateway web -o jsonpath={.status.addresses[0].value}');
    const nodePort = await output('get service web-naru -o jsonpath={.spec.ports[0].nodePort}');
    const served = async (target: string): Promise<void> =>
      await eventually(async () => equal((await ask(target)).outcome, 200));
    t.match(
      await output('get gateway web -o jsonpath={.status.conditions[1].message}'),
      containing(`node port ${nodePort}`),
    );
    await t.resolves(served(`${address}:${port}`));
    await cluster.naru('restart', 'ingress');
    await t.resolves(served(`${address}:${port}`), "the Gateway's address answers after the restart");
    await t.resolves(served(`127.0.0.1:${nodePort}`), 'the node port answers');

    const patch = [{ op: 'replace', path: '/spec/listeners/0/port', value: newPort }];
    await kubectl(`patch gateway web --type=json -p '${JSON.stringify(patch)}'`);
    await t.resolves(served(`${address}:${newPort}`), 'a changed listener port answers');
    await t.resolves(
      eventually(async () => equal(await ask(`${address}:${port}`).catch(() => 'closed'), 'closed')),
      'the removed port closes',
    );
  },
);

await t.test('kubectl top shows the metrics of a pod, and an autoscaler acts on them', async (t) => {
  t.match(await eventually(async () => await output(`top pod ${webPod}`)), /web-\S+ +\d+m +[1-9]\d*Mi/u);
  // Unlike its CPU usage, the pod's memory is certain to exceed the target.
  const metrics = [
    { type: 'Resource', resource: { name: 'memory', target: { type: 'AverageValue', averageValue: '1Mi' } } },
  ];
  const scaleTargetRef = { apiVersion: 'apps/v1', kind: 'Deployment', name: 'web' };
  const spec = { scaleTargetRef, maxReplicas: 2, metrics };
  await create({ apiVersion: 'autoscaling/v2', kind: 'HorizontalPodAutoscaler', metadata: { name: 'web' }, spec });
  await t.resolves(kubectl('wait --for=jsonpath={.spec.replicas}=2 deployment/web --timeout=100s'));
});
