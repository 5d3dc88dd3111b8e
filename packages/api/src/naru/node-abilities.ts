/** What naru's nodes report about the things that they cannot do. */
import { findCondition } from '../condition.ts';
import type { Node } from '../object.ts';

/** The Node condition of a container node whose kernel cannot enforce NetworkPolicies. Its message is the reason. */
export const NETWORK_POLICY_UNAVAILABLE = 'NetworkPolicyUnavailable';

export const runsProcesses = ({ status }: Node): boolean =>
  status?.nodeInfo?.containerRuntimeVersion?.startsWith('process://') === true;

function policyObstacle(node: Node): string | undefined {
  if (runsProcesses(node)) return "pods of the process runtime share the host's network; use container nodes";
  const condition = findCondition(node.status?.conditions, NETWORK_POLICY_UNAVAILABLE);
  return condition?.status === 'True' ? (condition.message ?? 'no reason is given') : undefined;
}

/** One sentence for each reason why some of these nodes do not enforce NetworkPolicies. */
export function describeUnenforcedPolicies(nodes: readonly Node[]): readonly string[] {
  return [...Map.groupBy(nodes, policyObstacle)].flatMap(([reason, [first, ...others]]) => {
    const more = others.length === 0 ? '' : ` and ${others.length} other node${others.length === 1 ? '' : 's'}`;
    return reason === undefined ? [] : `NetworkPolicies are not enforced on ${first?.metadata.name}${more}: ${reason}`;
  });
}
