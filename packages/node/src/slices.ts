/** Cgroups as systemd slices. systemd resets the cgroup files of its units, so their limits must be set as unit properties. */
import { existsSync } from 'node:fs';
import { basename } from 'node:path';
import { cgroupExists, cpuWeight, isCgroupV2, removeCgroup, type CgroupLimits } from './cgroups.ts';
import { runProgram, type ProgramError } from './run-program.ts';

const manager = ['org.freedesktop.systemd1', '/org/freedesktop/systemd1', 'org.freedesktop.systemd1.Manager'] as const;
const TIMEOUT_MS = 120_000;
/** systemd stores a CPU quota in whole percent of one CPU. */
const QUOTA_STEP_MICROSECONDS = 10_000;

/** Whether systemd is the init system, as sd_booted(3) determines it. */
export const hasSystemd = (): boolean => existsSync('/run/systemd/system');

/**
 * The path of a cgroup under the systemd driver: `/kubepods/pod1-2` becomes `/kubepods.slice/kubepods-pod1_2.slice`. Dashes
 * are replaced because they separate the levels in a slice's name.
 */
export function slicePath(group: string): string {
  const levels = group.replaceAll('-', '_').split('/').filter(Boolean);
  return `/${levels.map((_, i) => `${levels.slice(0, i + 1).join('-')}.slice`).join('/')}`;
}

/** The unit properties for these limits, each as busctl's name, type and value. */
export function sliceProperties(limits: CgroupLimits, version: 1 | 2): readonly (readonly [string, string, string])[] {
  const { cpuShares = 0, cpuQuota = 0, cpuPeriod = 100_000, memoryLimitInBytes = 0, pidsMax = 0 } = limits;
  const quotaPerSecond = (cpuQuota * 1_000_000) / cpuPeriod;
  const amounts = {
    ...(version === 2
      ? { CPUWeight: cpuShares === 0 ? 0 : cpuWeight(cpuShares), MemoryMax: memoryLimitInBytes }
      : { CPUShares: cpuShares, MemoryLimit: memoryLimitInBytes }),
    // Rounded up, as runc does for containers. A container's quota must not exceed its pod's under cgroup v1.
    CPUQuotaPerSecUSec: Math.ceil(quotaPerSecond / QUOTA_STEP_MICROSECONDS) * QUOTA_STEP_MICROSECONDS,
    TasksMax: pidsMax,
  };
  return [
    ...['CPUAccounting', 'MemoryAccounting', 'TasksAccounting'].map((name) => [name, 'b', 'true'] as const),
    ...Object.entries(amounts)
      .filter(([, amount]) => amount !== 0)
      .map(([name, amount]) => [name, 't', String(amount)] as const),
  ];
}

/** Starts the slice at `path` as a transient unit with these limits, or updates the limits of an existing one. */
export async function ensureSlice(path: string, limits: CgroupLimits): Promise<void> {
  const unit = basename(path);
  const list = sliceProperties(limits, isCgroupV2() ? 2 : 1);
  const properties = [String(list.length), ...list.flat()];
  try {
    await run('busctl', [
      'call',
      ...manager,
      'StartTransientUnit',
      'ssa(sv)a(sa(sv))',
      unit,
      'replace',
      ...properties,
      '0',
    ]);
  } catch (error) {
    // busctl does not print the error's name, UnitExists, and its message differs between systemd versions.
    if (!/already|exists/u.test((error as ProgramError).reason)) throw error;
    await run('busctl', ['call', ...manager, 'SetUnitProperties', 'sba(sv)', unit, 'true', ...properties]);
  }
}

/** Removes a cgroup (`/kubepods/…`) and its descendants under either driver. Stopping a slice also kills its processes. */
export async function removeCgroupOrSlice(group: string): Promise<void> {
  removeCgroup(group);
  const path = slicePath(group);
  if (path === '/' || !cgroupExists(path)) return;
  if (hasSystemd()) await run('systemctl', ['stop', '--no-ask-password', '--', basename(path)]);
  // Under cgroup v1, runtimes also use hierarchies that systemd does not manage.
  removeCgroup(path);
}

async function run(program: string, args: readonly string[]): Promise<void> {
  await runProgram(program, args, { timeoutMs: TIMEOUT_MS });
}
