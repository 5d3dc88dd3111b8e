// Expected failures. The CLI prints them without a stack trace and exits with status 1.

/** No cluster is running in the data directory. */
export class NotRunningError extends Error {
  override readonly name = 'NotRunningError';
}

/** The command was understood, but cannot be carried out. */
export class RefusedError extends Error {
  override readonly name = 'RefusedError';
}
