/** Decides which Deployments of the manifests each command stands in for. Pure. */
import { UsageError } from '@naru/component';
import type { ClusterObject, OperatorCommand, OperatorDeployment } from '@naru/testing-core';
import type { Container } from '@naru/api';

export type SuiteOperator = OperatorCommand | readonly OperatorDeployment[];

/** As the command line has it. */
export interface GivenOperator extends Pick<OperatorDeployment, 'allowedExitCodes' | 'container' | 'outsideServices'> {
  /** The words after `--`, if any. */
  readonly command: readonly string[];
  /** The Deployments of that command. */
  readonly deployments: readonly string[] | undefined;
  /** The Deployments with a command of their own. */
  readonly others: readonly Pick<OperatorDeployment, 'deployment' | 'container' | 'command'>[];
}

const keyOf = ({ metadata }: ClusterObject): string => `${metadata.namespace}/${metadata.name}`;

const programOf = ({ spec }: ClusterObject): string =>
  JSON.stringify(
    (spec as { template: { spec: { containers: Container[] } } }).template.spec.containers.map(({ image, command }) => [
      image,
      command?.[0],
    ]),
  );

/** Those without a command of their own. @throws UsageError unless they all run the same program */
function remainingDeployments({ others }: GivenOperator, installed: readonly ClusterObject[]): string[] {
  const remaining = installed
    .filter(({ apiVersion, kind }) => apiVersion === 'apps/v1' && kind === 'Deployment')
    .filter((each) => !others.some(({ deployment }) => [keyOf(each), each.metadata.name].includes(deployment)));
  const keys = [...new Set(remaining.map(keyOf))];
  if (keys.length <= 1 || new Set(remaining.map(programOf)).size === 1) return keys;
  const advice =
    'give each its own with --command DEPLOYMENT=COMMAND, or name those of the command after -- with --deployment';
  throw new UsageError([`these Deployments run different programs; ${advice}:`, ...keys].join('\n  '));
}

/** @throws UsageError */
export function assignCommands(given: GivenOperator, installed: readonly ClusterObject[]): SuiteOperator {
  const { command, container, others, allowedExitCodes, outsideServices } = given;
  const names = command.length === 0 ? [] : (given.deployments ?? remainingDeployments(given, installed));
  if (command.length > 0 && names.length === 0) {
    if (others.length > 0) throw new UsageError('no Deployment is left for the command after --');
    if (container !== undefined)
      throw new UsageError('--container needs a Deployment, but the manifests of --install have none');
    if (outsideServices !== undefined)
      throw new UsageError(
        "--outside-service needs a Deployment in --install; without one, the command has the host's network",
      );
    return { command, allowedExitCodes };
  }
  return [...names.map((deployment) => ({ deployment, container, command })), ...others].map((each) => ({
    ...each,
    allowedExitCodes,
    outsideServices,
  }));
}
