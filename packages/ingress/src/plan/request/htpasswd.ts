/** Reads users and password hashes from a basic auth Secret. */
import { Buffer } from 'node:buffer';
import type { Secret } from '@naru/api';
import type { BasicAuth } from '../model/protection.ts';

/** One check at these limits takes about a second. Higher costs would let one Secret delay all other logins. */
const BCRYPT_COST_MAX = 14;
const SHA_CRYPT_ROUNDS_MAX = 200_000;

/** All strings hold bytes, as Latin-1. `digest` is encoded as in the file. */
export type PasswordHash =
  | { readonly scheme: 'plain'; readonly digest: string }
  | { readonly scheme: 'bcrypt'; readonly digest: string }
  /** `{SHA}`, or `{SSHA}` with the salt after the SHA-1 digest. */
  | { readonly scheme: 'sha1'; readonly digest: string }
  | { readonly scheme: 'md5-crypt'; readonly magic: string; readonly salt: string; readonly digest: string }
  | {
      readonly scheme: 'sha256-crypt' | 'sha512-crypt';
      readonly rounds: number;
      readonly salt: string;
      readonly digest: string;
    };

export interface Htpasswd {
  readonly users: ReadonlyMap<string, PasswordHash>;
  /** The error message for an invalid Secret. It contains none of the Secret's data. */
  readonly problem: string | undefined;
}

/** Returns undefined for an unsupported format or cost. */
export function parsePasswordHash(text: string): PasswordHash | undefined {
  if (text.startsWith('{PLAIN}')) return { scheme: 'plain', digest: text.slice('{PLAIN}'.length) };
  const [, sha1] = /^\{S?SHA\}([A-Za-z\d+/]{27,200}={0,2})$/u.exec(text) ?? [];
  if (sha1 !== undefined) return { scheme: 'sha1', digest: sha1 };
  const cost = Number(/^\$2[aby]\$(\d\d)\$[./A-Za-z\d]{53}$/u.exec(text)?.[1]);
  if (cost >= 4 && cost <= BCRYPT_COST_MAX) return { scheme: 'bcrypt', digest: text };
  const [, id, given, salt = '', digest = ''] =
    /^\$(apr1|1|5|6)\$(?:rounds=(\d+)\$)?([^$]{0,16})\$([./A-Za-z\d]{22,86})$/u.exec(text) ?? [];
  if (id === 'apr1' || id === '1') return { scheme: 'md5-crypt', magic: `$${id}$`, salt: salt.slice(0, 8), digest };
  const rounds = Math.max(Number(given ?? 5000), 1000);
  if (id === undefined || rounds > SHA_CRYPT_ROUNDS_MAX) return undefined;
  return { scheme: id === '5' ? 'sha256-crypt' : 'sha512-crypt', rounds, salt, digest };
}

export function parseHtpasswd({ data = {} }: Secret, format: BasicAuth['format']): Htpasswd {
  const decode = (value = ''): string => Buffer.from(value, 'base64').toString('latin1');
  const file =
    format === 'auth-file'
      ? decode(data['auth'])
      : Object.entries(data)
          .map(([user, hash]) => `${user}:${decode(hash)}`)
          .join('\n');
  const users = new Map<string, PasswordHash>();
  let skipped = 0;
  for (const line of file.split(/\r?\n/u)) {
    if (line.trim() === '' || line.startsWith('#')) continue;
    // The format is USER:HASH[:COMMENT].
    const [user = '', text = ''] = line.split(':');
    const hash = parsePasswordHash(text);
    if (hash === undefined) skipped++;
    else if (!users.has(user)) users.set(user, hash);
  }
  if (skipped > 0)
    return {
      users,
      problem: `has ${skipped} unusable ${skipped === 1 ? 'entry' : 'entries'}; hash passwords with apr1, SHA or bcrypt of cost ${BCRYPT_COST_MAX} at most`,
    };
  const problem = format === 'auth-file' ? 'has no htpasswd entries in its key "auth"' : 'has no users';
  return { users, problem: users.size === 0 ? problem : undefined };
}
