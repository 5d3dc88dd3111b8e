import { nodes, type Node, type Stored } from '@naru/api';
import { unlessGone, type ReconcileResult } from '@naru/client';
import type { ControllerContext } from '../controller-context.ts';
import { KeyedLoop } from '../keyed-loop.ts';
import { NODE_WORKERS } from '../node-patcher.ts';
import { TTL_ANNOTATION, ttlSeconds } from './plan.ts';

/** Annotates nodes with the TTL for which kubelets may cache Secrets and ConfigMaps. */
export class TtlController extends KeyedLoop {
  readonly #nodes = this.context.informers.informer(nodes);
  #nodeCount = 0;

  constructor(context: ControllerContext) {
    super(context, { name: 'ttlcontroller', workers: NODE_WORKERS });
    this.#nodes.addHandlers({ added: () => this.#nodeCount++, deleted: () => this.#nodeCount-- });
    const enqueue = ({ metadata }: Stored<Node>): void => this.queue.add(metadata.name);
    // Nodes are updated regularly, so a change in cluster size reaches all of them without a full resync.
    this.#nodes.addHandlers({ added: enqueue, updated: enqueue });
  }

  protected async reconcile(name: string, signal: AbortSignal): Promise<ReconcileResult> {
    const node = this.#nodes.get('', name);
    if (node === undefined) return {};
    const annotated = node.metadata.annotations?.[TTL_ANNOTATION];
    const seconds = String(ttlSeconds(this.#nodeCount, annotated === undefined ? undefined : Number(annotated)));
    if (annotated === seconds) return {};
    const metadata = { uid: node.metadata.uid, annotations: { [TTL_ANNOTATION]: seconds } };
    await unlessGone(this.context.nodePatcher.patch(name, { metadata }, signal));
    return {};
  }
}
