import { familyOf, findOfFamily, isFakeNode, nodes, podCIDRsOf, type Node } from '@naru/api';
import type { Informer, InformerFactory } from '@naru/client';
import { backoffMs, type Clock, type Logger } from '@naru/component';
import { missingRoutes, nextHop, removeRoutes, setRoute } from '@naru/node';
import { checkedRange, checkedUnicastAddress } from './plan/checked-values.ts';

const RETRY = { baseMs: 500, maxMs: 30_000 } as const;
/** How often the kernel's routes are checked. It drops those of an interface that goes down, and a network manager may flush them. */
const RESYNC_MS = 30_000;

interface NodeRoutesOptions {
  readonly informers: InformerFactory;
  readonly nodeName: string;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** A pod CIDR and the InternalIP of the node that owns it. */
interface Route {
  readonly podCIDR: string;
  readonly node: string;
}

/** One route for each valid pod CIDR of another node that has an InternalIP of the same family. */
function routesToPods(all: readonly Node[], nodeName: string): readonly Route[] {
  return all.flatMap((each) => {
    // A simulated Node's address is a loopback address, or that of the machine from which it was copied.
    if (each.metadata.name === nodeName || isFakeNode(each)) return [];
    const addresses = (each.status?.addresses ?? []).flatMap(({ type, address }) =>
      type === 'InternalIP' ? (checkedUnicastAddress(address) ?? []) : [],
    );
    return podCIDRsOf(each).flatMap((text) => {
      const podCIDR = checkedRange(text);
      const node = podCIDR && findOfFamily(addresses, familyOf(podCIDR));
      return podCIDR === undefined || node === undefined ? [] : [{ podCIDR, node }];
    });
  });
}

/**
 * Maintains a host route to each other node's pod CIDR, via that node or its gateway, for networks where nothing else routes pod
 * traffic. A deleted node's route is removed. Routes stay in place on shutdown, because the pods keep running.
 */
export class NodeRoutes implements AsyncDisposable {
  readonly #options: NodeRoutesOptions;
  readonly #nodes: Informer<Node>;
  readonly #installed = new Map<string, string>();
  #wanted: readonly Route[] = [];
  #running = false;
  #lastSync: Promise<void> | undefined;
  #failures = 0;

  constructor(options: NodeRoutesOptions) {
    this.#options = options;
    this.#nodes = options.informers.informer(nodes);
  }

  /** Keeps the routes in sync with the Node informer until `signal` aborts. */
  attach(signal: AbortSignal): void {
    const changed = (): void => {
      if (signal.aborted || !this.#nodes.hasSynced) return;
      this.#wanted = routesToPods(this.#nodes.list(), this.#options.nodeName);
      if (!this.#running) this.#lastSync = this.#sync(signal);
    };
    this.#nodes.addHandlers({ added: changed, updated: changed, deleted: changed });
    this.#nodes.synced({ signal }).then(changed, () => undefined);
    void this.#resync(changed, signal);
  }

  async #resync(sync: () => void, signal: AbortSignal): Promise<void> {
    const { clock, logger } = this.#options;
    while (!signal.aborted) {
      try {
        await clock.sleep(RESYNC_MS, { signal });
        const lost = await missingRoutes(Array.from(this.#installed.keys(), (cidr) => ({ cidr })));
        for (const { cidr } of lost) this.#installed.delete(cidr);
        if (lost.length > 0) sync();
      } catch (error) {
        if (!signal.aborted) logger.warn({ err: error }, 'failed to list the pod routes');
      }
    }
  }

  /** Waits for route changes in progress. Abort the signal of `attach` first. */
  async [Symbol.asyncDispose](): Promise<void> {
    await this.#lastSync;
  }

  async #sync(signal: AbortSignal): Promise<void> {
    this.#running = true;
    const { clock, logger } = this.#options;
    try {
      for (let steps = this.#steps(); steps.length > 0 && !signal.aborted; steps = this.#steps()) {
        let failure: unknown;
        for (const step of steps) await step().catch((error: unknown) => (failure = error));
        if (failure === undefined) {
          this.#failures = 0;
          continue;
        }
        logger.warn({ err: failure }, 'failed to update a pod route, retrying');
        await clock.sleep(backoffMs(this.#failures++, RETRY), { signal }).catch(() => undefined);
      }
    } finally {
      this.#running = false;
    }
  }

  /** The route additions and removals needed to match the latest Node list. */
  #steps(): readonly (() => Promise<void>)[] {
    const wanted = new Map(this.#wanted.map(({ podCIDR, node }) => [podCIDR, node]));
    const due = [...wanted].filter(([podCIDR, node]) => this.#installed.get(podCIDR) !== node);
    const gone = [...this.#installed.keys()].filter((podCIDR) => !wanted.has(podCIDR));
    return [
      ...due.map(([podCIDR, node]) => async (): Promise<void> => {
        await setRoute({ cidr: podCIDR, via: await nextHop(node) });
        this.#installed.set(podCIDR, node);
      }),
      ...gone.map((podCIDR) => async (): Promise<void> => {
        await removeRoutes(podCIDR);
        this.#installed.delete(podCIDR);
      }),
    ];
  }
}
