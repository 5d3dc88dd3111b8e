// The Services of examples/landing.yaml answer at their DNS names, on the host and in pods.
import { Resolver } from 'node:dns/promises';
import { join } from 'node:path';
import type { Test } from '@naru/testkit/tap';
import { eventually, type ProcessCluster } from '@naru/testkit';
import { request } from 'undici';
import { BUSYBOX_IMAGE } from '../busybox-image.ts';
import { field } from '../container-cluster.ts';

const INGRESS_HTTP_PORT = 8;
/** The pod that answers at each name. */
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

/** @param fetch a command for a pod that prints the response of the host and port in its next two arguments */
export async function testLandingExample(
  t: Test,
  cluster: ProcessCluster,
  fetch: readonly string[] = ['sh', '-c', 'wget -q -O - "http://$0:$1/"'],
): Promise<void> {
  await cluster.kubectl('apply', '-f', join(import.meta.dirname, '..', '..', '..', 'examples', 'landing.yaml'));
  await cluster.kubectl('run', 'client', `--image=${BUSYBOX_IMAGE}`, '--command', '--', 'sleep', '1000');
  for (const each of ['deployment/web', 'statefulset/database'])
    await cluster.kubectl('rollout', 'status', each, '--timeout=60s');
  await cluster.kubectl('wait', '--for=condition=Ready', 'pod/client', '--timeout=60s');
  const resolver = new Resolver({ timeout: 2000 });
  resolver.setServers([await field(cluster, 'service/kube-dns -n=kube-system', '.spec.clusterIP')]);
  for (const { host, port, pod } of names) {
    const [address] = await eventually(async () => await resolver.resolve4(host));
    t.match(await eventually(async () => await get(`http://${address}:${port}/`)), pod, `${host} answers on the host`);
    const inPod = async (): Promise<string> =>
      await cluster.kubectl('exec', 'client', '--', ...fetch, host, String(port));
    t.match(await eventually(inPod), pod, `${host} answers in a pod`);
  }
  const ingress = `http://127.0.0.1:${cluster.portBase + INGRESS_HTTP_PORT}/`;
  t.match(
    await eventually(async () => await get(ingress, 'landing.example')),
    /^hello from web-/u,
    'the Ingress answers',
  );
  const address = await eventually(
    async () => (await field(cluster, 'service/web', '.status.loadBalancer.ingress[0].ip')) || false,
  );
  t.match(
    await eventually(async () => await get(`http://${address}:8080/`)),
    /^hello from web-/u,
    'the load balancer answers',
  );
}
