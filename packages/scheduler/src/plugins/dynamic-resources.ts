import { equalJson, nodeSelectorTermMatches, type NodeSelectorTerm, type ResourceClaim } from '@naru/api';
import { unresolvable, type Plugin, type QueueingHint, type Snapshot } from '../framework/plugin.ts';
import type { PodInfo } from '../framework/pod-info.ts';

const reasonUnavailable = 'resourceclaim not available on the node';

/** The pod's ResourceClaims, or the reason why one of them is unusable on every node. */
function claimsOf({ pod, namespace }: PodInfo, snapshot: Snapshot): readonly ResourceClaim[] | string {
  const claims: ResourceClaim[] = [];
  for (const entry of pod.spec?.resourceClaims ?? []) {
    const generated = pod.status?.resourceClaimStatuses?.find(({ name }) => name === entry.name);
    if (entry.resourceClaimName === undefined && generated === undefined)
      return `pod "${namespace}/${pod.metadata.name}": ResourceClaim not created yet`;
    const name = entry.resourceClaimName ?? generated?.resourceClaimName;
    // A status entry without a claim name means that the template needs no claim.
    if (name === undefined) continue;
    const claim = snapshot.resourceClaim(namespace, name);
    if (claim === undefined) return `could not find ResourceClaim "${namespace}/${name}"`;
    if (claim.metadata.deletionTimestamp !== undefined) return `resourceclaim "${name}" is being deleted`;
    if (claim.status?.allocation === undefined)
      return `resourceclaim "${name}" is not allocated, and this scheduler does not allocate devices`;
    claims.push(claim);
  }
  return claims;
}

const mayBecomeSchedulable: QueueingHint = (pod, event) => {
  switch (event.kind) {
    case 'ResourceClaimChange':
      return event.claim.metadata.namespace === pod.namespace;
    case 'PodUpdate':
      return !equalJson(event.pod.pod.status?.resourceClaimStatuses, event.old.pod.status?.resourceClaimStatuses);
    case 'NodeUpdate':
      return !equalJson(event.node.metadata.labels, event.old.metadata.labels);
    default:
      return true;
  }
};

/**
 * Keeps a pod pending until all its ResourceClaims are allocated, and then restricts it to the nodes of the allocations. It does
 * not allocate devices. The state has the node selector terms of each allocation that is limited to some nodes.
 */
export const dynamicResources: Plugin<readonly (readonly NodeSelectorTerm[])[]> = {
  name: 'DynamicResources',
  events: (['ResourceClaimChange', 'PodUpdate', 'NodeAdd', 'NodeUpdate'] as const).map((kind) => ({
    kind,
    hint: mayBecomeSchedulable,
  })),
  preFilter(pod, snapshot) {
    if (pod.pod.spec?.resourceClaims === undefined) return { kind: 'skip' };
    const claims = claimsOf(pod, snapshot);
    if (typeof claims === 'string') return { kind: 'rejected', rejection: unresolvable(claims) };
    const state = claims
      .map(({ status }) => status?.allocation?.nodeSelector?.nodeSelectorTerms)
      .filter((terms) => terms !== undefined);
    return { kind: 'filter', state };
  },
  filter(_pod, { node }, selectors) {
    const isAvailable =
      node !== undefined && selectors.every((terms) => terms.some((term) => nodeSelectorTermMatches(term, node)));
    return isAvailable ? undefined : unresolvable(reasonUnavailable);
  },
};
