import { AuthorizerValue, CelError, type AccessCheck, type AccessReviewer } from '@naru/cel';
import { serviceAccountUser, type UserInfo } from '../authentication/authenticator.ts';
import { decide, type AuthorizationAttributes, type Authorizer, type Verdict } from './authorizer.ts';
import { parseSelectors } from './selectors.ts';

/**
 * Creates the CEL variable `authorizer`, which checks the user's permissions. `request` identifies the resource of the current
 * request. CEL cannot wait for a webhook, so `authorizer` must come from `withWebhookDecisions`.
 */
export function expressionAuthorizer(authorizer: Authorizer, user: UserInfo, request: AccessCheck): AuthorizerValue {
  return new AuthorizerValue(reviewerFor(authorizer, user), request);
}

/** Each round finds the checks that depend on the results of the one before. */
const ROUNDS_MAX = 8;

/**
 * Returns an authorizer that synchronously gives the webhooks' decisions too. `rehearse` must evaluate the expressions without side
 * effects. It runs until it makes no new check; any other check later throws a CelError.
 */
export async function withWebhookDecisions(
  authorizer: Authorizer | undefined,
  rehearse: (authorizer: Authorizer) => void,
): Promise<Authorizer | undefined> {
  if (authorizer?.callsWebhooks !== true) return authorizer;
  const known = new Map<string, Verdict>();
  const answering = (onUnknown: (attributes: AuthorizationAttributes) => Verdict): Authorizer => ({
    authorize: (attributes) => known.get(JSON.stringify(attributes)) ?? onUnknown(attributes),
  });
  for (let round = 0; round < ROUNDS_MAX; round++) {
    const unknown: AuthorizationAttributes[] = [];
    rehearse(
      answering((attributes) => {
        unknown.push(attributes);
        return { decision: 'no-opinion', reason: '' };
      }),
    );
    if (unknown.length === 0) break;
    for (const attributes of unknown) known.set(JSON.stringify(attributes), await decide(authorizer, attributes));
  }
  return answering(() => {
    throw new CelError('the authorization check depends on too many other checks, or on a mutation');
  });
}

/** Runs an evaluation of a rehearsal. Its errors recur in the real evaluation. */
export function ignoringCelErrors(evaluate: () => unknown): void {
  try {
    evaluate();
  } catch (error) {
    if (!(error instanceof CelError)) throw error;
  }
}

function reviewerFor(authorizer: Authorizer, user: UserInfo): AccessReviewer {
  return {
    review(verb, check) {
      const { path, group = '', resource = '', subresource = '', namespace = '', name = '' } = check;
      const { decision, reason, error } = authorizer.authorize({
        ...parseSelectors(new Map(Object.entries(check))),
        user,
        verb,
        isResourceRequest: path === undefined,
        path: path ?? '',
        version: path === undefined ? '*' : '',
        group,
        resource,
        subresource,
        namespace,
        name,
      });
      return { allowed: decision === 'allow', reason, error };
    },
    forServiceAccount(namespace, name) {
      const account = serviceAccountUser(namespace, name);
      return reviewerFor(authorizer, { ...account, groups: [...account.groups, 'system:authenticated'] });
    },
  };
}
