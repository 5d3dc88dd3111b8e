// Fills clusters in memory cgroups. `ONLY=REGEXP` selects cases by `SHAPE: OBJECTS`.
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { makeBundles } from '@naru/bundler';
import { eventually, ProcessCluster } from '@naru/testkit';
import t, { type Test } from '@naru/testkit/tap';
import { LimitedCluster, NS, patient, release, secrets, type Filling } from './limited-cluster.ts';
import { MemoryCgroup, whyNoMemoryCgroup } from './memory-cgroup.ts';

const only = new RegExp(process.env['ONLY'] ?? '', 'u');
const skip = whyNoMemoryCgroup();

const field = { type: 'string', description: 'A field of a large schema, as operators have them.' };
const fields = (group: number) => Object.fromEntries(Array.from({ length: 32 }, (_, i) => [`f${group}x${i}`, field]));
const properties = Object.fromEntries(
  Array.from({ length: 100 }, (_, i) => [`group${i}`, { type: 'object', properties: fields(i) }]),
);
const containers = [{ name: 'main', image: 'naru.dev/hello' }];

const definitions: Filling = {
  name: 'CRDs of 300 KB',
  path: '/apis/apiextensions.k8s.io/v1/customresourcedefinitions',
  writers: 4,
  object: (name) => ({
    metadata: { name: `things.${name}.example.com` },
    spec: {
      group: `${name}.example.com`,
      scope: 'Namespaced',
      names: { plural: 'things', kind: 'Thing' },
      versions: [
        { name: 'v1', served: true, storage: true, schema: { openAPIV3Schema: { type: 'object', properties } } },
      ],
    },
  }),
};
const fillings: readonly Filling[] = [
  secrets,
  definitions,
  {
    name: 'small ConfigMaps',
    path: `${NS}/configmaps`,
    writers: 64,
    object: (name) => ({ metadata: { name }, data: { name } }),
  },
  {
    name: 'pending pods',
    path: `${NS}/pods`,
    writers: 16,
    object: (name) => ({ metadata: { name }, spec: { containers, nodeSelector: { no: 'node' } } }),
  },
];

async function fillAndEmpty(t: Test, api: LimitedCluster, filling: Filling): Promise<void> {
  const { cluster, cgroup } = api;
  const { path, object } = filling;
  const survived = (step: string): void => {
    t.equal(cgroup.oomKills, 0, `no process is killed by ${step} (peak: ${cgroup.takePeakMib()} MiB)`);
  };
  await api.ok('POST', '/api/v1/namespaces', { metadata: { name: 'fill' } });
  await eventually(async () => await api.ok('POST', `${NS}/pods`, { metadata: { name: 'web' }, spec: { containers } }));
  await eventually(async () => (await api.ok('GET', `${NS}/pods/web`)).includes('"phase":"Running"'));

  const { created, refusals } = await api.createUntilRefused(filling);
  t.strictSame(
    refusals.filter((each) => !each.includes('is forbidden: the cluster is full')),
    [],
    'writes are refused',
  );
  survived(`${created} objects`);
  if (filling === secrets) {
    t.ok(created >= 400, 'large Secrets are kept on disk');
    for (let i = 100; i < 300; i++)
      await api.ok('PUT', `${path}/fill-0`, { metadata: { name: 'fill-0' }, data: { release: i + release.slice(3) } });
    survived('200 updates');
  }
  t.equal(await api.count(path), created, 'a list has all objects');
  if (filling === definitions) for (const version of ['v2', 'v3']) await api.ok('GET', `/openapi/${version}`);
  await cluster.naru('backup', join(t.testdir(), 'full.db'));
  await api.delete(`${NS}/pods/web`);
  survived('a list, a backup and the deletion of a pod');

  await cluster.naru('down');
  await api.up();
  t.equal(await api.count(path), created, 'a restart keeps all objects');
  survived('a restart');

  await api.delete(NS);
  if (filling === definitions) await api.ok('DELETE', path);
  await eventually(async () => (await api.count(path)) === 0, patient);
  const elsewhere = path.replace('/fill/', '/default/');
  const { metadata } = JSON.parse(await api.ok('POST', elsewhere, object('again'))) as { metadata: { name: string } };
  await api.delete(`${elsewhere}/${metadata.name}`);
  survived('the recovery');
  t.notMatch(readFileSync(join(cluster.dataDir, 'logs', 'supervisor.log'), 'utf8'), /SIGABRT/u, 'no heap runs out');
}

// Bundling is slower within the limits.
await makeBundles(join(import.meta.dirname, '..', '..'), () => undefined);

const compact = ['--compact', '--nodes=1'];
for (const [shape, limitMib, flags] of [
  ['a compact cluster in 512 MiB', 512, compact],
  ['the default cluster in 1 GiB', 1024, []],
] as const) {
  const chosen = fillings.filter(({ name }) => only.test(`${shape}: ${name}`));
  if (chosen.length === 0) continue;
  await t.test(`${shape} refuses writes when it is full, restarts and recovers`, { skip }, async (t) => {
    await using cgroup = new MemoryCgroup(limitMib);
    await using cluster = await ProcessCluster.create();
    const api = new LimitedCluster(cluster, cgroup);
    t.notMatch(await api.up(flags), /of memory/u, 'the start has no warning');
    for (const filling of chosen) await t.test(filling.name, async (t) => await fillAndEmpty(t, api, filling));
  });
}

if (only.test('no budget'))
  await t.test('up warns of a limit that is too low, and status reports an OOM kill', { skip }, async (t) => {
    await using cgroup = new MemoryCgroup(320);
    await using cluster = await ProcessCluster.create();
    const api = new LimitedCluster(cluster, cgroup);
    const warnings = await api.up([
      ...compact,
      '--extra-config=apiserver.object-quota-bytes=0',
      '--extra-config=apiserver.large-object-dir=',
    ]);
    t.match(warnings, /needs about \d+ MiB of memory under load, but its machine or cgroup has 320 MiB/u);
    await t.rejects(api.createUntilRefused({ ...secrets, path: '/api/v1/namespaces/default/secrets' }), {
      code: /^(?:ECONNRESET|ECONNREFUSED|EPIPE)$/u,
    });
    const { stderr } = await cluster.naruResult('status');
    t.match(stderr, /memory ran out: the kernel killed the compact process/u);
    t.notMatch(stderr, /max-old-space-size|check the network/u);
  });
