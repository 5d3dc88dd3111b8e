import { isUnreachable } from '../../unreachable.ts';
import type { ExplorerContext } from '../context.ts';
import { setTimeout as delay } from 'node:timers/promises';

const RETRY_MS = 25;

/** Makes a call repeat while it fails because a stand-in is down, for at most that operator's timeout. */
export function retrying<Args extends unknown[], Result>(
  call: (context: ExplorerContext, ...args: Args) => Promise<Result>,
): (context: ExplorerContext, ...args: Args) => Promise<Result> {
  return async (context, ...args) => {
    const { standIns, scenario, signal } = context;
    for (const startMs = performance.now(); ;) {
      try {
        return await call(context, ...args);
      } catch (error) {
        // In a scenario, giving up early would fail the trial.
        const mayRecover = [...standIns].some(
          (each) => (each.isStarting || scenario !== undefined) && performance.now() < startMs + each.timeoutMs,
        );
        if (!mayRecover || !isUnreachable(error)) throw error;
      }
      await Promise.race([
        delay(RETRY_MS, undefined, { signal }),
        ...(scenario === undefined ? [] : [scenario.failed]),
      ]);
    }
  };
}
