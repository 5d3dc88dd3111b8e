import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { readOrEmpty } from './read-or-empty.ts';
import { isInUserNamespace } from './user-namespace.ts';

/** The files by which Docker, Podman and systemd mark a container. */
const containerMarkers = ['.dockerenv', 'run/.containerenv', 'run/systemd/container'];

/** Whether the kernel enforces AppArmor profiles, and this process sees its interface. `root` is the root directory. */
export function isAppArmorEnabled(root = '/'): boolean {
  return (
    existsSync(join(root, 'sys/kernel/security/apparmor')) &&
    readOrEmpty(join(root, 'sys/module/apparmor/parameters/enabled')).startsWith('Y')
  );
}

/** Whether a container runtime that this process starts can load its default profile: not in a user namespace or a container. */
export function canLoadAppArmorProfiles(root = '/'): boolean {
  return (
    isAppArmorEnabled(root) &&
    existsSync(join(root, 'sbin/apparmor_parser')) &&
    !isInUserNamespace(root) &&
    !containerMarkers.some((marker) => existsSync(join(root, marker)))
  );
}
