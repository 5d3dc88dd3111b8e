import { UsageError } from '@naru/component';
import { parseCsv, type CsvRecord } from '@naru/component/configuration';
import type { HttpRequest } from '@naru/component/http2';
import type { Authenticator, UserInfo } from './authenticator.ts';
import { bearerToken } from './bearer-token.ts';

/**
 * Parses `--token-auth-file`: CSV lines of token, user, uid and optionally quoted, comma-separated groups.
 * @throws UsageError that names the line.
 */
export function parseTokenFile(text: string): ReadonlyMap<string, UserInfo> {
  const users = new Map<string, UserInfo>();
  for (const { line, fields } of readRecords(text)) {
    const [token = '', name = '', uid = '', groups = ''] = fields.map((each) => each.trim());
    if (fields.length < 3 || token === '')
      throw new UsageError(`token-auth-file: line ${line} must have at least token, user name and user uid`);
    users.set(token, { name, uid, groups: groups === '' ? [] : groups.split(',').map((each) => each.trim()) });
  }
  return users;
}

function readRecords(text: string): readonly CsvRecord[] {
  try {
    return parseCsv(text).filter(({ fields }) => fields.length > 1 || fields[0]?.trim() !== '');
  } catch (error) {
    throw new UsageError(`token-auth-file: ${(error as Error).message}`);
  }
}

/** Static bearer tokens. */
export class TokenFileAuthenticator implements Authenticator {
  readonly #users: ReadonlyMap<string, UserInfo>;

  constructor(users: ReadonlyMap<string, UserInfo>) {
    this.#users = users;
  }

  authenticate(request: HttpRequest): Promise<UserInfo | undefined> {
    const token = bearerToken(request);
    return Promise.resolve(token === undefined ? undefined : this.#users.get(token));
  }

  /** Authenticates a bare token, as in a TokenReview. */
  authenticateToken(token: string): UserInfo | undefined {
    return this.#users.get(token);
  }
}
