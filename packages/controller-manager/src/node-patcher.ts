import { nodes, type Node, type Stored } from '@naru/api';
import type { Client } from '@naru/client';

/** A merge patch. */
interface NodePatch {
  readonly metadata: { readonly uid: string } & Readonly<Record<string, unknown>>;
  readonly spec?: Readonly<Record<string, unknown>>;
}

interface Batch {
  readonly patches: NodePatch[];
  /** Resolves with undefined if each patch must be sent on its own. */
  readonly merged: Promise<Stored<Node> | undefined>;
}

/** The number of workers of each controller that patches new nodes. With equal numbers, they reach a node at the same time. */
export const NODE_WORKERS = 16;

/**
 * Merges the patches that controllers make to a node in one turn of the event loop, so that a new node gets its taints, labels, CIDR
 * and annotations in one write. Different controllers must patch different fields of the metadata and the spec.
 */
export class NodePatcher {
  readonly #client: Client;
  /** By node UID. */
  readonly #batches = new Map<string, Batch>();

  constructor(client: Client) {
    this.#client = client;
  }

  /** Rejects only with the error of this patch: if a merged patch fails, its parts are sent separately. */
  async patch(name: string, patch: NodePatch, signal: AbortSignal): Promise<Stored<Node>> {
    const { uid } = patch.metadata;
    const batch = this.#batches.get(uid) ?? this.#newBatch(name, uid, signal);
    batch.patches.push(patch);
    return (await batch.merged) ?? (await this.#client.patch(nodes, name, 'merge', patch, { signal }));
  }

  #newBatch(name: string, uid: string, signal: AbortSignal): Batch {
    const patches: NodePatch[] = [];
    const send = async (): Promise<Stored<Node> | undefined> => {
      await new Promise((resolve) => void setImmediate(resolve));
      this.#batches.delete(uid);
      if (patches.length === 1) return undefined;
      const merged = patches.reduce((a, b) => ({
        metadata: { ...a.metadata, ...b.metadata },
        spec: { ...a.spec, ...b.spec },
      }));
      return await this.#client.patch(nodes, name, 'merge', merged, { signal }).catch(() => undefined);
    };
    const batch = { patches, merged: send() };
    this.#batches.set(uid, batch);
    return batch;
  }
}
