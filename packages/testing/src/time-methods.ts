import { ClusterError, type Attachment, type Cluster, type TimeParticipant } from '@naru/testing-core';
import { checkValue } from '@naru/testing-core/calls';
import { readSharedClock } from './shared-clock.ts';
import type { ClusterConnection } from './worker/calls.ts';
import type { ParticipantReply } from './worker/time.ts';

const participantMethods = ['idle', 'nextTimer', 'advanceTo'] as const;

function checkParticipant(participant: TimeParticipant): void {
  checkValue('the argument of attach()', participant, {
    expected: `an object with at least one of the methods ${participantMethods.join(', ')}`,
    accepts: (value) => {
      const given = participantMethods.map((name) => (value as Record<string, unknown> | null | undefined)?.[name]);
      return (
        given.some((each) => each !== undefined) &&
        given.every((each) => each === undefined || typeof each === 'function')
      );
    },
  });
}

async function attach(connection: ClusterConnection, participant: TimeParticipant): Promise<Attachment> {
  checkParticipant(participant);
  let isAttached = true;
  const callback = connection.register(async (method: keyof TimeParticipant, ms: number): Promise<ParticipantReply> => {
    if (!isAttached) {
      connection.release(callback);
      return 'detached';
    }
    if (method !== 'nextTimer') {
      await (method === 'idle' ? participant.idle?.() : participant.advanceTo?.(ms));
      return undefined;
    }
    const next: unknown = (await participant.nextTimer?.()) ?? undefined;
    if (next === undefined || (typeof next === 'number' && !Number.isNaN(next))) return next;
    throw new ClusterError('nextTimer() must return milliseconds since the epoch, or undefined');
  });
  await connection.call('attach', callback);
  const detach = (): void => void (isAttached = false);
  return { detach, [Symbol.dispose]: detach };
}

export function timeMethods(
  connection: ClusterConnection,
  sharedClock: BigInt64Array,
): Pick<Cluster, 'clock' | 'settle' | 'advance' | 'attach'> {
  let latestMs = 0;
  return {
    // The worker publishes that time has stopped a moment after it did.
    clock: { now: () => (latestMs = Math.max(latestMs, readSharedClock(sharedClock))) },
    settle: async (options = {}) => await connection.call('settle', options),
    advance: async (duration, options = {}) => await connection.call('advance', duration, options),
    attach: async (participant) => await attach(connection, participant),
  };
}
