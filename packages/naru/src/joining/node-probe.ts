import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { nodes } from '@naru/api';
import { loadKubeconfig, RestClient } from '@naru/client';
import { passesHealthCheck } from '../supervisor/health.ts';
import type { Probe } from '../supervisor/supervisor.ts';
import type { ProcessSpec } from '../topology.ts';
import { identityFiles, type JoinedNode } from './joined-node.ts';

/** Checks the health of a joined node. It reads the Node's Ready condition with the kubelet's credentials. */
export class NodeProbe implements Probe, AsyncDisposable {
  readonly #node: JoinedNode;
  #client: RestClient | undefined;

  constructor(node: JoinedNode) {
    this.#node = node;
  }

  async isHealthy({ healthUrl }: ProcessSpec): Promise<boolean> {
    return await passesHealthCheck(healthUrl);
  }

  async readyNodes(): Promise<readonly string[]> {
    const { dataDir, nodeName } = this.#node.options;
    const kubeconfig = join(dataDir, identityFiles.kubelet);
    // The kubelet writes its kubeconfig when TLS bootstrapping completes.
    if (!existsSync(kubeconfig)) return [];
    try {
      this.#client ??= new RestClient(await loadKubeconfig(kubeconfig));
      const { status } = await this.#client.get(nodes, nodeName);
      return status?.conditions?.some(({ type, status: is }) => type === 'Ready' && is === 'True') === true
        ? [nodeName]
        : [];
    } catch {
      return [];
    }
  }

  async storeStatus(): Promise<readonly never[]> {
    return await Promise.resolve([]);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#client?.[Symbol.asyncDispose]();
  }
}
