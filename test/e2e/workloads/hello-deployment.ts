/** The Deployment and Service of examples/hello.yaml, on a NodePort of the cluster's own. */
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { Pod } from '@naru/api';
import { eventually, type ProcessCluster } from '@naru/testkit';
import { Agent, request } from 'undici';
import { nodePortOf } from '../node-port.ts';

export const examples = join(import.meta.dirname, '..', '..', '..', 'examples');

const newConnections = new Agent({ pipelining: 0 });

export function isReady({ status }: Pod): boolean {
  return status?.conditions?.some((each) => each.type === 'Ready' && each.status === 'True') === true;
}

/** Requests a URL on a new connection. @throws Error unless the status is 200 */
export async function ask(url: string): Promise<string> {
  const { statusCode, body } = await request(url, { dispatcher: newConnections, signal: AbortSignal.timeout(20_000) });
  const text = await body.text();
  if (statusCode !== 200) throw new Error(`status ${statusCode}: ${text}`);
  return text;
}

/** Repeats a request until each of the pods has answered. */
export async function everyPodAnswers(url: string, pods: readonly Pod[]): Promise<void> {
  const missing = new Set(pods.map(({ metadata }) => metadata.name ?? ''));
  await eventually(async () => {
    const answer = await ask(url);
    for (const name of missing) if (answer.includes(name)) missing.delete(name);
    if (missing.size > 0) throw new Error(`no answer from ${[...missing].join(', ')}`);
  });
}

export class HelloDeployment {
  readonly cluster: ProcessCluster;
  readonly nodePortUrl: string;

  constructor(cluster: ProcessCluster) {
    this.cluster = cluster;
    this.nodePortUrl = `http://127.0.0.1:${nodePortOf(cluster.portBase)}/`;
  }

  async apply(): Promise<void> {
    const manifest = await readFile(join(examples, 'hello.yaml'), 'utf8');
    const input = manifest.replaceAll('30080', new URL(this.nodePortUrl).port);
    await this.cluster.kubectlResult(['apply', '-f', '-'], { input });
    await this.rolledOut();
  }

  async rolledOut(): Promise<void> {
    await this.cluster.kubectl('rollout', 'status', 'deployment/hello', '--timeout=90s');
  }

  async scale(replicas: number): Promise<readonly Pod[]> {
    await this.cluster.kubectl('scale', 'deployment/hello', `--replicas=${replicas}`);
    return await this.readyPods(replicas);
  }

  /** The pods that are not terminating. */
  async pods(): Promise<readonly Pod[]> {
    const list = await this.cluster.kubectl('get', 'pods', '-l', 'app=hello', '-o', 'json');
    const { items } = JSON.parse(list) as { readonly items: readonly Pod[] };
    return items.filter(({ metadata }) => metadata.deletionTimestamp === undefined);
  }

  /** Waits until there are exactly `count` pods, and all are ready. */
  async readyPods(count: number): Promise<readonly Pod[]> {
    return await eventually(async () => {
      const pods = await this.pods();
      const ready = pods.filter(isReady);
      if (pods.length !== count || ready.length !== count)
        throw new Error(`${ready.length} of ${pods.length} pods ready, want ${count}`);
      return pods;
    });
  }
}
