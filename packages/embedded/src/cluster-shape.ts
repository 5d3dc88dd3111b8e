import {
  countNodes,
  HOLLOW_NODES_MAX,
  nodeGroupProblem,
  nodesOfGroups,
  type GroupedNode,
  type NodeGroup,
} from '@naru/api';
import { UsageError } from '@naru/component';
import { selectedControllerNames } from '@naru/controller-manager';
import { defaultControllers, ipFamilyModes, type IpFamilyMode } from './cluster-defaults.ts';

/** The components of a cluster, besides its store, API server and scheduler. */
export interface ClusterShape {
  /** The number of `hollowNodes`. */
  readonly nodes: number;
  readonly hollowNodes: readonly GroupedNode[];
  /** As the controller manager's `--controllers`. */
  readonly controllers: readonly string[];
  /** Default: `ipv4`. */
  readonly ipFamily?: IpFamilyMode | undefined;
}

/** @throws UsageError for an invalid number or group of nodes, or an unknown controller or IP family. */
export function shapeOf(options: {
  readonly nodes: number;
  readonly nodeGroups?: readonly NodeGroup[] | undefined;
  readonly controllers?: readonly string[] | undefined;
  readonly ipFamily?: IpFamilyMode | undefined;
}): ClusterShape {
  const { nodes, nodeGroups = [], controllers = defaultControllers, ipFamily } = options;
  if (ipFamily !== undefined && !ipFamilyModes.includes(ipFamily))
    throw new UsageError(`ipFamily must be one of ${ipFamilyModes.join(', ')}, not ${ipFamily}`);
  if (!Number.isInteger(nodes) || nodes < 0 || nodes > HOLLOW_NODES_MAX)
    throw new UsageError(`nodes must be an integer from 0 to ${HOLLOW_NODES_MAX}, not ${nodes}`);
  for (const [i, group] of nodeGroups.entries()) {
    const problem = nodeGroupProblem(group);
    if (problem !== undefined) throw new UsageError(`nodeGroups[${i}]: ${problem}`);
  }
  const groups = [{ count: nodes }, ...nodeGroups];
  if (countNodes(groups) > HOLLOW_NODES_MAX)
    throw new UsageError(`a cluster has at most ${HOLLOW_NODES_MAX} nodes, not ${countNodes(groups)}`);
  selectedControllerNames(controllers);
  return { nodes: countNodes(groups), hollowNodes: nodesOfGroups(groups), controllers, ipFamily };
}

/** @param name a controller's canonical name */
export function runsController({ controllers }: Pick<ClusterShape, 'controllers'>, name: string): boolean {
  return selectedControllerNames(controllers).includes(name);
}
