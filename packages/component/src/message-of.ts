/** The message of a thrown value, which need not be an Error of this realm. */
export function messageOf(error: unknown): string {
  return String((error as Partial<Error> | null | undefined)?.message ?? error);
}
