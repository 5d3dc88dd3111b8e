import { once } from 'node:events';
import { Worker } from 'node:worker_threads';
import type { Cancel, Clock } from '@naru/component';
import type { PasswordHash } from '../plan/request/htpasswd.ts';

/** Maximum number of waiting checks per queue. */
export const QUEUED_CHECKS_MAX = 64;
/** An idle worker is stopped after this long, which frees its heap. */
const WORKER_IDLE_MS = 60_000;

export interface PasswordCheck {
  /** Bytes, as Latin-1. */
  readonly password: string;
  readonly hash: PasswordHash;
}

interface Waiting {
  readonly check: PasswordCheck;
  readonly resolve: (isValid: boolean) => void;
  readonly reject: (error: unknown) => void;
}

/** Verifies passwords in one worker thread, which is started on demand, so that slow hashes never block the proxy. */
export class PasswordVerifier implements AsyncDisposable {
  readonly #clock: Clock;
  /** Queues take turns, in the order of this map, so that a flood in one delays the others by one check at most. */
  readonly #queues = new Map<string, Waiting[]>();
  readonly #stop = new AbortController();
  #worker: Worker | undefined;
  #isRunning = false;
  #cancelIdle: Cancel | undefined;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Rejects if the queue is full, the worker fails or the verifier is disposed. */
  async verify(queue: string, check: PasswordCheck): Promise<boolean> {
    const waiting = this.#queues.get(queue) ?? [];
    if (waiting.length >= QUEUED_CHECKS_MAX) throw new Error('too many password checks are waiting');
    const { promise, resolve, reject } = Promise.withResolvers<boolean>();
    waiting.push({ check, resolve, reject });
    this.#queues.set(queue, waiting);
    if (!this.#isRunning) void this.#run();
    return await promise;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#stop.abort(new Error('the password verifier is disposed'));
    this.#cancelIdle?.();
    await this.#stopWorker();
  }

  async #run(): Promise<void> {
    this.#isRunning = true;
    this.#cancelIdle?.();
    // A map's iterator also visits the entries that are added meanwhile.
    for (const [key, waiting] of this.#queues) {
      const next = waiting.shift();
      if (next !== undefined) await this.#check(next.check).then(next.resolve, next.reject);
      this.#queues.delete(key);
      if (waiting.length > 0) this.#queues.set(key, waiting);
    }
    this.#isRunning = false;
    if (!this.#stop.signal.aborted) this.#cancelIdle = this.#clock.after(WORKER_IDLE_MS, () => void this.#stopWorker());
  }

  async #check(check: PasswordCheck): Promise<boolean> {
    const { signal } = this.#stop;
    signal.throwIfAborted();
    if (this.#worker === undefined) {
      this.#worker = new Worker(new URL(import.meta.resolve('#ingress/src/basic-auth/password-worker.ts')));
      // An error ends the thread, and `once` reports it.
      this.#worker.on('error', () => void this.#stopWorker());
    }
    this.#worker.postMessage(check, []);
    const [isValid] = (await once(this.#worker, 'message', { signal })) as [boolean];
    return isValid;
  }

  async #stopWorker(): Promise<void> {
    const worker = this.#worker;
    this.#worker = undefined;
    await worker?.terminate();
  }
}
