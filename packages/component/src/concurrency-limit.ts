/** A semaphore: runs a task as soon as a slot is free. */
export type ConcurrencyLimit = <T>(task: () => Promise<T>) => Promise<T>;

export const unlimited: ConcurrencyLimit = async (task) => await task();

/** Tasks that have to wait start in the order of their calls. */
export function concurrencyLimit(runningMax: number): ConcurrencyLimit {
  const waiting: (() => void)[] = [];
  let running = 0;
  return async (task) => {
    if (running < runningMax) running++;
    else await new Promise<void>((resolve) => waiting.push(resolve));
    try {
      return await task();
    } finally {
      const next = waiting.shift();
      if (next === undefined) running--;
      else next();
    }
  };
}
