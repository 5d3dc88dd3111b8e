import { fieldInvalid, fieldRequired, type FieldError } from '@naru/api';
import { duplicates, eachOf, labelName, maxBytes, optionalOneOf } from '@naru/api/rules';

export interface Condition {
  readonly type?: string;
  readonly status?: string;
  readonly reason?: string;
  readonly message?: string;
  readonly observedGeneration?: number;
  readonly lastTransitionTime?: string | null;
}

export const conditionStatuses = ['False', 'True', 'Unknown'];

const REASON_BYTES_MAX = 1024;
const MESSAGE_BYTES_MAX = 32 * 1024;
const reasonPattern = /^[A-Za-z]([\w,:]*\w)?$/u;

/** Validates a list of metav1.Condition. */
export function validateConditions(path: string, conditions: readonly Condition[] = []): FieldError[] {
  const types = conditions.map(({ type = '' }) => type);
  return [...duplicates(path, types, '.type'), ...eachOf(path, conditions, validateCondition)];
}

function validateCondition(path: string, condition: Condition): FieldError[] {
  const { type, status = '', reason = '', message, observedGeneration = 0, lastTransitionTime } = condition;
  const errors = [...labelName(`${path}.type`, type), ...optionalOneOf(`${path}.status`, status, conditionStatuses)];
  if (observedGeneration < 0)
    errors.push(
      fieldInvalid(`${path}.observedGeneration`, observedGeneration, 'must be greater than or equal to zero'),
    );
  if (!lastTransitionTime) errors.push(fieldRequired(`${path}.lastTransitionTime`));
  if (reason === '') errors.push(fieldRequired(`${path}.reason`));
  else if (!reasonPattern.test(reason))
    errors.push(
      fieldInvalid(
        `${path}.reason`,
        reason,
        "a condition reason must start with alphabetic character, optionally followed by a string of alphanumeric characters or '_,:', and must end with an alphanumeric character or '_'",
      ),
    );
  return [
    ...errors,
    ...maxBytes(`${path}.reason`, reason, REASON_BYTES_MAX),
    ...maxBytes(`${path}.message`, message, MESSAGE_BYTES_MAX),
  ];
}
