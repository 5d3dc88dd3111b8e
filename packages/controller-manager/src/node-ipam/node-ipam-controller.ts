import { isInvalid, isNotFound, nodes, type Node, type Stored } from '@naru/api';
import type { EventRecorder, Informer } from '@naru/client';
import { messageOf, UsageError } from '@naru/component';
import type { ControllerContext } from '../controller-context.ts';
import { KeyedLoop } from '../keyed-loop.ts';
import { NODE_WORKERS } from '../node-patcher.ts';
import { CidrSet } from './plan.ts';

const UNALLOCATED = 'unallocated';

/** Allocates a pod CIDR to each node. */
export class NodeIpamController extends KeyedLoop {
  readonly #nodes: Informer<Node>;
  readonly #cidrs: CidrSet;
  readonly #recorder: EventRecorder;

  constructor(context: ControllerContext) {
    super(context, { name: 'cidrallocator_node', workers: NODE_WORKERS });
    const { clusterCidr, nodeCidrMaskSize, serviceCidrs } = context.options;
    try {
      this.#cidrs = new CidrSet(clusterCidr, nodeCidrMaskSize, serviceCidrs);
    } catch (error) {
      throw new UsageError(`--cluster-cidr: ${messageOf(error)}`, {
        cause: error,
      });
    }
    this.#recorder = context.recorder('cidrAllocator');
    this.#nodes = context.informers.informer(nodes, {
      indexers: { [UNALLOCATED]: (node) => (cidrsOf(node).length === 0 ? ['true'] : []) },
    });
    const changed = (node: Stored<Node>): void => {
      const cidrs = cidrsOf(node);
      for (const cidr of cidrs) this.#cidrs.occupy(cidr);
      if (cidrs.length === 0) this.queue.add(node.metadata.name);
    };
    this.#nodes.addHandlers({
      added: changed,
      updated: changed,
      deleted: (node) => {
        for (const cidr of cidrsOf(node)) this.#cidrs.release(cidr);
        // A CIDR was released, so retry the nodes that have none.
        for (const each of this.#nodes.byIndex(UNALLOCATED, 'true')) this.queue.add(each.metadata.name);
      },
    });
  }

  protected async reconcile(name: string, signal: AbortSignal): Promise<void> {
    const node = this.#nodes.get('', name);
    if (node === undefined || cidrsOf(node).length > 0 || node.metadata.deletionTimestamp !== undefined) return;
    const cidr = this.#cidrs.allocate();
    if (cidr === undefined) {
      const message = `Node ${name} status is now: CIDRNotAvailable`;
      this.#recorder.event(node, { type: 'Normal', reason: 'CIDRNotAvailable', message });
      return;
    }
    const patch = { metadata: { uid: node.metadata.uid }, spec: { podCIDR: cidr, podCIDRs: [cidr] } };
    try {
      const patched = await this.context.nodePatcher.patch(name, patch, signal);
      // The node may already have had a CIDR that the cache did not show. That one stays.
      if (!cidrsOf(patched).includes(cidr)) this.#cidrs.release(cidr);
    } catch (error) {
      this.#cidrs.release(cidr);
      // A CIDR is immutable, so the patch is invalid if the cache has not yet shown the node's own.
      if (!isNotFound(error) && !isInvalid(error)) throw error;
    }
  }
}

function cidrsOf({ spec }: Node): readonly string[] {
  return spec?.podCIDRs ?? (spec?.podCIDR === undefined || spec.podCIDR === '' ? [] : [spec.podCIDR]);
}
