import { setTimeout as delay } from 'node:timers/promises';
import { deployments, pods as podResource, type Deployment } from '@naru/api';
import { loadKubeconfig, RestClient } from '@naru/client';
import type { ProcessCluster } from '@naru/testkit';

const POLL_MS = 50;
const DEADLINE_MS = 600_000;
const NAME = 'hollow';
const namespace = 'default';

export interface DeploymentTimes {
  /** From its creation until its status says that all pods are ready. */
  readonly readySeconds: number;
  /** From its deletion until no pod is left. */
  readonly goneSeconds: number;
}

function deploymentOf(replicas: number): Deployment {
  const labels = { app: NAME };
  return {
    apiVersion: 'apps/v1',
    kind: 'Deployment',
    metadata: { name: NAME, namespace },
    spec: {
      replicas,
      selector: { matchLabels: labels },
      template: { metadata: { labels }, spec: { containers: [{ name: 'main', image: 'naru.dev/hello' }] } },
    },
  };
}

/** @returns after how many seconds it was so @throws Error when that takes longer than DEADLINE_MS */
export async function secondsUntil(isSo: () => Promise<boolean>): Promise<number> {
  const startedMs = performance.now();
  while (!(await isSo())) {
    if (performance.now() - startedMs > DEADLINE_MS) throw new Error(`timed out after ${DEADLINE_MS} ms`);
    await delay(POLL_MS);
  }
  return (performance.now() - startedMs) / 1000;
}

/** Creates a Deployment and deletes it again, in a cluster of hollow nodes. */
export async function deployHollowPods(
  cluster: Pick<ProcessCluster, 'kubeconfig'>,
  replicas: number,
): Promise<DeploymentTimes> {
  await using client = new RestClient(await loadKubeconfig(cluster.kubeconfig));
  await client.create(deployments, deploymentOf(replicas), { namespace });
  const readySeconds = await secondsUntil(
    async () => (await client.get(deployments, NAME, { namespace })).status?.readyReplicas === replicas,
  );
  await client.delete(deployments, NAME, { namespace, body: { propagationPolicy: 'Background' } });
  const goneSeconds = await secondsUntil(
    async () => (await client.list(podResource, { namespace, limit: 1 })).items.length === 0,
  );
  return { readySeconds, goneSeconds };
}
