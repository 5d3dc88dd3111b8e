import { accessSync, constants, existsSync } from 'node:fs';
import { delimiter, join } from 'node:path';
import { cgroupControllers, hasCapability } from '@naru/node';

/** Programs of a container node, with Debian's package of each. nft is optional: kube-proxy falls back to iptables. */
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
const pluginFolders = ['/opt/cni/bin', '/usr/lib/cni', '/usr/libexec/cni'] as const;
const controllers = ['cpu', 'memory', 'pids'] as const;

/** Whether `path`, a value of PATH, has the program. */
export function hasProgram(name: string, path: string): boolean {
  return path.split(delimiter).some((folder) => {
    try {
      accessSync(join(folder, name), constants.X_OK);
      return true;
    } catch {
      return false;
    }
  });
}

/** The folder that has all CNI plugins which the nodes' network is made of. */
export function pluginFolder(): string | undefined {
  return pluginFolders.find((folder) => plugins.every((each) => existsSync(join(folder, each))));
}

/** What this machine lacks for container nodes, each with what mends it; all of it at once. */
export function missingRequirements(env: NodeJS.ProcessEnv): readonly string[] {
  if (process.platform !== 'linux') return ['not running Linux: use `docker compose up` instead'];
  const missing: string[] = [];
  if (process.getuid?.() !== 0) missing.push('not running as root: use sudo');
  const packages = new Set(
    programs.filter(([name]) => !hasProgram(name, env['PATH'] ?? '')).map(([, debian]) => debian),
  );
  if (pluginFolder() === undefined) packages.add('containernetworking-plugins' as never);
  if (packages.size > 0) missing.push(`missing programs: apt-get install ${[...packages].join(' ')}`);
  const there = cgroupControllers();
  const off = controllers.filter((each) => !there.includes(each));
  if (off.length > 0) missing.push(`missing cgroup controllers: ${off.join(', ')}`);
  return missing;
}

/** What `--egress` needs in addition and this machine lacks, with the remedy: nodes redirect DNS queries with nftables. */
export function missingForEgress(env: NodeJS.ProcessEnv): string | undefined {
  return hasProgram('nft', env['PATH'] ?? '') ? undefined : 'missing programs: apt-get install nftables';
}

/** Whether processes of root may be protected from the kernel's search for memory: without CAP_SYS_RESOURCE they may not. */
export function mayLowerOomScore(): boolean {
  return hasCapability('SYS_RESOURCE');
}
