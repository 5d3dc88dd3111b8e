import type { NodeInfo } from '../framework/node-info.ts';
import type { Topology } from '../framework/plugin.ts';

/** Pods choose the keys. Beyond this many, the index starts anew. */
const KEYS_MAX = 32;

/** How a list of nodes falls into domains, by each topology key that was asked for. Valid until a node or its labels change. */
export class TopologyIndex {
  readonly #nodes: readonly NodeInfo[];
  readonly #byKey = new Map<string, Topology>();

  constructor(nodes: readonly NodeInfo[]) {
    this.#nodes = nodes;
  }

  of(topologyKey: string): Topology {
    const known = this.#byKey.get(topologyKey);
    if (known !== undefined) return known;
    // The nodes of a domain share one string, so a walk over all nodes stays in the processor's cache.
    const domains = new Map<string, string>();
    const domainAt = this.#nodes.map(({ labels }) => {
      const domain = labels[topologyKey];
      if (domain === undefined) return undefined;
      if (!domains.has(domain)) domains.set(domain, domain);
      return domains.get(domain);
    });
    const topology = { domainAt, domainCount: domains.size, coversAllNodes: !domainAt.includes(undefined) };
    if (this.#byKey.size >= KEYS_MAX) this.#byKey.clear();
    this.#byKey.set(topologyKey, topology);
    return topology;
  }
}
