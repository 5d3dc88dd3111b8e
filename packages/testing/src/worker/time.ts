import { setTimeout as delay } from 'node:timers/promises';
import type { EmbeddedCluster } from '@naru/embedded';
import type { SettleOptions, TimeParticipant } from '@naru/testing-core';
import { checkOptions, type Callback } from '@naru/testing-core/calls';
import {
  embeddedOf,
  timeoutMsOf,
  timeoutRule,
  type Backend,
  type CallContext,
  type PendingWait,
} from '@naru/testing-core/worker';
import { newSharedClock, setSharedClock } from '../shared-clock.ts';

/** How often a wait looks for new timers of a frozen cluster. */
const POLL_MS = 20;

export function sharedClockOf({ embedded }: Backend): BigInt64Array {
  const clock = newSharedClock();
  if (embedded === undefined) setSharedClock(clock, { nowMs: Date.now(), isFlowing: true });
  else embedded.time.onChange((reading) => setSharedClock(clock, reading));
  return clock;
}

export async function settle({ backend, scenario }: CallContext, options: SettleOptions): Promise<void> {
  checkOptions(options, { timeout: timeoutRule });
  if (scenario === undefined) await embeddedOf(backend, 'settle').settle(options);
  else await scenario.checkpoint(options.timeout === undefined ? undefined : timeoutMsOf(options.timeout));
}

export async function advance(
  { backend }: CallContext,
  duration: number | string,
  options: SettleOptions,
): Promise<void> {
  checkOptions(options, { timeout: timeoutRule });
  await embeddedOf(backend, 'advance').advance(duration, options);
}

/** The result of `nextTimer`. A participant that has detached says so at its next call. */
export type ParticipantReply = number | undefined | 'detached';

export function attach(
  { backend, invoke }: CallContext,
  callback: Callback<(method: keyof TimeParticipant, ms: number) => Promise<ParticipantReply>>,
): void {
  let isAttached = true;
  const call = async (method: keyof TimeParticipant, ms = 0): Promise<number | undefined> => {
    if (!isAttached) return undefined;
    const reply = await invoke(callback, method, ms).catch((error: unknown) => {
      // An earlier call has learned of the detachment, and released the callback.
      if (isAttached) throw error;
      return undefined;
    });
    if (reply !== 'detached') return reply;
    isAttached = false;
    attachment[Symbol.dispose]();
    return undefined;
  };
  const attachment = embeddedOf(backend, 'attach').time.attach({
    idle: async () => await call('idle'),
    nextTimer: async () => await call('nextTimer'),
    advanceTo: async (ms) => await call('advanceTo', ms),
  });
}

/** Moves frozen time from timer to timer until the wait ends. */
export async function advanceWhileWaiting({ time }: EmbeddedCluster, wait: PendingWait): Promise<void> {
  const { signal } = wait;
  for (const progress = { timeoutMs: wait.timeoutMs, movedMs: 0, guessedMs: 0 }; ;) {
    await time.settle({ timeout: wait.timeoutMs, signal });
    await wait.checked();
    if (!(await time.advanceToNextTimer(progress, signal))) await delay(POLL_MS, undefined, { signal });
  }
}
