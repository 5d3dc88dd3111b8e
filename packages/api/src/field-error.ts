/**
 * Field validation errors and the 422 Invalid status that aggregates them. Types, wording and formats are upstream's
 * (k8s.io/apimachinery/pkg/util/validation/field).
 */
import { newStatusError, type StatusError } from './status.ts';

export const fieldErrorTypes = {
  FieldValueNotFound: 'Not found',
  FieldValueRequired: 'Required value',
  FieldValueDuplicate: 'Duplicate value',
  FieldValueInvalid: 'Invalid value',
  FieldValueNotSupported: 'Unsupported value',
  FieldValueForbidden: 'Forbidden',
  FieldValueTooLong: 'Too long',
  FieldValueTooMany: 'Too many',
  FieldValueTypeInvalid: 'Invalid value',
} as const;

export type FieldErrorType = keyof typeof fieldErrorTypes;

export interface FieldError {
  readonly type: FieldErrorType;
  /** Path such as `spec.containers[0].name`. */
  readonly field: string;
  readonly value?: unknown;
  readonly detail: string;
}

export const fieldRequired = (field: string, detail = ''): FieldError => ({
  type: 'FieldValueRequired',
  field,
  detail,
});
export const fieldInvalid = (field: string, value: unknown, detail: string): FieldError => ({
  type: 'FieldValueInvalid',
  field,
  value,
  detail,
});
export const fieldTypeInvalid = (field: string, value: unknown, detail: string): FieldError => ({
  type: 'FieldValueTypeInvalid',
  field,
  value,
  detail,
});
export const fieldDuplicate = (field: string, value: unknown): FieldError => ({
  type: 'FieldValueDuplicate',
  field,
  value,
  detail: '',
});
export const fieldNotFound = (field: string, value: unknown): FieldError => ({
  type: 'FieldValueNotFound',
  field,
  value,
  detail: '',
});
export const fieldForbidden = (field: string, detail: string): FieldError => ({
  type: 'FieldValueForbidden',
  field,
  detail,
});
export const fieldNotSupported = (field: string, value: unknown, supported: readonly string[]): FieldError => ({
  type: 'FieldValueNotSupported',
  field,
  value,
  detail: `supported values: ${supported.map((each) => JSON.stringify(each)).join(', ')}`,
});
export const fieldTooLong = (field: string, maxLength: number): FieldError => ({
  type: 'FieldValueTooLong',
  field,
  detail: `may not be more than ${maxLength} ${maxLength === 1 ? 'byte' : 'bytes'}`,
});

/** Formats the error without its path, such as `Required value: must be set`. */
export function fieldErrorBody(error: FieldError): string {
  const type = fieldErrorTypes[error.type];
  const shown =
    error.value === undefined || error.type === 'FieldValueTooLong' ? '' : `: ${JSON.stringify(error.value)}`;
  return `${type}${shown}${error.detail === '' ? '' : `: ${error.detail}`}`;
}

export function formatFieldError(error: FieldError): string {
  return `${error.field}: ${fieldErrorBody(error)}`;
}

/** Errors beyond this much text are only counted. Each item of a list can have an error that quotes the whole list. */
const REPORTED_CHARACTERS_MAX = 1024 * 1024;

function reportedErrors(errors: readonly FieldError[]): readonly FieldError[] {
  let characters = 0;
  const last = errors.findIndex((each) => (characters += formatFieldError(each).length) > REPORTED_CHARACTERS_MAX);
  return last === -1 ? errors : errors.slice(0, last + 1);
}

/** Formats errors as one message, without duplicates. Several are enclosed in brackets. */
export function formatFieldErrors(errors: readonly FieldError[]): string {
  const reported = reportedErrors(errors);
  const texts = [...new Set(reported.map(formatFieldError))];
  if (reported.length < errors.length) texts.push(`and ${errors.length - reported.length} more`);
  return texts.length === 1 ? texts.join() : `[${texts.join(', ')}]`;
}

/** Builds the 422 Invalid error for an object that fails validation. */
export function newInvalid(
  kind: { readonly group: string; readonly kind: string },
  name: string,
  errors: readonly FieldError[],
): StatusError {
  const qualified = kind.group === '' ? kind.kind : `${kind.kind}.${kind.group}`;
  return newStatusError('Invalid', `${qualified} "${name}" is invalid: ${formatFieldErrors(errors)}`, {
    ...(name === '' ? {} : { name }),
    ...(kind.group === '' ? {} : { group: kind.group }),
    ...(kind.kind === '' ? {} : { kind: kind.kind }),
    causes: reportedErrors(errors).map((error) => ({
      reason: error.type,
      message: fieldErrorBody(error),
      field: error.field,
    })),
  });
}
