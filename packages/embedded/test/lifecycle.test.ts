import { configMaps, pods } from '@naru/api';
import { RestClient } from '@naru/client';
import { silentLogger, UsageError, type Logger } from '@naru/component';
import { testEnvironment } from '@naru/testkit';
import t from '@naru/testkit/tap';
import { slow } from '@naru/testkit/scale';
import { start } from '../src/index.ts';

const inDefault = { namespace: 'default' };

await t.test('three clusters run side by side, and share nothing', slow, async (t) => {
  await using stack = new AsyncDisposableStack();
  const clusters = await Promise.all(
    Array.from({ length: 3 }, async () => stack.use(await start({ nodes: 1 }, testEnvironment()))),
  );
  t.equal(new Set(clusters.map(({ server }) => server)).size, 3);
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

await t.test('pods run without any controller', async (t) => {
  await using cluster = await start({ nodes: 2, controllers: [] }, testEnvironment());
  await using client = new RestClient(cluster.api);
  const spec = { containers: [{ name: 'web', image: 'nginx' }] };
  await client.create(pods, { apiVersion: 'v1', kind: 'Pod', metadata: { name: 'web' }, spec }, inDefault);
  await cluster.settle();
  t.equal((await client.get(pods, 'web', inDefault)).status?.phase, 'Running');
});

await t.test('invalid options are usage errors', async (t) => {
  for (const count of [-1, 1.5, Number.NaN, 5001])
    await t.rejects(start({ nodes: count }, testEnvironment()), UsageError);
  await t.rejects(start({ nodes: 0, controllers: ['ferry'] }, testEnvironment()), /"ferry" is not in the list/u);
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
    await using cluster = await start({ nodes: 1 }, testEnvironment({ logger }));
    await cluster.failed;
  }, /scheduler failed: out of order/u);
});
