/** The host requirements of container nodes. The `missing` functions describe each unmet one in a line, with its remedy. */
import { existsSync, statfsSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { attempt } from '@naru/api/attempt';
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
import type { RegistryOptions } from '../spec/options.ts';
import { missingForCgroups, requiredControllers } from './delegated-cgroup.ts';
import { CNI_PLUGINS, uninstalled, type Program } from './packages.ts';
import { describeUnmet, type Unmet } from './unmet.ts';
import { unmetForUser } from './user-requirements.ts';

/** The programs that every node needs, even with a runtime of the host. */
const networkPrograms = ['ip', 'iptables', 'nft', 'conntrack'] as const;
const nodePrograms = ['containerd', 'runc', 'nsenter', 'sysctl', ...networkPrograms] as const;
const rootlessPrograms = ['rootlesskit', 'slirp4netns', 'newuidmap', 'newgidmap'] as const;

/** The file systems that cannot be the upper layer of overlayfs, by their type in statfs(2). */
const unsuitableFileSystems: Readonly<Record<number, string>> = {
  0x79_4c_76_30: 'overlayfs',
  0x69_69: 'NFS',
  0xf1_5f: 'eCryptfs',
  0x01_02_19_97: '9p',
  0xff_53_4d_42: 'CIFS',
  0xfe_53_4d_42: 'SMB',
  0x78_6f_42_56: 'vboxsf',
  0x4d_44: 'FAT',
};

export const cniPlugins = ['bridge', 'host-local', 'loopback', 'portmap'] as const;
const cniPluginDirs = ['/opt/cni/bin', '/usr/lib/cni', '/usr/libexec/cni'] as const;
export const NOT_LINUX = 'not running Linux: use --runtime docker instead';
const NOT_ROOT = 'not running as root: use sudo';

/** The first standard directory that contains all required CNI plugins. */
export function findCniPluginDir(): string | undefined {
  return cniPluginDirs.find((dir) => cniPlugins.every((each) => existsSync(join(dir, each))));
}

function unmetPrograms(programs: readonly Program[], env: NodeJS.ProcessEnv): readonly Unmet[] {
  const missing = programs.filter((name) => !hasProgram(name, env['PATH'] ?? ''));
  if (findCniPluginDir() === undefined) missing.push(CNI_PLUGINS);
  return missing.length === 0 ? [] : [uninstalled(missing, env)];
}

/** The problems of an installed containerd, and its version. */
function inspectContainerd({ PATH: path = '' }: NodeJS.ProcessEnv): { problems: readonly string[]; version?: string } {
  const containerd = findProgram('containerd', path);
  if (containerd === undefined) return { problems: [] };
  const [version = ''] = /(?<= v?)\d+\.\d+\.\d+/u.exec(tryProgramSync(containerd, ['--version'])) ?? [];
  const problems = [
    !hasProgram('ctr', path) && `missing ctr: add the ctr that was released with ${containerd} to the PATH`,
    /^1\.[0-5]\./u.test(version) && `${containerd} is version ${version}: upgrade it to 1.6 or later`,
  ];
  return { problems: problems.filter((each) => each !== false), version };
}

const withoutCommand = (...problems: readonly (string | false | undefined)[]): readonly Unmet[] =>
  problems.flatMap((problem) => (problem ? { problem } : []));

function unmetAsRoot(env: NodeJS.ProcessEnv): readonly Unmet[] {
  if (process.platform !== 'linux') return withoutCommand(NOT_LINUX);
  const isRoot = process.getuid?.() === 0;
  const ofRoot = isRoot ? env : withSystemPath(env);
  const there = cgroupControllers();
  // Without root, a cluster runs even if it has no cgroups.
  const off = isInUserNamespace() ? [] : requiredControllers.filter((each) => !there.includes(each));
  const parameters = off.map((each) => `cgroup_enable=${each}`).join(' ');
  const isConfined = isRoot && !(hasCapability('SYS_ADMIN') && hasCapability('NET_ADMIN'));
  return [
    ...withoutCommand(
      !isRoot && NOT_ROOT,
      isConfined && 'root lacks CAP_SYS_ADMIN or CAP_NET_ADMIN: if this is a container, make it privileged',
    ),
    ...unmetPrograms(nodePrograms, ofRoot),
    ...withoutCommand(
      ...inspectContainerd(ofRoot).problems,
      off.length > 0 &&
        `missing cgroup controllers ${off.join(', ')}: add ${parameters} to the kernel command line, and reboot`,
    ),
  ];
}

/** The unmet requirements of container nodes that run as root, as those of `naru join` always do. */
export const missingAsRoot = (env: NodeJS.ProcessEnv): readonly string[] => unmetAsRoot(env).map(describeUnmet);

/** The unmet requirements of a node that uses a runtime of the host. */
export function missingForHostRuntime(env: NodeJS.ProcessEnv): readonly string[] {
  if (process.platform !== 'linux') return [NOT_LINUX];
  return process.getuid?.() === 0 ? unmetPrograms(networkPrograms, env).map(describeUnmet) : [NOT_ROOT];
}

/** The unmet requirements of `naru up --runtime containerd` for the current user, with or without root. */
export async function unmetRequirements(userEnv: NodeJS.ProcessEnv): Promise<readonly Unmet[]> {
  if (process.platform !== 'linux' || process.getuid?.() === 0) return unmetAsRoot(userEnv);
  const env = withSystemPath(userEnv);
  const { problems, version = '' } = inspectContainerd(env);
  // containerd 2.0 removed the setting disable_cgroup.
  const cgroup = Number.parseInt(version, 10) >= 2 ? await missingForCgroups(env) : undefined;
  return [
    ...unmetPrograms([...nodePrograms, ...rootlessPrograms], env),
    ...withoutCommand(
      ...problems,
      cgroup && `without root, containerd ${version} starts no pod unless it has ${cgroup}`,
    ),
    ...unmetForUser({ rootlessKit: findProgram('rootlesskit', env['PATH'] ?? '') }),
  ];
}

/** The unmet requirement of a directory for containerd's images and containers, if any. The directory need not exist. */
export function missingForImagesIn(dir: string, registries?: RegistryOptions): readonly string[] {
  // The user's configuration may select a snapshotter other than overlayfs.
  if (registries?.containerdConfig) return [];
  const type = attempt(() => statfsSync(dir).type);
  if (type === undefined) return dirname(dir) === dir ? [] : missingForImagesIn(dirname(dir));
  const name = unsuitableFileSystems[type];
  return name === undefined
    ? []
    : [`${dir} is on ${name}, where containerd cannot create containers: choose a --data-dir on a local disk`];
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
