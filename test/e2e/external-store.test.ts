// `naru up --etcd-servers`: a cluster on an external store.
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import t, { containing } from '@naru/testkit/tap';
import { freePort, ProcessCluster, startStore } from '@naru/testkit';
import { processes, storeMembers } from './cluster-status.ts';

await using store = await startStore('kv-raft');
const closed = `http://127.0.0.1:${await freePort()}`;
const flags = ['--nodes=0', '--apiservers=1', `--etcd-servers=${closed},${store.clientUrl}`];
await using cluster = await ProcessCluster.start({ flags });
const uid = await cluster.kubectl('create', 'configmap', 'kept', '-o', 'jsonpath={.metadata.uid}');

await t.test("status, leader and member list show the store's endpoints, one of which is down", async (t) => {
  const { host } = new URL(store.clientUrl);
  const storeAndApi = (await processes(cluster)).slice(0, 3);
  t.match(storeAndApi, [
    { name: new URL(closed).host, state: 'unavailable' },
    { name: host, state: 'running', store: /^leader/u },
    { name: 'apiserver-1' },
  ]);
  t.equal(await cluster.naru('leader'), `${host}\n`);
  t.match(await storeMembers(cluster), [{ name: store.name, role: 'voter', state: /^leader/u }]);
  t.notOk(existsSync(join(cluster.dataDir, 'kv-1')));
});

await t.test("the store's members cannot be replaced or killed", async (t) => {
  await t.rejects(cluster.naru('member', 'replace', 'kv-1'), /uses an external etcd/u);
  await t.rejects(cluster.naru('kill', 'kv-leader'), /no store members are managed by this supervisor/u);
});

await t.test('the endpoints are saved for the next start, and reset leaves the objects in the store', async (t) => {
  await cluster.naru('down');
  await t.rejects(cluster.up(['--kv=3']), /--kv cannot be used with an external etcd/u);
  t.match(await cluster.up(), containing(`degraded: etcd endpoint ${closed}`));
  t.equal(await cluster.kubectl('get', 'configmap', 'kept', '-o', 'jsonpath={.metadata.uid}'), uid);
  t.match(await cluster.naru('reset'), /objects remain in etcd/u);
});
