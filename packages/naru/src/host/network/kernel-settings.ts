import { mkdir, readdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';

/** The subdirectory of the run directory that stores the original sysctl values. */
const FORMER = 'former-settings';

export const FORWARDING = 'net.ipv4.ip_forward';

const fileOf = (name: string): string => join('/proc/sys', name.replaceAll('.', '/'));

/** Sets a host sysctl to 1, and saves its previous value in the run directory. */
export async function enableSysctl(name: string, runFolder: string): Promise<void> {
  const former = (await readFile(fileOf(name), 'utf8')).trim();
  if (former === '1') return;
  const dir = join(runFolder, FORMER);
  await mkdir(dir, { recursive: true, mode: 0o711 });
  await writeFile(join(dir, name), former);
  await writeFile(fileOf(name), '1');
}

/** Restores the sysctls that `enableSysctl` changed. */
export async function restoreSysctls(runFolder: string): Promise<void> {
  const dir = join(runFolder, FORMER);
  for (const name of await readdir(dir).catch(() => [])) await writeFile(fileOf(name), await readFile(join(dir, name)));
}
