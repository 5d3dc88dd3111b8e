import {
  familyOf,
  findOfFamily,
  isInvalid,
  isNotFound,
  nodes,
  parseQuantity,
  podCIDRsOf,
  splitDualStack,
  type IpFamilyName,
  type Node,
  type Stored,
} from '@naru/api';
import type { Informer } from '@naru/client';
import { messageOf, UsageError } from '@naru/component';
import type { ControllerContext } from '../controller-context.ts';
import { KeyedLoop } from '../keyed-loop.ts';
import { NODE_WORKERS } from '../node-patcher.ts';
import { nodeCidrMaskSizes } from '../options.ts';
import { NodeCidrs } from './plan.ts';

const UNALLOCATED = 'unallocated';

/** Allocates to each node one pod CIDR for each of the cluster's IP families. */
export class NodeIpamController extends KeyedLoop {
  readonly #nodes: Informer<Node>;
  /** The primary family comes first. */
  readonly #sets = new Map<IpFamilyName, NodeCidrs>();
  readonly #recorder = this.context.recorder('cidrAllocator');
  /** The CIDRs of each node's failed patch, which may have been applied. They stay reserved for its retry. */
  readonly #unconfirmed = new Map<string, readonly string[]>();

  constructor(context: ControllerContext) {
    super(context, { name: 'cidrallocator_node', workers: NODE_WORKERS });
    const {
      clusterCidr,
      nodeCidrMaskSize,
      nodeCidrMaskSizeIpv6 = nodeCidrMaskSizes.IPv6,
      serviceCidrs,
    } = context.options;
    const maskSizes = { IPv4: nodeCidrMaskSize, IPv6: nodeCidrMaskSizeIpv6 };
    try {
      if (clusterCidr === '') throw new Error('must be a CIDR');
      for (const cidr of splitDualStack(clusterCidr)) {
        const family = familyOf(cidr);
        const overflowCidr = family === 'IPv4' ? context.options.overflowClusterCidr : undefined;
        this.#sets.set(
          family,
          new NodeCidrs({ clusterCidr: cidr, overflowCidr, maskSize: maskSizes[family], excluded: serviceCidrs }),
        );
      }
    } catch (error) {
      throw new UsageError(`--cluster-cidr: ${messageOf(error)}`, {
        cause: error,
      });
    }
    this.#nodes = context.informers.informer(nodes, {
      indexers: { [UNALLOCATED]: (node) => (this.#missingIn(node).length > 0 ? ['true'] : []) },
    });
    const changed = (node: Stored<Node>): void => {
      for (const cidr of podCIDRsOf(node)) this.#sets.get(familyOf(cidr))?.occupy(cidr);
      if (this.#missingIn(node).length > 0) this.queue.add(node.metadata.name);
    };
    this.#nodes.addHandlers({
      added: changed,
      updated: changed,
      deleted: (node) => {
        this.#release([...podCIDRsOf(node), ...this.#takeUnconfirmed(node.metadata.name)]);
        // A CIDR was released, so retry the nodes that have none.
        for (const each of this.#nodes.byIndex(UNALLOCATED, 'true')) this.queue.add(each.metadata.name);
      },
    });
  }

  /** The ranges from which a node needs a CIDR. An allocated node needs one only if its cluster has become dual-stack. */
  #missingIn(node: Node): readonly NodeCidrs[] {
    const own = podCIDRsOf(node);
    const missing = [...this.#sets].filter(([family]) => findOfFamily(own, family) === undefined);
    return own.length > 0 && missing.length === this.#sets.size ? [] : missing.map(([, set]) => set);
  }

  #release(cidrs: readonly string[]): void {
    for (const cidr of cidrs) this.#sets.get(familyOf(cidr))?.release(cidr);
  }

  #takeUnconfirmed(name: string): readonly string[] {
    const cidrs = this.#unconfirmed.get(name) ?? [];
    this.#unconfirmed.delete(name);
    return cidrs;
  }

  protected async reconcile(name: string, signal: AbortSignal): Promise<void> {
    const node = this.#nodes.get('', name);
    if (node?.metadata.deletionTimestamp !== undefined) return;
    const reserved = this.#takeUnconfirmed(name);
    if (node === undefined) return this.#release(reserved);
    const missing = this.#missingIn(node);
    if (missing.length === 0) return this.#release(reserved.filter((cidr) => !podCIDRsOf(node).includes(cidr)));
    const pods = parseQuantity(node.status?.capacity?.['pods'] ?? node.status?.allocatable?.['pods'] ?? 0).toNumber();
    const added = reserved.length > 0 ? reserved : missing.flatMap((set) => set.allocate(pods) ?? []);
    if (added.length < missing.length) {
      this.#release(added);
      const message = `Node ${name} status is now: CIDRNotAvailable`;
      this.#recorder.event(node, { type: 'Normal', reason: 'CIDRNotAvailable', message });
      return;
    }
    const podCIDRs = [...podCIDRsOf(node), ...added];
    const patch = { metadata: { uid: node.metadata.uid }, spec: { podCIDR: podCIDRs[0], podCIDRs } };
    try {
      const patched = podCIDRsOf(await this.context.nodePatcher.patch(name, patch, signal));
      // The node may already have had CIDRs that the cache did not show. Those stay.
      this.#release(added.filter((cidr) => !patched.includes(cidr)));
    } catch (error) {
      // A CIDR is immutable, so the patch is invalid if the cache has not yet shown the node's own.
      if (isNotFound(error) || isInvalid(error)) return this.#release(added);
      this.#unconfirmed.set(name, added);
      throw error;
    }
  }
}
