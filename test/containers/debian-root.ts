/** The root file system of a fresh Debian 12 server, without Node. It is kept in the cache. */
import { createHash } from 'node:crypto';
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { runProgram } from '@naru/testkit';
import { debianMirror, ensureCached, unpackDebian } from '../../scripts/programs.ts';

/** The user who installs the machine, and may use sudo. */
export const ADMIN = 'admin';

/** These units would change the host's kernel, clock or devices. */
const masked = `systemd-sysctl.service systemd-binfmt.service proc-sys-fs-binfmt_misc.automount systemd-modules-load.service
  systemd-random-seed.service systemd-pstore.service systemd-remount-fs.service systemd-udevd.service systemd-udev-trigger.service
  systemd-journald-audit.socket sys-kernel-config.mount sys-kernel-debug.mount sys-kernel-tracing.mount sys-fs-fuse-connections.mount
  dev-hugepages.mount console-getty.service getty.target networking.service apt-daily.timer apt-daily-upgrade.timer fstrim.timer`;

/** @param downloaded packages that apt can install without a network. They are not installed. @throws Error if that fails */
export async function ensureDebianRoot(downloaded: readonly string[]): Promise<string> {
  const { stdout: validity } = await runProgram('apt-config', ['dump', 'Acquire::Check-Valid-Until']);
  const hook = `chroot "$1" sh -ec '
    apt-get install --download-only --install-recommends --yes ${downloaded.join(' ')}
    useradd --create-home --shell /bin/bash ${ADMIN}
    echo "${ADMIN} ALL=(ALL) NOPASSWD: ALL" > /etc/sudoers.d/${ADMIN}
    systemctl mask ${masked.replaceAll(/\s+/gu, ' ')}'`;
  const name = `debian-12-${createHash('sha256').update(hook).digest('hex').slice(0, 8)}`;
  const dir = await ensureCached(name, async (to) => {
    process.stderr.write('fetching a Debian system for the tests…\n');
    const tools = join(to, 'tools');
    await unpackDebian(['mmdebstrap'], tools);
    const flags = [
      '--mode=root',
      '--variant=important',
      '--include=sudo,dbus,libpam-systemd,ca-certificates',
      '--skip=cleanup/apt/lists,cleanup/apt/cache',
      `--aptopt=${validity.trim() || 'Acquire::Check-Valid-Until "true"'}`,
      `--customize-hook=${hook}`,
    ];
    const program = join(tools, 'usr', 'bin', 'mmdebstrap');
    await runProgram(program, [...flags, 'bookworm', join(to, 'root'), await debianMirror()], { timeoutMs: 1_200_000 });
    await rm(tools, { recursive: true });
  });
  if (dir === undefined) throw new Error('Debian 12 is unavailable');
  return join(dir, 'root');
}
