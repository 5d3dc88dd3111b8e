import { existsSync, mkdirSync, readdirSync, readFileSync, rmdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';

const ROOT = '/sys/fs/cgroup';
/** This file exists in the cgroup root only under cgroup v2. */
const CONTROLLERS = 'cgroup.controllers';
/** The controllers that `limitCgroup` uses. */
const LIMITING_CONTROLLERS = ['cpu', 'memory', 'pids'];

export const isCgroupV2 = (): boolean => existsSync(join(ROOT, CONTROLLERS));

/** The roots of the cgroup hierarchies: a single one under cgroup v2, one per controller under v1. */
function cgroupTrees(): readonly string[] {
  if (!existsSync(ROOT) || isCgroupV2()) return [ROOT];
  return readdirSync(ROOT).map((each) => join(ROOT, each));
}

/** The enabled cgroup controllers: `cpu`, `memory`, … `machine` is the root directory that contains `/sys` and `/proc`. */
export function cgroupControllers(machine = '/'): readonly string[] {
  const unified = join(machine, ROOT, CONTROLLERS);
  if (existsSync(unified)) return readFileSync(unified, 'utf8').trim().split(' ');
  // /proc/cgroups is only a fallback for v1: newer kernels omit controllers that have no v1 support.
  const table = readFileSync(join(machine, 'proc', 'cgroups'), 'utf8');
  return [...table.matchAll(/^(\w+)\s.*\s1$/gmu)].map(([, name = '']) => name);
}

/** Whether the kernel can limit a cgroup's swap usage. */
export function cgroupsLimitSwap(): boolean {
  if (!isCgroupV2()) return existsSync(join(ROOT, 'memory', 'memory.memsw.limit_in_bytes'));
  // The host's root cgroup never has this file.
  return ['.', ...readdirSync(ROOT)].some((each) => existsSync(join(ROOT, each, 'memory.swap.max')));
}

export function cgroupExists(group: string): boolean {
  return cgroupTrees().some((tree) => existsSync(join(tree, group)));
}

/** Creates a cgroup and its ancestors, with the controllers that `limitCgroup` uses. */
export function createCgroup(group: string): void {
  if (!isCgroupV2()) {
    for (const tree of LIMITING_CONTROLLERS.map((each) => join(ROOT, each)))
      if (existsSync(tree)) mkdirSync(join(tree, group), { recursive: true });
    return;
  }
  mkdirSync(join(ROOT, group), { recursive: true });
  let parent = ROOT;
  for (const level of group.split('/').filter(Boolean)) {
    enableControllers(parent);
    parent = join(parent, level);
  }
}

/** Under cgroup v2, a cgroup has only the controllers that its parent enables for its children. */
function enableControllers(parent: string): void {
  const list = (file: string): readonly string[] => readFileSync(join(parent, file), 'utf8').trim().split(' ');
  const [available, enabled] = [list(CONTROLLERS), list('cgroup.subtree_control')];
  for (const name of LIMITING_CONTROLLERS)
    if (available.includes(name) && !enabled.includes(name))
      try {
        writeFileSync(join(parent, 'cgroup.subtree_control'), `+${name}`);
      } catch (error) {
        // The cgroups above a delegated one belong to another user.
        if ((error as NodeJS.ErrnoException).code !== 'EACCES') throw error;
      }
}

/** A cgroup's memory usage without its inactive file cache, in bytes. Undefined if the cgroup does not exist. */
export function cgroupWorkingSet(group: string): number | undefined {
  const [dir, usage, inactive] = isCgroupV2()
    ? [join(ROOT, group), 'memory.current', /^inactive_file (\d+)/mu]
    : [join(ROOT, 'memory', group), 'memory.usage_in_bytes', /^total_inactive_file (\d+)/mu];
  if (!existsSync(join(dir, usage))) return undefined;
  const read = (file: string): string => readFileSync(join(dir, file), 'utf8');
  return Math.max(0, Number(read(usage)) - Number(inactive.exec(read('memory.stat'))?.[1] ?? 0));
}

/** Removes a cgroup (`/kubepods/…`) and its descendants, depth first. A cgroup that still has processes is left in place. */
export function removeCgroup(group: string): void {
  for (const tree of cgroupTrees()) removeGroup(join(tree, group));
}

function removeGroup(path: string): void {
  if (!existsSync(path)) return;
  // The control files cannot be unlinked; rmdir removes them with the cgroup.
  for (const entry of readdirSync(path, { withFileTypes: true }))
    if (entry.isDirectory()) removeGroup(join(path, entry.name));
  try {
    rmdirSync(path);
  } catch {
    // The cgroup still has processes.
  }
}

/** Resource limits for all processes of a cgroup together. 0 or undefined means no limit. */
export interface CgroupLimits {
  readonly cpuShares?: number;
  readonly cpuQuota?: number;
  readonly cpuPeriod?: number;
  readonly memoryLimitInBytes?: number;
  /** The number of processes and threads. */
  readonly pidsMax?: number;
}

/** Converts v1 CPU shares (2 to 262144) to a v2 CPU weight (1 to 10000), as upstream's kubelet does. */
export const cpuWeight = (cpuShares: number): number => 1 + Math.floor(((cpuShares - 2) * 9999) / 262_142);

/** Sets the limits of an existing cgroup. Controllers that the host lacks are skipped. */
export function limitCgroup(group: string, limits: CgroupLimits): void {
  const { cpuShares = 0, cpuQuota = 0, cpuPeriod = 100_000, memoryLimitInBytes = 0, pidsMax = 0 } = limits;
  const settings: readonly (readonly [string, string | undefined])[] = [
    ['cpu.shares', cpuShares === 0 ? undefined : String(cpuShares)],
    ['cpu.cfs_period_us', cpuQuota === 0 ? undefined : String(cpuPeriod)],
    ['cpu.cfs_quota_us', cpuQuota === 0 ? undefined : String(cpuQuota)],
    ['memory.limit_in_bytes', memoryLimitInBytes === 0 ? undefined : String(memoryLimitInBytes)],
    ['cpu.weight', cpuShares === 0 ? undefined : String(cpuWeight(cpuShares))],
    ['cpu.max', cpuQuota === 0 ? undefined : `${cpuQuota} ${cpuPeriod}`],
    ['memory.max', memoryLimitInBytes === 0 ? undefined : String(memoryLimitInBytes)],
    ['pids.max', pidsMax === 0 ? undefined : String(pidsMax)],
  ];
  for (const tree of cgroupTrees())
    for (const [file, value] of settings) {
      const path = join(tree, group, file);
      if (value !== undefined && existsSync(path)) writeFileSync(path, value);
    }
}
