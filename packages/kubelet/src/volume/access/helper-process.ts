import { spawn, type ChildProcess } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import type { Cancel, Clock } from '@naru/component';
import type { CallRequest, CallResponse } from '../calls/volume-calls.ts';

/** The size of a helper's thread pool, and so the number of calls that it takes. */
const THREADS = 64;
const IDLE_MS = 3000;

/**
 * A child process that makes calls on external file systems, and exits when it is idle. A worker thread would not do: it shares
 * the kubelet's thread pool, and a process cannot exit while one of its threads is stuck.
 */
export class HelperProcess {
  readonly #clock: Clock;
  readonly #child: ChildProcess;
  readonly #calls = new Map<number, PromiseWithResolvers<unknown> & { readonly started: () => void }>();
  #lastId = 0;
  #cancelIdle: Cancel | undefined;
  #isClosed = false;

  constructor(clock: Clock) {
    this.#clock = clock;
    const main = fileURLToPath(import.meta.resolve('#kubelet/src/volume/calls/main.ts'));
    const variables = [`UV_THREADPOOL_SIZE=${THREADS}`, 'UV_USE_IO_URING=0', 'NODE_OPTIONS='];
    // It gets its own process group and none of the kubelet's pipes, so that nothing waits for a helper that cannot be killed.
    this.#child = spawn('/usr/bin/env', [...variables, process.execPath, main], {
      stdio: ['ignore', 'ignore', 'ignore', 'ipc'],
      serialization: 'advanced',
      detached: true,
    });
    this.#child.unref();
    this.#child.on('message', (response: CallResponse) => this.#receive(response));
    this.#child.on('error', (cause) => this.close(new Error(`the volume helper failed: ${cause.message}`, { cause })));
    this.#child.on('disconnect', () => this.close());
  }

  get isClosed(): boolean {
    return this.#isClosed;
  }

  get hasFreeThread(): boolean {
    return this.#calls.size < THREADS;
  }

  /** @param started called when the helper begins the call, so that its startup time does not count against the volume */
  async call(request: CallRequest, started: () => void): Promise<unknown> {
    const id = ++this.#lastId;
    this.#child.send({ ...request, id });
    this.#cancelIdle?.();
    const call = { ...Promise.withResolvers<unknown>(), started };
    this.#calls.set(id, call);
    return await call.promise;
  }

  /** Rejects the calls in flight. The helper exits when it is disconnected. */
  close(reason: unknown = new Error('the volume helper exited')): void {
    this.#isClosed = true;
    this.#cancelIdle?.();
    if (this.#child.connected) this.#child.disconnect();
    for (const { reject } of this.#calls.values()) reject(reason);
    this.#calls.clear();
  }

  #receive(response: CallResponse): void {
    const call = this.#calls.get(response.id);
    if (call === undefined) return;
    if (response.type === 'started') return call.started();
    this.#calls.delete(response.id);
    if (response.type === 'result') call.resolve(response.value);
    else call.reject(new Error(response.message));
    if (this.#calls.size === 0) this.#cancelIdle = this.#clock.after(IDLE_MS, () => this.close());
  }
}
