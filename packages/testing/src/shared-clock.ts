/**
 * Cluster time in memory that both threads share, so that the caller can read it synchronously. One 64-bit word holds the time,
 * minus the process's uptime if time flows, and a flag for that in its lowest bit.
 */

/** All threads see the same uptime, and fake timers do not replace it. */
const uptimeMs = (): number => process.uptime() * 1000;

export function newSharedClock(): BigInt64Array {
  return new BigInt64Array(new SharedArrayBuffer(BigInt64Array.BYTES_PER_ELEMENT));
}

export function setSharedClock(
  clock: BigInt64Array,
  reading: { readonly nowMs: number; readonly isFlowing: boolean },
): void {
  const { nowMs, isFlowing } = reading;
  Atomics.store(clock, 0, BigInt(Math.floor(isFlowing ? nowMs - uptimeMs() : nowMs)) * 2n + (isFlowing ? 1n : 0n));
}

export function readSharedClock(clock: BigInt64Array): number {
  const word = Atomics.load(clock, 0);
  return Math.floor(Number(word >> 1n) + ((word & 1n) === 1n ? uptimeMs() : 0));
}
