// The packed library on Node for arm64, under QEMU's user-mode emulation.
import { mkdir, mkdtemp, rm, symlink } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import t from '@naru/testkit/tap';
import { ensureArm64Node } from '../../scripts/programs.ts';
import { pack } from '../e2e/tarball.ts';
import { testFiles, writeProject } from './project.ts';
import { ALL_PASSED, isolated, runSlowly } from './slow-program.ts';

/** Since Linux 6.7 a user namespace has its own binfmt_misc, so child processes are emulated too, and the host stays unchanged. */
const QEMU_SCRIPT = `mount -t binfmt_misc none /proc/sys/fs/binfmt_misc
sed "s|:/usr/|:$QEMU_LD_PREFIX/usr/|" "$QEMU_LD_PREFIX/usr/share/qemu/binfmt.d/qemu-aarch64.conf" >/proc/sys/fs/binfmt_misc/register
"$@"`;

const files = (process.arch === 'x64' ? await ensureArm64Node() : undefined) ?? '';
const skip = files === '' && 'QEMU and Node for arm64 need x64 and apt';

await t.test('the package works on arm64', { skip }, async (t) => {
  const directory = await mkdtemp(join(tmpdir(), 'naru-arm64-'));
  t.teardown(async () => await rm(directory, { recursive: true, force: true }));
  const cwd = await writeProject(directory);
  await runSlowly(['npm', 'install', '--cpu=arm64', await pack(directory)], { cwd });
  const bin = join(directory, 'bin');
  await mkdir(bin);
  await symlink(join(files, 'usr', 'bin', 'node'), join(bin, 'node'));
  const env = {
    QEMU_LD_PREFIX: files,
    PATH: `${bin}:${process.env['PATH']}`,
    TMPDIR: directory,
    XDG_CACHE_HOME: directory,
  };
  const node = async (...args: readonly string[]): Promise<string> =>
    await runSlowly([...isolated(QEMU_SCRIPT), 'node', ...args], { cwd, env });

  t.equal(await node('-p', 'process.arch'), 'arm64\n');
  // The explore guide's operator is in TypeScript, which Debian's Node cannot run.
  for (const file of [testFiles.testingGuide, testFiles.portable])
    await t.test(`${file} passes`, async (t) => {
      t.match(await node('--test', '--test-reporter=tap', file), ALL_PASSED);
    });
});
