// Our API server on a store that kube-apiserver 1.34 has filled: protobuf, encrypted values, older storage versions, other keys.
import { spawn } from 'node:child_process';
import { generateKeyPairSync } from 'node:crypto';
import { once } from 'node:events';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import t from '@naru/testkit/tap';
import { Agent, request } from 'undici';
import { EtcdClient } from '@naru/etcd-client';
import { eventually, freePort, startStore } from '@naru/testkit';
import { parseEncryptionConfig } from '../../packages/apiserver/src/storage/encryption/encryption-config.ts';
import { ApiFixture, type Body } from '../../packages/apiserver/test/api-fixture.ts';
import { NAMESPACE, workloadSamples, type KindSample } from './differential/kind-samples.ts';
import { newerSamples } from './differential/newer-samples.ts';
import { policySamples } from './differential/policy-samples.ts';
import { upstreamProgram, withoutUpstream } from './upstream-programs.ts';

const merge = 'application/merge-patch+json';
const keys = [{ name: 'key', secret: Buffer.alloc(32, 1).toString('base64') }];
const encryptionConfig = JSON.stringify({
  apiVersion: 'apiserver.config.k8s.io/v1',
  kind: 'EncryptionConfiguration',
  resources: [
    { resources: ['secrets'], providers: [{ aesgcm: { keys } }] },
    { resources: ['configmaps'], providers: [{ aescbc: { keys } }] },
    { resources: ['widgets.example.com', 'deployments.apps'], providers: [{ secretbox: { keys } }] },
  ],
});

const schema = { openAPIV3Schema: { type: 'object', 'x-kubernetes-preserve-unknown-fields': true } };
const version = {
  served: true,
  schema,
  subresources: { status: {} },
  additionalPrinterColumns: [{ name: 'Size', type: 'integer', jsonPath: '.spec.size' }],
};
const definition = (plural: string, kind: string, spec: object): object => ({
  metadata: { name: `${plural}.example.com` },
  spec: { group: 'example.com', scope: 'Namespaced', names: { plural, kind }, ...spec },
});
const definitions = [
  definition('widgets', 'Widget', { versions: [{ name: 'v1', storage: true, ...version }] }),
  definition('gadgets', 'Gadget', {
    versions: [
      { name: 'v1', storage: true, ...version },
      { name: 'v2', storage: false, served: false, schema: { openAPIV3Schema: { type: 'object' } } },
    ],
    conversion: {
      strategy: 'Webhook',
      webhook: { conversionReviewVersions: ['v1'], clientConfig: { url: 'https://127.0.0.1:1/' } },
    },
  }),
];
const widget = { apiVersion: 'example.com/v1', kind: 'Widget', resource: 'widgets', object: { spec: { size: 1 } } };
/** Zero values that differ from unset fields. */
const podSpec = {
  hostUsers: false,
  automountServiceAccountToken: false,
  terminationGracePeriodSeconds: 0,
  securityContext: { runAsUser: 0, runAsNonRoot: false },
  containers: [{ name: 'c', image: 'i', securityContext: { allowPrivilegeEscalation: false } }],
};
const pod = { apiVersion: 'v1', kind: 'Pod', resource: 'pods', object: { spec: podSpec } };
const samples: readonly KindSample[] = [...workloadSamples, ...policySamples, ...newerSamples, widget, pod];
/** Served by conversion from another version, which is compared instead. */
const views = new Set(['autoscaling/v1', 'events.k8s.io/v1']);

const rootOf = (apiVersion: string): string =>
  apiVersion.includes('/') ? `/apis/${apiVersion}` : `/api/${apiVersion}`;
const pathOf = ({ apiVersion, namespace = NAMESPACE, resource }: KindSample): string =>
  `${rootOf(apiVersion)}/${namespace === '' ? '' : `namespaces/${namespace}/`}${resource}`;
const nameOf = ({ apiVersion }: KindSample): string => `one-${apiVersion.replaceAll(/\W/gu, '-')}`;

/** Runs kube-apiserver until it has stored the samples. @returns its lists by path, and the samples that it accepted */
async function fill(storeUrl: string): Promise<{ lists: Map<string, Body>; stored: KindSample[] }> {
  const directory = t.testdir();
  const port = await freePort();
  const { privateKey } = generateKeyPairSync('rsa', { modulusLength: 2048 });
  await writeFile(join(directory, 'sa.key'), privateKey.export({ type: 'pkcs1', format: 'pem' }));
  await writeFile(join(directory, 'tokens.csv'), 'admin,admin,admin,system:masters\n');
  await writeFile(join(directory, 'encryption.json'), encryptionConfig);
  const flags = [
    `--etcd-servers=${storeUrl}`,
    `--secure-port=${port}`,
    '--bind-address=127.0.0.1',
    '--cert-dir=certs',
    '--service-account-issuer=test',
    '--service-account-signing-key-file=sa.key',
    '--service-account-key-file=sa.key',
    '--token-auth-file=tokens.csv',
    '--authorization-mode=RBAC',
    '--encryption-provider-config=encryption.json',
    '--disable-admission-plugins=ServiceAccount',
    '--allow-privileged',
  ];
  const child = spawn(upstreamProgram('kube-apiserver'), flags, { cwd: directory, stdio: 'ignore' });
  const exited = once(child, 'exit');
  process.once('exit', () => child.kill('SIGKILL'));
  const dispatcher = new Agent({ allowH2: false, connect: { rejectUnauthorized: false } });
  const call = async (method: string, path: string, body?: unknown): Promise<{ ok: boolean; text: string }> => {
    const headers = { authorization: 'Bearer admin', 'content-type': method === 'PATCH' ? merge : 'application/json' };
    const options = { method, headers, dispatcher, body: body === undefined ? null : JSON.stringify(body) };
    const answer = await request(`https://127.0.0.1:${port}${path}`, options);
    return { ok: answer.statusCode < 300, text: await answer.body.text() };
  };
  try {
    await eventually(async () => (await call('GET', '/readyz')).ok, { deadlineMs: 120_000 });
    await call('POST', '/api/v1/namespaces', { metadata: { name: NAMESPACE } });
    const definitionsPath = '/apis/apiextensions.k8s.io/v1/customresourcedefinitions';
    for (const each of definitions) await call('POST', definitionsPath, each);
    await eventually(async () => (await call('GET', pathOf(widget))).ok);
    const stored: KindSample[] = [];
    for (const sample of samples) {
      const { apiVersion, kind, object, status } = sample;
      const name = nameOf(sample);
      if (!(await call('POST', pathOf(sample), { apiVersion, kind, metadata: { name }, ...object })).ok) continue;
      stored.push(sample);
      if (status !== undefined) await call('PATCH', `${pathOf(sample)}/${name}/status`, { status });
    }
    const paths = [
      ...stored
        .filter(({ apiVersion }) => !views.has(apiVersion))
        .map(({ apiVersion, resource }) => `${rootOf(apiVersion)}/${resource}`),
      definitionsPath,
      '/apis/apiregistration.k8s.io/v1/apiservices',
      '/apis/networking.k8s.io/v1/ipaddresses',
      '/apis/networking.k8s.io/v1/servicecidrs',
    ];
    const lists = new Map<string, Body>();
    for (const path of paths) lists.set(path, JSON.parse((await call('GET', path)).text) as Body);
    return { lists, stored };
  } finally {
    await dispatcher.destroy();
    child.kill('SIGKILL');
    await exited;
  }
}

/** Without nulls and empty lists, which Go writes for fields that are not set and protobuf cannot tell from absence. */
function withoutUnset(value: unknown): unknown {
  const isUnset = (each: unknown): boolean => each === null || (Array.isArray(each) && each.length === 0);
  return JSON.parse(JSON.stringify(value ?? [], (_key, each: unknown) => (isUnset(each) ? undefined : each)) ?? '[]');
}

await t.test('the API server serves a store that kube-apiserver has filled', { skip: withoutUpstream }, async (t) => {
  await using store = await startStore('kv-raft');
  const { lists, stored } = await fill(store.clientUrl);
  t.equal(stored.length, samples.length, 'kube-apiserver accepts all samples');
  await using etcd = new EtcdClient({ endpoints: [store.clientUrl] });
  const raw = async (key: string): Promise<string> =>
    (await etcd.range({ key: Buffer.from(`/registry/${key}`) })).kvs[0]?.value.toString('latin1') ?? '';
  t.match(await raw(`pods/${NAMESPACE}/one-v1`), /^k8s\0/u);
  t.match(await raw(`secrets/${NAMESPACE}/one-v1`), /^k8s:enc:aesgcm:/u);
  t.match(await raw('ranges/servicenodeports'), /RangeAllocation/u);
  const foreign = { key: Buffer.from('/registry/podsecuritypolicy/old'), value: Buffer.from('k8s\0') };
  await etcd.put(foreign);
  // As kube-apiserver writes it, but it does not expire.
  await etcd.put({ key: Buffer.from('/registry/masterleases/127.0.0.2'), value: Buffer.from('k8s\0') });

  await using api = await ApiFixture.start(store, { encryption: parseEncryptionConfig(encryptionConfig, '/registry') });

  await t.test('lists return the same objects as on kube-apiserver', async (t) => {
    for (const [path, { items, metadata }] of lists) {
      const query = `?resourceVersionMatch=Exact&resourceVersion=${metadata.resourceVersion ?? ''}`;
      const { body } = await api.request('GET', path + query);
      t.strictSame(withoutUnset(body.items ?? body), withoutUnset(items), path);
    }
  });

  await t.test('a watch sends the stored objects, one event per line', async (t) => {
    const watch = api.watch(`${pathOf(widget)}?watch=true`);
    t.match((await watch.next()).value, { type: 'ADDED', object: widget.object });
    await watch.return();
  });

  await t.test('the API server takes over the kubernetes Service', async (t) => {
    const endpoints = async (): Promise<string> =>
      (await api.request('GET', '/api/v1/namespaces/default/endpoints/kubernetes')).text;
    await t.resolves(eventually(async () => (await endpoints()).includes(`"port":${api.server.port}`)));
  });

  await t.test('the stored objects can be updated and deleted', async (t) => {
    for (const sample of stored) {
      const path = `${pathOf(sample)}/${nameOf(sample)}`;
      const body = { metadata: { labels: { moved: 'yes' } } };
      t.match((await api.request('PATCH', path, { type: merge, body })).body, body, path);
    }
    for (const sample of stored) {
      const path = `${pathOf(sample)}/${nameOf(sample)}`;
      t.equal((await api.request('DELETE', path)).status, 200, path);
    }
    t.equal(
      (await api.request('DELETE', '/apis/rbac.authorization.k8s.io/v1/clusterroles/system:heapster')).status,
      200,
    );
    t.equal(await raw('podsecuritypolicy/old'), 'k8s\0', 'a kind that is not served is left alone');
  });
});
