import { nodes, serviceAccounts, type KubeObject, type Node, type Resource } from '@naru/api';
import type { Client } from '@naru/client';
import { runsController, type ClusterShape } from './cluster-shape.ts';

/** Resolves when objects with all of `names` exist and satisfy `isReady`. @throws the signal's reason. */
async function untilAll<T extends KubeObject>(
  client: Client,
  wanted: { readonly resource: Resource<T>; readonly namespace?: string; readonly names: Iterable<string> },
  isReady: (object: T) => boolean,
  signal: AbortSignal,
): Promise<void> {
  const { resource, names, ...scope } = wanted;
  const waiting = new Set(names);
  // A watch without a resourceVersion begins with the existing objects.
  while (waiting.size > 0)
    for await (const { type, object } of client.watch(resource, { ...scope, signal })) {
      if ((type === 'ADDED' || type === 'MODIFIED') && isReady(object)) waiting.delete(object.metadata.name ?? '');
      if (waiting.size === 0) return;
    }
}

/** Whether the node is Ready, and no longer has the taints with which the control plane keeps pods away. */
function isNodeReady({ spec, status }: Node): boolean {
  const isReady = status?.conditions?.some((each) => each.type === 'Ready' && each.status === 'True') === true;
  return isReady && (spec?.taints ?? []).every(({ key }) => key !== 'node.kubernetes.io/not-ready');
}

/** Resolves when pods can be created and scheduled. @throws the signal's reason. */
export async function untilUsable(client: Client, shape: ClusterShape, signal: AbortSignal): Promise<void> {
  const nodeNames = shape.hollowNodes.map(({ name }) => name);
  const accounts = runsController(shape, 'serviceaccount-controller') ? ['default'] : [];
  await Promise.all([
    untilAll(client, { resource: nodes, names: nodeNames }, isNodeReady, signal),
    untilAll(client, { resource: serviceAccounts, namespace: 'default', names: accounts }, () => true, signal),
  ]);
}
