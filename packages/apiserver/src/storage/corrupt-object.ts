/** Errors for stored values that cannot be decrypted or decoded, with kube-apiserver's reasons and texts. */
import { isStatusError, newInternalError, newStatusError, StatusError, type StatusCause } from '@naru/api';

/** Maximum unreadable objects named in one list error, as upstream. */
const CAUSES_MAX = 100;

const problems = {
  untransformable: 'data from the storage is not transformable',
  undecodable: 'object not decodable',
} as const;

/** The 500 for one unreadable value. `detail` must not quote the value, which may be a secret. */
export class CorruptObjectError extends StatusError {
  readonly key: string;
  readonly modRevision: number;
  /** The message without the prefix of an internal error. */
  readonly description: string;

  constructor(
    { key, modRevision }: { readonly key: string; readonly modRevision: number },
    problem: keyof typeof problems,
    detail: string,
  ) {
    const description = `StorageError: corrupt object, Code: 7, Key: ${key}, ResourceVersion: 0, AdditionalErrorMsg: ${problems[problem]} revision=${modRevision}: ${detail}`;
    super(newInternalError(description).status);
    this.key = key;
    this.modRevision = modRevision;
    this.description = description;
  }
}

/** Whether an operation failed because of unreadable objects. */
export function isUnreadable(error: unknown): boolean {
  return error instanceof CorruptObjectError || (isStatusError(error) && error.reason === 'StorageReadError');
}

/** The error of a list or watch that covers unreadable objects. */
export function newStorageReadError(errors: readonly CorruptObjectError[]): StatusError {
  const causes: StatusCause[] = errors
    .slice(0, CAUSES_MAX)
    .map(({ key, description }) => ({ reason: 'UnexpectedServerResponse', message: description, field: key }));
  if (errors.length > CAUSES_MAX)
    causes.push({ reason: 'FieldValueTooMany', message: 'too many errors, the list is truncated' });
  // kubectl prints only the message and not the causes, so the message names the first object.
  const message = `failed to read one or more objects from the storage: ${errors[0]?.description ?? ''}`;
  return newStatusError('StorageReadError', message, { name: 'list', causes });
}
