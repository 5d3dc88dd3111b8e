import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { configMaps, nodes, pods } from '@naru/api';
import { RestClient } from '@naru/client';
import { silentLogger, systemEnvironment, UsageError, type Logger } from '@naru/component';
import t from 'tap';
import { start } from '../src/index.ts';

const environment = systemEnvironment(silentLogger(), new AbortController().signal);
const inDefault = { namespace: 'default' };

await t.test(
  'a process exits by itself after disposal and after aborted starts, with no timer or socket left',
  async (t) => {
    const { stdout, stderr } = await promisify(execFile)(process.execPath, [join(import.meta.dirname, 'leftovers.ts')]);
    const { aborted, left } = JSON.parse(stdout) as { aborted: string[]; left: string[] };
    t.same(left, []);
    t.same([...new Set(aborted)], ['aborted']);
    t.equal(stderr, '');
  },
);

await t.test('five clusters run side by side, and share nothing', async (t) => {
  await using stack = new AsyncDisposableStack();
  const clusters = await Promise.all(
    Array.from({ length: 5 }, async () => stack.use(await start({ nodes: 1 }, environment))),
  );
  t.equal(new Set(clusters.map(({ server }) => server)).size, 5);
  const [first, second] = clusters;
  await first?.[Symbol.asyncDispose]();
  for (const { api } of clusters.slice(1)) {
    const client = stack.use(new RestClient(api));
    await t.resolves(
      client.create(configMaps, { apiVersion: 'v1', kind: 'ConfigMap', metadata: { name: 'same' } }, inDefault),
    );
  }
  const foreign = stack.use(new RestClient({ server: '', ...second?.api, bearerToken: first?.api.bearerToken ?? '' }));
  await t.rejects(foreign.list(pods), { code: 401 });
});

await t.test('50 nodes are Ready and untainted, each with its own pod CIDR', async (t) => {
  await using cluster = await start({ nodes: 50 }, environment);
  await using client = new RestClient(cluster.api);
  const { items } = await client.list(nodes);
  t.equal(new Set(items.map(({ spec }) => spec?.podCIDR)).size, 50);
  t.same(
    items.flatMap(({ spec }) => spec?.taints ?? []),
    [],
  );
});

await t.test('pods run without any controller', async (t) => {
  await using cluster = await start({ nodes: 2, controllers: [] }, environment);
  await using client = new RestClient(cluster.api);
  const spec = { containers: [{ name: 'web', image: 'nginx' }] };
  await client.create(pods, { apiVersion: 'v1', kind: 'Pod', metadata: { name: 'web' }, spec }, inDefault);
  await cluster.settle();
  t.equal((await client.get(pods, 'web', inDefault)).status?.phase, 'Running');
});

await t.test('invalid options are usage errors', async (t) => {
  for (const count of [-1, 1.5, Number.NaN, 513]) await t.rejects(start({ nodes: count }, environment), UsageError);
  await t.rejects(start({ nodes: 0, controllers: ['ferry'] }, environment), /"ferry" is not in the list/u);
});

await t.test('a component that fails rejects the start or `failed` with its name', async (t) => {
  const broken = Object.assign(silentLogger(), {
    info(_fields: unknown, message: unknown) {
      if (message === 'scheduling') throw new Error('out of order');
    },
  });
  const child = ({ component }: { component: string }): Logger => (component === 'scheduler' ? broken : silentLogger());
  const logger = Object.assign(silentLogger(), { child });
  await t.rejects(async () => {
    await using cluster = await start({ nodes: 1 }, { ...environment, logger });
    await cluster.failed;
  }, /scheduler failed: out of order/u);
});
