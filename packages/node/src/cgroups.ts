import { existsSync, readdirSync, readFileSync, rmdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';

const ROOT = '/sys/fs/cgroup';
/** This file exists in the cgroup root only under cgroup v2. */
const CONTROLLERS = 'cgroup.controllers';

/** The roots of the cgroup hierarchies: a single one under cgroup v2, one per controller under v1. */
function cgroupTrees(): readonly string[] {
  if (!existsSync(ROOT) || existsSync(join(ROOT, CONTROLLERS))) return [ROOT];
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
}

/** Sets the limits of an existing cgroup. Controllers that the host lacks are skipped. */
export function limitCgroup(group: string, limits: CgroupLimits): void {
  const { cpuShares = 0, cpuQuota = 0, cpuPeriod = 100_000, memoryLimitInBytes = 0 } = limits;
  // runc's conversion from v1 CPU shares (2 to 262144) to v2 CPU weight (1 to 10000).
  const weight = 1 + Math.floor(((cpuShares - 2) * 9999) / 262_142);
  const settings: readonly (readonly [string, string | undefined])[] = [
    ['cpu.shares', cpuShares === 0 ? undefined : String(cpuShares)],
    ['cpu.cfs_period_us', cpuQuota === 0 ? undefined : String(cpuPeriod)],
    ['cpu.cfs_quota_us', cpuQuota === 0 ? undefined : String(cpuQuota)],
    ['memory.limit_in_bytes', memoryLimitInBytes === 0 ? undefined : String(memoryLimitInBytes)],
    ['cpu.weight', cpuShares === 0 ? undefined : String(weight)],
    ['cpu.max', cpuQuota === 0 ? undefined : `${cpuQuota} ${cpuPeriod}`],
    ['memory.max', memoryLimitInBytes === 0 ? undefined : String(memoryLimitInBytes)],
  ];
  for (const tree of cgroupTrees())
    for (const [file, value] of settings) {
      const path = join(tree, group, file);
      if (value !== undefined && existsSync(path)) writeFileSync(path, value);
    }
}
