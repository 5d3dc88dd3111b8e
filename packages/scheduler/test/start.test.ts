import type { ServerResponse } from 'node:http';
import t from '@naru/testkit/tap';
import { settle, testEnvironment } from '@naru/testkit';
import { defaultConfig, start } from '../src/index.ts';
import { newCluster, unelected } from './cluster.ts';

await t.test('start schedules on a virtual clock, and disposal leaves no timer', async (t) => {
  await using cluster = newCluster();
  await cluster.createNode({ name: 'a' });
  await cluster.createPod({ name: 'p' });
  const { clock } = cluster;
  const scheduler = await cluster.scheduler(defaultConfig());
  await settle();
  t.equal(await cluster.nodeOf('p'), 'a');
  t.ok(clock.pending > 0);
  await scheduler[Symbol.asyncDispose]();
  t.equal(clock.pending, 0);
});

await t.test('the scheduler is not ready until all its caches have synced', async (t) => {
  await using cluster = newCluster();
  const nodeList = Promise.withResolvers<ServerResponse>();
  cluster.server.reactor = ({ path }, response) => {
    if (path !== '/api/v1/nodes') return false;
    nodeList.resolve(response);
    return true;
  };
  const options = { api: cluster.server.access, config: unelected, healthz: { host: '127.0.0.1', port: 0 } };
  await using scheduler = await start(options, testEnvironment());
  const isReady = async (): Promise<boolean> => (await fetch(`http://127.0.0.1:${scheduler.healthzPort}/readyz`)).ok;
  await settle();
  t.notOk(await isReady());
  cluster.server.reactor = undefined;
  (await nodeList.promise).end(JSON.stringify({ metadata: { resourceVersion: '1' }, items: [] }));
  await settle();
  t.ok(await isReady());
});

await t.test('an aborted start leaves no timer', async (t) => {
  await using cluster = newCluster();
  const { clock } = cluster;
  const environment = testEnvironment({ clock, signal: AbortSignal.abort(new Error('aborted')) });
  await t.rejects(start({ api: cluster.server.access, config: defaultConfig() }, environment), /aborted/u);
  t.equal(clock.pending, 0);
});
