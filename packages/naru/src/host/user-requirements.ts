/** The kernel settings and files that container nodes need without root. */
import { accessSync, constants, existsSync, globSync, realpathSync } from 'node:fs';
import { userInfo } from 'node:os';
import { join } from 'node:path';
import { attempt } from '@naru/api/attempt';
import { readOrEmpty } from '@naru/node';
import type { Unmet } from './unmet.ts';

/** Images use IDs up to 65534 (nobody). */
const ID_COUNT = 65_536;
/** SUB_UID_MIN of login.defs(5). */
const FIRST_SUBORDINATE_ID = 100_000;

interface User {
  readonly uid: number;
  readonly username: string;
}

interface Host {
  /** The path of rootlesskit, if it is installed. */
  readonly rootlessKit: string | undefined;
  /** The directory that contains /etc, /proc and /dev. */
  readonly root?: string;
  readonly user?: User | undefined;
}

const read = (path: string): string => readOrEmpty(path).trim();

function currentUser(): User | undefined {
  return attempt(() => userInfo());
}

function missingSubordinateIds(root: string, user: User | undefined): readonly Unmet[] {
  if (user === undefined)
    return [{ problem: 'this user ID has no account: create one with `sudo useradd --uid $(id -u) NAME`' }];
  // A directory service such as SSSD supplies the ranges.
  if (/^subid:\s*(?!files\b)\w/mu.test(read(join(root, 'etc/nsswitch.conf')))) return [];
  const { uid, username } = user;
  return ['subuid', 'subgid'].flatMap((name) => {
    const ranges = [...read(join(root, 'etc', name)).matchAll(/^([^#:\s]+):(\d+):(\d+)\s*$/gmu)].map(
      ([, owner, start, count]) => ({ owner, start: Number(start), count: Number(count) }),
    );
    const own = ranges
      .filter(({ owner }) => owner === username || owner === String(uid))
      .reduce((sum, { count }) => sum + count, 0);
    if (own >= ID_COUNT) return [];
    const free = ranges.reduce((end, { start, count }) => Math.max(end, start + count), FIRST_SUBORDINATE_ID);
    const create = existsSync(join(root, 'etc', name)) ? '' : `sudo touch /etc/${name} && `;
    return {
      problem: `${username} has ${own} subordinate IDs in /etc/${name}, but needs ${ID_COUNT}`,
      command: `${create}sudo usermod --add-${name}s ${free}-${free + ID_COUNT - 1} ${username}`,
    };
  });
}

function missingTun(root: string): readonly Unmet[] {
  try {
    accessSync(join(root, 'dev/net/tun'), constants.R_OK | constants.W_OK);
    return [];
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === 'ENOENT'
      ? [{ problem: '/dev/net/tun does not exist', command: 'sudo modprobe tun' }]
      : [{ problem: 'no permission to open /dev/net/tun', command: 'sudo chmod 666 /dev/net/tun' }];
  }
}

function missingUserNamespaces(root: string): readonly Unmet[] {
  return Object.entries({ 'kernel.unprivileged_userns_clone': 1, 'user.max_user_namespaces': 28_633 })
    .filter(([name]) => read(join(root, 'proc/sys', name.replace('.', '/'))) === '0')
    .map(([name, value]) => ({
      problem: 'user namespaces are disabled',
      command: `echo ${name}=${value} | sudo tee -a /etc/sysctl.d/99-rootless.conf && sudo sysctl --system`,
    }));
}

/** Since 23.10, Ubuntu grants capabilities in a user namespace only to programs whose AppArmor profile has a `userns` rule. */
function missingAppArmorProfile(root: string, rootlessKit: string | undefined): readonly Unmet[] {
  const isRestricted = read(join(root, 'proc/sys/kernel/apparmor_restrict_unprivileged_userns')) === '1';
  if (!isRestricted || rootlessKit === undefined) return [];
  const program = realpathSync(rootlessKit);
  const profiles = globSync(join(root, 'etc/apparmor.d/*')).map(read);
  if (profiles.some((each) => each.split(/[\s"]+/u).includes(program) && /(?:^|\n)[^#\n]*\buserns\b/u.test(each)))
    return [];
  const file = `/etc/apparmor.d/${program.slice(1).replaceAll(/[^\w-]/gu, '.')}`;
  const profile = `abi <abi/4.0>, "${program}" flags=(unconfined) { userns, }`;
  return [
    {
      problem: `AppArmor denies user namespaces to ${program}`,
      command: `echo '${profile}' | sudo tee ${file} && sudo apparmor_parser -r ${file}`,
    },
  ];
}

function missingInKernel(root: string): readonly Unmet[] {
  const missing: Unmet[] = [];
  const release = read(join(root, 'proc/sys/kernel/osrelease'));
  if (/^(?:[2-4]\.|5\.(?:\d|10)\.)/u.test(release))
    missing.push({
      problem: `Linux ${release} cannot mount overlayfs in a user namespace: upgrade to 5.11 or later, or use sudo`,
    });
  // The kernel loads the other modules on demand.
  if (!existsSync(join(root, 'proc/sys/net/bridge')))
    missing.push({
      problem: 'the kernel module br_netfilter is not loaded',
      command: 'sudo modprobe br_netfilter && echo br_netfilter | sudo tee /etc/modules-load.d/naru.conf',
    });
  return missing;
}

/** The unmet requirements other than programs, each with its remedy. */
export function unmetForUser(host: Host): readonly Unmet[] {
  const { root = '/', user = currentUser(), rootlessKit } = host;
  return [
    ...missingUserNamespaces(root),
    ...missingAppArmorProfile(root, rootlessKit),
    ...missingSubordinateIds(root, user),
    ...missingTun(root),
    ...missingInKernel(root),
  ];
}
