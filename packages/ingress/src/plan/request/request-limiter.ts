/** Counts each client's requests against the limits of Ingresses, as nginx's `limit_req` with `nodelay` and `limit_conn` do. */
import { isInRanges, type RequestLimits } from '../model/protection.ts';

/** Beyond this many pairs of an Ingress and a client, those that were admitted longest ago are forgotten. */
export const CLIENTS_MAX = 100_000;

/** Leaky buckets. */
interface Usage {
  readonly atMs: number;
  /** For each rate, the requests that the client is ahead of it. */
  readonly excess: readonly number[];
}

export class RequestLimiter {
  /** Two generations, so that forgetting needs no scan. */
  #recent = new Map<string, Usage>();
  #earlier = new Map<string, Usage>();
  readonly #inFlight = new Map<string, number>();

  /**
   * Counts a request unless it exceeds a limit.
   * @returns a function to call when the request has ended; undefined if it is refused
   */
  admit(limits: RequestLimits, client: string, nowMs: number): (() => void) | undefined {
    const { zone, rates, inFlightMax, exempt } = limits;
    if (isInRanges(exempt, client)) return () => undefined;
    const key = `${zone} ${client}`;
    const last = this.#recent.get(key) ?? this.#earlier.get(key);
    const excess = rates.map(({ perMs }, i) =>
      last === undefined ? 0 : Math.max((last.excess[i] ?? 0) - perMs * (nowMs - last.atMs) + 1, 0),
    );
    const inFlight = this.#inFlight.get(key) ?? 0;
    if (inFlight >= inFlightMax || rates.some(({ burst }, i) => (excess[i] ?? 0) > burst)) return undefined;
    if (this.#recent.size >= CLIENTS_MAX / 2) [this.#earlier, this.#recent] = [this.#recent, new Map()];
    this.#recent.set(key, { atMs: nowMs, excess });
    this.#inFlight.set(key, inFlight + 1);
    return () => {
      const left = (this.#inFlight.get(key) ?? 0) - 1;
      if (left > 0) this.#inFlight.set(key, left);
      else this.#inFlight.delete(key);
    };
  }
}
