import { existsSync, readdirSync, readFileSync, rmdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';

const ROOT = '/sys/fs/cgroup';
/** Only version 2 has it at the root. */
const CONTROLLERS = 'cgroup.controllers';

/** Version 2 has one tree of groups, version 1 one for each controller. */
function cgroupTrees(): readonly string[] {
  if (!existsSync(ROOT) || existsSync(join(ROOT, CONTROLLERS))) return [ROOT];
  return readdirSync(ROOT).map((each) => join(ROOT, each));
}

/** What the groups of a machine can limit: `cpu`, `memory`, … Its files are below `machine`. */
export function cgroupControllers(machine = '/'): readonly string[] {
  const unified = join(machine, ROOT, CONTROLLERS);
  if (existsSync(unified)) return readFileSync(unified, 'utf8').trim().split(' ');
  // With version 2, newer kernels leave out of it what version 1 lacks.
  const table = readFileSync(join(machine, 'proc', 'cgroups'), 'utf8');
  return [...table.matchAll(/^(\w+)\s.*\s1$/gmu)].map(([, name = '']) => name);
}

/** Removes a group (`/kubepods/…`) and all in it, the inner ones first; one that still has processes stays. */
export function removeCgroup(group: string): void {
  for (const tree of cgroupTrees()) removeGroup(join(tree, group));
}

function removeGroup(path: string): void {
  if (!existsSync(path)) return;
  // Their files are the kernel's and go with them.
  for (const entry of readdirSync(path, { withFileTypes: true }))
    if (entry.isDirectory()) removeGroup(join(path, entry.name));
  try {
    rmdirSync(path);
  } catch {
    // Somebody is still in it.
  }
}

/** What all processes of a group may have together; 0 and undefined: no limit. */
export interface CgroupLimits {
  readonly cpuShares?: number;
  readonly cpuQuota?: number;
  readonly cpuPeriod?: number;
  readonly memoryLimitInBytes?: number;
}

/** Sets the limits of a group that is there. Controllers that the machine does not have are left out. */
export function limitCgroup(group: string, limits: CgroupLimits): void {
  const { cpuShares = 0, cpuQuota = 0, cpuPeriod = 100_000, memoryLimitInBytes = 0 } = limits;
  // runc's own conversion from version 1's shares (2 to 262144) to version 2's weight (1 to 10000).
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
