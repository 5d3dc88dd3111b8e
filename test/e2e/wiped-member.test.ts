// One member misses a write, and another loses its directory while the cluster is stopped.
import { cp, mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import t from 'tap';
import { eventually, ProcessCluster } from '@naru/testkit';
import { storeMembers, wholeStore } from './cluster-status.ts';

const root = join(import.meta.dirname, '..', '..');
const PORT_BASE = 28_600;
const names = ['kv-1', 'kv-2', 'kv-3'];
t.setTimeout(15 * 60_000);

for (const lagging of names)
  await t.test(`a write that ${lagging} has missed survives the loss of either other member`, async (t) => {
    const flags = ['--nodes=0', '--apiservers=1'];
    await using cluster = await ProcessCluster.start({ root, portBase: PORT_BASE, flags });
    const { dataDir } = cluster;
    const before = await wholeStore(cluster);
    await cluster.naru('kill', lagging);
    await eventually(async () => await cluster.naru('leader'));
    const uid = await cluster.kubectl('create', 'configmap', 'precious', '-o', 'jsonpath={.metadata.uid}');
    await cluster.naru('down');
    const saved = await mkdtemp(join(tmpdir(), 'naru-saved-'));
    t.teardown(async () => await rm(saved, { recursive: true }));
    await cp(dataDir, saved, { recursive: true });

    for (const [i, wiped] of names.filter((each) => each !== lagging).entries()) {
      for (const name of [...names, 'store']) await rm(join(dataDir, name), { recursive: true });
      // The second time without the record, as earlier releases left their data directories.
      const kept = [...names.filter((each) => each !== wiped), ...(i === 0 ? ['store'] : [])];
      for (const name of kept) await cp(join(saved, name), join(dataDir, name), { recursive: true });
      t.match(await cluster.up(), `${wiped} has lost its data; replacing it`);
      t.equal(await cluster.kubectl('get', 'configmap', 'precious', '-o', 'jsonpath={.metadata.uid}'), uid);
      const after = await wholeStore(cluster);
      t.strictSame(
        after.filter(({ id }) => !before.some((each) => each.id === id)).map(({ name }) => name),
        [wiped],
        `only ${wiped} has a new ID`,
      );
      await eventually(async () => new Set((await storeMembers(cluster)).map(({ revision }) => revision)).size === 1);
      await cluster.naru('down');
    }
  });
