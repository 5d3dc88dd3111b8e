import { join } from 'node:path';
import { nodes, type Node } from '@naru/api';
import { hasHeartbeat, hasStarted, healthCheckFailure, passesHealthCheck } from '../../health/health-probe.ts';
import type { HeartbeatCheck, Probe } from '../../health/readiness.ts';
import type { Worker } from '../../machine/machine.ts';
import { identityFiles } from '../../spec/join-options.ts';
import type { ProcessSpec } from '../../spec/process-spec.ts';
import { LazyClient } from '../../state/lazy-client.ts';
import { REQUEST_TIMEOUT_MS } from './server-outage.ts';

/** The API client of a joined node's supervisor, with the kubelet's credentials. */
export const nodeClient = (dataDir: string): LazyClient =>
  new LazyClient({ dataDir, kubeconfig: join(dataDir, identityFiles.kubelet), timeoutMs: REQUEST_TIMEOUT_MS });

/** Checks the health of a joined node. It reads the Node's Ready condition with the kubelet's credentials. */
export class NodeProbe implements Probe {
  readonly #node: Worker;
  readonly #client: LazyClient;

  constructor(node: Worker, client: LazyClient) {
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
