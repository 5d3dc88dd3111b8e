// A cluster with a running application moves to three members of etcd, loses their leader under writes, and moves back.
import { spawn } from 'node:child_process';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import t, { type Test } from '@naru/testkit/tap';
import { eventually, ProcessCluster, RealEtcdCluster, runProgram } from '@naru/testkit';
import { Agent, request } from 'undici';
import { savedCluster } from '../../packages/naru/src/machine/saved-machine.ts';

const CONFIG_MAPS = '/api/v1/namespaces/default/configmaps';
const WRITES_MAX = 20_000;

await using cluster = await ProcessCluster.start({ flags: ['--apiservers=1', '--nodes=1'] });
const inDataDir = (...parts: readonly string[]): string => join(cluster.dataDir, ...parts);
const pem = await readFile(inDataDir('admin.pem'));
const admin = new Agent({ connect: { ca: await readFile(inDataDir('pki', 'ca.crt')), cert: pem, key: pem } });
t.teardown(async () => await admin.destroy());

interface Metadata {
  readonly metadata: Readonly<Record<'name' | 'uid' | 'resourceVersion', string>>;
}

async function api(path: string, object?: object): Promise<{ readonly code: number; readonly text: string }> {
  const { statusCode, body } = await request(`${cluster.server}${path}`, {
    dispatcher: admin,
    signal: AbortSignal.timeout(20_000),
    headers: { 'content-type': 'application/json' },
    ...(object === undefined ? {} : { method: 'POST', body: JSON.stringify(object) }),
  });
  return { code: statusCode, text: await body.text() };
}

/** The UIDs of the ConfigMaps whose creation was acknowledged, by name. */
const acknowledged = new Map<string, string>();
let lastVersion = 0;
let attempts = 0;

async function write(): Promise<boolean> {
  const name = `write-${++attempts}`;
  const answer = await api(CONFIG_MAPS, { metadata: { name }, data: { name } }).catch(() => undefined);
  if (answer?.code !== 201) return false;
  const { uid, resourceVersion } = (JSON.parse(answer.text) as Metadata).metadata;
  acknowledged.set(name, uid);
  lastVersion = Number(resourceVersion);
  return true;
}

async function objects(): Promise<string> {
  const kinds = 'namespaces,nodes,deployments,replicasets,pods,services,secrets,serviceaccounts,clusterroles';
  return await cluster.kubectl('get', kinds, '-o=custom-columns=:.kind,:.metadata.name,:.metadata.uid');
}

async function applicationServes(): Promise<void> {
  await eventually(async () => (await api('/api/v1/namespaces/default/services/web:8080/proxy/')).code === 200);
}

type Etcdctl = (...args: readonly string[]) => Promise<string>;

async function ownStore(...args: readonly string[]): Promise<string> {
  const { storeEndpoints } = await savedCluster(cluster.dataDir);
  const pair = inDataDir('pki', 'apiserver-etcd-client');
  const tls = [`--cacert=${inDataDir('pki', 'etcd', 'ca.crt')}`, `--cert=${pair}.crt`, `--key=${pair}.key`];
  return (await runProgram('etcdctl', [`--endpoints=${storeEndpoints.join()}`, ...tls, ...args])).stdout;
}

/** The ID of an Event's lease, its granted time, and whether the store has attached the key to it. */
async function leaseOf(event: string, etcdctl: Etcdctl): Promise<unknown> {
  const key = `/registry/events/default/${event}`;
  const id = BigInt(/"Lease" : (\d+)/u.exec(await etcdctl('get', key, '-w=fields'))?.[1] ?? 0);
  const told = await etcdctl('lease', 'timetolive', id.toString(16), '--keys');
  return { id, ttl: /granted with TTL\((\d+)s\)/u.exec(told)?.[1], isAttached: told.includes(key) };
}

async function createEvent(name: string): Promise<void> {
  const involvedObject = { kind: 'Service', namespace: 'default', name: 'web' };
  const { code, text } = await api('/api/v1/namespaces/default/events', { metadata: { name }, involvedObject });
  if (code !== 201) throw new Error(text);
}

await cluster.kubectl('create', 'deployment', 'web', '--image=naru.dev/hello:1', '--replicas=2', '--port=8080');
await cluster.kubectl('expose', 'deployment', 'web', '--port=8080');
await cluster.kubectl('create', 'secret', 'generic', 'password', '--from-literal=value=secret');
await cluster.kubectl('rollout', 'status', 'deployment', 'web');
await applicationServes();
await createEvent('on-kv-raft');
await eventually(write);
const objectsAtFirst = await objects();
const leases = new Map([['on-kv-raft', await leaseOf('on-kv-raft', ownStore)]]);

async function checkMoved(test: Test, etcdctl: Etcdctl): Promise<void> {
  await applicationServes();
  test.equal(await objects(), objectsAtFirst, 'the objects keep their UIDs');
  const { items } = JSON.parse((await api(CONFIG_MAPS)).text) as { readonly items: readonly Metadata[] };
  const found = new Map(items.map(({ metadata }) => [metadata.name, metadata.uid]));
  const lost = [...acknowledged].filter(([name, uid]) => found.get(name) !== uid);
  test.same(lost, [], `all ${acknowledged.size} acknowledged writes are present`);
  for (const [event, lease] of leases) {
    test.match(lease, { ttl: /^\d+$/u, isAttached: true });
    test.same(await leaseOf(event, etcdctl), lease, `Event ${event} keeps its lease`);
  }
  const old = lastVersion;
  const watch = await api(`${CONFIG_MAPS}?watch=true&timeoutSeconds=5&resourceVersion=${old}`);
  test.match(watch.text, /"code":410/u, 'a watch from before the migration gets 410 Gone');
  await eventually(write);
  test.ok(lastVersion > old + 10_000, 'new resourceVersions are above all old ones');
}

await cluster.naru('down');
await cluster.naru('backup', '--format', 'etcd', inDataDir('for-etcd.db'));
await using etcd = await RealEtcdCluster.restore(inDataDir('for-etcd.db'));
const onEtcd: Etcdctl = async (...args) => await etcd.etcdctl(...args);

await t.test('the cluster migrates to etcd', async (t) => {
  const { ca, cert, key } = etcd.tls;
  const tls = [`--etcd-cafile=${ca}`, `--etcd-certfile=${cert}`, `--etcd-keyfile=${key}`];
  await cluster.up([`--etcd-servers=${etcd.clientUrls.join()}`, ...tls]);
  await checkMoved(t, onEtcd);
  const status = await cluster.naru('status');
  t.equal(status.match(/^127\.0\.0\.1:\d+ +etcd +- +running/gmu)?.length, 3);
  t.equal(status.match(/leader, term/gu)?.length, 1);
  t.notMatch(status, /kv-1/u);
  await cluster.naru('backup', inDataDir('of-etcd.db'));
  const told = JSON.parse(await etcd.etcdctl('snapshot', 'status', inDataDir('of-etcd.db'), '-w=json')) as {
    readonly revision: number;
  };
  t.ok(told.revision >= lastVersion, "`naru backup` writes etcd's own snapshot, with the last write");
  await createEvent('on-etcd');
  leases.set('on-etcd', await leaseOf('on-etcd', onEtcd));
});

await t.test("writes continue when etcd's leader is killed, and `naru watch` reports the member", async (t) => {
  const main = join(import.meta.dirname, '..', '..', 'packages', 'naru', 'src', 'main.ts');
  const watcher = spawn(process.execPath, [main, 'watch', '--output=json', `--data-dir=${cluster.dataDir}`]);
  t.teardown(() => void watcher.kill('SIGKILL'));
  let seen = '';
  watcher.stdout.on('data', (chunk: Buffer) => (seen += chunk.toString()));
  await eventually(() => seen.includes('"leads":true'));

  const stop = new AbortController();
  const writer = (async () => {
    for (let i = 0; i < WRITES_MAX && !stop.signal.aborted; i++) if (!(await write())) await delay(20);
  })();
  const moreWrites = async (): Promise<void> => {
    const goal = acknowledged.size + 30;
    await eventually(() => acknowledged.size >= goal);
  };
  try {
    await moreWrites();
    const { host } = new URL(await etcd.killLeader());
    await moreWrites();
    await t.resolves(eventually(() => seen.includes(`"name":"${host}","up":false`)));
    t.match(await cluster.naru('status'), new RegExp(`${host} +etcd +- +unavailable`, 'u'));
  } finally {
    stop.abort();
    await writer;
  }
});

await t.test('the cluster migrates back to kv-raft with every acknowledged object', async (t) => {
  const file = inDataDir('back.db');
  await cluster.naru('down');
  await cluster.naru('backup', file);
  await t.rejects(cluster.naru('restore', file), /uses an external etcd.*--to-kv-raft/u);
  await etcd[Symbol.asyncDispose]();
  await t.rejects(
    cluster.naru('backup', file),
    /etcd must be running/u,
    'stale kv-raft files are not used as a backup of etcd',
  );
  await cluster.naru('restore', file, '--to-kv-raft');
  await cluster.up();
  await checkMoved(t, ownStore);
  t.match(await cluster.naru('status'), /kv-1 +kv +\d+ +running/u);
});
