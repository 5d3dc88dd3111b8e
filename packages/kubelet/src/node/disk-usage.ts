import { waitAtMost, type Clock } from '@naru/component';
import { runProgram, type ProgramError } from '@naru/node';
import type { DiskUnit } from '../plan/local-storage.ts';
import type { DiskUse } from '../runtime-service.ts';
import type { CallOptions } from '../volume/access/call-queues.ts';
import type { VolumeAccess } from '../volume/access/volume-access.ts';

const DU_TIMEOUT_MS = 120_000;
/** Keeps du's command line and output well within their limits. */
const DIRECTORIES_PER_RUN = 500;
/** How long a caller waits for a scan, before it gets the results of the previous one. */
const WAIT_MS = 2000;
/** After a scan, the next one waits this many times as long as it took. */
const REST_FACTOR = 10;

/** The disk usage of a directory, without following symlinks or crossing mounts; 0 if it does not exist. */
export async function diskUsage(dir: string, unit: DiskUnit): Promise<number> {
  const total = (await du(unit === 'bytes' ? '-k' : '--inodes', [dir])).get(dir) ?? 0;
  return unit === 'bytes' ? total * 1024 : total;
}

/** Measures a directory that contains external mounts. du accesses their mount points, so it can get stuck. */
export async function measureAroundMounts(
  access: VolumeAccess,
  dir: string,
  options?: CallOptions,
): Promise<DiskUse | undefined> {
  const target = { ...options, volume: dir, paths: access.locator.externalMountsAt(dir) };
  return (await access.callProgram(target, async (signal) => await scan([dir], signal))).get(dir);
}

async function scan(dirs: readonly string[], signal: AbortSignal): Promise<ReadonlyMap<string, DiskUse>> {
  const results = new Map<string, DiskUse>();
  for (let i = 0; i < dirs.length; i += DIRECTORIES_PER_RUN) {
    // A failed run leaves its directories unreported.
    const totals = async (unit: '-k' | '--inodes'): Promise<ReadonlyMap<string, number>> =>
      await du(unit, dirs.slice(i, i + DIRECTORIES_PER_RUN), signal).catch(() => new Map());
    const [kilobytes, inodes] = [await totals('-k'), await totals('--inodes')];
    for (const [dir, total] of kilobytes) results.set(dir, { usedBytes: total * 1024, inodesUsed: inodes.get(dir) });
  }
  return results;
}

/** Totals by directory. One that does not exist has none. */
async function du(
  unit: '-k' | '--inodes',
  dirs: readonly string[],
  signal?: AbortSignal,
): Promise<ReadonlyMap<string, number>> {
  const { stdout } = await runProgram('du', ['-sx', unit, '--', ...dirs], { timeoutMs: DU_TIMEOUT_MS, signal }).catch(
    (cause: ProgramError) => {
      // du exits with 1 if files vanish during the scan, but still prints the totals.
      if (cause.code === 1) return cause.output;
      throw new Error(`failed to measure the disk usage of ${dirs[0]}`, { cause });
    },
  );
  return new Map([...stdout.matchAll(/^(\d+)\t(.*)$/gmu)].map(([, total, dir = '']) => [dir, Number(total)]));
}

/** Measures directories on request. One scan runs at a time, so neither frequent requests nor huge volumes can overload the disk. */
export class DiskUsageScanner {
  readonly #clock: Clock;
  readonly #signal: AbortSignal;
  readonly #waitMs: number;
  #results: ReadonlyMap<string, DiskUse> = new Map();
  #scan: Promise<void> | undefined;
  #nextScanAt = 0;

  constructor({
    clock,
    signal,
    waitMs = WAIT_MS,
  }: {
    readonly clock: Clock;
    readonly signal: AbortSignal;
    readonly waitMs?: number;
  }) {
    this.#waitMs = waitMs;
    this.#clock = clock;
    this.#signal = signal;
  }

  /** Resolves with the newest results. They lack the directories that no scan has reached yet. */
  async measure(dirs: readonly string[]): Promise<ReadonlyMap<string, DiskUse>> {
    const clock = this.#clock;
    const startedAt = clock.monotonic();
    if (startedAt >= this.#nextScanAt)
      this.#scan ??= this.#run(dirs).finally(() => {
        this.#scan = undefined;
        this.#nextScanAt = clock.monotonic() + REST_FACTOR * (clock.monotonic() - startedAt);
      });
    await waitAtMost(clock, this.#waitMs, this.#scan);
    return this.#results;
  }

  async #run(dirs: readonly string[]): Promise<void> {
    this.#results = await scan(dirs, this.#signal);
  }
}
