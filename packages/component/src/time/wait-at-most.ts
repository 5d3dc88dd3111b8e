import type { Clock } from './clock.ts';

/** Waits until `work` settles, but for no longer than `ms`. It does not cancel `work`. */
export async function waitAtMost(clock: Clock, ms: number, work: Promise<unknown> | undefined): Promise<void> {
  const late = Promise.withResolvers<void>();
  const cancel = clock.after(ms, late.resolve);
  await Promise.race([work, late.promise]).finally(cancel);
}
