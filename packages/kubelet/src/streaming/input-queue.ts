import { Writable } from 'node:stream';
import { drained, type Cancel, type Clock } from '@naru/component';
import type { WebSocket } from 'ws';

/** How often input is read ahead of a program that does not keep up. */
export const READ_AHEAD_MS = 10_000;
/**
 * How much is read each time. A blocked TCP sender resumes only once a third of its buffer is free, so a minute's reads must exceed
 * the sum of those thirds along the way: about 2 MiB for each connection on Linux.
 */
export const READ_AHEAD_BYTES = 2 * 1024 * 1024;
/** The limit on the queued input of all of a kubelet's sessions. It lasts one session ten minutes. */
export const QUEUED_BYTES_MAX = 128 * 1024 * 1024;
/** The memory that a queued message takes besides its payload. */
const MESSAGE_OVERHEAD_BYTES = 512;

/** What the input queues of one kubelet share. */
export interface InputBudget {
  /** The bytes that may still be read ahead. */
  bytes: number;
}

interface InputQueueOptions {
  readonly socket: Pick<WebSocket, 'pause' | 'resume' | 'ping' | 'pong'>;
  readonly stdin: Writable;
  readonly budget: InputBudget;
  readonly clock: Clock;
}

/**
 * Passes a WebSocket client's input to a program, with backpressure. client-go gives up if a write blocks for a minute, or if it
 * gets no pong for as long, and its pings wait behind its input. While the program reads slowly or not at all, the queue therefore keeps taking
 * a little input and sends unsolicited pongs. Both stop when the budget is used up: without pongs, client-go reports an error
 * instead of waiting forever after its failed write. Clients without such timeouts just wait.
 */
export class InputQueue implements Disposable {
  readonly #options: InputQueueOptions;
  readonly #queue: Writable;
  readonly #disposed = new AbortController();
  #queuedBytes = 0;
  /** The bytes that may still be queued before the socket is paused. */
  #creditBytes = 0;
  /** The part of the budget that is held for `#queuedBytes` and `#creditBytes`. */
  #reservedBytes = 0;
  /** Whether input has arrived since the last tick. */
  #hasRead = false;
  #cancelTimer: Cancel | undefined;

  constructor(options: InputQueueOptions) {
    this.#options = options;
    this.#queue = new Writable({
      write: (chunk: Buffer, _encoding, done) => {
        const { stdin } = options;
        const passed = (): void => {
          this.#onPassed(chunk);
          done();
        };
        if (!stdin.writable || stdin.write(chunk)) passed();
        else void drained(stdin, this.#disposed.signal).then(passed);
      },
      final(done) {
        options.stdin.end();
        done();
      },
    });
  }

  write(payload: Buffer): void {
    if (!this.#queue.writable || payload.length === 0) return;
    this.#hasRead = true;
    this.#queuedBytes += costOf(payload);
    this.#creditBytes -= costOf(payload);
    // A payload that is a small part of its buffer would keep more memory than it is charged for.
    this.#queue.write(payload.buffer.byteLength > costOf(payload) ? new Uint8Array(payload) : payload);
    if (!this.#isFull()) return;
    this.#options.socket.pause();
    this.#cancelTimer ??= this.#options.clock.after(READ_AHEAD_MS, () => this.#tick());
  }

  /** Closes the program's stdin after the queued input. */
  end(): void {
    this.#queue.end();
  }

  /** Discards the queued input, and all that follows. */
  [Symbol.dispose](): void {
    this.#queue.destroy();
    this.#disposed.abort();
    this.#cancelTimer?.();
    this.#onEmpty();
  }

  #isFull(): boolean {
    return this.#queuedBytes > 0 && this.#creditBytes <= 0;
  }

  #tick(): void {
    const { socket, budget, clock } = this.#options;
    const isFull = this.#isFull();
    const readsAhead = isFull && budget.bytes >= READ_AHEAD_BYTES;
    if (readsAhead) {
      this.#creditBytes += READ_AHEAD_BYTES;
      this.#reserve(this.#reservedBytes + READ_AHEAD_BYTES);
      if (!this.#isFull()) socket.resume();
    }
    if (readsAhead || this.#hasRead) socket.pong();
    // A paused socket notices only by a write that its client has gone. Until then, the session would keep its part of the budget.
    else if (isFull) socket.ping();
    this.#cancelTimer = isFull || this.#hasRead ? clock.after(READ_AHEAD_MS, () => this.#tick()) : undefined;
    this.#hasRead = false;
  }

  #onPassed(chunk: Buffer): void {
    if (this.#queue.destroyed) return;
    this.#queuedBytes -= costOf(chunk);
    if (this.#queuedBytes === 0) this.#onEmpty();
    else this.#reserve(Math.min(this.#reservedBytes, this.#queuedBytes + Math.max(0, this.#creditBytes)));
  }

  #onEmpty(): void {
    this.#creditBytes = 0;
    this.#reserve(0);
    this.#options.socket.resume();
  }

  #reserve(bytes: number): void {
    this.#options.budget.bytes += this.#reservedBytes - bytes;
    this.#reservedBytes = bytes;
  }
}

const costOf = ({ length }: Buffer): number => length + MESSAGE_OVERHEAD_BYTES;
