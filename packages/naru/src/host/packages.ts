/** The packages that have the programs of container nodes and backups, and the command that installs them. */
import { hasProgram } from '@naru/node';
import type { Unmet } from './unmet.ts';

/** The steps of an installation. A new Debian has no package lists. */
const managers = {
  'apt-get': ['apt-get update', 'apt-get install'],
  dnf: ['dnf install'],
  pacman: ['pacman -S --needed'],
} as const;
type Manager = keyof typeof managers;

export const CNI_PLUGINS = 'CNI plugins';

const sameName = (name: string) => ({ 'apt-get': name, dnf: name, pacman: name });
const shadow = { 'apt-get': 'uidmap', dnf: 'shadow-utils', pacman: 'shadow' };

const packages = {
  containerd: sameName('containerd'),
  runc: sameName('runc'),
  ip: { ...sameName('iproute2'), dnf: 'iproute' },
  nsenter: sameName('util-linux'),
  sysctl: { ...sameName('procps-ng'), 'apt-get': 'procps' },
  iptables: { ...sameName('iptables'), dnf: 'iptables-nft' },
  nft: sameName('nftables'),
  conntrack: { ...sameName('conntrack-tools'), 'apt-get': 'conntrack' },
  restic: sameName('restic'),
  rootlesskit: sameName('rootlesskit'),
  slirp4netns: sameName('slirp4netns'),
  newuidmap: shadow,
  newgidmap: shadow,
  [CNI_PLUGINS]: { ...sameName('containernetworking-plugins'), pacman: 'cni-plugins' },
} as const satisfies Record<string, Record<Manager, string>>;

export type Program = keyof typeof packages;

/** The dependencies of naru's Debian package. */
export const debianPackages: ReadonlySet<string> = new Set(Object.values(packages).map((each) => each['apt-get']));

/** Names only the packages of these programs: a distribution's containerd and runc conflict with Docker CE's containerd.io. */
export function uninstalled(programs: readonly Program[], env: NodeJS.ProcessEnv): Unmet {
  const problem = `missing ${programs.join(', ')}`;
  // Root's own shell may have no sudo.
  const sudo = process.getuid?.() === 0 && env['SUDO_USER'] === undefined ? '' : 'sudo ';
  const commandOf = (manager: Manager): string =>
    [
      managers[manager].map((step) => sudo + step).join(' && '),
      ...new Set(programs.map((each) => packages[each][manager])),
    ].join(' ');
  const manager = (Object.keys(managers) as Manager[]).find((each) => hasProgram(each, env['PATH'] ?? ''));
  return manager === undefined
    ? { problem: `${problem}: install them with your package manager (on Debian and Ubuntu: ${commandOf('apt-get')})` }
    : { problem, command: commandOf(manager) };
}
