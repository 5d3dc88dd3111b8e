import { formatFieldError, type FieldError } from '@naru/api';

/** Validation ratcheting: drops the errors that the stored object already has. `old` is called only if there are errors. */
export function withoutOldErrors(errors: readonly FieldError[], old: () => readonly FieldError[]): FieldError[] {
  if (errors.length === 0) return [];
  const before = new Set(old().map(formatFieldError));
  return errors.filter((each) => !before.has(formatFieldError(each)));
}
