import { Controller, type ReconcileResult } from '@naru/client';
import type { WorkQueue } from '@naru/component';
import type { ControllerContext, ControlLoop } from './controller-context.ts';

/** Base class for controllers that reconcile keys from a single work queue. */
export abstract class KeyedLoop implements ControlLoop {
  protected readonly context: ControllerContext;
  readonly #controller: Controller;

  constructor(context: ControllerContext, options: { readonly name: string; readonly workers?: number }) {
    this.context = context;
    this.#controller = new Controller({
      ...options,
      clock: context.clock,
      logger: context.logger,
      registry: context.registry,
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

  /** Level-based: the triggering event is not passed. If the promise rejects, the key is requeued with backoff. */
  protected abstract reconcile(key: string, signal: AbortSignal): Promise<ReconcileResult | void>;
}
