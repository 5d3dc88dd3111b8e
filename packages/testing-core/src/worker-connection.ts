import { types } from 'node:util';
import { Worker } from 'node:worker_threads';
import { messageOf } from '@naru/component/message-of';
import { guardTemporary, removeTree } from '@naru/node';
import { ClusterError, OptionError } from './cluster-error.ts';
import { plainError, type Callback, type Failure, type FromWorker, type ToWorker } from './messages.ts';
import type { WorkerOptions } from './worker/backend.ts';

type AnyFunction = (...args: never[]) => unknown;

/** A call's first parameter is its context, which the worker supplies. */
type CallArguments<F> = F extends (context: never, ...rest: infer Rest) => unknown ? Rest : never;
type CallResult<F> = F extends (...args: never[]) => infer Result ? Awaited<Result> : never;

/** A connection to a worker that answers at least these calls. */
export type Connection<Calls> = Omit<WorkerConnection<Calls>, 'stop'>;

interface PendingCall {
  readonly resolve: (value: unknown) => void;
  readonly reject: (failure: Failure) => void;
}

/** V8 would let the young generation grow to several times this during the start. The rest of the heap keeps Node's limit. */
const YOUNG_GENERATION_MIB = 12;

/** Starts the worker without the test process's Node flags: `--test`, `--input-type` or a loader would break it or slow it down. */
function startWorker(file: string, options: WorkerOptions): Worker {
  const { NODE_OPTIONS: _, ...env } = process.env;
  return new Worker(file, {
    name: 'naru',
    workerData: options,
    env,
    resourceLimits: { maxYoungGenerationSizeMb: YOUNG_GENERATION_MIB },
    execArgv: ['--disable-warning=ExperimentalWarning'],
  });
}

/**
 * Copies objects, arrays and errors into this module's realm. Node creates messages in the main realm, but Jest and Vitest's vm
 * pools run a test and this module in another, where they would fail `instanceof` and `toStrictEqual`.
 */
function inOwnRealm(value: unknown): unknown {
  if (typeof value !== 'object' || value === null || value instanceof Object || ArrayBuffer.isView(value)) return value;
  if (Array.isArray(value)) return Array.from(value, inOwnRealm);
  if (types.isNativeError(value)) return plainError(value);
  return Object.fromEntries(Object.entries(value).map(([key, each]) => [key, inOwnRealm(each)]));
}

/**
 * The caller's end of the channel to a cluster's worker thread. It uses no timers, so fake timers do not affect it. The worker
 * keeps the process alive only while a call is pending.
 */
export class WorkerConnection<Calls> {
  /** Resolves when the thread has exited. */
  readonly exited: Promise<void>;
  readonly #worker: Worker;
  readonly #pending = new Map<number, PendingCall>();
  readonly #callbacks = new Map<number, AnyFunction>();
  readonly #temporary = new AsyncDisposableStack();
  #lastId = 0;
  /** Why the worker takes no more calls. */
  #closed: Failure | undefined;

  constructor(file: string, options: WorkerOptions) {
    this.#worker = startWorker(file, options);
    this.#worker.on('message', (message) => this.#receive(inOwnRealm(message) as FromWorker));
    this.#worker.on('error', (error) =>
      this.#close({ message: `the cluster has failed: ${messageOf(error)}`, cause: inOwnRealm(error) }),
    );
    this.exited = new Promise((resolve) => {
      this.#worker.once('exit', (code) => {
        this.#close({ message: `the cluster has failed: its thread exited with code ${code}` });
        void this.#temporary.disposeAsync().then(resolve, () => resolve());
      });
    });
  }

  get isClosed(): boolean {
    return this.#closed !== undefined;
  }

  /** Runs an entry of `calls` in the worker. Rejects with a ClusterError that has the caller's stack. */
  async call<N extends keyof Calls & string>(name: N, ...args: CallArguments<Calls[N]>): Promise<CallResult<Calls[N]>> {
    const frames = new Error().stack?.split('\n').slice(2) ?? [];
    const id = ++this.#lastId;
    try {
      return (await new Promise<unknown>((resolve, reject) => {
        if (this.#closed !== undefined) return reject(this.#closed);
        this.#send({ type: 'call', id, name, args });
        this.#pending.set(id, { resolve, reject });
        return this.#worker.ref();
      })) as CallResult<Calls[N]>;
    } catch (failure) {
      const { message, option } = failure as Failure;
      const error =
        option === undefined ? new ClusterError(message, failure as Failure) : new OptionError(option, message);
      error.stack = [`${error.name}: ${error.message}`, ...frames].join('\n');
      throw error;
    } finally {
      this.#pending.delete(id);
      if (this.#pending.size === 0 && this.#closed === undefined) this.#worker.unref();
    }
  }

  /** Makes a function callable by the worker until `release`. Pass the handle to a call, which uses `context.invoke`. */
  register<F extends AnyFunction>(callback: F): Callback<F> {
    const callbackId = ++this.#lastId;
    this.#callbacks.set(callbackId, callback);
    return { callbackId };
  }

  release({ callbackId }: Callback<AnyFunction>): void {
    this.#callbacks.delete(callbackId);
  }

  /** Rejects the pending calls, and resolves when the thread has exited. */
  async stop(): Promise<void> {
    this.#close({ message: 'the cluster has been stopped' });
    this.#worker.ref();
    this.#send({ type: 'stop' });
    await this.exited;
  }

  #send(message: ToWorker): void {
    this.#worker.postMessage(message, []);
  }

  #close(reason: Failure): void {
    this.#closed ??= reason;
    for (const { reject } of this.#pending.values()) reject(this.#closed);
  }

  #receive(message: FromWorker): void {
    switch (message.type) {
      case 'result':
        return this.#pending.get(message.id)?.resolve(message.value);
      case 'failure':
        return this.#pending.get(message.id)?.reject(message.failure);
      case 'callback':
        return void this.#runCallback(message);
      case 'temporary':
        this.#temporary.use(guardTemporary(message.path));
        return void this.#temporary.adopt(message.path, removeTree);
      case 'stopped':
        return void this.#worker.terminate();
      default:
        return message satisfies never;
    }
  }

  async #runCallback({ id, callbackId, args }: Extract<FromWorker, { type: 'callback' }>): Promise<void> {
    try {
      const callback = this.#callbacks.get(callbackId);
      if (callback === undefined) throw new Error('the callback has been released');
      this.#send({ type: 'result', id, value: await callback(...(args as never[])) });
    } catch (error) {
      const cause = plainError(error);
      this.#send({ type: 'failure', id, failure: { message: cause.message, cause } });
    }
  }
}
