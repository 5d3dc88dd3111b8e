// A running cluster renews its certificates in real time. They are valid for half a minute here.
import { X509Certificate } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import t from '@naru/testkit/tap';
import { configMaps, type KubeObject } from '@naru/api';
import { followKubeconfig, RestClient } from '@naru/client';
import { silentLogger, systemClock } from '@naru/component';
import { eventually, ProcessCluster } from '@naru/testkit';

const VALIDITY_MS = 30_000;
const WRITE_INTERVAL_MS = 100;

await using cluster = await ProcessCluster.start({
  flags: ['--apiservers', '1', '--nodes', '1', `--certificate-validity-period=${VALIDITY_MS}ms`],
});

const stop = new AbortController();
t.teardown(() => stop.abort());
const context = { clock: systemClock, logger: silentLogger(), signal: stop.signal };
await using client = new RestClient(await followKubeconfig(cluster.kubeconfig, context));

await t.test('writes and a watch continue for two validity periods without a restart', async (t) => {
  const endOf = async (name: string): Promise<number> =>
    Date.parse(new X509Certificate(await readFile(join(cluster.dataDir, 'pki', name))).validTo);
  const pids = async (): Promise<string[]> =>
    (await cluster.naru('status')).split('\n').map((line) => line.split(/ +/u).slice(0, 3).join(' '));
  const before = await pids();
  const name = 'counter';
  const counter = await client.create(configMaps, {
    apiVersion: 'v1',
    kind: 'ConfigMap',
    metadata: { name, namespace: 'default' },
  });
  let seen = 0;
  const watching = (async () => {
    const { resourceVersion = '' } = counter.metadata;
    for await (const { object } of client.watch(configMaps, {
      namespace: 'default',
      fieldSelector: `metadata.name=${name}`,
      resourceVersion,
      signal: stop.signal,
    })) {
      const { data } = object as KubeObject & { readonly data?: { readonly n: string } };
      if (Number(data?.n) !== seen + 1) throw new Error(`${data?.n} was seen after ${seen}`);
      seen++;
    }
  })();
  watching.catch(() => undefined);
  const started = performance.now();
  let written = 0;
  while (performance.now() - started < 2 * VALIDITY_MS + 5000) {
    written++;
    await client.patch(configMaps, name, 'merge', { data: { n: String(written) } }, { namespace: 'default' });
    await delay(WRITE_INTERVAL_MS);
  }
  await eventually(() => seen === written);
  t.same(await pids(), before);
  for (const file of ['apiserver.crt', 'kubelet-1.crt', 'etcd/kv-1.crt', 'apiserver-kubelet-client.crt', 'ingress.crt'])
    t.ok((await endOf(file)) > Date.now(), file);
});

await t.test(
  'new connections between store members, the API server and the kubelet use the renewed certificates',
  async (t) => {
    await cluster.naru('restart', 'kv-leader');
    await client.patch(configMaps, 'counter', 'merge', { data: { n: 'x' } }, { namespace: 'default' });
    const pod = {
      apiVersion: 'v1',
      kind: 'Pod',
      metadata: { name: 'said' },
      spec: { restartPolicy: 'Never', containers: [{ name: 'a', image: 'host', command: ['echo', 'still here'] }] },
    };
    await cluster.kubectlResult(['apply', '-f', '-'], { input: JSON.stringify(pod) });
    await cluster.kubectl('wait', '--for=jsonpath={.status.phase}=Succeeded', 'pod/said', '--timeout=30s');
    t.equal(await cluster.kubectl('logs', 'said'), 'still here\n');
  },
);

await t.test('the Metrics API answers with its renewed certificate, so a namespace can be deleted', async (t) => {
  await cluster.kubectl('create', 'namespace', 'late');
  await cluster.kubectl('delete', 'namespace', 'late', '--timeout=60s');
  t.equal(await cluster.kubectl('get', 'namespace', 'late', '--ignore-not-found'), '');
});
