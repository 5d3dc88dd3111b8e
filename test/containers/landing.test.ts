// examples/landing.yaml on nodes that run processes and on those that run containers: what it names answers by its name, on the machine
// and in pods.
import { Resolver } from 'node:dns/promises';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import t, { type Test } from 'tap';
import { eventually, ProcessCluster } from '@naru/testkit';
import { request } from 'undici';
import { ensureContainerd } from '../../scripts/programs.ts';
import { writeBusyboxImage } from './busybox-image.ts';

const root = join(import.meta.dirname, '..', '..');
const PORT_BASE = 27_600;
const INGRESS_HTTP_PORT = 8;
const IMAGE = 'naru.test/busybox:1';
/** Who answers by which name, and where. */
const names = [
  { host: 'web.default.svc.cluster.local', port: 8080, pod: /^hello from web-/u },
  { host: 'database-0.database.default.svc.cluster.local', port: 8080, pod: /^hello from database-0\n/u },
  { host: 'database-1.database.default.svc.cluster.local', port: 8080, pod: /^hello from database-1\n/u },
] as const;

const get = async (url: string, host?: string): Promise<string> => {
  const { statusCode, body } = await request(url, {
    signal: AbortSignal.timeout(5000),
    ...(host === undefined ? {} : { headers: { host } }),
  });
  const text = await body.text();
  if (statusCode !== 200) throw new Error(`${statusCode}: ${text}`);
  return text;
};

/** `fetch` is run in a pod: it prints what answers at `http://$1:$2/`. */
async function answersByName(t: Test, cluster: ProcessCluster, fetch: readonly string[]): Promise<void> {
  await cluster.kubectl('apply', '-f', join(root, 'examples', 'landing.yaml'));
  await cluster.kubectl('run', 'client', `--image=${IMAGE}`, '--command', '--', 'sleep', '1000');
  for (const each of ['deployment/web', 'statefulset/database'])
    await cluster.kubectl('rollout', 'status', each, '--timeout=60s');
  await cluster.kubectl('wait', '--for=condition=Ready', 'pod/client', '--timeout=60s');
  const field = async (what: string, path: string): Promise<string> =>
    await cluster.kubectl('get', 'service', ...what.split(' '), '-o', `jsonpath={${path}}`);
  const resolver = new Resolver({ timeout: 2000 });
  resolver.setServers([await field('kube-dns -n=kube-system', '.spec.clusterIP')]);
  for (const { host, port, pod } of names) {
    const [address] = await eventually(async () => await resolver.resolve4(host));
    t.match(await eventually(async () => await get(`http://${address}:${port}/`)), pod, `${host} on the machine`);
    const inPod = async (): Promise<string> =>
      await cluster.kubectl('exec', 'client', '--', ...fetch, host, String(port));
    t.match(await eventually(inPod), pod, `${host} in a pod`);
  }
  const ingress = `http://127.0.0.1:${PORT_BASE + INGRESS_HTTP_PORT}/`;
  t.match(await eventually(async () => await get(ingress, 'landing.example')), /^hello from web-/u, 'the Ingress');
  await eventually(async () => {
    const address = await field('web', '.status.loadBalancer.ingress[0].ip');
    t.match(await get(`http://${address}:8080/`), /^hello from web-/u, 'the load balancer');
  });
}

const flags = ['--kv=1', '--apiservers=1', '--nodes=2'];

await t.test('process', async (t) => {
  await using cluster = await ProcessCluster.start({ root, portBase: PORT_BASE, flags });
  // These pods have the machine's own resolver, and are told whom to ask for the cluster's names.
  const script = `
    const resolver = new (require('node:dns').promises.Resolver)();
    resolver.setServers([process.env.NARU_DNS]);
    const [host, port] = process.argv.slice(1);
    resolver.resolve4(host).then(([address]) => fetch('http://' + address + ':' + port)).then(async (answer) => {
      process.stdout.write(await answer.text());
    });`;
  await answersByName(t, cluster, [process.execPath, '-e', script]);
});

const programs = await ensureContainerd();
const skip = programs === undefined && 'container nodes need root and containerd';
await t.test('containerd', { skip }, async (t) => {
  const folder = await mkdtemp(join(tmpdir(), 'naru-landing-'));
  t.teardown(async () => await rm(folder, { recursive: true }));
  await using cluster = await ProcessCluster.start({
    root,
    portBase: PORT_BASE,
    flags: [...flags, '--runtime=containerd'],
  });
  const archive = join(folder, 'busybox.tar');
  await writeBusyboxImage(archive, { name: IMAGE, busybox: programs?.busybox ?? '' });
  await cluster.naru('load', archive);
  await answersByName(t, cluster, ['sh', '-c', 'wget -q -O - "http://$0:$1/"']);
});
