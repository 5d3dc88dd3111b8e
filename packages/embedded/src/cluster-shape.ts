import { UsageError } from '@naru/component';
import { selectedControllerNames } from '@naru/controller-manager';
import { defaultControllers, POD_CIDR_BITS } from './cluster-defaults.ts';

/** Each node needs at least a /24 of the pod CIDR. */
const NODES_MAX = 2 ** (24 - POD_CIDR_BITS);

/** What a cluster consists of, besides its store, API server and scheduler. */
export interface ClusterShape {
  readonly nodes: number;
  /** As the controller manager's `--controllers`. */
  readonly controllers: readonly string[];
}

/** @throws UsageError for an invalid number of nodes or an unknown controller. */
export function shapeOf(options: {
  readonly nodes: number;
  readonly controllers?: readonly string[] | undefined;
}): ClusterShape {
  const { nodes, controllers = defaultControllers } = options;
  if (!Number.isInteger(nodes) || nodes < 0 || nodes > NODES_MAX)
    throw new UsageError(`nodes must be an integer from 0 to ${NODES_MAX}, not ${nodes}`);
  selectedControllerNames(controllers);
  return { nodes, controllers };
}

/** @param name a controller's canonical name */
export function runsController({ controllers }: ClusterShape, name: string): boolean {
  return selectedControllerNames(controllers).includes(name);
}
