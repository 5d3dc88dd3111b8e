// Store members of `naru up` whose data is damaged or lost: one case of each repair. packages/naru/test has the decision tables.
import { existsSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t, { containing } from '@naru/testkit/tap';
import { eventually, ProcessCluster } from '@naru/testkit';
import { Agent, request } from 'undici';
import { portOffsets } from '../../../packages/naru/src/spec/ports.ts';
import { allRunning, leaderOf, processes, storeMembers, wholeStore } from '../cluster-status.ts';

const patiently = { deadlineMs: 120_000 } as const;

await using cluster = await ProcessCluster.start({ flags: ['--nodes=0', '--apiservers=1'] });
const kvPort = cluster.portBase + portOffsets.kv;
const path = (...parts: readonly string[]): string => join(cluster.dataDir, ...parts);
const idOf = async (name: string): Promise<string> =>
  (await storeMembers(cluster)).find((each) => each.name === name)?.id ?? '';
const supervisorLog = (): string => readFileSync(path('logs', 'supervisor.log'), 'utf8');
const configMaps = async (): Promise<string> => await cluster.kubectl('get', 'configmap', '-o', 'name');

/** A request to kv-2, as etcdctl would send it; retried while the store refuses it. */
async function askStore(method: string, body: object): Promise<unknown> {
  const [ca, cert, key] = ['etcd/ca.crt', 'apiserver-etcd-client.crt', 'apiserver-etcd-client.key'].map((each) =>
    readFileSync(path('pki', each)),
  );
  const dispatcher = new Agent({ pipelining: 0, connect: { ca, cert, key } });
  return await eventually(async () => {
    const url = `https://127.0.0.1:${kvPort + 2}/v3/${method}`;
    const answer = await request(url, { method: 'POST', body: JSON.stringify(body), dispatcher });
    const json = await answer.body.json();
    if (answer.statusCode !== 200) throw new Error(JSON.stringify(json));
    return json;
  }, patiently);
}

function damage(name: string): { readonly file: string; readonly bytes: Buffer } {
  const file = readdirSync(path(name, 'member', 'wal')).find((each) => each.endsWith('.wal')) ?? '';
  const bytes = readFileSync(path(name, 'member', 'wal', file)).fill('X', 9000, 9008);
  writeFileSync(path(name, 'member', 'wal', file), bytes);
  return { file, bytes };
}

await t.test('with a damaged member the cluster starts degraded, and `member replace` repairs it', async (t) => {
  await cluster.kubectl('create', 'configmap', 'first');
  const oldId = await idOf('kv-1');
  await cluster.naru('down');
  const { file, bytes } = damage('kv-1');
  const output = await cluster.up();
  t.match(output, /degraded: 2 of 3 store members are up; kv-1 is down[^]*member replace kv-1 --data-dir/u);
  t.match(await storeMembers(cluster), [
    { name: 'kv-1', id: oldId, state: 'down' },
    { name: 'kv-2', state: /revision/u },
    { name: 'kv-3', state: /revision/u },
  ]);
  await cluster.kubectl('create', 'configmap', 'while-degraded');
  t.match(await cluster.naru('backup', path('degraded.db')), /MiB/u);
  await t.rejects(cluster.naru('member', 'replace', 'kv-2'), /cannot replace kv-2: kv-1 is also down/u);

  const [aside = ''] = /member\.replaced-\w+/u.exec(await cluster.naru('member', 'replace', 'kv-1')) ?? [];
  t.ok(readFileSync(path('kv-1', aside, 'wal', file)).equals(bytes), 'the damaged WAL is preserved');
  t.not((await wholeStore(cluster))[0]?.id, oldId);
  await allRunning(cluster);
  await cluster.naru('kill', 'kv-2');
  await eventually(async () => /first[^]*while-degraded/u.test(await configMaps()), patiently);
  await cluster.naru('restart', 'kv-2');
});

await t.test(
  'a write that one member has missed survives the loss of another while the cluster is stopped',
  async (t) => {
    const before = await wholeStore(cluster);
    await cluster.naru('kill', 'kv-3');
    await leaderOf(cluster);
    const uid = await cluster.kubectl('create', 'configmap', 'precious', '-o', 'jsonpath={.metadata.uid}');
    await cluster.naru('down');
    // Earlier releases kept no store record.
    for (const name of ['kv-1', 'store']) rmSync(path(name), { recursive: true });
    t.match(await cluster.up(), containing('kv-1 has lost its data; replacing it'));
    t.equal(await cluster.kubectl('get', 'configmap', 'precious', '-o', 'jsonpath={.metadata.uid}'), uid);
    const replaced = (await wholeStore(cluster)).filter(({ id }) => !before.some((each) => each.id === id));
    t.strictSame(
      replaced.map(({ name }) => name),
      ['kv-1'],
    );
    await eventually(async () => new Set((await storeMembers(cluster)).map(({ revision }) => revision)).size === 1);
  },
);

await t.test('the leader is replaced, and a replacement survives a restart of the cluster', async (t) => {
  await wholeStore(cluster);
  const leader = (await cluster.naru('leader')).trim();
  const oldId = await idOf(leader);
  await t.rejects(cluster.naru('member', 'replace', leader, '--timeout=1ms'), /continues while the cluster runs/u);
  await eventually(async () => (await idOf(leader)) !== oldId, patiently);
  await cluster.naru('down');
  await t.rejects(cluster.naru('member', 'replace', leader), /no cluster is running/u);
  await cluster.up();
  t.notOk((await wholeStore(cluster)).some(({ id }) => id === oldId));
  t.match(await configMaps(), /first/u);
});

await t.test('a member that was removed and added by hand joins under its new ID', async (t) => {
  await askStore('cluster/member/remove', { ID: String(BigInt(`0x${await idOf('kv-1')}`)) });
  await eventually(async () => (await storeMembers(cluster))[0]?.state === 'removed');
  const added = await askStore('cluster/member/add', { peerURLs: [`https://127.0.0.1:${kvPort + 1}`] });
  await cluster.naru('kill', 'kv-1');
  rmSync(path('kv-1'), { recursive: true });
  await cluster.naru('restart', 'kv-1');
  t.equal((await wholeStore(cluster))[0]?.id, BigInt((added as { member: { ID: string } }).member.ID).toString(16));
});

await t.test(
  'a cluster with the CORRUPT alarm starts and reports the member; replacing it clears the alarm',
  async (t) => {
    const memberID = String(BigInt(`0x${await idOf('kv-3')}`));
    await askStore('maintenance/alarm', { action: 'ACTIVATE', alarm: 'CORRUPT', memberID });
    await cluster.naru('down');
    await cluster.up();
    t.match((await processes(cluster))[2]?.store, /alarm CORRUPT/u);
    await eventually(() => /kv-3 has the CORRUPT alarm/u.test(supervisorLog()));
    await eventually(() => /rejects writes[^]*member replace kv-3/u.test(supervisorLog()));
    await cluster.naru('member', 'replace', 'kv-3');
    await cluster.kubectl('create', 'configmap', 'after-alarm');
  },
);

await t.test('a member that is wiped in a running cluster is replaced, but only the first time', async (t) => {
  const wipe = async (): Promise<void> => {
    await cluster.naru('kill', 'kv-2');
    rmSync(path('kv-2'), { recursive: true });
    await cluster.naru('restart', 'kv-2');
  };
  await wipe();
  await eventually(() => supervisorLog().includes('kv-2 has been replaced'), patiently);
  const id = await idOf('kv-2');
  await wipe();
  await eventually(() => /replaced automatically only once[^]*member replace kv-2/u.test(supervisorLog()), patiently);
  t.equal(await idOf('kv-2'), id);
  t.equal((await processes(cluster))[1]?.state, 'waiting');
  t.notOk(existsSync(path('kv-2')), 'the wiped member has not bootstrapped a new cluster');
});

await t.test('without a quorum, `up` changes nothing and prints the recovery commands', async (t) => {
  await cluster.naru('down');
  damage('kv-3');
  await t.rejects(cluster.up(['--timeout=15s']), /no quorum[^]*backup cluster\.db.* && .*restore cluster\.db/u);
  await cluster.naru('down').catch(() => undefined);
  rmSync(path('kv-3'), { recursive: true });
  await t.rejects(cluster.up(), /kv-2 and kv-3 have no data[^]*backup cluster\.db.* && .*restore cluster\.db/u);
  await cluster.naru('backup', path('survivor.db'));
  await cluster.naru('restore', path('survivor.db'));
  t.notMatch(await cluster.up(), /degraded|replac/u);
  t.match(await configMaps(), /after-alarm[^]*first[^]*while-degraded/u);
});
