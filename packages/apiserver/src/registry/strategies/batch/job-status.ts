/** Validates a Job's status. External controllers (`spec.managedBy`) must follow the same life cycle as the built-in one. */
import {
  fieldDuplicate,
  fieldInvalid,
  fieldRequired,
  isConditionTrue,
  type FieldError,
  type Job,
  type UnstructuredObject,
} from '@naru/api';
import { immutableMessage, nonNegative } from '@naru/api/rules';
import { specOf, statusOf } from '../spec-of.ts';
import { firstCommonIndex, parseIndexList } from './index-list.ts';

type Spec = Partial<NonNullable<Job['spec']>>;
type Status = Partial<NonNullable<Job['status']>>;

const has = ({ conditions }: Status, type: string): boolean => isConditionTrue(conditions, type);
const conditionError = (detail: string): FieldError => fieldInvalid('status.conditions', undefined, detail);

const exclusiveConditions = [
  ['Complete', 'Failed'],
  ['Complete', 'FailureTarget'],
  ['SuccessCriteriaMet', 'Failed'],
  ['SuccessCriteriaMet', 'FailureTarget'],
] as const;

/** Each terminal condition, and the interim condition that must accompany it. */
const terminalConditions = [
  ['Failed', 'FailureTarget'],
  ['Complete', 'SuccessCriteriaMet'],
] as const;

export function validateJobStatus(object: UnstructuredObject, oldObject: UnstructuredObject): FieldError[] {
  const [spec, status, old] = [specOf<Spec>(object), statusOf<Status>(object), statusOf<Status>(oldObject)];
  return [
    ...validateCounts(status),
    ...validateJobConditions(status, old),
    ...validateTimes(spec, status, old),
    ...(has(status, 'Complete') || has(status, 'Failed') ? validateFinished(spec, status) : []),
    ...validateIndexes(spec, status, old),
    ...validateCountersGrow(spec, status, old),
  ];
}

function validateCounts(status: Status): FieldError[] {
  const counts = ['active', 'succeeded', 'failed', 'ready', 'terminating'] as const;
  const errors = counts.flatMap((field) => nonNegative(`status.${field}`, status[field]));
  const seen = new Set<string>();
  for (const field of ['succeeded', 'failed'] as const)
    for (const [i, uid] of (status.uncountedTerminatedPods?.[field] ?? []).entries()) {
      const path = `status.uncountedTerminatedPods.${field}[${i}]`;
      if (uid === '') errors.push(fieldInvalid(path, uid, 'must not be empty'));
      else if (seen.has(uid)) errors.push(fieldDuplicate(path, uid));
      seen.add(uid);
    }
  if (status.ready !== undefined && status.ready > (status.active ?? 0))
    errors.push(fieldInvalid('status.ready', status.ready, 'cannot set more ready pods than active'));
  return errors;
}

function validateJobConditions(status: Status, old: Status): FieldError[] {
  const errors = exclusiveConditions
    .filter(([a, b]) => has(status, a) && has(status, b))
    .map(([a, b]) => conditionError(`cannot set ${a}=True and ${b}=true conditions`));
  for (const [terminal, interim] of terminalConditions)
    if (has(status, terminal) && !has(status, interim))
      errors.push(conditionError(`cannot set ${terminal}=True condition without the ${interim}=true condition`));
  for (const type of terminalConditions.flat())
    if (has(old, type) && !has(status, type))
      errors.push(conditionError(`cannot disable the terminal ${type}=True condition`));
  if (has(old, 'Complete') && !has(old, 'SuccessCriteriaMet') && has(status, 'SuccessCriteriaMet'))
    errors.push(conditionError('cannot set SuccessCriteriaMet=True for Job already has Complete=true conditions'));
  return errors;
}

function validateTimes({ suspend }: Spec, status: Status, old: Status): FieldError[] {
  const { startTime, completionTime } = status;
  const path = 'status.completionTime';
  const errors: FieldError[] = [];
  if (completionTime === undefined) {
    if (has(status, 'Complete')) errors.push(fieldRequired(path, 'completionTime is required for Complete jobs'));
  } else if (!has(status, 'Complete'))
    errors.push(
      fieldInvalid(path, completionTime, 'cannot set completionTime when there is no Complete=True condition'),
    );
  // Decoding has normalized both times to UTC, so they compare as text.
  if (startTime !== undefined && completionTime !== undefined && completionTime < startTime)
    errors.push(fieldInvalid(path, completionTime, 'must be equal to or after `startTime`'));
  if (old.completionTime !== undefined && completionTime !== undefined && completionTime !== old.completionTime)
    errors.push(fieldInvalid(path, completionTime, immutableMessage));
  const isResuming = has(old, 'Suspended') && !has(status, 'Suspended');
  if (old.startTime !== undefined && startTime !== old.startTime && suspend !== true && !isResuming)
    errors.push(fieldInvalid('status.startTime', startTime ?? null, 'field is immutable for unsuspended job once set'));
  return errors;
}

function validateFinished(spec: Spec, status: Status): FieldError[] {
  const errors = (['active', 'terminating'] as const)
    .filter((field) => (status[field] ?? 0) > 0)
    .map((field) => fieldInvalid(`status.${field}`, status[field], `${field}>0 is invalid for finished job`));
  // A suspended Job with no completions finishes without starting.
  if (status.startTime === undefined && !(spec.suspend === true && spec.completions === 0))
    errors.push(fieldRequired('status.startTime', 'startTime is required for finished job'));
  const { succeeded = [], failed = [] } = status.uncountedTerminatedPods ?? {};
  if (succeeded.length + failed.length > 0)
    errors.push(
      fieldInvalid('status.uncountedTerminatedPods', status.uncountedTerminatedPods, 'must be empty for finished job'),
    );
  return errors;
}

function validateIndexes(spec: Spec, status: Status, old: Status): FieldError[] {
  const { completedIndexes = '', failedIndexes } = status;
  if (completedIndexes === (old.completedIndexes ?? '') && failedIndexes === old.failedIndexes) return [];
  const errors: FieldError[] = [];
  const refuse = (field: 'completedIndexes' | 'failedIndexes', detail: string): void => {
    errors.push(fieldInvalid(`status.${field}`, status[field], detail));
  };
  const [completed = [], failed = []] = (['completedIndexes', 'failedIndexes'] as const).map((field) => {
    const parsed = parseIndexList(status[field] ?? '', spec.completions ?? Infinity);
    if (typeof parsed !== 'string') return parsed;
    // An unchanged list may exceed the completions of an elastic Job that was scaled down.
    if (status[field] !== old[field]) refuse(field, `error parsing ${field}: ${parsed}`);
    return [];
  });
  if (completedIndexes !== '' && spec.completionMode !== 'Indexed')
    refuse('completedIndexes', 'cannot set non-empty completedIndexes when non-indexed completion mode');
  if (failedIndexes !== undefined && spec.backoffLimitPerIndex === undefined)
    refuse('failedIndexes', 'cannot set non-null failedIndexes when backoffLimitPerIndex is null');
  const common = firstCommonIndex(completed, failed);
  if (common !== undefined) refuse('failedIndexes', `failedIndexes and completedIndexes overlap at index: ${common}`);
  return errors;
}

function validateCountersGrow(spec: Spec, status: Status, old: Status): FieldError[] {
  // Scaling down an elastic Indexed Job discards the successes of the removed indexes.
  const isElastic = spec.completionMode === 'Indexed' && spec.completions === spec.parallelism;
  return (isElastic ? (['failed'] as const) : (['failed', 'succeeded'] as const))
    .filter((field) => (status[field] ?? 0) < (old[field] ?? 0))
    .map((field) => fieldInvalid(`status.${field}`, status[field] ?? 0, `cannot decrease the ${field} counter`));
}
