import { existsSync } from 'node:fs';
import { mkdir, readdir, readFile, stat, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import type { IpFamilyName } from '@naru/api';
import { readOrEmpty } from '@naru/node';

/**
 * The subdirectory of the run directory that stores the original sysctl values. A file's name is `SETTING@NAMESPACE`, with the inode
 * of the network namespace.
 */
const FORMER = 'former-settings';

export const forwardingOf = { IPv4: 'net.ipv4.ip_forward', IPv6: 'net.ipv6.conf.all.forwarding' } as const;

/** A dot in an interface's name is written as `%`, which no such name contains. */
const fileOf = (name: string): string => join('/proc/sys', name.replaceAll('.', '/').replaceAll('%', '.'));

/** The original value of a setting, if another cluster on this host still depends on the setting. */
async function savedByOthers(record: string, runDir: string): Promise<string | undefined> {
  const parent = dirname(runDir);
  const others = (await readdir(parent)).filter((each) => each.startsWith('naru-') && join(parent, each) !== runDir);
  return others.map((each) => readOrEmpty(join(parent, each, FORMER, record))).find((value) => value !== '');
}

/** Sets a host sysctl, and saves its original value in the run directory. @returns whether it had another value */
export async function setSysctl(name: string, runDir: string, value = '1'): Promise<boolean> {
  const record = `${name}@${(await stat('/proc/self/ns/net')).ino}`;
  const current = (await readFile(fileOf(name), 'utf8')).trim();
  const dir = join(runDir, FORMER);
  if (current === value && existsSync(join(dir, record))) return false;
  const former = current === value ? await savedByOthers(record, runDir) : current;
  if (former === undefined) return false;
  await mkdir(dir, { recursive: true, mode: 0o711 });
  await writeFile(join(dir, record), former);
  await writeFile(fileOf(name), value);
  return current !== value;
}

/** Makes the host a router. @returns whether it was none */
export async function enableForwarding(family: IpFamilyName, runDir: string): Promise<boolean> {
  // A router ignores router advertisements unless accept_ra is 2, so the host would lose its default route.
  const defaultRoutes = family === 'IPv6' ? readOrEmpty('/proc/net/ipv6_route').matchAll(/^0{32} 00 .* (\S+)$/gmu) : [];
  for (const [, device = ''] of defaultRoutes) {
    const name = `net.ipv6.conf.${device.replaceAll('.', '%')}.accept_ra`;
    if (device !== 'lo' && readOrEmpty(fileOf(name)).trim() !== '0') await setSysctl(name, runDir, '2');
  }
  return await setSysctl(forwardingOf[family], runDir);
}

/** Restores the sysctls that `setSysctl` changed, except those that another cluster still depends on. */
export async function restoreSysctls(runDir: string): Promise<void> {
  const dir = join(runDir, FORMER);
  for (const record of await readdir(dir).catch(() => [])) {
    const file = fileOf(record.replace(/@\d+$/u, ''));
    // The settings of an interface disappear with it.
    if (readOrEmpty(file) !== '' && (await savedByOthers(record, runDir)) === undefined)
      await writeFile(file, await readFile(join(dir, record)));
  }
}
