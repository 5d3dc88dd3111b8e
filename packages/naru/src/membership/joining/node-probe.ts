import { nodes, type Node } from '@naru/api';
import { hasHeartbeat, hasStarted, healthCheckFailure, passesHealthCheck } from '../../health/health-probe.ts';
import type { HeartbeatCheck, Probe } from '../../health/readiness.ts';
import type { Worker } from '../../machine/machine.ts';
import type { ProcessSpec } from '../../spec/process-spec.ts';
import type { NodeClient } from './node-client.ts';

/** Checks the health of a joined node. It reads the Node's Ready condition with the kubelet's credentials. */
export class NodeProbe implements Probe {
  readonly #node: Worker;
  readonly #client: NodeClient;

  constructor(node: Worker, client: NodeClient) {
    this.#client = client;
    this.#node = node;
  }

  async isHealthy({ healthUrl }: ProcessSpec, pid?: number): Promise<boolean> {
    return await passesHealthCheck(healthUrl, pid);
  }

  async whyUnhealthy({ healthUrl }: ProcessSpec): Promise<string | undefined> {
    return await healthCheckFailure(healthUrl);
  }

  async readyNodes(isCurrent?: HeartbeatCheck): Promise<readonly string[]> {
    const { nodeName, network } = this.#node.options;
    const node = await this.readNode().catch(() => undefined);
    return node !== undefined && hasStarted(node, network.cni) && hasHeartbeat(node, isCurrent) ? [nodeName] : [];
  }

  /** @throws Error if the node has no credentials yet, or no API server answers */
  async readNode(): Promise<Node> {
    const client = await this.#client.get();
    if (client === undefined) throw new Error('the kubelet has no credentials yet');
    return await client.get(nodes, this.#node.options.nodeName);
  }

  async storeStatus(): Promise<readonly never[]> {
    return await Promise.resolve([]);
  }
}
