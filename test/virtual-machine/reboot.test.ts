// The npm package in a virtual machine with systemd and cgroup v2, before and after a reboot. reboot-guest.ts has the steps.
import { execFileSync } from 'node:child_process';
import { cp } from 'node:fs/promises';
import { join } from 'node:path';
import t, { containing } from '@naru/testkit/tap';
import { BUSYBOX_IMAGE, writeBusyboxImage } from '../containers/busybox-image.ts';
import { requireContainerd } from '../containers/container-cluster.ts';
import { runAcrossReboot } from './virtual-machine.ts';

const root = join(import.meta.dirname, '..', '..');

const { busybox } = await requireContainerd(t);
const firstBoot = await runAcrossReboot({
  test: 'reboot-guest.ts',
  async fillDisk(dir) {
    // The files of the npm package, with its one dependency.
    const packed = execFileSync('npm', ['pack', '--dry-run', '--json', '--ignore-scripts'], {
      cwd: root,
      encoding: 'utf8',
    });
    // npm 11 prints an array, and npm 12 an object.
    const packages = JSON.parse(packed.slice(packed.search(/^[[{]$/mu))) as Record<
      string,
      { files: { path: string }[] }
    >;
    const files = Object.values(packages).flatMap((each) => each.files);
    for (const each of [...files.map(({ path }) => path), 'node_modules/@node-rs'])
      await cp(join(root, each), join(dir, 'naru', each), { recursive: true });
    await writeBusyboxImage(join(dir, 'busybox.tar'), { name: BUSYBOX_IMAGE, busybox });
  },
});

await t.test('the shutdown stops the cluster first, and finds no process or busy mount afterwards', async (t) => {
  const [, shutdown = ''] = firstBoot.split('System is rebooting');
  const [before = '', after = ''] = shutdown.split(/naru-\S+\.service: Deactivated successfully/u);
  t.match(before, /node-1: pods stopped/u);
  for (const step of ['Stopped target network-online.target', 'Unmounted srv.mount', 'reboot: Restarting system'])
    t.match(after, containing(step), step);
  t.strictSame(shutdown.match(/^.*(?:failed|timed out|killing|remains running).*$/gimu) ?? [], []);
});
