// `npm run test:reboot`: reboot-guest.ts in a virtual machine with systemd, before and after a reboot.
import { execFileSync } from 'node:child_process';
import { cp } from 'node:fs/promises';
import { join } from 'node:path';
import { ensureContainerd } from '../../scripts/programs.ts';
import { writeBusyboxImage } from '../containers/busybox-image.ts';
import { runAcrossReboot } from './virtual-machine.ts';

const root = join(import.meta.dirname, '..', '..');

const programs = await ensureContainerd();
if (programs === undefined) throw new Error('this test needs root on Debian, to install containerd');
await runAcrossReboot({
  test: 'reboot-guest.ts',
  async fillDisk(dir) {
    // The files of the npm package, with its one dependency.
    const packed = execFileSync('npm', ['pack', '--dry-run', '--json', '--ignore-scripts'], {
      cwd: root,
      encoding: 'utf8',
    });
    const [{ files }] = JSON.parse(packed.slice(packed.indexOf('[\n'))) as [{ files: readonly { path: string }[] }];
    for (const each of [...files.map(({ path }) => path), 'node_modules/@node-rs'])
      await cp(join(root, each), join(dir, 'naru', each), { recursive: true });
    await writeBusyboxImage(join(dir, 'busybox.tar'), {
      name: 'naru.test/busybox:1',
      busybox: programs.busybox,
    });
  },
});
