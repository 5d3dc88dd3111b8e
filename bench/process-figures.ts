import { readdir, readFile, writeFile } from 'node:fs/promises';

const TICKS_PER_SECOND = 100;

/** The sum of a user time and the system time that follows it in /proc/PID/stat. `field` counts from the process's state. */
async function statSecondsOf(pid: number | undefined, field: number): Promise<number> {
  const stat = await readFile(`/proc/${pid ?? 0}/stat`, 'utf8').catch(() => '');
  const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
  return (Number(fields[field] ?? 0) + Number(fields[field + 1] ?? 0)) / TICKS_PER_SECOND;
}

/** CPU seconds that a process has used so far; 0 when it is gone. */
export async function cpuSecondsOf(pid: number | undefined): Promise<number> {
  return await statSecondsOf(pid, 11);
}

/** CPU seconds that the exited children of this process have used. */
export async function childrenCpuSeconds(): Promise<number> {
  return await statSecondsOf(process.pid, 13);
}

async function statusMiBOf(pid: number | undefined, field: 'VmRSS' | 'VmHWM'): Promise<number> {
  const status = await readFile(`/proc/${pid ?? 0}/status`, 'utf8').catch(() => '');
  return Number(new RegExp(`^${field}:\\s+(\\d+) kB$`, 'mu').exec(status)?.[1] ?? Number.NaN) / 1024;
}

/** Resident memory of a process in MiB. */
export async function residentMiBOf(pid: number | undefined): Promise<number> {
  return await statusMiBOf(pid, 'VmRSS');
}

/** The highest resident memory of a process so far, in MiB, less the other processes' part of the pages that it now shares. */
export async function peakProportionalMiBOf(pid: number | undefined): Promise<number> {
  const [peak, resident, proportional] = await Promise.all([
    statusMiBOf(pid, 'VmHWM'),
    residentMiBOf(pid),
    proportionalMiBOf(pid),
  ]);
  return peak - (resident - proportional);
}

/** By how many MiB the resident memory of a process peaks above its current size during `work`. */
export async function peakGrowthMiBOf(pid: number | undefined, work: () => Promise<void>): Promise<number> {
  // 5 resets the high-water mark; see proc(5).
  await writeFile(`/proc/${pid ?? 0}/clear_refs`, '5');
  const before = await statusMiBOf(pid, 'VmHWM');
  await work();
  return (await statusMiBOf(pid, 'VmHWM')) - before;
}

/** Proportional set size in MiB: pages that processes share, such as the text of Node itself, are split between them. */
export async function proportionalMiBOf(pid: number | undefined): Promise<number> {
  const rollup = await readFile(`/proc/${pid ?? 0}/smaps_rollup`, 'utf8').catch(() => '');
  return Number(/^Pss:\s+(\d+) kB$/mu.exec(rollup)?.[1] ?? Number.NaN) / 1024;
}

/** The bytes that a process has caused to be written to disk so far. */
export async function writtenBytesOf(pid: number | undefined): Promise<number> {
  const io = await readFile(`/proc/${pid ?? 0}/io`, 'utf8').catch(() => '');
  return Number(/^write_bytes: (\d+)$/mu.exec(io)?.[1] ?? Number.NaN);
}

/** How often the threads of a process have gone to sleep so far. */
export async function wakeupsOf(pid: number | undefined): Promise<number> {
  const threads = await readdir(`/proc/${pid ?? 0}/task`).catch(() => []);
  const counts = threads.map(async (thread) => {
    const status = await readFile(`/proc/${pid ?? 0}/task/${thread}/status`, 'utf8').catch(() => '');
    return Number(/^voluntary_ctxt_switches:\s+(\d+)$/mu.exec(status)?.[1] ?? 0);
  });
  return (await Promise.all(counts)).reduce((total, each) => total + each, 0);
}
