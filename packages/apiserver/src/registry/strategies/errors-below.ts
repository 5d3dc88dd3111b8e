import type { FieldError } from '@naru/api';

/** Prefixes the relative paths of schema errors with that of the validated value. Upstream prints the empty path as `<nil>`. */
export function errorsBelow(path: string, errors: readonly FieldError[]): FieldError[] {
  return errors.map((error) => {
    const { field } = error;
    if (field === '' || field === '<nil>') return { ...error, field: path === '' ? '<nil>' : path };
    return { ...error, field: path === '' || field.startsWith('[') ? path + field : `${path}.${field}` };
  });
}
