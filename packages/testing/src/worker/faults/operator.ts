import { setTimeout as delay } from 'node:timers/promises';
import { messageOf } from '@naru/component/message-of';
import { ClusterError } from '../../cluster-error.ts';
import type { OperatorControl, OperatorOrder, OperatorStatus } from '../../launcher.ts';
import type { Callback, Invoke } from '../../messages.ts';
import { Injector, type Administrator, type ArmedFault } from './injector.ts';
import type { Listener, Proxy } from './proxy.ts';

const POLL_MS = 4;
/** How often an operator that gives up after a fault is started again, as its pod would be. */
const RESTARTS_MAX = 3;

export interface OperatorOptions {
  readonly context: Administrator & { readonly invoke: Invoke };
  readonly proxy: Proxy;
  readonly control: Callback<OperatorControl>;
  readonly timeoutMs: number;
  /** Whether a command that exits after a fault has crashed, unless its status is allowed. Otherwise it is started again. */
  readonly reportsCrashes?: true;
  readonly outputFile?: string;
  /** Called when a fault happens. */
  readonly onFault?: (armed: ArmedFault) => void;
}

/** Polls in real time. @returns whether the condition held in time */
export async function until(condition: () => boolean | Promise<boolean>, ms: number): Promise<boolean> {
  for (const endMs = performance.now() + ms; !(await condition()); await delay(POLL_MS))
    if (performance.now() >= endMs) return false;
  return true;
}

/** Runs the user's operator behind the proxy. Starts and stops take effect in the order in which they were asked for. */
export class Operator implements AsyncDisposable {
  readonly injector: Injector;
  readonly options: OperatorOptions;
  /** The end of a command's output, as of the last order. */
  output = '';
  hasCrashed = false;
  #listener: Listener | undefined;
  #queue = Promise.resolve();
  #restarts = 0;
  #isStopped = false;

  constructor(options: OperatorOptions) {
    this.options = options;
    this.injector = new Injector(options.context, options.proxy, (armed) => {
      this.#restarts = 0;
      if (armed.fault.type === 'restart') this.restart();
      options.onFault?.(armed);
    });
  }

  /** Cuts the operator off at once, if it runs. `ready` waits for the new one. */
  restart(): void {
    const closed = this.#listener?.close();
    this.#queue = this.#queue.then(async () => {
      await closed;
      // The listener is another one if a restart was already queued.
      await this.#listener?.close();
      await this.#order({ type: 'stop' });
      for (const { stale } of this.injector.faults) if (stale !== undefined) stale.isDue = true;
      if (!this.#isStopped) await this.#start();
    });
    // `ready` reports it.
    this.#queue.catch(() => undefined);
  }

  /**
   * Resolves when the operator runs and has made a request, and its thread has handled what it was sent.
   * @throws ClusterError if it cannot start, or has crashed
   */
  async ready(): Promise<void> {
    for (let queue: Promise<void> | undefined; queue !== this.#queue;) {
      await (queue = this.#queue);
      const { exit, isAllowed } = await this.#order({ type: 'status' });
      if (exit !== undefined && queue === this.#queue) this.#exited(exit, isAllowed);
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#isStopped = true;
    await this.#queue.catch(() => undefined);
    try {
      await this.#order({ type: 'stop' });
    } finally {
      await this.#listener?.close();
    }
  }

  async #start(): Promise<void> {
    const { proxy, timeoutMs, outputFile } = this.options;
    let hasRequested = false;
    const listener = await proxy.listen(async (exchange) => {
      hasRequested = true;
      await this.injector.handle(exchange);
    });
    this.#listener = listener;
    try {
      const { kubeconfig, server, closed } = listener;
      // A start that has been cut off may never finish.
      await this.#order({ type: 'start', kubeconfig, server, outputFile }, closed);
    } catch (error) {
      // If a fault has cut it off, the next start is already queued.
      if (!listener.isClosed)
        this.#retry(`the operator did not start: ${messageOf(error)}`, this.#isAfterFault(), error);
      return;
    }
    const hasBegun = async (): Promise<boolean> =>
      hasRequested || (await this.#order({ type: 'status' })).exit !== undefined;
    if (!(await until(hasBegun, timeoutMs)))
      throw new ClusterError(
        this.#withOutput(
          `the operator made no request within ${timeoutMs} ms; it must use the kubeconfig that it is given`,
        ),
      );
  }

  #isAfterFault(): boolean {
    return this.injector.faults.some(({ hasHappened }) => hasHappened);
  }

  #exited(exit: string, isAllowed: boolean): void {
    const isAfterFault = this.#isAfterFault();
    this.hasCrashed = !isAllowed && isAfterFault && this.options.reportsCrashes === true;
    if (this.hasCrashed)
      throw new ClusterError(`the operator crashed: ${exit}; if that is on purpose, set "allowedExitCodes"`);
    this.#retry(exit, isAllowed || isAfterFault);
  }

  #retry(message: string, isExpected: boolean, cause?: unknown): void {
    if (!isExpected || ++this.#restarts > RESTARTS_MAX) throw new ClusterError(this.#withOutput(message), { cause });
    this.restart();
  }

  #withOutput(message: string): string {
    return `${message}\n${this.output}`.trimEnd();
  }

  async #order(order: OperatorOrder, canceled?: Promise<unknown>): Promise<OperatorStatus> {
    const { context, control, timeoutMs } = this.options;
    const late = Promise.withResolvers<never>();
    const timer = setTimeout(
      () => late.reject(new ClusterError(`the operator's ${order.type} took more than ${timeoutMs} ms`)),
      timeoutMs,
    );
    void canceled?.then(late.reject);
    const status = await Promise.race([context.invoke(control, order), late.promise]).finally(() =>
      clearTimeout(timer),
    );
    this.output = status.output;
    return status;
  }
}
