/** Validates the policies in a Job's spec: pod failure, pod replacement, success, and limits per index. */
import { fieldInvalid, fieldRequired, fieldTooLong, pushAll, type FieldError, type Job } from '@naru/api';
import { duplicates, eachOf, labelName, maxItems, nonNegative, oneOf, optionalOneOf } from '@naru/api/rules';
import { conditionStatuses } from '../conditions.ts';
import { parseIndexList } from './index-list.ts';

type JobSpec = NonNullable<Job['spec']>;
type FailureRule = NonNullable<JobSpec['podFailurePolicy']>['rules'][number];
type SuccessRule = NonNullable<JobSpec['successPolicy']>['rules'][number];

const RULES_MAX = 20;
const POD_CONDITIONS_MAX = 20;
const EXIT_CODES_MAX = 255;
const SUCCEEDED_INDEXES_BYTES_MAX = 64 * 1024;
/** Above this many completions, `status.failedIndexes` needs a tighter bound to fit in the object. */
const MANY_COMPLETIONS = 100_000;
const WITH_MANY_COMPLETIONS_MAX = 10_000;
const FAILED_INDEXES_MAX = 100_000;

export function validateJobPolicies(path: string, spec: JobSpec): FieldError[] {
  const { podFailurePolicy, podReplacementPolicy } = spec;
  const rules = `${path}.podFailurePolicy.rules`;
  const replacements = podFailurePolicy === undefined ? ['Failed', 'TerminatingOrFailed'] : ['Failed'];
  return [
    ...(spec.completionMode === 'Indexed' ? [...validateIndexLimits(path, spec), ...validateSuccess(path, spec)] : []),
    ...maxItems(rules, podFailurePolicy?.rules, RULES_MAX),
    ...eachOf(rules, podFailurePolicy?.rules, (at, rule) => validateFailureRule(at, rule, spec)),
    ...optionalOneOf(`${path}.podReplacementPolicy`, podReplacementPolicy, replacements),
  ];
}

function atMost(path: string, value: number | undefined, max: number, detail: string): FieldError[] {
  return value !== undefined && value > max
    ? [fieldInvalid(path, value, `must be less than or equal to ${detail}`)]
    : [];
}

function validateIndexLimits(path: string, spec: JobSpec): FieldError[] {
  const { completions = 0, parallelism, backoffLimitPerIndex, maxFailedIndexes } = spec;
  const at = `${path}.maxFailedIndexes`;
  if (backoffLimitPerIndex === undefined)
    return maxFailedIndexes === undefined
      ? []
      : [fieldRequired(`${path}.backoffLimitPerIndex`, 'when maxFailedIndexes is specified')];
  const errors = [
    ...atMost(at, maxFailedIndexes, completions, 'completions'),
    ...atMost(at, maxFailedIndexes, FAILED_INDEXES_MAX, String(FAILED_INDEXES_MAX)),
  ];
  if (completions <= MANY_COMPLETIONS) return errors;
  const detail = `${WITH_MANY_COMPLETIONS_MAX} when completions are above ${MANY_COMPLETIONS} and used with backoff limit per index`;
  if (maxFailedIndexes === undefined)
    errors.push(fieldRequired(at, `must be specified when completions is above ${MANY_COMPLETIONS}`));
  return [
    ...errors,
    ...atMost(`${path}.parallelism`, parallelism, WITH_MANY_COMPLETIONS_MAX, detail),
    ...atMost(at, maxFailedIndexes, WITH_MANY_COMPLETIONS_MAX, detail),
  ];
}

function validateFailureRule(path: string, rule: FailureRule, spec: JobSpec): FieldError[] {
  const { action, onExitCodes, onPodConditions = [] } = rule;
  const errors = oneOf(`${path}.action`, action, ['Count', 'FailIndex', 'FailJob', 'Ignore']);
  if (action === 'FailIndex' && spec.backoffLimitPerIndex === undefined)
    errors.push(fieldInvalid(`${path}.action`, action, 'requires the backoffLimitPerIndex to be set'));
  if (onExitCodes !== undefined) pushAll(errors, validateExitCodes(`${path}.onExitCodes`, onExitCodes, spec));
  if (onExitCodes !== undefined && onPodConditions.length > 0)
    errors.push(fieldInvalid(path, undefined, 'specifying both OnExitCodes and OnPodConditions is not supported'));
  if (onExitCodes === undefined && onPodConditions.length === 0)
    errors.push(fieldInvalid(path, undefined, 'specifying one of OnExitCodes and OnPodConditions is required'));
  return [
    ...errors,
    ...maxItems(`${path}.onPodConditions`, onPodConditions, POD_CONDITIONS_MAX),
    ...eachOf(`${path}.onPodConditions`, onPodConditions, (at, { type, status }) => [
      ...labelName(`${at}.type`, type),
      ...oneOf(`${at}.status`, status, conditionStatuses),
    ]),
  ];
}

function validateExitCodes(path: string, codes: NonNullable<FailureRule['onExitCodes']>, spec: JobSpec): FieldError[] {
  const { operator, containerName } = codes;
  const values = codes.values ?? [];
  const { containers, initContainers } = spec.template?.spec ?? {};
  const errors = oneOf(`${path}.operator`, operator, ['In', 'NotIn']);
  const isNamed = ({ name }: { readonly name: string }): boolean => name === containerName;
  if (containerName !== undefined && containers?.some(isNamed) !== true && initContainers?.some(isNamed) !== true)
    errors.push(
      fieldInvalid(
        `${path}.containerName`,
        containerName,
        'must be one of the container or initContainer names in the pod template',
      ),
    );
  const at = `${path}.values`;
  if (values.length === 0) errors.push(fieldInvalid(at, values, 'at least one value is required'));
  if (operator === 'In' && values.includes(0))
    errors.push(fieldInvalid(`${at}[${values.indexOf(0)}]`, 0, 'must not be 0 for the In operator'));
  if (values.some((value, i) => value < (values[i - 1] ?? value)))
    errors.push(fieldInvalid(at, values, 'must be ordered'));
  return [...errors, ...maxItems(at, values, EXIT_CODES_MAX), ...duplicates(at, values)];
}

function validateSuccess(path: string, { successPolicy, completions }: JobSpec): FieldError[] {
  if (successPolicy === undefined || completions === undefined) return [];
  const [at, rules] = [`${path}.successPolicy.rules`, successPolicy.rules ?? []];
  if (rules.length === 0)
    return [fieldRequired(at, 'at least one rules must be specified when the successPolicy is specified')];
  return [
    ...maxItems(at, rules, RULES_MAX),
    ...eachOf(at, rules, (place, rule) => validateSuccessRule(place, rule, completions)),
  ];
}

function validateSuccessRule(path: string, rule: SuccessRule, completions: number): FieldError[] {
  const { succeededCount: count, succeededIndexes: indexes } = rule;
  if (count === undefined && indexes === undefined)
    return [fieldRequired(path, 'at least one of succeededCount or succeededIndexes must be specified')];
  const [countPath, indexesPath] = [`${path}.succeededCount`, `${path}.succeededIndexes`];
  const errors = [
    ...nonNegative(countPath, count),
    ...atMost(countPath, count, completions, `${completions} (the number of specified completions)`),
  ];
  if (indexes === undefined) return errors;
  if (indexes.length > SUCCEEDED_INDEXES_BYTES_MAX)
    return [...errors, fieldTooLong(indexesPath, SUCCEEDED_INDEXES_BYTES_MAX)];
  const intervals = parseIndexList(indexes, completions);
  if (typeof intervals === 'string')
    return [...errors, fieldInvalid(indexesPath, indexes, `error parsing succeededIndexes: ${intervals}`)];
  const total = intervals.reduce((sum, [first, last]) => sum + last - first + 1, 0);
  const detail = `${total} (the number of indexes in the specified succeededIndexes field)`;
  return [...errors, ...atMost(countPath, count, total, detail)];
}
