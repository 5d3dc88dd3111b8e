import { nodes, type Node, type Stored } from '@naru/api';
import { SharedInformerFactory, type Client } from '@naru/client';
import type { Environment } from '@naru/component';

/**
 * The longest time between two steps in the handling of a failed node. The grace periods are at most a minute, and the slowest
 * eviction rate is one node per 100 seconds. Each step changes a Node, which starts this time again.
 */
const STEP_MS_MAX = 120_000;

/**
 * Decides when periodic timers must run at full rate. A missed heartbeat has no timer of its own: only the node monitor's polling
 * finds it. Once a failed node is tainted, exact timers take over, so a node that stays down costs nothing.
 */
export class NodeFailures implements AsyncDisposable {
  readonly #now: () => number;
  #informers: SharedInformerFactory | undefined;
  #fullRateUntilMs = -Infinity;

  /** @param now cluster time */
  constructor(now: () => number) {
    this.#now = now;
  }

  get fullRateUntilMs(): number {
    return this.#fullRateUntilMs;
  }

  /** Reports that a node has failed, recovered, or changed while it was down. */
  changed(): void {
    this.#fullRateUntilMs = this.#now() + STEP_MS_MAX;
  }

  /** Follows the Nodes without a running kubelet, which include those that a test creates itself. */
  watch(client: Client, hasKubelet: (name: string) => boolean, { clock, random, logger, signal }: Environment): void {
    const observe = ({ metadata }: Stored<Node>): void => {
      if (!hasKubelet(metadata.name)) this.changed();
    };
    this.#informers = new SharedInformerFactory({ client, clock, random, logger });
    this.#informers
      .informer(nodes, { metadataOnly: true })
      .addHandlers({ added: observe, updated: observe, deleted: () => this.changed() });
    this.#informers.start(signal);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#informers?.[Symbol.asyncDispose]();
  }
}
