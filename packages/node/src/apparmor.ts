import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';

/** The files by which Docker, Podman and systemd mark a container. */
const containerMarkers = ['.dockerenv', 'run/.containerenv', 'run/systemd/container'];
/** The initial user namespace maps all IDs to themselves. */
const initialUidMap = /^\s*0\s+0\s+4294967295\s*$/u;

function read(path: string): string {
  try {
    return readFileSync(path, 'utf8');
  } catch {
    return '';
  }
}

/** Whether the kernel enforces AppArmor profiles, and this process sees its interface. `root` is the root directory. */
export function isAppArmorEnabled(root = '/'): boolean {
  return (
    existsSync(join(root, 'sys/kernel/security/apparmor')) &&
    read(join(root, 'sys/module/apparmor/parameters/enabled')).startsWith('Y')
  );
}

/** Whether a container runtime that this process starts can load its default profile: not in a user namespace or a container. */
export function canLoadAppArmorProfiles(root = '/'): boolean {
  return (
    isAppArmorEnabled(root) &&
    existsSync(join(root, 'sbin/apparmor_parser')) &&
    initialUidMap.test(read(join(root, 'proc/self/uid_map'))) &&
    !containerMarkers.some((marker) => existsSync(join(root, marker)))
  );
}
