/** Validators of the file paths in pods and volumes. */
import { fieldInvalid, type FieldError } from '../field-error.ts';

export function noBacksteps(path: string, value: string): FieldError[] {
  return value.split('/').includes('..') ? [fieldInvalid(path, value, "must not contain '..'")] : [];
}

/** Requires a relative path without `..` segments. */
export function descendingPath(path: string, value: string): FieldError[] {
  return [
    ...(value.startsWith('/') ? [fieldInvalid(path, value, 'must be a relative path')] : []),
    ...noBacksteps(path, value),
  ];
}

/** Requires a relative path inside the volume. A leading `..` is reserved for the volume's internal files. */
export function localPath(path: string, value: string): FieldError[] {
  const errors = descendingPath(path, value);
  if (value.startsWith('..') && !value.startsWith('../'))
    errors.push(fieldInvalid(path, value, "must not start with '..'"));
  return errors;
}
