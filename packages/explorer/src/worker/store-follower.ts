import type { EmbeddedCluster, StoreWrite } from '@naru/embedded';

const RETRY_MS = 100;
const RETRIES_MAX = 20;

interface StoreFollowerOptions {
  /** Without one, only `sync` runs the function. */
  readonly cluster: Pick<EmbeddedCluster, 'feed' | 'addController'> | undefined;
  readonly isRelevant: (write: StoreWrite) => boolean;
  readonly reconcile: () => Promise<void>;
}

/** Runs a level-based function after each relevant write to the store. Runs never overlap, and wait for the end of a restore. */
export class StoreFollower implements AsyncDisposable {
  readonly #reconcile: () => Promise<void>;
  readonly #subscriptions = new DisposableStack();
  /** The end of the latest run. It never rejects. */
  #last = Promise.resolve();
  /** The run that has not begun yet. */
  #next: Promise<void> | undefined;
  #suspension: { isDue: boolean } | undefined;

  constructor({ cluster, isRelevant, reconcile }: StoreFollowerOptions) {
    this.#reconcile = reconcile;
    this.#subscriptions.use(
      cluster?.feed.subscribe((write) => {
        if (isRelevant(write)) this.#trigger();
      }),
    );
    this.#subscriptions.use(
      cluster?.addController({
        suspend: async () => {
          this.#suspension = { isDue: false };
          await this.#last;
        },
        resume: async () => {
          const isDue = this.#suspension?.isDue === true;
          this.#suspension = undefined;
          if (isDue) this.#trigger();
          await this.#last;
        },
      }),
    );
  }

  /** Resolves after a run that begins after this call, and rejects with its error. During a restore, it only requests the run. */
  async sync(): Promise<void> {
    if (this.#next === undefined) {
      this.#next = this.#last.then(async () => {
        this.#next = undefined;
        if (this.#suspension !== undefined) this.#suspension.isDue = true;
        else if (!this.#subscriptions.disposed) await this.#reconcile();
      });
      this.#last = this.#next.catch(() => undefined);
    }
    await this.#next;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#subscriptions.dispose();
    await this.#last;
  }

  #trigger(retries = 0): void {
    if (this.#next !== undefined) return;
    this.sync().catch(() => {
      if (retries < RETRIES_MAX) setTimeout(() => this.#trigger(retries + 1), RETRY_MS).unref();
    });
  }
}
