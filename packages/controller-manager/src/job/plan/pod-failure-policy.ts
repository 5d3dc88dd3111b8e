/** Evaluates a Job's podFailurePolicy for a failed pod. */
import type { Job, Pod } from '@naru/api';
import type { JobSpec } from '../plan.ts';

type Rule = NonNullable<JobSpec['podFailurePolicy']>['rules'][number];
type ExitCodes = NonNullable<Rule['onExitCodes']>;
type ContainerStatus = NonNullable<NonNullable<Pod['status']>['containerStatuses']>[number];

interface FailureVerdict {
  /** The action of the first matching rule, if any. */
  readonly action: string | undefined;
  /** Whether the failure counts toward the backoff limits. */
  readonly counts: boolean;
  /** The failure message for the Job, if a FailJob rule matched. */
  readonly failsJob: string | undefined;
}

export function matchPodFailurePolicy({ spec }: Job, pod: Pod): FailureVerdict {
  for (const [index, rule] of (spec?.podFailurePolicy?.rules ?? []).entries()) {
    const match = describeMatch(pod, rule);
    if (match === undefined) continue;
    const { action } = rule;
    const failsJob = action === 'FailJob' ? `${match} matching ${action} rule at index ${index}` : undefined;
    return { action, counts: action !== 'Ignore', failsJob };
  }
  return { action: undefined, counts: true, failsJob: undefined };
}

function describeMatch({ metadata, status }: Pod, { onExitCodes, onPodConditions }: Rule): string | undefined {
  const pod = `${metadata.namespace}/${metadata.name}`;
  if (onExitCodes !== undefined) {
    const all = [...(status?.containerStatuses ?? []), ...(status?.initContainerStatuses ?? [])];
    const found = all.find((each) => matchesExitCode(each, onExitCodes));
    if (found === undefined) return undefined;
    return `Container ${found.name} for pod ${pod} failed with exit code ${found.state?.terminated?.exitCode}`;
  }
  const condition = status?.conditions?.find(({ type, status }) =>
    (onPodConditions ?? []).some((pattern) => pattern.type === type && (pattern.status ?? 'True') === status),
  );
  return condition === undefined ? undefined : `Pod ${pod} has condition ${condition.type}`;
}

function matchesExitCode({ name, state }: ContainerStatus, { containerName, operator, values }: ExitCodes): boolean {
  const exitCode = state?.terminated?.exitCode;
  // A container that succeeded matches no rule, whatever its operator.
  if (exitCode === undefined || exitCode === 0 || (containerName ?? name) !== name) return false;
  return operator === 'In' ? values.includes(exitCode) : operator === 'NotIn' && !values.includes(exitCode);
}
