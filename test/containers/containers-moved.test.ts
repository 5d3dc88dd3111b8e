import { join } from 'node:path';
import t from 'tap';
import { ProcessCluster } from '@naru/testkit';
import { ensureContainerd } from '../../scripts/programs.ts';
import { writeBusyboxImage } from './busybox-image.ts';
import { copyAndMove } from '../e2e/moved-data-dir.ts';

const PORT_BASE = 26_210;
const image = 'naru.test/busybox:1';
const programs = await ensureContainerd();
if (programs === undefined) {
  t.plan(0, 'container nodes need root and containerd');
  process.exit(0);
}

await t.test('a data directory of container nodes can be copied and moved', async (t) => {
  const root = join(import.meta.dirname, '..', '..');
  const flags = ['--kv=1', '--apiservers=1', '--nodes=1', '--runtime=containerd'];
  await using cluster = await ProcessCluster.start({ root, portBase: PORT_BASE, flags });
  const archive = join(t.testdir(), 'busybox.tar');
  await writeBusyboxImage(archive, { name: image, busybox: programs.busybox });
  await cluster.naru('load', archive);
  await copyAndMove(t, cluster, image);
});
