import { nodes } from '@naru/api';
import type { JoinedNode } from '../../spec/joined-node.ts';
import type { ProcessSpec } from '../../spec/process-spec.ts';
import { hasStarted, healthCheckFailure, passesHealthCheck } from '../../supervisor/health.ts';
import type { Probe } from '../../supervisor/readiness.ts';
import type { NodeClient } from './node-client.ts';

/** Checks the health of a joined node. It reads the Node's Ready condition with the kubelet's credentials. */
export class NodeProbe implements Probe {
  readonly #node: JoinedNode;
  readonly #client: NodeClient;

  constructor(node: JoinedNode, client: NodeClient) {
    this.#client = client;
    this.#node = node;
  }

  async isHealthy({ healthUrl }: ProcessSpec, pid?: number): Promise<boolean> {
    return await passesHealthCheck(healthUrl, pid);
  }

  async whyUnhealthy({ healthUrl }: ProcessSpec): Promise<string | undefined> {
    return await healthCheckFailure(healthUrl);
  }

  async readyNodes(): Promise<readonly string[]> {
    const { nodeName, network } = this.#node.options;
    const client = await this.#client.get();
    if (client === undefined) return [];
    try {
      return hasStarted(await client.get(nodes, nodeName), network.cni) ? [nodeName] : [];
    } catch {
      return [];
    }
  }

  async storeStatus(): Promise<readonly never[]> {
    return await Promise.resolve([]);
  }
}
