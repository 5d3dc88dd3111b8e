import { newStatusError } from '@naru/api';

/** A write request to the API. */
export interface GatedRequest {
  readonly user: string;
  readonly resource: string;
  readonly response: { readonly closed: boolean };
  /** Called when the request is held, so that it blocks no other. */
  readonly releaseSeats: () => void;
}

/** Decides about a request, or with `undefined` about a write of the server's own controllers, which can only be held. */
export type WriteRule = (request: GatedRequest | undefined) => 'pass' | 'hold' | 'reject';

/** Holds back writes while the contents of the store are replaced. Without a rule, it only counts the writes in flight. */
export class WriteGate {
  #rule: WriteRule | undefined;
  #changed = Promise.withResolvers<void>();
  readonly #held = new Set<GatedRequest>();
  #inFlight = 0;
  #drained: PromiseWithResolvers<void> | undefined;

  /** The number of held requests whose clients are still waiting. */
  get held(): number {
    return [...this.#held].filter(({ response }) => !response.closed).length;
  }

  /** Applies a rule to new and held writes. `undefined` lets all pass. */
  setRule(rule: WriteRule | undefined): void {
    this.#rule = rule;
    this.#changed.resolve();
    this.#changed = Promise.withResolvers();
  }

  /** Resolves when no write that has passed is still in flight. */
  async drained(): Promise<void> {
    if (this.#inFlight > 0) await (this.#drained ??= Promise.withResolvers()).promise;
  }

  /**
   * Handles a request once the rule lets it pass.
   * @throws StatusError Conflict if the rule rejects it, or if its client gave up while it was held.
   */
  async request<T>(request: GatedRequest, handle: () => Promise<T>): Promise<T> {
    let verdict = this.#rule?.(request);
    while (verdict === 'hold') {
      request.releaseSeats();
      this.#held.add(request);
      await this.#changed.promise;
      this.#held.delete(request);
      verdict = request.response.closed ? 'reject' : this.#rule?.(request);
    }
    if (verdict === 'reject') throw newStatusError('Conflict', 'the cluster is being restored');
    return await this.#count(handle);
  }

  /** Runs a reconcile of one of the server's own controllers. It must read the state that it acts on inside `reconcile`. */
  async reconcile<T>(reconcile: () => Promise<T>): Promise<T> {
    while (this.#rule?.(undefined) === 'hold') await this.#changed.promise;
    return await this.#count(reconcile);
  }

  async #count<T>(write: () => Promise<T>): Promise<T> {
    this.#inFlight++;
    try {
      return await write();
    } finally {
      if (--this.#inFlight === 0) {
        this.#drained?.resolve();
        this.#drained = undefined;
      }
    }
  }
}
