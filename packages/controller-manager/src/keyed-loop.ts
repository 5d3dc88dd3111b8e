import { Controller, type ReconcileResult } from '@naru/client';
import type { WorkQueue } from '@naru/component';
import type { ControllerContext, ControlLoop } from './controller-context.ts';

/** A control loop that brings the objects of a queue of keys, one by one, closer to what they ask for. */
export abstract class KeyedLoop implements ControlLoop {
  protected readonly context: ControllerContext;
  readonly #controller: Controller;

  constructor(context: ControllerContext, options: { readonly name: string; readonly workers?: number }) {
    this.context = context;
    this.#controller = new Controller({
      ...options,
      clock: context.clock,
      logger: context.logger,
      reconcile: async (key, { signal }) => await this.reconcile(key, signal),
    });
  }

  protected get queue(): WorkQueue<string> {
    return this.#controller.queue;
  }

  start(signal: AbortSignal): void {
    this.#controller.start(signal);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#controller[Symbol.asyncDispose]();
  }

  /** Level-based: why the key came is not told. When it rejects, the key comes again, later each time. */
  protected abstract reconcile(key: string, signal: AbortSignal): Promise<ReconcileResult | void>;
}
