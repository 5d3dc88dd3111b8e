import { join } from 'node:path';
import t from 'tap';
import { ProcessCluster } from '@naru/testkit';
import { copyAndMove } from './moved-data-dir.ts';

const PORT_BASE = 26_100;

await t.test('a data directory of process nodes can be copied and moved', async (t) => {
  const root = join(import.meta.dirname, '..', '..');
  await using cluster = await ProcessCluster.start({
    root,
    portBase: PORT_BASE,
    flags: ['--kv=1', '--apiservers=1', '--nodes=1'],
  });
  await copyAndMove(t, cluster, 'busybox');
});
