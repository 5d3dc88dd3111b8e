/** The host requirements of container nodes. Each unmet requirement is one line that names the problem and its remedy. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { UsageError } from '@naru/component';
import {
  cgroupControllers,
  findProgram,
  hasCapability,
  hasProgram,
  isInUserNamespace,
  readOrEmpty,
  tryProgramSync,
  withSystemPath,
} from '@naru/node';
import { missingForUser } from './user-requirements.ts';

type Programs = readonly (readonly [program: string, debianPackage: string])[];

/** The programs that a container node needs. */
const nodePrograms: Programs = [
  ['containerd', 'containerd'],
  ['runc', 'runc'],
  ['ip', 'iproute2'],
  ['nsenter', 'util-linux'],
  ['sysctl', 'procps'],
  ['iptables', 'iptables'],
  ['nft', 'nftables'],
  ['conntrack', 'conntrack'],
];
const rootlessPrograms: Programs = [
  ['rootlesskit', 'rootlesskit'],
  ['slirp4netns', 'slirp4netns'],
  ['newuidmap', 'uidmap'],
  ['newgidmap', 'uidmap'],
];

export const cniPlugins = ['bridge', 'host-local', 'loopback', 'portmap'] as const;
const cniPluginDirs = ['/opt/cni/bin', '/usr/lib/cni', '/usr/libexec/cni'] as const;
/** The cgroup controllers that resource limits need. */
export const requiredControllers = ['cpu', 'memory', 'pids'] as const;
export const NOT_LINUX = 'not running Linux: use --runtime docker instead';

/** The first standard directory that contains all required CNI plugins. */
export function findCniPluginDir(): string | undefined {
  return cniPluginDirs.find((dir) => cniPlugins.every((each) => existsSync(join(dir, each))));
}

/** Names only the packages of missing programs: Debian's containerd and runc conflict with Docker CE's containerd.io. */
function missingPrograms(programs: Programs, path: string): readonly string[] {
  const missing = programs.filter(([name]) => !hasProgram(name, path));
  if (findCniPluginDir() === undefined) missing.push(['CNI plugins', 'containernetworking-plugins']);
  if (missing.length === 0) return [];
  const packages = new Set(missing.map(([, debian]) => debian));
  const remedy = `sudo apt-get install ${[...packages].join(' ')}`;
  const names = missing.map(([name]) => name).join(', ');
  return [
    hasProgram('apt-get', path)
      ? `missing ${names}: ${remedy}`
      : `missing ${names}: install them with your package manager (on Debian and Ubuntu: ${remedy})`,
  ];
}

/** The problems of an installed containerd. */
function missingInContainerd(path: string): readonly string[] {
  const containerd = findProgram('containerd', path);
  if (containerd === undefined) return [];
  const missing: string[] = [];
  if (!hasProgram('ctr', path))
    missing.push(`missing ctr: add the ctr that was released with ${containerd} to the PATH`);
  const [version] = /(?<= v?)1\.[0-5]\.\d+/u.exec(tryProgramSync(containerd, ['--version'])) ?? [];
  if (version !== undefined) missing.push(`${containerd} is version ${version}: upgrade it to 1.6 or later`);
  return missing;
}

/** The unmet requirements of container nodes that run as root, as those of `naru join` always do. */
export function missingAsRoot(env: NodeJS.ProcessEnv): readonly string[] {
  if (process.platform !== 'linux') return [NOT_LINUX];
  const isRoot = process.getuid?.() === 0;
  const path = (isRoot ? env : withSystemPath(env))['PATH'] ?? '';
  const there = cgroupControllers();
  // Without root, a cluster runs even if it has no cgroups.
  const off = isInUserNamespace() ? [] : requiredControllers.filter((each) => !there.includes(each));
  const parameters = off.map((each) => `cgroup_enable=${each}`).join(' ');
  return [
    ...(isRoot ? [] : ['not running as root: use sudo']),
    ...missingPrograms(nodePrograms, path),
    ...missingInContainerd(path),
    ...(off.length === 0
      ? []
      : [`missing cgroup controllers ${off.join(', ')}: add ${parameters} to the kernel command line, and reboot`]),
  ];
}

/** The unmet requirements of a node that uses a runtime of the host. */
export function missingForHostRuntime(env: NodeJS.ProcessEnv): readonly string[] {
  if (process.platform !== 'linux') return [NOT_LINUX];
  if (process.getuid?.() !== 0) return ['not running as root: use sudo'];
  const programs = nodePrograms.filter(([name]) => ['ip', 'iptables', 'nft', 'conntrack'].includes(name));
  return missingPrograms(programs, env['PATH'] ?? '');
}

/** The unmet requirements of `naru up --runtime containerd` for the current user, with or without root. */
export function missingRequirements(env: NodeJS.ProcessEnv): readonly string[] {
  if (process.platform !== 'linux' || process.getuid?.() === 0) return missingAsRoot(env);
  const path = withSystemPath(env)['PATH'] ?? '';
  return [
    ...missingPrograms([...nodePrograms, ...rootlessPrograms], path),
    ...missingInContainerd(path),
    ...missingForUser({ rootlessKit: findProgram('rootlesskit', path) }),
  ];
}

/**
 * The unmet requirement of IPv6, if any, with its remedy.
 * @param canEnable whether the network namespace is the cluster's own, so that naru may enable IPv6 in it
 */
export function missingForIpv6({ canEnable }: { readonly canEnable: boolean }): readonly string[] {
  const settings = ['all', 'default', 'lo'].map((name) => `net.ipv6.conf.${name}.disable_ipv6`);
  const values = settings.map((name) => readOrEmpty(join('/proc/sys', ...name.split('.'))).trim());
  if (values.includes('')) return ['the kernel has no IPv6: remove ipv6.disable=1 from its command line, and reboot'];
  const disabled = canEnable ? [] : settings.filter((_, i) => values[i] !== '0');
  return disabled.length === 0
    ? []
    : [`IPv6 is disabled: sudo sysctl -w ${disabled.map((each) => `${each}=0`).join(' ')}`];
}

/** Whether this process may lower oom_score_adj. That needs CAP_SYS_RESOURCE in the host's user namespace, even for root. */
export function mayLowerOomScore(): boolean {
  return hasCapability('SYS_RESOURCE') && !isInUserNamespace();
}

/** @throws UsageError that lists the unmet requirements of `what`, if there are any */
export function refuseMissing(what: string, missing: readonly string[]): void {
  if (missing.length > 0)
    throw new UsageError(`this host does not meet the requirements of ${what}:\n  ${missing.join('\n  ')}`);
}
