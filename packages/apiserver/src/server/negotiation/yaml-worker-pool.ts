import { once } from 'node:events';
import { Worker } from 'node:worker_threads';
import { newStatusError } from '@naru/api';
import type { Cancel, Clock } from '@naru/component';
import type { YamlConversion } from './yaml-conversion.ts';

export interface YamlWorkerLimits {
  readonly workersMax: number;
  /** Bodies that may wait for a worker. */
  readonly queuedMax: number;
  /**
   * Heap limit per worker. The parser needs up to 1 KB per YAML node, and an object that fits in the store has under 800,000
   * nodes.
   */
  readonly heapMegabytesMax: number;
}

const defaultLimits: YamlWorkerLimits = { workersMax: 2, queuedMax: 64, heapMegabytesMax: 1024 };
/** An idle worker is stopped after this long, which frees its heap. */
export const WORKER_IDLE_MS = 10_000;

/** Converts YAML bodies in worker threads, which are started on demand. */
export class YamlWorkerPool implements AsyncDisposable {
  readonly #clock: Clock;
  readonly #limits: YamlWorkerLimits;
  readonly #workers = new Set<Worker>();
  /** Idle workers, each with the function that cancels its idle timer. */
  readonly #idle = new Map<Worker, Cancel>();
  /** Callers waiting for a worker, in order of arrival. Calling an entry grants it a slot. */
  readonly #queue = new Set<() => void>();
  #slotsInUse = 0;

  constructor(clock: Clock, limits: Partial<YamlWorkerLimits> = {}) {
    this.#clock = clock;
    this.#limits = { ...defaultLimits, ...limits };
  }

  /** Running threads, busy or idle. */
  get size(): number {
    return this.#workers.size;
  }

  /**
   * An abort removes the body from the queue, or stops its worker.
   * @throws StatusError TooManyRequests when the queue is full, RequestEntityTooLarge at the heap limit, BadRequest after an abort.
   */
  async convert(bytes: Uint8Array, { signal }: { readonly signal: AbortSignal }): Promise<YamlConversion> {
    await this.#acquireSlot(signal);
    let worker: Worker | undefined;
    try {
      worker = this.#takeWorker();
      worker.postMessage(bytes, []);
      const [conversion] = (await once(worker, 'message', { signal })) as [YamlConversion];
      this.#keepIdle(worker);
      return conversion;
    } catch (error) {
      if (worker !== undefined) await this.#stop(worker);
      if ((error as NodeJS.ErrnoException).code === 'ERR_WORKER_OUT_OF_MEMORY')
        throw newStatusError('RequestEntityTooLarge', 'Request entity too large: the YAML document has too many nodes');
      throw signal.aborted ? newCanceled() : error;
    } finally {
      this.#releaseSlot();
    }
  }

  /** Stops all workers. Call this after the last request has ended. */
  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all([...this.#workers].map(async (worker) => await this.#stop(worker)));
  }

  async #acquireSlot(signal: AbortSignal): Promise<void> {
    if (signal.aborted) throw newCanceled();
    if (this.#slotsInUse < this.#limits.workersMax) {
      this.#slotsInUse++;
      return;
    }
    if (this.#queue.size >= this.#limits.queuedMax)
      throw newStatusError(
        'TooManyRequests',
        'too many large YAML bodies are waiting to be parsed; retry, or send JSON',
        {
          retryAfterSeconds: 1,
        },
      );
    await new Promise<void>((resolve, reject) => {
      this.#queue.add(resolve);
      const leave = (): void => {
        if (this.#queue.delete(resolve)) reject(newCanceled());
      };
      signal.addEventListener('abort', leave, { once: true });
    });
  }

  #releaseSlot(): void {
    const [next] = this.#queue;
    if (next === undefined) {
      this.#slotsInUse--;
      return;
    }
    this.#queue.delete(next);
    next();
  }

  #takeWorker(): Worker {
    const [idle] = this.#idle.keys();
    if (idle !== undefined) {
      this.#endIdle(idle);
      return idle;
    }
    const worker = new Worker(new URL(import.meta.resolve('#apiserver/src/server/negotiation/yaml-worker.ts')), {
      resourceLimits: { maxOldGenerationSizeMb: this.#limits.heapMegabytesMax },
    });
    // `convert` reports the error of a busy worker; one that comes after an abort must not end the process.
    worker.on('error', () => void this.#stop(worker));
    this.#workers.add(worker);
    return worker;
  }

  #keepIdle(worker: Worker): void {
    this.#idle.set(
      worker,
      this.#clock.after(WORKER_IDLE_MS, () => void this.#stop(worker)),
    );
  }

  #endIdle(worker: Worker): void {
    this.#idle.get(worker)?.();
    this.#idle.delete(worker);
  }

  async #stop(worker: Worker): Promise<void> {
    this.#endIdle(worker);
    this.#workers.delete(worker);
    await worker.terminate();
  }
}

/** The error for an aborted conversion. It is neither sent nor logged, because the client has disconnected or received a 504. */
function newCanceled(): Error {
  return newStatusError('BadRequest', 'the request was canceled');
}
