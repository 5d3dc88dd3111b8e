import { BoundedMap } from '@naru/api';
import type { NodeInfo } from '../framework/node-info.ts';
import type { Topology } from '../framework/plugin.ts';

/** Maximum number of cached topology keys, which pod specs control. */
const KEYS_MAX = 32;

/** Caches the domain of each node, per topology key. Valid until a node is added, removed or relabeled. */
export class TopologyIndex {
  readonly #nodes: readonly NodeInfo[];
  readonly #byKey = new BoundedMap<string, Topology>(KEYS_MAX);

  constructor(nodes: readonly NodeInfo[]) {
    this.#nodes = nodes;
  }

  of(topologyKey: string): Topology {
    const known = this.#byKey.get(topologyKey);
    if (known !== undefined) return known;
    // Intern the domain strings, so that a scan over all nodes stays in the CPU cache.
    const domains = new Map<string, string>();
    const domainAt = this.#nodes.map(({ labels }) => {
      const domain = labels[topologyKey];
      if (domain === undefined) return undefined;
      if (!domains.has(domain)) domains.set(domain, domain);
      return domains.get(domain);
    });
    const topology = { domainAt, domainCount: domains.size, coversAllNodes: !domainAt.includes(undefined) };
    this.#byKey.set(topologyKey, topology);
    return topology;
  }
}
