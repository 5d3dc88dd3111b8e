// The reactions to lagging watches and failed writes that `explore` has shown to matter, without its cost.
import t from '@naru/testkit/tap';
import {
  configMaps,
  controllerRevisions,
  cronJobs,
  daemonSets,
  endpoints,
  formatTime,
  jobs,
  pods,
  services,
  statefulSets,
  type Job,
  type Resource,
  type Stored,
} from '@naru/api';
import { FakeApiServer, settle, testEnvironment, VirtualClock } from '@naru/testkit';
import { CronJobController } from '../src/cronjob/cron-job-controller.ts';
import { DaemonSetController } from '../src/daemonset/daemon-set-controller.ts';
import { EndpointsController } from '../src/endpoints/endpoints-controller.ts';
import { start } from '../src/server.ts';
import { StatefulSetController } from '../src/statefulset/stateful-set-controller.ts';
import { pod } from './pods.ts';
import { Running, serveDiscovery } from './running.ts';

const namespace = 'default';
const MINUTE_MS = 60_000;

async function startCronJob(spec: object): Promise<Running> {
  const running = await Running.start((context) => [new CronJobController(context)]);
  await running.client.create(cronJobs, {
    apiVersion: 'batch/v1',
    kind: 'CronJob',
    metadata: { name: 'c', namespace, creationTimestamp: formatTime(running.clock.now()) },
    spec: { schedule: '* * * * *', jobTemplate: {}, ...spec },
  });
  await running.clock.advance(MINUTE_MS / 2);
  return running;
}

const jobsOf = async ({ client }: Running): Promise<readonly Stored<Job>[]> => (await client.list(jobs)).items;

async function completeJobs(running: Running): Promise<void> {
  const status = {
    conditions: [{ type: 'Complete', status: 'True' }],
    completionTime: formatTime(running.clock.now()),
  };
  for (const { metadata } of await jobsOf(running))
    await running.client.patch(jobs, metadata.name, 'merge', { status }, { namespace, subresource: 'status' });
  await settle();
}

/** Fails the requests whose method and path match, until the result is called. */
function refuse({ server }: Running, pattern: RegExp): () => void {
  server.reactor = ({ method, path }, response) =>
    pattern.test(`${method} ${path}`) && response.writeHead(500).end().writableEnded;
  return () => (server.reactor = undefined);
}

await t.test('no controller starts from a list that may be stale', async (t) => {
  const clock = new VirtualClock();
  await using server = new FakeApiServer({ clock });
  serveDiscovery(server, [{ ...configMaps, group: 'example.com', resource: 'widgets', kind: 'Widget' }]);
  const controllers = ['job-controller', 'garbage-collector-controller'];
  await using _ = await start(
    { api: { ...server.access, timeoutClock: clock }, controllers },
    testEnvironment({ clock }),
  );
  await settle();
  const lists = server.requests.filter(({ query }) => query.has('limit'));
  t.ok(['/jobs', '/pods', '/widgets'].every((end) => lists.some(({ path }) => path.endsWith(end))));
  t.same(
    lists.filter(({ query }) => query.get('resourceVersion') === '0').map(({ path }) => path),
    [],
  );
});

await t.test('a CronJob does not forget an active Job that its cache lacks', async (t) => {
  await using running = await startCronJob({ concurrencyPolicy: 'Forbid' });
  const repair = refuse(running, /^GET .*\/jobs$/u);
  running.server.endWatches();
  await running.clock.advance(2 * MINUTE_MS);
  repair();
  t.equal((await jobsOf(running)).length, 1);
  t.equal((await running.client.get(cronJobs, 'c', { namespace })).status?.active?.length, 1);
});

await t.test('a CronJob starts no Job from a stale status', async (t) => {
  await using running = await startCronJob({ concurrencyPolicy: 'Forbid' });
  running.server.holdWatches();
  await running.clock.advance(MINUTE_MS);
  t.equal((await jobsOf(running)).length, 1);
  await running.clock.advance(3 * MINUTE_MS);
  t.equal((await jobsOf(running)).length, 1);
  running.server.releaseWatches();
  await completeJobs(running);
  t.equal((await jobsOf(running)).length, 2, 'it catches up afterwards');
});

await t.test('a CronJob records a success before it deletes the Job', async (t) => {
  await using running = await startCronJob({ successfulJobsHistoryLimit: 0 });
  await running.clock.advance(MINUTE_MS);
  const repair = refuse(running, /^PUT .*\/cronjobs\/c\/status$/u);
  const completionTime = formatTime(running.clock.now());
  await completeJobs(running);
  repair();
  await running.clock.advance(1000);
  t.same(await jobsOf(running), []);
  t.equal((await running.client.get(cronJobs, 'c', { namespace })).status?.lastSuccessfulTime, completionTime);
});

await t.test('a CronJob prunes its history while it cannot create a Job, and starts the run later', async (t) => {
  await using running = await startCronJob({ successfulJobsHistoryLimit: 0 });
  await running.clock.advance(MINUTE_MS);
  const repair = refuse(running, /^POST .*\/jobs$/u);
  await running.clock.advance(MINUTE_MS / 2 + 1000);
  await completeJobs(running);
  t.same(await jobsOf(running), []);
  repair();
  await running.clock.advance(MINUTE_MS / 2);
  t.equal((await jobsOf(running)).length, 1);
});

for (const resource of [statefulSets, daemonSets] as readonly Resource[]) {
  const run = async (): Promise<Running> =>
    await Running.start((context) => [new StatefulSetController(context), new DaemonSetController(context)]);
  const create = async ({ client }: Running, metadata: object = {}): Promise<string> => {
    const labels = { app: 'db' };
    const template = { metadata: { labels }, spec: { containers: [{ name: 'c', image: 'i' }] } };
    const spec = { replicas: 0, selector: { matchLabels: labels }, template };
    const object = {
      apiVersion: 'apps/v1',
      kind: resource.kind,
      metadata: { name: 'db', namespace, ...metadata },
      spec,
    };
    const created = await client.create(resource, object);
    await settle();
    return created.metadata.uid;
  };
  const revisionsOf = async ({ client }: Running): Promise<readonly { name: string; owner: string | undefined }[]> => {
    await settle();
    const { items } = await client.list(controllerRevisions);
    return items.map(({ metadata }) => ({ name: metadata.name, owner: metadata.ownerReferences?.[0]?.uid }));
  };

  await t.test(`a ${resource.kind} makes one revision of a template while its revision watch lags`, async (t) => {
    await using running = await run();
    const repair = refuse(running, /^GET .*\/controllerrevisions$/u);
    running.server.endWatches();
    await running.clock.advance(1000);
    await create(running);
    repair();
    t.equal((await revisionsOf(running)).length, 1);
  });

  for (const fate of ['orphaned', 'deleted'])
    await t.test(
      `a new ${resource.kind} keeps the name of its predecessor's revision, which is ${fate} late`,
      async (t) => {
        await using running = await run();
        const { client } = running;
        await create(running);
        const name = (await revisionsOf(running))[0]?.name ?? '';
        await client.delete(resource, 'db', { namespace });
        const owner = await create(running);
        if (fate === 'deleted') await client.delete(controllerRevisions, name, { namespace });
        else
          await client.patch(
            controllerRevisions,
            name,
            'merge',
            { metadata: { ownerReferences: null } },
            { namespace },
          );
        t.same(await revisionsOf(running), [{ name, owner }]);
      },
    );

  await t.test(`a ${resource.kind} that is being deleted does not create its revision again`, async (t) => {
    await using running = await run();
    const { client } = running;
    await create(running, { finalizers: ['foregroundDeletion'] });
    const name = (await revisionsOf(running))[0]?.name ?? '';
    await client.delete(resource, 'db', { namespace });
    await client.delete(controllerRevisions, name, { namespace });
    await settle();
    await client.patch(resource, 'db', 'merge', { metadata: { labels: { a: 'b' } } }, { namespace });
    t.same(await revisionsOf(running), []);
  });
}

await t.test('Endpoints follow the changes made before the cache had them', async (t) => {
  await using running = await Running.start((context) => [new EndpointsController(context)]);
  const { client } = running;
  const repair = refuse(running, /^GET .*\/endpoints$/u);
  running.server.endWatches();
  await running.clock.advance(MINUTE_MS);
  const labels = { app: 'a' };
  for (const name of ['kept', 'deleted'])
    await client.create(services, {
      apiVersion: 'v1',
      kind: 'Service',
      metadata: { name, namespace },
      spec: { selector: labels, ports: [{ port: 80 }] },
    });
  await settle();
  await client.create(pods, { ...pod('p', { labels }), status: { podIP: '10.1.0.1' } });
  await client.delete(services, 'deleted', { namespace });
  await settle();
  repair();
  await running.clock.advance(MINUTE_MS);
  const { items } = await client.list(endpoints);
  t.same(
    items.map(({ metadata, subsets }) => [metadata.name, subsets?.length]),
    [['kept', 1]],
  );
});

await t.test('a large Service gets a single change at once, and a burst in one write', async (t) => {
  await using running = await Running.start((context) => [new EndpointsController(context)]);
  const { client, server, clock } = running;
  const labels = { app: 'a' };
  const addPod = async (i: number): Promise<void> => {
    await client.create(pods, { ...pod(`p${i}`, { labels }), status: { podIP: `10.1.0.${i}` } });
  };
  await Promise.all(Array.from({ length: 100 }, async (_, i) => await addPod(i)));
  const spec = { selector: labels, ports: [{ port: 80 }] };
  await client.create(services, { apiVersion: 'v1', kind: 'Service', metadata: { name: 'a', namespace }, spec });
  await settle();
  await clock.advance(1000);
  const updates = (): number => server.requests.filter(({ method }) => method === 'PUT').length;
  for (let i = 100; i < 105; i++) {
    await addPod(i);
    await settle();
  }
  t.equal(updates(), 1);
  await clock.advance(1000);
  t.equal(updates(), 2);
  t.equal((await client.get(endpoints, 'a', { namespace })).subsets?.[0]?.notReadyAddresses?.length, 105);
});
