/** Overwrites `fields` with those of `from`. A field absent from it is deleted, so that no-op updates compare equal. */
export function copyFields<T extends object>(
  into: T,
  from: Partial<NoInfer<T>>,
  ...fields: readonly (keyof T)[]
): void {
  for (const field of fields) {
    const value = from[field];
    if (value === undefined) delete into[field];
    else into[field] = value;
  }
}
