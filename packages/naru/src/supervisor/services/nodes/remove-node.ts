/** Drains and deletes the Node of a kubelet that will not start again. Each step can be repeated. */
import {
  controllerOf,
  isLocalVolume,
  isMirrorPod,
  keyOf,
  nodeOfVolume,
  nodes,
  parseTime,
  persistentVolumes,
  pods,
  volumeOnNode,
  type Node,
  type Pod,
  type Stored,
} from '@naru/api';
import { listAll, unlessGone, type Client } from '@naru/client';
import { messageOf } from '@naru/component';
import type { NodeRemoval } from '../../../state/node-removals.ts';

/** Tells this cordon from the user's, which must stay if the node comes back. */
const CORDON_ANNOTATION = 'naru.dev/cordoned-for-removal';

const isDropped = ({ metadata, status }: Stored<Node>, { address, droppedAtMs }: NodeRemoval): boolean =>
  parseTime(metadata.creationTimestamp) <= droppedAtMs &&
  status?.addresses?.some((each) => each.address === address) === true;

/**
 * Cordons the Node or, if the removal no longer applies, undoes that.
 * @returns the Node if it is to be removed
 */
export async function syncCordon(
  client: Client,
  removal: NodeRemoval,
  { isBack, signal }: { readonly isBack: boolean; readonly signal: AbortSignal },
): Promise<Stored<Node> | undefined> {
  const node = await unlessGone(client.get(nodes, removal.name, { signal }));
  if (node === undefined) return undefined;
  const { name, uid, annotations = {} } = node.metadata;
  const removes = !isBack && isDropped(node, removal);
  if (removes ? node.spec?.unschedulable !== true : CORDON_ANNOTATION in annotations) {
    const metadata = { uid, annotations: { [CORDON_ANNOTATION]: removes ? 'true' : null } };
    await client.patch(nodes, name, 'merge', { metadata, spec: { unschedulable: removes || null } }, { signal });
  }
  return removes ? node : undefined;
}

/** Points the volumes of a lost node at the node on which they were restored. */
export async function reassignVolumes(
  client: Client,
  { name, replacement }: NodeRemoval,
  signal: AbortSignal,
): Promise<void> {
  if (replacement === undefined) return;
  const patch = { spec: { nodeAffinity: volumeOnNode(replacement) } };
  for (const volume of (await listAll(client, persistentVolumes, { signal })).items)
    if (isLocalVolume(volume) && nodeOfVolume(volume) === name)
      await unlessGone(client.patch(persistentVolumes, volume.metadata.name, 'merge', patch, { signal }));
}

/** As with `kubectl drain`, the pods of DaemonSets and static pods are not evicted. */
const needsEviction = (pod: Pod): boolean =>
  pod.metadata.deletionTimestamp === undefined && !isMirrorPod(pod) && controllerOf(pod)?.kind !== 'DaemonSet';

/** @throws Error if a pod cannot be evicted yet; the Node then stays */
export async function removeNode(
  client: Client,
  { metadata: node }: Stored<Node>,
  signal: AbortSignal,
  { isLost = false } = {},
): Promise<void> {
  const list = async (): Promise<readonly Stored<Pod>[]> =>
    (await client.list(pods, { fieldSelector: `spec.nodeName=${node.name}`, metadataOnly: true, signal })).items;
  // The containers had their grace period when the cluster stopped, and no kubelet is left to confirm a deletion.
  const atOnce = (uid: string) => ({ gracePeriodSeconds: 0, preconditions: { uid } });
  const failures: string[] = [];
  // No disruption budget can keep the pods of a lost machine running.
  for (const pod of isLost ? [] : (await list()).filter(needsEviction)) {
    const { name, namespace, uid } = pod.metadata;
    const eviction = { apiVersion: 'policy/v1', kind: 'Eviction', metadata: { name }, deleteOptions: atOnce(uid) };
    await unlessGone(client.createSubresource(pods, name, 'eviction', eviction, { namespace, signal })).catch(
      (error: unknown) => failures.push(`pod ${keyOf(pod)}: ${messageOf(error)}`),
    );
  }
  if (failures.length === 0)
    await unlessGone(client.delete(nodes, node.name, { body: { preconditions: { uid: node.uid } }, signal }));
  // The pod garbage collector would take a minute, and a StatefulSet cannot replace a pod that is still terminating.
  for (const { metadata } of await list()) {
    const { name, namespace, uid, deletionTimestamp } = metadata;
    if (failures.length === 0 || deletionTimestamp !== undefined)
      await unlessGone(client.delete(pods, name, { namespace, body: atOnce(uid), signal }));
  }
  if (failures.length > 0) throw new Error(failures[0]);
}
