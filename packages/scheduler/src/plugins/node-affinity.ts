import {
  matchesNodeAffinity as specMatchesNode,
  nodeSelectorTermMatches,
  type Affinity,
  type Node,
  type Stored,
} from '@naru/api';
import type { NodeInfo } from '../framework/node-info.ts';
import { normalizeScores, unresolvable, type Plugin, type QueueingHint } from '../framework/plugin.ts';
import type { PodInfo } from '../framework/pod-info.ts';

const reason = "node(s) didn't match Pod's node affinity/selector";

/** Whether the node satisfies the pod's nodeSelector and required node affinity. */
export function matchesNodeAffinity(pod: PodInfo, node: Stored<Node>): boolean {
  return specMatchesNode(pod.pod.spec, node);
}

/** The nodes that the required terms select by metadata.name; undefined if any term is not restricted by name. */
function namedNodes(pod: PodInfo): ReadonlySet<string> | undefined {
  const required = pod.pod.spec?.affinity?.nodeAffinity?.requiredDuringSchedulingIgnoredDuringExecution;
  if (required === undefined || required.nodeSelectorTerms.length === 0) return undefined;
  const names = new Set<string>();
  for (const term of required.nodeSelectorTerms) {
    let ofTerm: Set<string> | undefined;
    for (const { key, operator, values } of term.matchFields ?? []) {
      if (key !== 'metadata.name' || operator !== 'In') continue;
      const wanted = new Set(values ?? []);
      ofTerm = ofTerm === undefined ? wanted : ofTerm.intersection(wanted);
    }
    if (ofTerm === undefined) return undefined;
    for (const name of ofTerm) names.add(name);
  }
  return names;
}

type NodeAffinity = NonNullable<Affinity['nodeAffinity']>;
type PreferredTerms = NonNullable<NodeAffinity['preferredDuringSchedulingIgnoredDuringExecution']>;

const reasonEnforced = "node(s) didn't match scheduler-enforced node affinity";

/**
 * Filters by nodeSelector and required node affinity, and scores by preferred terms. `added` applies to every pod of the profile.
 */
export function nodeAffinity(added: NodeAffinity = {}): Plugin<undefined, PreferredTerms> {
  const enforces = added.requiredDuringSchedulingIgnoredDuringExecution !== undefined;
  const enforced = { affinity: { nodeAffinity: added } };
  const accepts = (pod: PodInfo, node: Stored<Node>): boolean =>
    specMatchesNode(enforced, node) && matchesNodeAffinity(pod, node);
  const nowMatches: QueueingHint = (pod, event) => {
    if (event.kind === 'NodeAdd') return accepts(pod, event.node);
    return event.kind === 'NodeUpdate' && accepts(pod, event.node) && !accepts(pod, event.old);
  };
  return {
    name: 'NodeAffinity',
    events: [
      { kind: 'NodeAdd', hint: nowMatches },
      { kind: 'NodeUpdate', hint: nowMatches },
    ],
    preFilter(pod) {
      const spec = pod.pod.spec;
      const required = spec?.affinity?.nodeAffinity?.requiredDuringSchedulingIgnoredDuringExecution;
      if (!enforces && required === undefined && Object.keys(spec?.nodeSelector ?? {}).length === 0)
        return { kind: 'skip' };
      const nodeNames = namedNodes(pod);
      if (nodeNames?.size === 0) return { kind: 'rejected', rejection: unresolvable('pod affinity terms conflict') };
      return { kind: 'filter', state: undefined, ...(nodeNames === undefined ? {} : { nodeNames }) };
    },
    filter(pod, { node }) {
      if (enforces && (node === undefined || !specMatchesNode(enforced, node))) return unresolvable(reasonEnforced);
      return node !== undefined && matchesNodeAffinity(pod, node) ? undefined : unresolvable(reason);
    },
    preScore(pod) {
      const own = pod.pod.spec?.affinity?.nodeAffinity?.preferredDuringSchedulingIgnoredDuringExecution ?? [];
      const terms = [...(added.preferredDuringSchedulingIgnoredDuringExecution ?? []), ...own];
      return terms.length === 0 ? undefined : terms;
    },
    score(_pod, { node }: NodeInfo, terms) {
      let score = 0;
      for (const { weight, preference } of terms)
        if (node !== undefined && nodeSelectorTermMatches(preference, node)) score += weight;
      return score;
    },
    normalizeScores(scores) {
      normalizeScores(scores);
    },
  };
}
