/**
 * Bounds the memory that a server holds for all of its slow clients together. Above the limit, it drops the clients that have gone
 * longest without progress. Their memory is of two kinds:
 *
 * - A `Backlog` grows without the client's doing, as a watch's queue does, so it counts at once. An item that several clients wait
 *   for counts once.
 * - A `Transfer` is a buffer with backpressure. Clients that keep up fill it too, so it is sampled, and counts only while it is stalled.
 */
import type { Socket } from 'node:net';
import { memoryLimitBytes } from '@naru/node/machine-memory';
import type { Logger } from '../process/logger.ts';
import type { Cancel, Clock } from '../time/clock.ts';

/** The default limit, as a share of the machine's memory. */
const MEMORY_SHARE = 1 / 32;
const DEFAULT_BYTES_MIN = 32 * 1024 * 1024;
/** The memory of a client's references to one item. */
const REFERENCE_BYTES = 16;
const SAMPLE_MS = 1000;
/** A transfer is stalled if it holds this many bytes, and moves fewer between two samples. A paused terminal or pipe holds less. */
export const STALLED_BYTES_MIN = 128 * 1024;

/** Data on its way to or from one client. */
export interface Transfer {
  heldBytes(): number;
  /** The number of bytes that have been sent or received so far. */
  position(): number;
  /** Disconnects the client. */
  drop(): void;
}

interface Sample {
  readonly position: number;
  /** When the client last kept up. */
  readonly sinceMs: number;
  /** 0 unless the transfer is stalled. */
  readonly bytes: number;
}

interface BacklogLimitOptions {
  readonly clock: Clock;
  readonly logger: Logger;
  /** Default: a share of the memory of the machine or cgroup. */
  readonly bytesMax?: number | undefined;
}

export class BacklogLimit {
  readonly #options: BacklogLimitOptions;
  readonly #bytesMax: number;
  /** The backlogs that have items, and when the client of each last took one. */
  readonly #backlogs = new Map<Backlog, number>();
  readonly #items = new Map<object, { readonly bytes: number; references: number }>();
  readonly #transfers = new Set<Transfer>();
  readonly #samples = new Map<Transfer, Sample>();
  #bytes = 0;
  #cancelSample: Cancel | undefined;

  constructor(options: BacklogLimitOptions) {
    this.#options = options;
    this.#bytesMax = options.bytesMax ?? Math.max(DEFAULT_BYTES_MIN, memoryLimitBytes() * MEMORY_SHARE);
  }

  /** Counts an item of a backlog, which may drop that backlog too. */
  hold(backlog: Backlog, item: object, bytes: number): void {
    if (!this.#backlogs.has(backlog)) this.#backlogs.set(backlog, this.#options.clock.monotonic());
    const known = this.#items.get(item);
    if (known === undefined) this.#items.set(item, { bytes, references: 1 });
    else known.references++;
    this.#bytes += REFERENCE_BYTES + (known === undefined ? bytes : 0);
    this.#enforce();
  }

  /** Stops counting items that have left a backlog. */
  release(backlog: Backlog, items: readonly object[]): void {
    if (backlog.length === 0) this.#backlogs.delete(backlog);
    else this.#backlogs.set(backlog, this.#options.clock.monotonic());
    this.#bytes -= REFERENCE_BYTES * items.length;
    for (const item of items) {
      const known = this.#items.get(item);
      if (known === undefined || --known.references > 0) continue;
      this.#items.delete(item);
      this.#bytes -= known.bytes;
    }
  }

  /** Samples a transfer until the returned function is called. */
  track(transfer: Transfer): () => void {
    this.#transfers.add(transfer);
    this.#cancelSample ??= this.#options.clock.after(SAMPLE_MS, () => this.#sample());
    return () => {
      this.#transfers.delete(transfer);
      this.#forget(transfer);
      if (this.#transfers.size > 0) return;
      this.#cancelSample?.();
      this.#cancelSample = undefined;
    };
  }

  /** Samples a connection's send buffer until it closes. Progress shows only between writes, so none may be very large. */
  trackSocket(socket: Socket): () => void {
    // TLS keeps an encrypted copy.
    const copies = 'encrypted' in socket ? 2 : 1;
    const untrack = this.track({
      heldBytes: () => copies * socket.writableLength,
      position: () => socket.bytesWritten - socket.writableLength,
      drop: () => socket.destroy(),
    });
    socket.once('close', untrack);
    return () => {
      socket.off('close', untrack);
      untrack();
    };
  }

  #sample(): void {
    const { clock } = this.#options;
    this.#cancelSample = clock.after(SAMPLE_MS, () => this.#sample());
    for (const transfer of this.#transfers) {
      const held = transfer.heldBytes();
      const last = this.#samples.get(transfer);
      this.#forget(transfer);
      if (held < STALLED_BYTES_MIN) continue;
      const isStalled = last !== undefined && !hasMoved(transfer, last);
      const bytes = isStalled ? held : 0;
      const sinceMs = isStalled ? last.sinceMs : clock.monotonic();
      this.#samples.set(transfer, { position: transfer.position(), sinceMs, bytes });
      this.#bytes += bytes;
    }
    this.#enforce();
  }

  #forget(transfer: Transfer): void {
    this.#bytes -= this.#samples.get(transfer)?.bytes ?? 0;
    this.#samples.delete(transfer);
  }

  #enforce(): void {
    if (this.#bytes <= this.#bytesMax) return;
    const clients: (readonly [Backlog | Transfer, number])[] = [...this.#backlogs];
    for (const [transfer, sample] of this.#samples)
      if (hasMoved(transfer, sample)) this.#forget(transfer);
      else if (sample.bytes > 0) clients.push([transfer, sample.sinceMs]);
    let count = 0;
    for (const [client] of clients.sort(([, a], [, b]) => a - b)) {
      if (this.#bytes <= this.#bytesMax) break;
      if (client instanceof Backlog) client.clear();
      else this.#forget(client);
      client.drop();
      count++;
    }
    if (count > 0)
      this.#options.logger.warn({ count, bytesMax: this.#bytesMax }, 'dropped slow clients to free memory');
  }
}

const hasMoved = (transfer: Transfer, { position }: Sample): boolean =>
  transfer.position() - position >= STALLED_BYTES_MIN;

/** The items that wait for one client, oldest first. */
export class Backlog {
  /** Called when the limit has emptied the backlog. The owner must then let go of the items too. */
  readonly drop: () => void;
  readonly #limit: BacklogLimit | undefined;
  readonly #items: object[] = [];

  constructor(limit: BacklogLimit | undefined, drop: () => void) {
    this.#limit = limit;
    this.drop = drop;
  }

  get length(): number {
    return this.#items.length;
  }

  push(item: object, bytes: number): void {
    this.#items.push(item);
    this.#limit?.hold(this, item, bytes);
  }

  /** Removes up to `count` of the oldest items, which the client has taken. */
  shift(count: number): void {
    if (this.#items.length === 0) return;
    const taken = this.#items.splice(0, count);
    this.#limit?.release(this, taken);
  }

  /** Records that the client has read data that precedes these items. */
  touch(): void {
    this.shift(0);
  }

  clear(): void {
    this.shift(Infinity);
  }
}
