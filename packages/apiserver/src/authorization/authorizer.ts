import type { UserInfo } from '../authentication/authenticator.ts';
import type { SelectorRequirements } from './selectors.ts';

/** The attributes of a request that authorizers evaluate. */
export interface AuthorizationAttributes extends SelectorRequirements {
  readonly user: UserInfo;
  readonly verb: string;
  /** False for non-resource URLs such as /version, which are authorized by `path` and `verb`. */
  readonly isResourceRequest: boolean;
  readonly path: string;
  readonly group: string;
  readonly version: string;
  readonly resource: string;
  readonly subresource: string;
  readonly namespace: string;
  readonly name: string;
}

export type Decision = 'allow' | 'deny' | 'no-opinion';

export interface Verdict {
  readonly decision: Decision;
  readonly reason: string;
  /** Set if a webhook could not decide. Unless another authorizer allows the request, it then fails with 500. */
  readonly error?: string;
}

export interface Authorizer {
  /** Decides from memory, synchronously, so that authorization does not wait. */
  authorize(attributes: AuthorizationAttributes): Verdict;
  /** Whether `authorize` and `decide` can differ. */
  readonly callsWebhooks?: boolean;
  /** Like `authorize`, but also calls webhooks. Absent on authorizers that only decide locally. */
  decide?(attributes: AuthorizationAttributes): Verdict | Promise<Verdict>;
}

/** Authorizes a request, including by webhooks. Returns synchronously if no webhook is configured. */
export function decide(authorizer: Authorizer, attributes: AuthorizationAttributes): Verdict | Promise<Verdict> {
  return authorizer.decide === undefined ? authorizer.authorize(attributes) : authorizer.decide(attributes);
}
