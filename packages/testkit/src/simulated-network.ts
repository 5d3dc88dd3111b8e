import type { Clock } from '@naru/component';
import type { SeededRandom } from './seeded-random.ts';

/** The network faults to inject. All are off by default. */
export interface NetworkFaults {
  lossRate: number;
  /** Share of messages that arrive twice. */
  duplicateRate: number;
  /** The minimum and maximum delivery delay. */
  delayMs: readonly [number, number];
  /** Whether a message may overtake earlier ones on the same link. */
  reorder: boolean;
  /** Share of messages that are delayed by `lateMs`, while later ones overtake them. */
  lateRate: number;
  /** The minimum and maximum delay of late messages. */
  lateMs: readonly [number, number];
}

export interface SimulatedNetworkOptions {
  readonly clock: Clock;
  readonly random: SeededRandom;
}

/** Delivers opaque payloads between named nodes, with fault injection. */
export class SimulatedNetwork<T> {
  readonly faults: NetworkFaults = {
    lossRate: 0,
    duplicateRate: 0,
    delayMs: [0, 1],
    reorder: false,
    lateRate: 0,
    lateMs: [0, 0],
  };
  readonly #options: SimulatedNetworkOptions;
  readonly #receivers = new Map<string, (from: string, payload: T) => void>();
  /** Directed links, as `from>to`, that drop all messages. */
  readonly #cut = new Set<string>();
  /** The arrival time of the last message on each link, used to preserve order. */
  readonly #lastArrival = new Map<string, number>();
  readonly counts = { sent: 0, lost: 0, duplicated: 0, delivered: 0 };

  constructor(options: SimulatedNetworkOptions) {
    this.#options = options;
  }

  /** Brings a node online: `receive` is called for the messages that are sent to it from then on. */
  attach(name: string, receive: (from: string, payload: T) => void): void {
    this.#receivers.set(name, receive);
  }

  detach(name: string): void {
    this.#receivers.delete(name);
  }

  isAttached(name: string): boolean {
    return this.#receivers.has(name);
  }

  /** Drops all messages in one direction between two nodes. */
  cut(from: string, to: string): void {
    this.#cut.add(`${from}>${to}`);
  }

  /** Cuts all links between two groups, in both directions. */
  partition(some: readonly string[], others: readonly string[]): void {
    for (const a of some)
      for (const b of others) {
        this.cut(a, b);
        this.cut(b, a);
      }
  }

  heal(): void {
    this.#cut.clear();
  }

  /** @returns false if the destination is not attached. The message can be lost even if the result is true. */
  send(from: string, to: string, payload: T, options: { readonly atMostOnce?: boolean } = {}): boolean {
    const { random } = this.#options;
    const { lossRate, duplicateRate } = this.faults;
    this.counts.sent++;
    if (!this.#receivers.has(to)) return false;
    if (this.#cut.has(`${from}>${to}`) || random.chance(lossRate)) {
      this.counts.lost++;
      return true;
    }
    this.#deliver(from, to, payload);
    if (options.atMostOnce !== true && random.chance(duplicateRate)) {
      this.counts.duplicated++;
      this.#deliver(from, to, payload);
    }
    return true;
  }

  #deliver(from: string, to: string, payload: T): void {
    const { clock, random } = this.#options;
    const { delayMs, reorder, lateRate, lateMs } = this.faults;
    const way = `${from}>${to}`;
    const isLate = random.chance(lateRate);
    let arrival = clock.monotonic() + random.integer(...(isLate ? lateMs : delayMs));
    if (!isLate) {
      if (!reorder) arrival = Math.max(arrival, this.#lastArrival.get(way) ?? 0);
      this.#lastArrival.set(way, arrival);
    }
    const receiver = this.#receivers.get(to);
    clock.after(arrival - clock.monotonic(), () => {
      // A restarted node does not receive messages that were sent to its previous incarnation.
      if (this.#receivers.get(to) !== receiver || this.#cut.has(way)) {
        this.counts.lost++;
        return;
      }
      this.counts.delivered++;
      receiver?.(from, payload);
    });
  }
}
