import type { HttpRequest } from '@naru/component/http2';

/** The authenticated user of a request. */
export interface UserInfo {
  readonly name: string;
  readonly uid?: string;
  /** Includes `system:authenticated`. */
  readonly groups: readonly string[];
  readonly extra?: Readonly<Record<string, readonly string[]>>;
}

/** The user of a bearer token. */
export interface TokenUser extends UserInfo {
  /** The audiences that the token is for. Default: the API server's own. */
  readonly audiences?: readonly string[];
}

/** The groups that every ServiceAccount in a namespace belongs to. */
export function serviceAccountGroups(namespace: string): string[] {
  return ['system:serviceaccounts', `system:serviceaccounts:${namespace}`];
}

/** The user name and groups of a ServiceAccount. */
export function serviceAccountUser(namespace: string, name: string): UserInfo {
  return { name: `system:serviceaccount:${namespace}:${name}`, groups: serviceAccountGroups(namespace) };
}

/**
 * Resolves with the request's user, or undefined if the request has no credentials for this authenticator.
 * @throws StatusError Unauthorized for invalid credentials.
 */
export interface Authenticator {
  authenticate(request: HttpRequest): Promise<UserInfo | undefined>;
}
