/**
 * Failures, and the messages that the CLI prints for them. In a message, `naru COMMAND` in backticks stands for that command on the
 * user's data directory, and the CLI completes it. A command for another directory or machine has `--data-dir DIR`.
 */

/** No cluster is running in the data directory. */
export class NotRunningError extends Error {
  override readonly name = 'NotRunningError';
}

/** The command was understood, but cannot be carried out. */
export class RefusedError extends Error {
  override readonly name = 'RefusedError';
}

/** The exit status of `MustNotServeError`, after which systemd does not restart the machine. */
export const MUST_NOT_SERVE_EXIT = 3;

/** A control-plane machine disagrees with the others, and needs its user. */
export class MustNotServeError extends RefusedError {}

const CONNECTION_LOST = /^(?:ECONNRESET|UND_ERR_SOCKET|UND_ERR_\w+_TIMEOUT)$/u;
const DEFECTS: ReadonlySet<string> = new Set(['AssertionError', 'RangeError', 'ReferenceError', 'TypeError']);

const remedies: Readonly<Record<string, string>> = {
  ENOSPC: 'the disk is full; free some space',
  EDQUOT: 'the disk quota is used up; free some space',
  EROFS: 'the file system is read-only',
  EACCES: "permission denied; if the cluster is another user's, run the command as that user",
};

/** One message without a stack trace, unless the error is a defect in naru. */
export function describeFailure(error: unknown): string {
  if (!(error instanceof Error)) return String(error);
  // A cleanup that fails after an error hides that error.
  if ('suppressed' in error) return describeFailure(error.suppressed);
  if (error instanceof AggregateError) return describeFailure(error.errors[0]);
  if (DEFECTS.has(error.name)) return `internal error: ${error.stack}`;
  const { syscall, code = '', path } = error as NodeJS.ErrnoException;
  if (Object.hasOwn(remedies, code)) return `cannot use ${path ?? 'a file'}: ${remedies[code]}`;
  const isUnreachable = syscall === 'connect' || CONNECTION_LOST.test(code);
  return isUnreachable ? `the cluster did not respond (${error.message}); see \`naru status\`` : error.message;
}

/** The error for commands that only read credentials. `naru up` regenerates the file, or explains why it cannot. */
export function damagedCredentials(path: string, cause?: unknown): RefusedError {
  const remedy = 'Restart the cluster to repair it: `naru down` and `naru up`, or `docker compose restart pki`.';
  return new RefusedError(`${path} is missing or damaged\n${remedy}`, { cause });
}
