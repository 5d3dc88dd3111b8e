import { formatTime, nodes, pods } from '@naru/api';
import { MEMORY_BUDGET_PATH, type BudgetUsage } from '@naru/component';
import t from '@naru/testkit/tap';
import { PodGcController } from '../src/pod-gc/pod-gc-controller.ts';
import { Running } from './running.ts';

const PERIOD_MS = 20_000;

/** Runs the pod garbage collector against a server that answers requests for the memory budget with `answer`. */
async function start(answer: () => readonly [code: number, text: string]): Promise<Running> {
  const running = await Running.start((context) => [new PodGcController(context)]);
  running.server.reactor = ({ path }, response) => {
    if (path !== MEMORY_BUDGET_PATH) return false;
    const [code, text] = answer();
    response.writeHead(code, { 'content-type': code === 200 ? 'application/json' : 'text/plain' }).end(text);
    return true;
  };
  await running.client.create(nodes, { apiVersion: 'v1', kind: 'Node', metadata: { name: 'a' } });
  return running;
}

/** @param owner the controller's `APIVERSION KIND`, or '' for none */
async function addPod(running: Running, name: string, phase: string, owner = 'apps/v1 ReplicaSet'): Promise<void> {
  const [apiVersion = '', kind = ''] = owner.split(' ');
  const ownerReferences = owner === '' ? [] : [{ apiVersion, kind, name: 'owner', uid: 'owner', controller: true }];
  const pod = await running.client.create(pods, {
    apiVersion: 'v1',
    kind: 'Pod',
    metadata: { name, namespace: 'default', ownerReferences },
    spec: { nodeName: 'a', containers: [] },
  });
  const lastTransitionTime = formatTime(running.clock.now());
  await running.report(pod, { phase, conditions: [{ type: 'Ready', status: 'False', lastTransitionTime }] });
}

const namesOf = async (running: Running): Promise<readonly string[]> =>
  (await running.pods()).map(({ metadata }) => metadata.name + (metadata.deletionTimestamp ? ' (terminating)' : ''));

await t.test(
  'above the memory budget, pod GC deletes only the terminated pods that a controller replaces',
  async (t) => {
    let usedBytes = 1000;
    await using running = await start(() => [
      200,
      JSON.stringify({
        memory: { usedBytes, bytesMax: 1000 },
        disk: { usedBytes: 0, bytesMax: 0 },
      } satisfies BudgetUsage),
    ]);
    await addPod(running, 'bare', 'Failed', '');
    await addPod(running, 'custom', 'Failed', 'example.com/v1 ReplicaSet');
    await addPod(running, 'done', 'Succeeded', 'v1 ReplicationController');
    await addPod(running, 'evicted', 'Failed');
    await addPod(running, 'job', 'Failed', 'batch/v1 Job');
    await addPod(running, 'runs', 'Running');
    await running.clock.advance(2 * PERIOD_MS - 5000);
    t.strictSame(await namesOf(running), ['bare', 'custom', 'done', 'evicted', 'job', 'runs']);
    usedBytes++;
    await addPod(running, 'recent', 'Failed');
    await running.clock.advance(5000);
    t.strictSame(await namesOf(running), ['bare', 'custom', 'job', 'recent', 'runs']);
    await running.clock.advance(PERIOD_MS);
    t.strictSame(await namesOf(running), ['bare', 'custom', 'job', 'runs']);
  },
);

for (const [server, answer] of [
  ['has no budget', [404, '404 page not found\n']],
  ['refuses the request', [403, 'forbidden']],
] as const)
  await t.test(`pod GC keeps terminated pods, and rarely asks again, if the API server ${server}`, async (t) => {
    let requests = 0;
    await using running = await start(() => {
      requests++;
      return answer;
    });
    await running.clock.advance(PERIOD_MS);
    t.equal(requests, 0, 'there is no terminated pod');
    await addPod(running, 'done', 'Succeeded');
    for (let i = 0; i < 35; i++) await running.clock.advance(PERIOD_MS);
    t.strictSame([await namesOf(running), requests], [['done'], 2]);
  });

await t.test('pod GC fails and deletes the pods of a deleted node, although one deletion is denied', async (t) => {
  await using running = await start(() => [403, 'forbidden']);
  const { client, clock, server } = running;
  server.reactor = ({ method, path }, response) =>
    method === 'DELETE' && path.endsWith('/denied') && response.writeHead(403).end().writableEnded;
  for (const name of ['denied', 'other']) await addPod(running, name, 'Running');
  await client.patch(pods, 'denied', 'merge', { metadata: { generation: 1 } }, { namespace: 'default' });
  await client.delete(nodes, 'a');
  await clock.advance(4 * PERIOD_MS);
  const conditions = [{ type: 'DisruptionTarget', reason: 'DeletionByPodGC' }, { type: 'Ready' }];
  t.match(await running.pods(), [
    { metadata: { name: 'denied' }, status: { phase: 'Failed', observedGeneration: 1, conditions } },
  ]);
});
