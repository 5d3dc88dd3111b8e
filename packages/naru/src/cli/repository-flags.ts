/** The flags that name a backup repository, or a backup in one. */
import { resolve } from 'node:path';
import { UsageError, type FlagTable, type FlagValues } from '@naru/component';
import type { BackupOptions } from '../spec/options.ts';

export const credentialsFlag = {
  'backup-credentials': {
    type: 'string',
    description:
      "File with lines NAME=VALUE: the repository's RESTIC_PASSWORD, and its storage's credentials, such as AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY.",
  },
} as const satisfies FlagTable;

export const sourceFlags = {
  from: { type: 'string', description: 'The restic repository that was given to --backup-to.' },
  ...credentialsFlag,
} as const satisfies FlagTable;

export const atFlag = {
  at: {
    type: 'string',
    description:
      'The ID of a backup, or a time such as 2030-01-31T18:00:00Z for the last backup that had begun by then.',
  },
} as const satisfies FlagTable;

/** @throws UsageError */
export function parseAt(at: string | undefined): string | undefined {
  if (at === undefined || /^[\da-f]{8}$/u.test(at) || (/^\d{4}-\d\d-\d\d[T ]\d\d:\d\d/u.test(at) && Date.parse(at) > 0))
    return at;
  throw new UsageError(`--at must be the ID of a backup, or a time such as 2030-01-31T18:00:00Z; ${at} is neither`);
}

/** A location without one of restic's prefixes is a directory. @throws UsageError, without quoting a password */
function parseLocation(flag: string, location: string, cwd: string): string {
  if (/^[^/]*\/\/[^/@:]*:[^@]*@/u.test(location))
    throw new UsageError(
      `--${flag} must not contain a password; put RESTIC_REST_USERNAME and RESTIC_REST_PASSWORD into the file of --backup-credentials`,
    );
  if (/^(?:s3|sftp|rest|b2|azure|gs|swift|rclone):/u.test(location)) return location;
  if (/^(?!local:)[^/]*:/u.test(location))
    throw new UsageError(`--${flag} must be a directory, or begin with one of restic's prefixes, such as s3: or sftp:`);
  return resolve(cwd, location.replace(/^local:/u, ''));
}

/** @returns only the options that were given; an empty value unsets one. @throws UsageError */
export function parseRepositoryFlags(
  flag: 'backup-to' | 'from',
  values: { readonly [F in typeof flag]?: string | undefined } & FlagValues<typeof credentialsFlag>,
  cwd: string,
): Pick<BackupOptions, 'repository' | 'credentials'> {
  const [location, file] = [values[flag], values['backup-credentials']];
  return {
    ...(location !== undefined && { repository: location === '' ? undefined : parseLocation(flag, location, cwd) }),
    ...((file !== undefined || location === '') && { credentials: file ? resolve(cwd, file) : undefined }),
  };
}
