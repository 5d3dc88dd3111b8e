import t from '@naru/testkit/tap';
import { configMaps, type ConfigMap } from '@naru/api';
import { Controller, LeaderElector, RestClient } from '@naru/client';
import { checkpointMetrics, HealthServer, RestClientMetrics, silentLogger, type Registry } from '@naru/component';
import { FakeApiServer, settle, VirtualClock } from '@naru/testkit';

const logger = silentLogger();
const newRegistry = (): Registry => new HealthServer({ host: '127.0.0.1', port: 0, logger }).registry;

/** The samples whose names start with `prefix`, without it and without histogram buckets. */
async function samples(registry: Registry, prefix: string): Promise<Record<string, number>> {
  const lines = (await registry.metrics()).split('\n').filter((line) => line.startsWith(prefix));
  const pairs = lines.filter((line) => !line.includes('_bucket{')).map((line) => line.slice(prefix.length).split(' '));
  return Object.fromEntries(pairs.map(([name = '', value]) => [name, Number(value)]));
}

await t.test("a work queue reports client-go's metrics", async (t) => {
  const [registry, clock] = [newRegistry(), new VirtualClock()];
  const reset = checkpointMetrics(registry);
  const newQueue = (name: string): Controller['queue'] =>
    new Controller({ name, registry, clock, logger, reconcile: async () => await Promise.resolve() }).queue;
  const read = async (): Promise<Record<string, number>> =>
    Object.fromEntries(
      Object.entries(await samples(registry, 'workqueue_')).flatMap(([name, value]) =>
        name.endsWith('{name="job"}') ? [[name.replace('{name="job"}', ''), value]] : [],
      ),
    );
  const queue = newQueue('job');
  newQueue('other').add('x');
  t.match(await read(), { depth: 0, adds_total: 0, retries_total: 0, unfinished_work_seconds: 0 });

  for (const key of ['a', 'a', 'b', 'c']) queue.add(key);
  await clock.advance(1000);
  await queue.get();
  await clock.advance(2000);
  await queue.get();
  await clock.advance(4000);
  queue.add('a');
  t.strictSame(await read(), {
    adds_total: 4,
    retries_total: 0,
    depth: 2,
    queue_duration_seconds_count: 2,
    queue_duration_seconds_sum: 1 + 3,
    unfinished_work_seconds: 6 + 4,
    longest_running_processor_seconds: 6,
  });

  queue.done('a');
  queue.addRateLimited('b');
  queue.addAfter('d', 0);
  t.match(await read(), { adds_total: 5, retries_total: 2, depth: 3, work_duration_seconds_sum: 6 });
  const bounds = (await registry.metrics()).matchAll(/^workqueue_work_duration_seconds_bucket\{le="([^"+]+)"/gmu);
  t.strictSame(
    Array.from(bounds, ([, bound]) => Number(bound)),
    [1e-8, 1e-7, 1e-6, 9.999999999999999e-6, 9.999999999999999e-5, 0.001, 0.01, 0.1, 1, 10],
  );

  queue.shutDown();
  queue.done('b');
  t.match(await read(), { depth: 0, unfinished_work_seconds: 0 });
  t.strictSame(await samples(newRegistry(), 'workqueue_'), {}, 'registries share nothing');
  reset();
  t.strictSame(await read(), {});
  t.match(await registry.metrics(), /^process_cpu_seconds_total/mu);
});

await t.test('a REST client reports calls, watches and connection failures', async (t) => {
  const registry = newRegistry();
  const server = new FakeApiServer();
  const url = await server.start();
  await using client = new RestClient({ server: url, metrics: new RestClientMetrics(registry) });
  const object: ConfigMap = { apiVersion: 'v1', kind: 'ConfigMap', metadata: { name: 'a' }, data: { text: '나루' } };
  const created = await client.create(configMaps, object, { namespace: 'default' });
  await t.rejects(client.get(configMaps, 'absent', { namespace: 'default' }), { code: 404 });
  await client.list(configMaps);
  for await (const _ of client.watch(configMaps)) break;
  server.reactor = (_request, response) => {
    response.destroy();
    return true;
  };
  await t.rejects(client.delete(configMaps, 'a', { namespace: 'default' }), { code: 'UND_ERR_SOCKET' });
  await server[Symbol.asyncDispose]();

  const host = `host="${new URL(url).host}"`;
  t.strictSame(await samples(registry, 'rest_client_requests_total'), {
    [`{code="201",${host},method="POST"}`]: 1,
    [`{code="404",${host},method="GET"}`]: 1,
    [`{code="200",${host},method="GET"}`]: 2,
    [`{code="<error>",${host},method="DELETE"}`]: 1,
  });
  t.match(await samples(registry, 'rest_client_'), {
    [`request_duration_seconds_count{${host},verb="GET"}`]: 2,
    [`request_duration_seconds_count{${host},verb="DELETE"}`]: 1,
    [`request_size_bytes_sum{${host},verb="POST"}`]: Buffer.byteLength(JSON.stringify(object)),
    [`response_size_bytes_sum{${host},verb="POST"}`]: Buffer.byteLength(JSON.stringify(created)),
  });
});

await t.test('a leader elector reports whether it leads', async (t) => {
  const registry = newRegistry();
  await using server = new FakeApiServer();
  await using client = new RestClient(server.access);
  const elector = new LeaderElector({
    client,
    clock: new VirtualClock(),
    registry,
    logger,
    namespace: 'default',
    name: 'lock',
    identity: 'a',
  });
  const status = async (): Promise<unknown> =>
    (await samples(registry, 'leader_election_master_status'))['{name="lock"}'];
  t.equal(await status(), 0);
  const term = Promise.withResolvers<void>();
  const ended = elector.run(async () => await term.promise, new AbortController().signal);
  await settle();
  t.equal(await status(), 1);
  term.resolve();
  await ended;
  t.equal(await status(), 0);
});
