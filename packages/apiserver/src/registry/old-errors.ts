import { formatFieldError, type FieldError } from '@naru/api';

/** Validation ratcheting: drops the errors that the stored object already has. `old` is called only if there are errors. */
export function withoutOldErrors(errors: readonly FieldError[], old: () => readonly FieldError[]): FieldError[] {
  if (errors.length === 0) return [];
  const oldErrors = old();
  const texts = new Set(oldErrors.map(formatFieldError));
  // Formatting is costly for errors that quote a whole list, so the field is compared first.
  const fields = new Set(oldErrors.map(({ field }) => field));
  return errors.filter((each) => !fields.has(each.field) || !texts.has(formatFieldError(each)));
}
