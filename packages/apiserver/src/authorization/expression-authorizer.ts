import { AuthorizerValue, type AccessCheck, type AccessReviewer } from '@naru/cel';
import { serviceAccountUser, type UserInfo } from '../authentication/authenticator.ts';
import type { Authorizer } from './authorizer.ts';
import { parseSelectors } from './selectors.ts';

/**
 * Creates the CEL variable `authorizer`, which checks the user's permissions without calling webhooks. `request` identifies the
 * resource of the current request.
 */
export function expressionAuthorizer(authorizer: Authorizer, user: UserInfo, request: AccessCheck): AuthorizerValue {
  return new AuthorizerValue(reviewerFor(authorizer, user), request);
}

function reviewerFor(authorizer: Authorizer, user: UserInfo): AccessReviewer {
  return {
    review(verb, check) {
      const { path, group = '', resource = '', subresource = '', namespace = '', name = '' } = check;
      const { decision, reason } = authorizer.authorize({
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
      return { allowed: decision === 'allow', reason };
    },
    forServiceAccount(namespace, name) {
      const account = serviceAccountUser(namespace, name);
      return reviewerFor(authorizer, { ...account, groups: [...account.groups, 'system:authenticated'] });
    },
  };
}
