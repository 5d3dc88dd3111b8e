/** Resolves with the request's result, or with undefined if it fails with an error that one of the predicates accepts. */
export async function ignoreErrors<T>(
  request: Promise<T>,
  ...predicates: readonly ((error: unknown) => boolean)[]
): Promise<T | undefined> {
  try {
    return await request;
  } catch (error) {
    if (predicates.some((accepts) => accepts(error))) return undefined;
    throw error;
  }
}
