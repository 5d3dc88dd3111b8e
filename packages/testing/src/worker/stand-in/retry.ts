import { setTimeout as delay } from 'node:timers/promises';
import { isStatusError } from '@naru/api';
import type { CallContext } from '../backend.ts';

const RETRY_MS = 25;

/** The API server's messages for a webhook that it could not reach, as opposed to one that has denied the request. */
export const WEBHOOK_DOWN = /failed calling webhook|conversion webhook for/u;

/** Whether the API server could not reach a webhook or an extension API server. */
export const isUnreachable = (error: unknown): boolean =>
  isStatusError(error) && (error.code === 503 || (error.code === 500 && WEBHOOK_DOWN.test(error.message)));

/** Makes a call repeat while it fails because a stand-in is down, for at most that operator's timeout. */
export function retrying<Args extends unknown[], Result>(
  call: (context: CallContext, ...args: Args) => Promise<Result>,
): (context: CallContext, ...args: Args) => Promise<Result> {
  return async (context, ...args) => {
    const { standIns, scenario, signal } = context;
    for (const startMs = performance.now(); ;) {
      try {
        return await call(context, ...args);
      } catch (error) {
        const mayRecover = [...standIns].some(
          (each) => each.isStarting && performance.now() < startMs + each.timeoutMs,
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
