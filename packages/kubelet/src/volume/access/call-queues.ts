import { startTimeout, type Cancel, type Clock } from '@naru/component';
import { VolumeStuckError } from '../../errors.ts';

export const SLOW_MS = 2000;
export const STUCK_MS = 10_000;

export interface CallOptions {
  /** Called once a call on the volume has taken two seconds. */
  readonly onSlow?: () => void;
  /**
   * If set, a call that gets stuck calls this and keeps its caller waiting, instead of failing. A mount needs that: it must not
   * appear while its pod's directory is being deleted.
   */
  readonly onStuck?: ((error: VolumeStuckError) => void) | undefined;
}

/** `started` begins the timeouts. It is never called for a call that cannot get stuck. */
type Run<T> = (started: () => void) => Promise<T>;

interface Call extends CallOptions {
  readonly run: Run<void>;
  readonly reject: (error: unknown) => void;
}

interface Queue {
  readonly waiting: Call[];
  state: 'responsive' | 'slow' | 'stuck';
}

/** Runs one call per volume at a time. While that call is stuck, the volume's other calls fail without being started. */
export class CallQueues {
  readonly #clock: Clock;
  readonly #queues = new Map<string, Queue>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** @throws VolumeStuckError */
  async add<T>(volumeId: string, run: Run<T>, options: CallOptions = {}): Promise<T> {
    const queue = this.#queues.get(volumeId) ?? { waiting: [], state: 'responsive' };
    if (queue.state === 'stuck') throw new VolumeStuckError();
    if (queue.state === 'slow') options.onSlow?.();
    const { promise, resolve, reject } = Promise.withResolvers<T>();
    queue.waiting.push({ ...options, reject, run: async (started) => await run(started).then(resolve, reject) });
    if (!this.#queues.has(volumeId)) void this.#drain(volumeId, queue);
    return await promise;
  }

  async #drain(volumeId: string, queue: Queue): Promise<void> {
    this.#queues.set(volumeId, queue);
    for (let call = queue.waiting.shift(); call !== undefined; call = queue.waiting.shift())
      await this.#run(call, queue);
    this.#queues.delete(volumeId);
  }

  async #run(call: Call, queue: Queue): Promise<void> {
    let cancel: Cancel | undefined;
    const stuck = (): void => {
      queue.state = 'stuck';
      (call.onStuck ?? call.reject)(new VolumeStuckError());
      for (const { reject } of queue.waiting.splice(0)) reject(new VolumeStuckError());
    };
    const slow = (): void => {
      queue.state = 'slow';
      cancel = startTimeout(STUCK_MS - SLOW_MS, stuck, this.#clock);
      for (const { onSlow } of [call, ...queue.waiting]) onSlow?.();
    };
    await call.run(() => (cancel = startTimeout(SLOW_MS, slow, this.#clock)));
    cancel?.();
    queue.state = 'responsive';
  }
}

/** Settles like `read`, or resolves with undefined as soon as one of its calls is slow. `read` itself continues. */
export async function unlessSlow<T>(read: (options: CallOptions) => Promise<T>): Promise<T | undefined> {
  const slow = Promise.withResolvers<undefined>();
  return await Promise.race([read({ onSlow: () => slow.resolve(undefined) }), slow.promise]);
}
