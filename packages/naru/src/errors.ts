// Expected failures. The CLI prints them without a stack trace and exits with status 1.
import { isStatusError } from '@naru/api';

/** No cluster is running in the data directory. */
export class NotRunningError extends Error {
  override readonly name = 'NotRunningError';
}

/** The command was understood, but cannot be carried out. */
export class RefusedError extends Error {
  override readonly name = 'RefusedError';
}

const CONNECTION_LOST = /^(?:ECONNRESET|UND_ERR_SOCKET|UND_ERR_\w+_TIMEOUT)$/u;

/** The message for an expected failure, including those of API requests; undefined for any other error. */
export function describeFailure(error: unknown): string | undefined {
  if (error instanceof NotRunningError || error instanceof RefusedError || isStatusError(error)) return error.message;
  if (!(error instanceof Error)) return undefined;
  const { syscall, code } = error as { readonly syscall?: unknown; readonly code?: unknown };
  const isUnreachable = syscall === 'connect' || CONNECTION_LOST.test(String(code));
  return isUnreachable ? `the cluster did not respond (${error.message}); see \`naru status\`` : undefined;
}
