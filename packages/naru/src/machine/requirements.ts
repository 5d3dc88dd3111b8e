import { accessSync, constants, existsSync } from 'node:fs';
import { delimiter, join } from 'node:path';
import { cgroupControllers, hasCapability } from '@naru/node';

/** The programs that a container node needs, each with its Debian package. nft is optional: kube-proxy falls back to iptables. */
const programs = [
  ['containerd', 'containerd'],
  ['ctr', 'containerd'],
  ['runc', 'runc'],
  ['ip', 'iproute2'],
  ['nsenter', 'util-linux'],
  ['sysctl', 'procps'],
  ['iptables', 'iptables'],
  ['conntrack', 'conntrack'],
] as const;

const plugins = ['bridge', 'host-local', 'loopback', 'portmap'] as const;
const cniPluginDirs = ['/opt/cni/bin', '/usr/lib/cni', '/usr/libexec/cni'] as const;
const controllers = ['cpu', 'memory', 'pids'] as const;

/** Whether the program is in `path`, a PATH-style directory list. */
export function hasProgram(name: string, path: string): boolean {
  return path.split(delimiter).some((dir) => {
    try {
      accessSync(join(dir, name), constants.X_OK);
      return true;
    } catch {
      return false;
    }
  });
}

/** The first standard directory that contains all required CNI plugins. */
export function findCniPluginDir(): string | undefined {
  return cniPluginDirs.find((dir) => plugins.every((each) => existsSync(join(dir, each))));
}

/** Lists every requirement for container nodes that this host does not meet, with remedies. */
export function missingRequirements(env: NodeJS.ProcessEnv): readonly string[] {
  if (process.platform !== 'linux') return ['not running Linux: use `docker compose up` instead'];
  const missing: string[] = [];
  if (process.getuid?.() !== 0) missing.push('not running as root: use sudo');
  const packages = new Set(
    programs.filter(([name]) => !hasProgram(name, env['PATH'] ?? '')).map(([, debian]) => debian),
  );
  if (findCniPluginDir() === undefined) packages.add('containernetworking-plugins' as never);
  if (packages.size > 0) missing.push(`missing programs: apt-get install ${[...packages].join(' ')}`);
  const there = cgroupControllers();
  const off = controllers.filter((each) => !there.includes(each));
  if (off.length > 0) missing.push(`missing cgroup controllers: ${off.join(', ')}`);
  return missing;
}

/** The unmet additional requirement of `--egress`, if any, with its remedy. Nodes need nftables to redirect DNS queries. */
export function missingForEgress(env: NodeJS.ProcessEnv): string | undefined {
  return hasProgram('nft', env['PATH'] ?? '') ? undefined : 'missing programs: apt-get install nftables';
}

/** Whether this process may lower oom_score_adj. Even root needs CAP_SYS_RESOURCE for that. */
export function mayLowerOomScore(): boolean {
  return hasCapability('SYS_RESOURCE');
}
