// Clients and workloads that never stop, in a compact cluster in 512 MiB. `ONLY=REGEXP` selects cases.
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { makeBundles } from '@naru/bundler';
import { eventually, ProcessCluster } from '@naru/testkit';
import t, { type Test } from '@naru/testkit/tap';
import { LimitedCluster, NS, patient, type Filling } from './limited-cluster.ts';
import { MemoryCgroup, whyNoMemoryCgroup } from './memory-cgroup.ts';

const only = new RegExp(process.env['ONLY'] ?? '', 'u');
const skip = whyNoMemoryCgroup();
const FULL = /is forbidden: the cluster is full/u;
const LEASES = '/apis/coordination.k8s.io/v1/namespaces/fill/leases';
const THINGS = '/apis/example.com/v1/namespaces/fill/things';
/** The concurrent requests of a busy operator. */
const WORKERS = 20;
const containers = [{ name: 'main', image: 'naru.dev/hello' }];
const range = (count: number): readonly number[] => Array.from({ length: count }, (_, i) => i);

async function fill(t: Test, api: LimitedCluster, path: string, object: Filling['object']): Promise<void> {
  const { created, refusals } = await api.createUntilRefused({ name: path, path, object, writers: WORKERS });
  t.ok(
    refusals.every((each) => FULL.test(each)),
    `creates are refused after ${created}`,
  );
}

/** Patches each object with what `patchOf` gives for the round, until that is refused. */
async function grow(
  t: Test,
  api: LimitedCluster,
  paths: readonly string[],
  patchOf: (round: number) => object,
): Promise<void> {
  const refusals = await Promise.all(
    range(WORKERS).map(async (worker) => {
      for (let round = 1; ; round++)
        for (const path of paths.filter((_, i) => i % WORKERS === worker)) {
          const answer = await api.call('PATCH', path, patchOf(round));
          if (answer.status !== 200) return answer.text;
        }
    }),
  );
  t.strictSame(
    refusals.filter((each) => !FULL.test(each)),
    [],
    'updates are refused',
  );
}

/** Leaves a few MiB of the budget, so that growth in small steps soon reaches its end. */
async function addBallast(api: LimitedCluster): Promise<void> {
  const data = { v: 'x'.repeat(15_000) };
  for (let i = 0; (await api.budgetShare()) < 0.9; i++)
    await Promise.all(
      range(50).map(
        async (j) => await api.ok('POST', `${NS}/configmaps`, { metadata: { name: `ballast-${i}-${j}` }, data }),
      ),
    );
}

async function createThings(api: LimitedCluster, count: number, metadata: object = {}): Promise<readonly string[]> {
  const thing = { apiVersion: 'example.com/v1', kind: 'Thing' };
  for (const i of range(count)) await api.ok('POST', THINGS, { ...thing, metadata: { ...metadata, name: `t${i}` } });
  return range(count).map((i) => `${THINGS}/t${i}`);
}

const history = (round: number): string => 'x'.repeat(1900 * round);

const runaways: Readonly<Record<string, (t: Test, api: LimitedCluster) => Promise<void>>> = {
  async 'watchers that stop reading'(_t, api) {
    const paths = range(12).map((i) => `${NS}/configmaps/c${i}`);
    using watches = new DisposableStack();
    for (const i of range(12)) {
      await api.ok('POST', `${NS}/configmaps`, { metadata: { name: `c${i}` } });
      const watch = await api.open('GET', `${NS}/configmaps?watch=1&fieldSelector=metadata.name%3Dc${i}`);
      watches.defer(() => watch.destroy());
    }
    for (const round of range(60))
      for (const path of paths) await api.ok('PATCH', path, { data: { v: String(round).padEnd(500_000, 'x') } });
  },

  async 'a CronJob whose Jobs never finish'(t, api) {
    const path = '/apis/batch/v1/namespaces/fill/cronjobs';
    const template = { spec: { restartPolicy: 'Never', containers } };
    const spec = {
      schedule: '* * * * *',
      jobTemplate: { spec: { completions: 100_000, parallelism: 100_000, template } },
    };
    await api.ok('POST', path, { metadata: { name: 'often' }, spec });
    // A missed run starts at once.
    await api.ok('PATCH', `${path}/often/status`, { status: { lastScheduleTime: '2020-01-01T00:00:00Z' } });
    await t.resolves(
      eventually(async () => (await api.budgetShare()) > 1.19, patient),
      'its pods use up the margin',
    );
  },

  async Events(t, api) {
    const involvedObject = { kind: 'Pod', namespace: 'fill', name: 'a' };
    await fill(t, api, `${NS}/events`, (name) => ({
      metadata: { name },
      involvedObject,
      reason: 'Failed',
      message: name,
    }));
  },

  async 'leaked Leases'(t, api) {
    await fill(t, api, LEASES, (name) => ({
      metadata: { name },
      spec: { holderIdentity: name, leaseDurationSeconds: 15 },
    }));
  },

  async 'Leases that grow with each renewal'(t, api) {
    for (const i of range(100)) await api.ok('POST', LEASES, { metadata: { name: `l${i}` } });
    await addBallast(api);
    await grow(
      t,
      api,
      range(100).map((i) => `${LEASES}/l${i}`),
      (round) => ({ metadata: { annotations: { history: history(round) } } }),
    );
  },

  async "an operator's owned objects"(t, api) {
    const [path = ''] = await createThings(api, 1);
    const { uid, name } = (JSON.parse(await api.ok('GET', path)) as { metadata: { uid: string; name: string } })
      .metadata;
    const ownerReferences = [{ apiVersion: 'example.com/v1', kind: 'Thing', name, uid, controller: true }];
    await fill(t, api, `${NS}/configmaps`, (each) => ({ metadata: { name: each, ownerReferences }, data: { each } }));
  },

  async 'statuses that grow, also while their objects are being deleted'(t, api) {
    const paths = await createThings(api, 400, { finalizers: ['example.com/cleanup'] });
    const statuses = paths.map((path) => `${path}/status`);
    await addBallast(api);
    await grow(t, api, statuses.slice(0, 200), (round) => ({ status: { history: history(round) } }));
    await api.ok('DELETE', THINGS);
    await grow(t, api, statuses.slice(200), (round) => ({ status: { history: history(round) } }));
    for (const path of paths) await api.ok('PATCH', path, { metadata: { finalizers: null } });
  },

  async 'status updates in a loop'(_t, api) {
    await Promise.all(
      (await createThings(api, WORKERS)).map(async (path) => {
        for (const round of range(500))
          await api.ok('PATCH', `${path}/status`, { status: { round, history: history(5) } });
      }),
    );
  },

  async 'Services that select the same pods'(t, api) {
    const labels = { app: 'web' };
    const sizeOf = async (path: string): Promise<number> => (await api.ok('GET', path)).split('"targetRef"').length - 1;
    const slices = '/apis/discovery.k8s.io/v1/namespaces/fill/endpointslices';
    for (const i of range(200))
      await api.ok('POST', `${NS}/services`, {
        metadata: { name: `s${i}` },
        spec: { selector: labels, ports: [{ port: 80 }] },
      });
    await addBallast(api);
    await api.ok('POST', '/apis/apps/v1/namespaces/fill/deployments', {
      metadata: { name: 'web' },
      spec: {
        replicas: 90,
        selector: { matchLabels: labels },
        template: { metadata: { labels }, spec: { containers } },
      },
    });
    await eventually(async () => (await api.budgetShare()) > 1.19, patient);
    // Some addresses are still refused, which must not keep this one listed.
    const [, gone = ''] = /"targetRef":\{[^}]*"uid":"([^"]+)"/u.exec(await api.ok('GET', slices)) ?? [];
    const { items } = JSON.parse(await api.ok('GET', `${NS}/pods`)) as {
      items: { metadata: { name: string; uid: string } }[];
    };
    await api.ok('DELETE', `${NS}/pods/${items.find(({ metadata }) => metadata.uid === gone)?.metadata.name ?? ''}`);
    for (const path of [slices, `${NS}/endpoints`])
      await eventually(async () => !(await api.ok('GET', path)).includes(gone), patient);
    await eventually(async () => !(await api.ok('GET', `${NS}/pods`)).includes('"phase":"Pending"'), patient);
    t.ok((await api.budgetShare()) < 1.25, `${await sizeOf(slices)} endpoints stay within the margin`);
  },
};

// Bundling is slower within the limit.
await makeBundles(join(import.meta.dirname, '..', '..'), () => undefined);

for (const [name, run] of Object.entries(runaways).filter(([title]) => only.test(title)))
  await t.test(`${name}: no process runs out of memory, and the cluster restarts and recovers`, { skip }, async (t) => {
    await using cgroup = new MemoryCgroup(512);
    await using cluster = await ProcessCluster.create();
    const api = new LimitedCluster(cluster, cgroup);
    const survived = async (step: string): Promise<void> => {
      const percent = Math.round(100 * (await api.budgetShare()));
      t.equal(cgroup.oomKills, 0, `${step} (peak: ${cgroup.takePeakMib()} MiB, now at ${percent}% of the budget)`);
    };
    await api.up(['--compact', '--nodes=1', '--runtime=hollow']);
    await api.ok('POST', '/api/v1/namespaces', { metadata: { name: 'fill' } });
    const schema = { openAPIV3Schema: { type: 'object', 'x-kubernetes-preserve-unknown-fields': true } };
    await api.ok('POST', '/apis/apiextensions.k8s.io/v1/customresourcedefinitions', {
      metadata: { name: 'things.example.com' },
      spec: {
        group: 'example.com',
        scope: 'Namespaced',
        names: { plural: 'things', kind: 'Thing' },
        versions: [{ name: 'v1', served: true, storage: true, subresources: { status: {} }, schema }],
      },
    });
    await eventually(async () => await api.ok('GET', THINGS), patient);

    await run(t, api);
    await survived('the runaway');
    await cluster.naru('down');
    await api.up();
    await survived('a restart');
    await api.delete(NS);
    await survived('the deletion of the namespace');
    assert.doesNotMatch(readFileSync(join(cluster.dataDir, 'logs', 'supervisor.log'), 'utf8'), /SIGABRT/u);
  });
