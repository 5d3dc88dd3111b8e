// The API server and its client on a real etcd: endpoints that they cannot use, and a full database.
import { execFile } from 'node:child_process';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { checkEndpoint, EtcdClient } from '@naru/etcd-client';
import { componentMain, eventually, TestAuthority } from '@naru/testkit';
import t from 'tap';
import { ApiFixture } from '../../packages/apiserver/test/api-fixture.ts';
import { Members } from '../../packages/kv-raft/test/cluster/members.ts';

t.setTimeout(180_000);

const run = promisify(execFile);
const ports = { from: 23_970, to: 23_989 };
const command = ['etcd'] as const;
const patient = { deadlineMs: 60_000 };

/** Runs an API server that is expected to exit. */
async function refusedStart(...flags: readonly string[]): Promise<unknown> {
  const argv = [componentMain('apiserver'), '--bind-address=127.0.0.1', '--secure-port=0', ...flags];
  return await run(process.execPath, argv, { timeout: 60_000 }).catch((error: unknown) => error);
}

await t.test('certificate users: the API server exits with the cause and the remedy', async (t) => {
  await using etcd = await Members.prepare({ size: 1, ports, command });
  const folder = await mkdtemp(join(tmpdir(), 'naru-etcd-tls-'));
  t.teardown(async () => await rm(folder, { recursive: true }));
  const authority = await TestAuthority.create('ca');
  const tls = { ca: authority.cert, ...(await authority.issue({ subject: [{ CN: ['root'] }], hosts: ['127.0.0.1'] })) };
  for (const [name, pem] of Object.entries(tls)) await writeFile(join(folder, name), pem);
  const [ca, cert, key] = ['ca', 'cert', 'key'].map((name) => join(folder, name));
  const url = etcd.urls.join().replace('http:', 'https:');
  const secure = [`--trusted-ca-file=${ca}`, `--cert-file=${cert}`, `--key-file=${key}`, '--client-cert-auth'];
  for (const member of etcd.members)
    etcd.startMember(member, [...secure, `--listen-client-urls=${url}`, `--advertise-client-urls=${url}`]);
  await eventually(async () => (await checkEndpoint(url, { tls })) === undefined, patient);
  const access = [`--endpoints=${url}`, `--cacert=${ca}`, `--cert=${cert}`, `--key=${key}`];
  for (const line of ['user add root:secret', 'role add root', 'user grant-role root root', 'auth enable'])
    await run('etcdctl', [...access, ...line.split(' ')]);
  t.match(
    await refusedStart(
      `--etcd-servers=${url}`,
      `--etcd-cafile=${ca}`,
      `--etcd-certfile=${cert}`,
      `--etcd-keyfile=${key}`,
    ),
    { code: 2, stderr: /rejects client certificates as users.*etcdctl auth disable/u },
  );
  await run('etcdctl', [...access, 'auth', 'disable']);
  t.equal(await checkEndpoint(url, { tls }), undefined, 'the remedy works');
});

await t.test('no gateway: the API server exits with the cause and the remedy', async (t) => {
  await using etcd = await Members.prepare({ size: 1, ports, command, flags: ['--enable-grpc-gateway=false'] });
  // The API server checks again when etcd is up.
  const refused = refusedStart(`--etcd-servers=${etcd.urls.join()}`);
  for (const member of etcd.members) etcd.startMember(member);
  t.match(await refused, { code: 2, stderr: /no etcd JSON gateway.*--enable-grpc-gateway/u });
});

for (const store of ['etcd', 'kv-raft'])
  await t.test(`${store}: a learner is not ready, and is skipped by requests and watches`, async (t) => {
    await using cluster = await Members.startWith({ size: 1, ports, ...(store === 'etcd' ? { command } : {}) });
    const voter = await cluster.leader();
    const learner = await cluster.newMember('b');
    const add = ['member', 'add', 'b', '--learner', `--peer-urls=${learner.peerUrl}`];
    await eventually(async () => await run('etcdctl', [`--endpoints=${voter.clientUrl}`, ...add]), patient);
    cluster.joinMember(learner, cluster.members);
    await eventually(async () => (await checkEndpoint(learner.clientUrl))?.cause === 'learner', patient);
    if (store === 'kv-raft')
      t.match(await (await fetch(`${learner.clientUrl}/readyz`)).text(), '[-]non_learner failed');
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

await t.test('a full etcd is compacted; defragmenting and disarming bring writes back', async (t) => {
  await using etcd = await Members.startWith({ size: 1, ports, command, flags: ['--quota-backend-bytes=8000000'] });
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
    patient,
  );
  await t.rejects(client.range(before), { code: 'compacted' });
  await eventually(async () => {
    for (const line of ['defrag', 'alarm disarm'])
      await run('etcdctl', [`--endpoints=${clientUrl}`, ...line.split(' ')]);
    return (await create('after')) === 201;
  }, patient);
});
