// `naru up --etcd-servers`: a cluster on a store that is run by other means.
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { ProcessCluster, startStore } from '@naru/testkit';
import { processes, storeMembers } from './cluster-status.ts';

const root = join(import.meta.dirname, '..', '..');
const PORT_BASE = 28_800;
const small = ['--nodes=0', '--apiservers=1'];
/** No process of the cluster listens there. */
const closed = `http://127.0.0.1:${PORT_BASE + 90}`;
t.setTimeout(5 * 60_000);

await t.test('a new cluster runs on the store, also while one endpoint is down, and remembers it', async (t) => {
  await using store = await startStore();
  const flags = [...small, `--etcd-servers=${closed},${store.clientUrl}`];
  await using cluster = await ProcessCluster.start({ root, portBase: PORT_BASE, flags });
  const { host } = new URL(store.clientUrl);
  const uid = await cluster.kubectl('create', 'configmap', 'kept', '-o', 'jsonpath={.metadata.uid}');
  t.match(await processes(cluster), [
    { name: new URL(closed).host, state: 'unavailable' },
    { name: host, state: 'running', store: /^leader/u },
    { name: 'apiserver-1' },
  ]);
  t.equal(await cluster.naru('leader'), `${host}\n`);
  t.match(await storeMembers(cluster), [{ name: store.name, role: 'voter', state: /^leader/u }]);
  t.notOk(existsSync(join(cluster.dataDir, 'kv-1')));
  await t.rejects(cluster.naru('member', 'replace', 'kv-1'), /uses an external etcd/u);
  await t.rejects(cluster.naru('kill', 'kv-leader'), /no store members are managed by this supervisor/u);
  await cluster.naru('down');
  await t.rejects(cluster.up(['--kv=3']), /--kv cannot be used with an external etcd/u);
  t.match(await cluster.up(), `degraded: etcd endpoint ${closed}`);
  t.equal(await cluster.kubectl('get', 'configmap', 'kept', '-o', 'jsonpath={.metadata.uid}'), uid);
  t.match(await cluster.naru('reset'), /objects remain in etcd/u);
});

await t.test('an existing cluster is not moved to a store that is empty or unusable', async (t) => {
  await using store = await startStore();
  await using cluster = await ProcessCluster.start({ root, portBase: PORT_BASE, flags: [...small, '--kv=1'] });
  await cluster.naru('down');
  const options = (): string => readFileSync(join(cluster.dataDir, 'cluster.json'), 'utf8');
  const before = options();
  await t.rejects(cluster.up([`--etcd-servers=${store.clientUrl}`]), /this etcd contains no Kubernetes data/u);
  await t.rejects(cluster.up([`--etcd-servers=${closed}`]), new RegExp(`naru: etcd endpoint ${closed}`, 'u'));
  const secure = `--etcd-servers=${closed.replace('http:', 'https:')}`;
  await t.rejects(
    cluster.up([secure, '--etcd-cafile=/absent/ca.crt']),
    /status 2[^]*--etcd-cafile.*\/absent\/ca\.crt/u,
  );
  t.equal(options(), before, 'its options are unchanged');
});
