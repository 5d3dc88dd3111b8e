/** Detects work that grows faster than its input. It compares this thread's CPU time, which a loaded machine does not stretch. */

/** Tenfold input costs 10 times as much if the work is linear, and 100 times if it is quadratic. Sorting and caches add to the 10. */
const RATIO_MAX = 30;
/** Shorter times are mostly noise. */
const RESOLUTION_MS = 1;
/** Garbage collection and compilation slow down single runs, whereas a superlinear algorithm is slow in each. */
const ROUNDS = 5;

export function threadCpuMs(): number {
  // Linux updates a thread's time only at a scheduler tick, or when the process's time is read.
  process.cpuUsage();
  const { user, system } = process.threadCpuUsage();
  return (user + system) / 1000;
}

/** Runs and times one step of a scenario. */
export type Measure = <T>(step: string, run: () => T | Promise<T>) => Promise<T>;

export type GrowthScenario = (size: number, measure: Measure) => Promise<unknown>;

async function stepTimes(scenario: GrowthScenario, size: number): Promise<ReadonlyMap<string, number>> {
  const times = new Map<string, number>();
  await scenario(size, async (step, run) => {
    const start = threadCpuMs();
    const result = await run();
    times.set(step, threadCpuMs() - start);
    return result;
  });
  return times;
}

/** Runs a scenario at `size` and at a tenth of it, and describes the steps whose CPU time is superlinear. */
export async function superlinearSteps(size: number, scenario: GrowthScenario): Promise<string[]> {
  let suspects: Map<string, string> | undefined;
  for (let round = 0; round < ROUNDS && suspects?.size !== 0; round++) {
    // The large run comes first, so that compilation does not inflate the small one.
    const large = [...(await stepTimes(scenario, size))].filter(
      ([step, ms]) => ms > RATIO_MAX * RESOLUTION_MS && suspects?.has(step) !== false,
    );
    if (large.length === 0) return [];
    const small = await stepTimes(scenario, size / 10);
    suspects = new Map();
    for (const [step, ms] of large) {
      const smallMs = small.get(step) ?? 0;
      if (ms > RATIO_MAX * smallMs)
        suspects.set(step, `${step}: ${smallMs.toFixed(1)} ms at ${size / 10}, ${ms.toFixed(0)} ms at ${size}`);
    }
  }
  return [...(suspects?.values() ?? [])];
}

export function listOf<T>(length: number, item: (i: number) => T): T[] {
  return Array.from({ length }, (_, i) => item(i));
}

export function mapOf<T>(size: number, key: (i: number) => string, value: T): Record<string, T> {
  return Object.fromEntries(listOf(size, (i) => [key(i), value]));
}
