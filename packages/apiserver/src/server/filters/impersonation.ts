/** User impersonation through the `Impersonate-*` headers. */
import { isDns1123Label, isDns1123Subdomain, newInternalError } from '@naru/api';
import type { HttpRequest } from '@naru/component/http2';
import { unescapeExtraKey } from '../../authentication/extra-key.ts';
import { decodeHeader } from '../../authentication/header-text.ts';
import { serviceAccountGroups, type UserInfo } from '../../authentication/authenticator.ts';
import { decide, type AuthorizationAttributes, type Authorizer } from '../../authorization/authorizer.ts';
import { newForbiddenRequest } from '../../authorization/forbidden.ts';

const extraPrefix = 'impersonate-extra-';

interface Impersonation {
  readonly name: string;
  readonly uid: string;
  readonly groups: readonly string[];
  readonly extra: Readonly<Record<string, readonly string[]>>;
}

/**
 * Authorizes impersonation and returns the impersonated user, or undefined if the request impersonates no user.
 * @throws StatusError Forbidden; InternalError, as upstream, for groups, a UID or extras without a user.
 */
export function impersonatedUser(
  request: HttpRequest,
  user: UserInfo,
  authorizer: Authorizer,
): Promise<UserInfo> | undefined {
  // Fast path: `headersDistinct` processes all headers again, and few requests use impersonation.
  if (!Object.keys(request.headers).some((name) => name.startsWith('impersonate-'))) return undefined;
  const wanted = wantedOf(request);
  if (wanted.name !== '') return impersonate(wanted, user, authorizer);
  const { uid, groups, extra } = wanted;
  if (groups.length === 0 && uid === '' && Object.keys(extra).length === 0) return undefined;
  throw newInternalError(`requested ${JSON.stringify({ groups, uid, extra })} without impersonating a user`);
}

/** Reads the impersonation headers. Values are not split at commas, which LDAP group names contain. */
function wantedOf({ headersDistinct }: HttpRequest): Impersonation {
  const valuesOf = (name: string): readonly string[] => (headersDistinct[name] ?? []).map(decodeHeader);
  const extra = Object.keys(headersDistinct)
    .filter((name) => name.startsWith(extraPrefix))
    .map((name) => [unescapeExtraKey(name.slice(extraPrefix.length)), valuesOf(name)] as const);
  return {
    name: valuesOf('impersonate-user')[0] ?? '',
    uid: valuesOf('impersonate-uid')[0] ?? '',
    groups: valuesOf('impersonate-group'),
    extra: Object.fromEntries(extra),
  };
}

/** Parses a user name of the form `system:serviceaccount:NAMESPACE:NAME`. */
function serviceAccountOf(user: string): { readonly namespace: string; readonly name: string } | undefined {
  const [, namespace = '', name = ''] = /^system:serviceaccount:([^:]+):([^:]+)$/u.exec(user) ?? [];
  return isDns1123Label(namespace).length === 0 && isDns1123Subdomain(name).length === 0
    ? { namespace, name }
    : undefined;
}

async function impersonate(wanted: Impersonation, user: UserInfo, authorizer: Authorizer): Promise<UserInfo> {
  const { name, uid, extra } = wanted;
  const check = async (resource: string, of: string, more: Partial<AuthorizationAttributes> = {}): Promise<void> => {
    const attributes: AuthorizationAttributes = {
      user,
      verb: 'impersonate',
      isResourceRequest: true,
      path: '',
      group: '',
      version: '',
      resource,
      subresource: '',
      namespace: '',
      name: of,
      ...more,
    };
    const { decision, reason } = await decide(authorizer, attributes);
    if (decision !== 'allow') throw newForbiddenRequest(attributes, reason);
  };
  const account = serviceAccountOf(name);
  if (account === undefined) await check('users', name);
  else await check('serviceaccounts', account.name, { namespace: account.namespace });
  for (const each of wanted.groups) await check('groups', each);
  const authentication = { group: 'authentication.k8s.io', version: 'v1' };
  for (const [key, values] of Object.entries(extra))
    for (const value of values) await check('userextras', value, { ...authentication, subresource: key });
  if (uid !== '') await check('uids', uid, authentication);
  return {
    name,
    groups: groupsOf(wanted, account?.namespace),
    ...(uid === '' ? {} : { uid }),
    ...(Object.keys(extra).length === 0 ? {} : { extra }),
  };
}

/**
 * The impersonated groups, which default to a ServiceAccount's own. Adds system:authenticated, or system:unauthenticated for
 * system:anonymous. Groups that already include system:unauthenticated are returned unchanged.
 */
function groupsOf({ name, groups: wanted }: Impersonation, namespace: string | undefined): readonly string[] {
  const ofAccount = namespace === undefined ? [] : serviceAccountGroups(namespace);
  const groups = wanted.length === 0 ? ofAccount : wanted;
  if (groups.includes('system:unauthenticated')) return groups;
  if (name === 'system:anonymous') return [...groups, 'system:unauthenticated'];
  return groups.includes('system:authenticated') ? groups : [...groups, 'system:authenticated'];
}
