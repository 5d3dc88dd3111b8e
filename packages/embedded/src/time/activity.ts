import { EventEmitter, once } from 'node:events';
import type { Socket } from 'node:net';
import { setImmediate } from 'node:timers/promises';
import { TLSSocket } from 'node:tls';
import { MessageChannel } from 'node:worker_threads';
import { BoundedMap } from '@naru/api';
import type { Clock, Work } from '@naru/component';

/** How long a user's program gets to react to a watch event, or to send its next request. */
const REACTION_MS = 20;
/** How long after a watch event further requests extend the wait. Without this limit, a polling client would never end it. */
const REACTION_MS_MAX = 500;
/** The number of distinct writes that are counted for an error message. */
const WRITES_COUNTED_MAX = 10_000;
const NAMED_MAX = 5;

/** Only users connect by TLS; components have in-process connections. */
const isExternal = (work: Work): boolean => work.request?.socket instanceof TLSSocket;

/** @param resource a name from `process.getActiveResourcesInfo`. Closing a FileHandle has a name of its own. */
const isFileOperation = (resource: string): boolean => resource.startsWith('FSReq') || resource === 'CloseReq';

/** Knows whether anything in this thread can still make progress without a timer. */
export class Activity implements Disposable {
  readonly #real: Clock;
  readonly #inFlight = new Set<Work>();
  readonly #events = new EventEmitter().setMaxListeners(0);
  readonly #channel = new MessageChannel();
  /** The open watches of users, with the number of bytes that were known to be sent. */
  readonly #userWatches = new Set<{ readonly socket: Socket; bytes: number }>();
  #lastUserEventMs = -Infinity;
  #lastUserRequestMs = -Infinity;
  #writes = 0;
  readonly #recentWrites = new BoundedMap<string, number>(WRITES_COUNTED_MAX);

  constructor(real: Clock) {
    this.#real = real;
  }

  /** The number of write requests so far. */
  get writes(): number {
    return this.#writes;
  }

  /** Whether a user's program has a watch open, and may therefore act at any moment. */
  get isWatched(): boolean {
    return this.#userWatches.size > 0;
  }

  begin(work: Work): Disposable {
    const { request, description } = work;
    if (request?.isLongRunning === true) {
      const watch = { socket: request.socket, bytes: 0 };
      if (isExternal(work)) this.#userWatches.add(watch);
      return { [Symbol.dispose]: () => void this.#userWatches.delete(watch) };
    }
    if (request?.isWrite === true) {
      this.#writes++;
      this.#recentWrites.set(description, (this.#recentWrites.get(description) ?? 0) + 1);
    }
    this.#inFlight.add(work);
    return {
      [Symbol.dispose]: () => {
        if (!this.#inFlight.delete(work)) return;
        if (isExternal(work)) this.#lastUserRequestMs = this.#real.monotonic();
        this.#events.emit('end');
      },
    };
  }

  /**
   * Resolves when no callback is queued and no work is in flight.
   * @param parked the number of requests in flight that the caller holds back
   */
  async idle(signal: AbortSignal, parked: () => number = () => 0): Promise<void> {
    for (;;) {
      // Look from a message callback. From an immediate, two clusters in one thread would always see each other's immediates.
      this.#channel.port1.postMessage(undefined);
      await once(this.#channel.port2, 'message', { signal });
      const resources = process.getActiveResourcesInfo();
      if (resources.includes('Immediate')) await setImmediate();
      else if (this.#inFlight.size > parked() || resources.some(isFileOperation)) await this.#nextEnd();
      else return;
    }
  }

  /** The real time that users' programs should still get to react to the events that they were sent. */
  reactionLeftMs(): number {
    const nowMs = this.#real.monotonic();
    for (const watch of this.#userWatches) {
      if (watch.socket.bytesWritten !== watch.bytes) this.#lastUserEventMs = nowMs;
      watch.bytes = watch.socket.bytesWritten;
    }
    const lastMs = Math.max(this.#lastUserEventMs, this.#lastUserRequestMs);
    return Math.min(lastMs + REACTION_MS, this.#lastUserEventMs + REACTION_MS_MAX) - nowMs;
  }

  forgetWrites(): void {
    this.#recentWrites.clear();
  }

  /** Lists the most frequent writes since `forgetWrites`, and the work in flight. */
  describe(): readonly string[] {
    const writes = [...this.#recentWrites].toSorted(([, a], [, b]) => b - a).slice(0, NAMED_MAX);
    return [
      ...writes.map(([description, count]) => `${description} (${count === 1 ? 'once' : `${count} times`})`),
      ...[...this.#inFlight].slice(0, NAMED_MAX).map(({ description }) => `${description} (in progress)`),
    ];
  }

  [Symbol.dispose](): void {
    this.#channel.port1.close();
  }

  /** Waits until some work ends, but only briefly: file operations and parked requests are not reported. */
  async #nextEnd(): Promise<void> {
    const { promise, resolve } = Promise.withResolvers<void>();
    const cancel = this.#real.after(2, resolve);
    this.#events.once('end', resolve);
    await promise;
    cancel();
    this.#events.off('end', resolve);
  }
}
