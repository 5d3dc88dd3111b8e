// The store's leader dies while a client writes to the API.
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import t from 'tap';
import { eventually, ProcessCluster } from '@naru/testkit';
import { Agent, request } from 'undici';
import { allRunning, processes } from './cluster-status.ts';

const PORT_BASE = 17_200;
const cluster = await ProcessCluster.start({ root: join(import.meta.dirname, '..', '..'), portBase: PORT_BASE });
t.teardown(async () => await cluster[Symbol.asyncDispose]());

await t.test('kill -9 of the Raft leader: writes go on within 2 s and every acknowledged one is there', async (t) => {
  const acknowledged: string[] = [];
  let longestGapMs = 0;
  let last = performance.now();
  const stopped = new AbortController();
  const admin = await adminAgent();
  const writer = (async () => {
    for (let i = 0; !stopped.signal.aborted && i < 100_000; i++) {
      const name = `write-${i}`;
      const { statusCode } = await request(`${cluster.server}/api/v1/namespaces/default/configmaps`, {
        method: 'POST',
        dispatcher: admin,
        headers: { 'content-type': 'application/json' },
        body: JSON.stringify({ apiVersion: 'v1', kind: 'ConfigMap', metadata: { name }, data: { i: String(i) } }),
        signal: AbortSignal.timeout(10_000),
      }).then(
        async ({ statusCode, body }) => {
          await body.dump();
          return { statusCode };
        },
        () => ({ statusCode: 0 }),
      );
      if (statusCode !== 201) {
        await delay(10);
        continue;
      }
      acknowledged.push(name);
      longestGapMs = Math.max(longestGapMs, performance.now() - last);
      last = performance.now();
      await delay(1);
    }
  })();
  await eventually(() => {
    if (acknowledged.length < 50) throw new Error('no writes yet');
  });
  const before = (await processes(cluster)).find(({ store }) => store.startsWith('leader'))?.name;
  // Not the time until the first write.
  longestGapMs = 0;
  t.match(await cluster.naru('kill', 'kv-leader'), `killed ${before}`);
  const count = acknowledged.length;
  await eventually(() => {
    if (acknowledged.length < count + 50) throw new Error('no writes after the kill');
  });
  stopped.abort();
  await writer;
  t.ok(longestGapMs < 2_000, `longest time without a successful write: ${longestGapMs.toFixed(0)} ms`);
  const stored = new Set((await cluster.kubectl('get', 'configmaps', '-o', 'name')).trim().split('\n'));
  t.same(
    acknowledged.filter((name) => !stored.has(`configmap/${name}`)),
    [],
    'every acknowledged write is there',
  );
  const after = (await processes(cluster)).find(({ store }) => store.startsWith('leader'))?.name;
  t.not(after, before, 'another member leads');
  await cluster.naru('restart', before ?? '');
  await allRunning(cluster);
  const deletion = await request(`${cluster.server}/api/v1/namespaces/default/configmaps`, {
    method: 'DELETE',
    dispatcher: admin,
  });
  t.equal(deletion.statusCode, 200, 'a collection is deleted in one request');
  await deletion.body.dump();
  await admin.destroy();
});

/** Connections that authenticate as the cluster's admin. */
async function adminAgent(): Promise<Agent> {
  const raw = async (path: string): Promise<string> => {
    const view = await cluster.kubectl('config', 'view', '--raw', '-o', `jsonpath={${path}}`);
    return Buffer.from(view, 'base64').toString();
  };
  return new Agent({
    connect: {
      ca: await raw('.clusters[0].cluster.certificate-authority-data'),
      cert: await raw('.users[0].user.client-certificate-data'),
      key: await raw('.users[0].user.client-key-data'),
    },
  });
}
