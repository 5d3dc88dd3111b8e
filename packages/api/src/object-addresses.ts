/** The dual-stack fields of Pods and Nodes. Clients that predate dual-stack set only the singular field. */
import type { Node, Pod } from './object.ts';

const orSingle = (list: readonly string[] = [], single = ''): readonly string[] =>
  list.length > 0 || single === '' ? list : [single];

/** A pod's IPs, primary first. */
export const podIPsOf = ({ status }: Pod): readonly string[] =>
  orSingle(
    status?.podIPs?.map(({ ip }) => ip),
    status?.podIP,
  );

/** A node's pod CIDRs, primary first. */
export const podCIDRsOf = (node: Node | undefined): readonly string[] =>
  orSingle(node?.spec?.podCIDRs, node?.spec?.podCIDR);
