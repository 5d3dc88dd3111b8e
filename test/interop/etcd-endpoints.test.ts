// The API server and its client on a real etcd: endpoints that they cannot use, and a full database.
import { execFile } from 'node:child_process';
import { readFile } from 'node:fs/promises';
import { promisify } from 'node:util';
import { checkEndpoint, EtcdClient } from '@naru/etcd-client';
import { componentMain, eventually, StoreCluster } from '@naru/testkit';
import t, { containing } from '@naru/testkit/tap';
import { ApiFixture } from '../../packages/apiserver/test/api-fixture.ts';

const run = promisify(execFile);

/** Runs an API server that is expected to exit. */
async function refusedStart(...flags: readonly string[]): Promise<unknown> {
  const argv = [componentMain('apiserver'), '--bind-address=127.0.0.1', '--secure-port=0', ...flags];
  return await run(process.execPath, argv, { timeout: 60_000 }).catch((error: unknown) => error);
}

await t.test(
  'if etcd authenticates client certificates as users, the API server exits with the cause and the remedy',
  async (t) => {
    await using etcd = await StoreCluster.start({ kind: 'etcd', size: 1, tlsUser: 'root' });
    const url = etcd.urls.join();
    const { ca, cert, key } = etcd.tls;
    const tls = {
      ca: await readFile(ca, 'utf8'),
      cert: await readFile(cert, 'utf8'),
      key: await readFile(key, 'utf8'),
    };
    for (const line of ['user add root:secret', 'role add root', 'user grant-role root root', 'auth enable'])
      await etcd.etcdctl(line.split(' '));
    t.match(
      await refusedStart(
        `--etcd-servers=${url}`,
        `--etcd-cafile=${ca}`,
        `--etcd-certfile=${cert}`,
        `--etcd-keyfile=${key}`,
      ),
      { code: 2, stderr: /rejects client certificates as users.*etcdctl auth disable/u },
    );
    await etcd.etcdctl(['auth', 'disable']);
    t.equal(await checkEndpoint(url, { tls }), undefined, 'the remedy works');
  },
);

await t.test('if etcd has no JSON gateway, the API server exits with the cause and the remedy', async (t) => {
  await using etcd = await StoreCluster.prepare({ kind: 'etcd', size: 1, flags: ['--enable-grpc-gateway=false'] });
  // The API server checks again when etcd is up.
  const refused = refusedStart(`--etcd-servers=${etcd.urls.join()}`);
  for (const member of etcd.members) etcd.startMember(member);
  t.match(await refused, { code: 2, stderr: /no etcd JSON gateway.*--enable-grpc-gateway/u });
});

for (const store of ['etcd', 'kv-raft'] as const)
  await t.test(`${store}: a learner is not ready, and is skipped by requests and watches`, async (t) => {
    await using cluster = await StoreCluster.start({ kind: store, size: 1 });
    const voter = await cluster.leader();
    const learner = await cluster.newMember('b');
    const add = ['member', 'add', 'b', '--learner', `--peer-urls=${learner.peerUrl}`];
    await eventually(async () => await cluster.etcdctl(add));
    cluster.joinMember(learner);
    await eventually(async () => (await checkEndpoint(learner.clientUrl))?.cause === 'learner');
    if (store === 'kv-raft')
      t.match(await (await fetch(`${learner.clientUrl}/readyz`)).text(), containing('[-]non_learner failed'));
    const options = { endpoints: [learner.clientUrl, voter.clientUrl], random: () => 0 };
    const key = Buffer.from('a');
    await using writer = new EtcdClient(options);
    const { header } = await writer.put({ key });
    await using watcher = new EtcdClient(options);
    for await (const { events } of watcher.watch({ key, startRevision: header.revision })) {
      if (events.length === 0) continue;
      t.equal(events[0]?.kv.modRevision, header.revision);
      break;
    }
  });

await t.test('a full etcd is compacted, and accepts writes after defragmentation and `alarm disarm`', async (t) => {
  await using etcd = await StoreCluster.start({ kind: 'etcd', size: 1, flags: ['--quota-backend-bytes=8000000'] });
  const clientUrl = etcd.urls.join();
  await using client = new EtcdClient({ endpoints: [clientUrl] });
  await using api = await ApiFixture.start({ clientUrl, [Symbol.asyncDispose]: async () => {} });
  const path = '/api/v1/namespaces/default/configmaps';
  const create = async (name: string): Promise<number> =>
    (await api.request('POST', path, { body: { metadata: { name }, data: { a: 'x'.repeat(400_000) } } })).status;
  let filled = 0;
  while (filled < 200 && (await create(`fill-${filled}`)) === 201) filled++;
  t.match((await client.status()).errors, [/NOSPACE/u]);
  t.equal((await api.request('DELETE', path)).status, 200);
  const { header } = await client.status();
  const before = { key: Buffer.from('a'), revision: header.revision - 1 };
  await eventually(
    async () =>
      await client.range(before).then(
        () => false,
        () => true,
      ),
  );
  await t.rejects(client.range(before), { code: 'compacted' });
  await eventually(async () => {
    for (const line of ['defrag', 'alarm disarm']) await etcd.etcdctl(line.split(' '));
    return (await create('after')) === 201;
  });
});
