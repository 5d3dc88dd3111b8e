import { fieldRequired, isJsonObject, type FieldError, type UnstructuredObject } from '@naru/api';
import { immutable, nonNegative } from '@naru/api/rules';
import type { Strategy } from '../../strategy.ts';

const isOfAnotherType = (data: unknown): boolean => (data ?? undefined) !== undefined && !isJsonObject(data);

function validateRevision(object: UnstructuredObject): FieldError[] {
  const { data, revision } = object as { data?: unknown; revision?: number };
  return [
    ...nonNegative('revision', revision),
    ...(data === undefined || data === null ? [fieldRequired('data', 'data is mandatory')] : []),
    ...(isOfAnotherType(data) ? [fieldRequired('data', 'data must be a valid JSON object')] : []),
  ];
}

export const controllerRevisionStrategy: Strategy = {
  validate: validateRevision,
  validateUpdate: (object, old) => [...validateRevision(object), ...immutable('data', object['data'], old['data'])],
};
