// Failures that the command prints without a stack trace, with exit status 1.

/** No cluster runs on the data directory. */
export class NotRunningError extends Error {
  override readonly name = 'NotRunningError';
}

/** The command was understood, but cannot be carried out. */
export class RefusedError extends Error {
  override readonly name = 'RefusedError';
}
