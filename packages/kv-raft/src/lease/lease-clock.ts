import type { Lease } from './lease-store.ts';

/**
 * Tracks lease expiry times, in milliseconds of the caller's clock. Every member tracks them to report the remaining TTL, but
 * only the leader proposes revoking expired leases. A new leader resets every lease to its full TTL, because it does not know the
 * previous leader's deadlines.
 */
export class LeaseClock {
  readonly #deadlines = new Map<bigint, number>();
  /** Called with each new deadline. */
  onDeadline: (deadlineMs: number) => void = () => {};

  /** Sets a lease's deadline to its full TTL from now. */
  renew(lease: Lease, nowMs: number): void {
    const deadlineMs = nowMs + lease.ttl * 1000;
    this.#deadlines.set(lease.id, deadlineMs);
    this.onDeadline(deadlineMs);
  }

  /** The earliest deadline; Infinity if there are no leases. */
  nextDeadlineMs(): number {
    return this.#deadlines.values().reduce((a, b) => Math.min(a, b), Infinity);
  }

  remove(id: bigint): void {
    this.#deadlines.delete(id);
  }

  /** Resets the given leases to their full TTL, and drops all other deadlines. */
  extendAll(leases: Iterable<Lease>, nowMs: number): void {
    this.#deadlines.clear();
    for (const lease of leases) this.renew(lease, nowMs);
  }

  /** Returns the remaining TTL in milliseconds, at least 0; undefined for an unknown lease. */
  remainingMs(id: bigint, nowMs: number): number | undefined {
    const deadline = this.#deadlines.get(id);
    return deadline === undefined ? undefined : Math.max(0, deadline - nowMs);
  }

  /** Returns up to `limit` expired leases. They stay tracked until `remove` is called. */
  expired(nowMs: number, limit: number): bigint[] {
    const ids: bigint[] = [];
    for (const [id, deadline] of this.#deadlines) {
      if (deadline > nowMs) continue;
      ids.push(id);
      if (ids.length === limit) break;
    }
    return ids;
  }
}
