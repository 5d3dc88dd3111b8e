import { cidrsOverlap, isFakeNode, nodes, parseCidr, podCIDRsOf, type Cidr, type Node } from '@naru/api';
import type { StoredObjects } from '../cache/stored-objects.ts';
import type { AdmissionPlugin } from '../registry/admission.ts';
import { isResource } from './refusal.ts';

/** cluster-autoscaler's kwok provider sets this on each copy of a node group's template. */
const NODE_GROUP_ANNOTATION = 'cluster-autoscaler.kwok.nodegroup/name';

const cidrsOf = (node: Node): readonly Cidr[] => podCIDRsOf(node).flatMap((text) => parseCidr(text) ?? []);

/** Names what a new Node would share pod addresses with; undefined if there is nothing. */
function findConflict(node: Node, store: StoredObjects): string | undefined {
  const own = cidrsOf(node);
  if (own.length === 0) return undefined;
  // Copies arrive in bursts, so the cache may not show the others yet.
  const group = node.metadata.annotations?.[NODE_GROUP_ANNOTATION];
  if (group !== undefined) return `the other nodes of group ${JSON.stringify(group)}`;
  const overlaps = (cidr: Cidr): boolean => own.some((each) => cidrsOverlap(each, cidr));
  const other = store
    .list(nodes)
    .find((each) => each.metadata.name !== node.metadata.name && cidrsOf(each).some(overlaps));
  return other && `node ${JSON.stringify(other.metadata.name)}`;
}

/**
 * Removes the pod CIDRs that a simulated Node would share with others, so that the controller manager allocates its own. Such
 * Nodes are usually copies of a real one. The field is immutable, so no controller could correct it later.
 */
export const fakeNodePodCidrs: AdmissionPlugin = {
  name: 'FakeNodePodCIDRs',
  handles: (operation, resource, subresource) =>
    operation === 'CREATE' && subresource === '' && isResource(resource, '', 'nodes'),
  admit(attributes, store) {
    const node = attributes.object as Node | undefined;
    if (node?.spec === undefined || !isFakeNode(node)) return;
    const conflict = findConflict(node, store);
    if (conflict === undefined) return;
    attributes.warn(
      `spec.podCIDRs: ${podCIDRsOf(node).join()} is ignored, because its addresses would be shared with ${conflict}`,
    );
    delete node.spec.podCIDR;
    delete node.spec.podCIDRs;
  },
};
