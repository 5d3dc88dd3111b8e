import { processIds, readProcessFile, readProcessStat } from '@naru/node/processes';
import type { ProcessIdentity } from './proc-stat.ts';

/** USER_HZ is 100 on every architecture that Node.js supports. */
const NANOSECONDS_PER_TICK = 1e9 / 100;

interface Usage {
  readonly cpuNanoseconds: number;
  readonly workingSetBytes: number;
}

/** Measures containers' CPU and memory usage by summing over the processes in each container's session. */
export class ProcessUsage {
  /**
   * The highest CPU ticks seen per container. This keeps the counter monotonic when a process is reaped from outside the session.
   */
  #used = new Map<string, number>();

  /** @param leaders session leaders by container id */
  read(leaders: ReadonlyMap<string, ProcessIdentity>): ReadonlyMap<string, Usage> {
    const idBySession = new Map([...leaders].map(([id, { pid }]) => [pid, id]));
    const found = new Map([...leaders.keys()].map((id) => [id, { ticks: 0, bytes: 0 }]));
    for (const pid of leaders.size === 0 ? [] : processIds()) {
      const stat = readProcessStat(pid);
      const id = idBySession.get(stat?.session ?? 0);
      const usage = found.get(id ?? '');
      if (stat === undefined || id === undefined || usage === undefined) continue;
      if (stat.startTicks < (leaders.get(id)?.startTicks ?? 0)) continue;
      usage.ticks += stat.cpuTicks;
      usage.bytes += ownBytes(stat.pid);
    }
    const used = new Map([...found].map(([id, { ticks }]) => [id, Math.max(ticks, this.#used.get(id) ?? 0)]));
    this.#used = used;
    return new Map(
      [...found].map(([id, { bytes }]) => [
        id,
        { cpuNanoseconds: (used.get(id) ?? 0) * NANOSECONDS_PER_TICK, workingSetBytes: bytes },
      ]),
    );
  }
}

/** A process's anonymous resident memory. File-backed pages are excluded, since programs and libraries are shared. */
function ownBytes(pid: number): number {
  // Unlike statm, status does not count in pages, whose size differs between kernels.
  const [, kib = 0] = /^RssAnon:\s+(\d+) kB$/mu.exec(readProcessFile(pid, 'status')) ?? [];
  return Number(kib) * 1024;
}
