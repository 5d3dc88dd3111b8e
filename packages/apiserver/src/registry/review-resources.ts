import {
  fieldInvalid,
  fieldRequired,
  localSubjectAccessReviews,
  newBadRequest,
  newInvalid,
  pushAll,
  selfSubjectAccessReviews,
  selfSubjectReviews,
  selfSubjectRulesReviews,
  subjectAccessReviews,
  tokenReviews,
  type FieldError,
  type Model,
  type Resource,
  type UnstructuredObject,
} from '@naru/api';
import { required, validateRequirement } from '@naru/api/rules';
import type { UserInfo } from '../authentication/authenticator.ts';
import type { ClusterAuthenticator } from '../authentication/cluster-authenticator.ts';
import { decide, type AuthorizationAttributes } from '../authorization/authorizer.ts';
import type { ObservingAuthorizer } from '../authorization/cluster-authorizer.ts';
import { reviewedSelectors, type ReviewedSelector } from '../authorization/selectors.ts';
import type { VirtualRequest, VirtualResource } from './virtual-resource.ts';

interface ReviewOptions {
  readonly authenticator: ClusterAuthenticator;
  readonly authorizer: ObservingAuthorizer;
}

type ReviewSpec = Model<'V1SubjectAccessReviewSpec'>;

/** The virtual resources for authentication and authorization reviews, such as TokenReview and SubjectAccessReview. */
export function createReviewResources(options: ReviewOptions): readonly VirtualResource[] {
  return [
    selfSubjectReview(),
    tokenReview(options),
    subjectAccessReview(options, subjectAccessReviews, { isLocal: false }),
    subjectAccessReview(options, localSubjectAccessReviews, { isLocal: true }),
    selfSubjectAccessReview(options),
    selfSubjectRulesReview(options),
  ];
}

function virtual(
  resource: Resource,
  answer: (object: UnstructuredObject, request: VirtualRequest) => unknown,
): VirtualResource & Required<Pick<VirtualResource, 'create'>> {
  return {
    resource,
    async create(object, request) {
      const metadata = { ...object.metadata, ...(resource.namespaced ? { namespace: request.namespace } : {}) };
      return { ...object, metadata, status: await answer(object, request) };
    },
  };
}

function userInfoOf({ name, uid, groups, extra }: UserInfo): Record<string, unknown> {
  return {
    username: name,
    ...(uid === undefined || uid === '' ? {} : { uid }),
    groups,
    ...(extra === undefined || Object.keys(extra).length === 0 ? {} : { extra }),
  };
}

function selfSubjectReview(): VirtualResource {
  return virtual(selfSubjectReviews, (_object, { user }) => ({ userInfo: userInfoOf(user) }));
}

function tokenReview({ authenticator }: ReviewOptions): VirtualResource {
  return virtual(tokenReviews, async (object) => {
    const { token = '', audiences = [] } = (object['spec'] ?? {}) as { token?: string; audiences?: string[] };
    if (token === '') throw newBadRequest('token is required for TokenReview in authentication');
    const found = await authenticator.authenticateToken(token, audiences);
    if (found === undefined) return { user: {}, error: 'invalid bearer token' };
    return { authenticated: true, user: userInfoOf(found.user), audiences: found.audiences };
  });
}

function subjectAccessReview(
  { authorizer }: ReviewOptions,
  resource: Resource,
  { isLocal }: { readonly isLocal: boolean },
): VirtualResource {
  return virtual(resource, async (object, request) => {
    const spec = specOf(object);
    const errors = validateAttributes(spec);
    if ((spec.user ?? '') === '' && (spec.groups ?? []).length === 0)
      errors.push(fieldInvalid('spec.user', spec.user ?? '', 'at least one of user or group must be specified'));
    if (isLocal) pushAll(errors, validateLocal(spec, request.namespace));
    refuseInvalid(resource, errors);
    const user: UserInfo = {
      name: spec.user ?? '',
      groups: spec.groups ?? [],
      ...(spec.uid === undefined ? {} : { uid: spec.uid }),
      ...(spec.extra === undefined ? {} : { extra: spec.extra }),
    };
    return await statusOf(authorizer, spec, user);
  });
}

function selfSubjectAccessReview({ authorizer }: ReviewOptions): VirtualResource {
  return virtual(selfSubjectAccessReviews, async (object, { user }) => {
    const spec = specOf(object);
    refuseInvalid(selfSubjectAccessReviews, validateAttributes(spec));
    return await statusOf(authorizer, spec, user);
  });
}

function selfSubjectRulesReview({ authorizer }: ReviewOptions): VirtualResource {
  const { resource, create } = virtual(selfSubjectRulesReviews, (object, { user }) => {
    const { namespace = '' } = (object['spec'] ?? {}) as { namespace?: string };
    if (namespace === '') throw newBadRequest('no namespace on request');
    const rules = authorizer.rbac.rulesFor(user, namespace);
    const isNode = user.groups.includes('system:nodes');
    return {
      resourceRules: rules
        .filter(({ resources }) => (resources ?? []).length > 0)
        .map(({ verbs, apiGroups, resources, resourceNames }) => ({
          verbs,
          apiGroups,
          resources,
          ...(resourceNames === undefined ? {} : { resourceNames }),
        })),
      nonResourceRules: rules
        .filter(({ nonResourceURLs }) => (nonResourceURLs ?? []).length > 0)
        .map(({ verbs, nonResourceURLs }) => ({ verbs, nonResourceURLs })),
      incomplete: isNode,
      ...(isNode ? { evaluationError: 'node authorizer does not support user rule resolution' } : {}),
    };
  });
  // The response is a new object that does not echo the request's metadata or spec.
  return { resource, create: async (...asked) => ({ ...(await create(...asked)), metadata: {}, spec: {} }) };
}

function specOf(object: UnstructuredObject): ReviewSpec {
  return object['spec'] ?? {};
}

function validateAttributes({ resourceAttributes, nonResourceAttributes }: ReviewSpec): FieldError[] {
  if (resourceAttributes === undefined && nonResourceAttributes === undefined)
    return [
      fieldInvalid(
        'spec.resourceAttributes',
        null,
        'exactly one of nonResourceAttributes or resourceAttributes must be specified',
      ),
    ];
  if (resourceAttributes !== undefined && nonResourceAttributes !== undefined)
    return [
      fieldInvalid(
        'spec.nonResourceAttributes',
        nonResourceAttributes,
        'cannot be specified in combination with resourceAttributes',
      ),
    ];
  return (['fieldSelector', 'labelSelector'] as const).flatMap((name) =>
    validateSelector(name, resourceAttributes?.[name]),
  );
}

/** Unknown operators are not an error, because newer servers may support them. */
function validateSelector(
  name: 'fieldSelector' | 'labelSelector',
  selector: ReviewedSelector | undefined,
): FieldError[] {
  const path = `spec.resourceAttributes.${name}`;
  if (selector === undefined) return [];
  const { rawSelector = '', requirements = [] } = selector;
  if (rawSelector !== '' && requirements.length > 0)
    return [fieldInvalid(`${path}.rawSelector`, rawSelector, 'may not specified at the same time as requirements')];
  if (rawSelector === '' && requirements.length === 0)
    return [
      fieldRequired(`${path}.requirements`, `when ${path} is specified, requirements or rawSelector is required`),
    ];
  return requirements.flatMap(({ key, operator, values = [] }, i) => {
    const at = `${path}.requirements[${i}]`;
    const errors = validateRequirement(at, { key, operator, values: [...values] });
    if (name === 'labelSelector') return errors.filter(({ field }) => field !== `${at}.operator`);
    // The keys and values of field selectors have no format.
    return [
      ...required(`${at}.key`, key, 'must be specified'),
      ...errors.filter(({ field }) => field === `${at}.values`),
    ];
  });
}

/** A LocalSubjectAccessReview may refer only to resources in its own namespace. */
function validateLocal({ resourceAttributes, nonResourceAttributes }: ReviewSpec, namespace: string): FieldError[] {
  const errors: FieldError[] = [];
  const asked = resourceAttributes?.namespace ?? '';
  if (resourceAttributes !== undefined && asked !== namespace)
    errors.push(fieldInvalid('spec.resourceAttributes.namespace', asked, 'must match metadata.namespace'));
  if (nonResourceAttributes !== undefined)
    errors.push(
      fieldInvalid('spec.nonResourceAttributes', nonResourceAttributes, 'disallowed on this kind of request'),
    );
  return errors;
}

/** Upstream's Invalid error for a review has an empty kind. */
function refuseInvalid({ group }: Resource, errors: readonly FieldError[]): void {
  if (errors.length > 0) throw newInvalid({ group, kind: '' }, '', errors);
}

function attributesOf(
  { resourceAttributes, nonResourceAttributes }: ReviewSpec,
  user: UserInfo,
): AuthorizationAttributes {
  const {
    namespace = '',
    verb = nonResourceAttributes?.verb ?? '',
    group = '',
    version = '',
    resource = '',
    subresource = '',
    name = '',
  } = resourceAttributes ?? {};
  return {
    user,
    verb,
    isResourceRequest: resourceAttributes !== undefined,
    path: nonResourceAttributes?.path ?? '',
    group,
    version,
    resource,
    subresource,
    namespace,
    name,
    ...reviewedSelectors(resourceAttributes ?? {}),
  };
}

/** Messages for the selectors that the authorizer did not get in full. */
function ignoredSelectors({ resourceAttributes }: ReviewSpec, attributes: AuthorizationAttributes): string[] {
  return (['fieldSelector', 'labelSelector'] as const).flatMap((name) => {
    const given = resourceAttributes?.[name];
    const parsed = attributes[name]?.length ?? 0;
    if (given === undefined || parsed >= (given.requirements?.length ?? 1)) return [];
    return [`spec.resourceAttributes.${name} ${parsed === 0 ? '' : 'partially '}ignored due to parse error`];
  });
}

async function statusOf(
  authorizer: ObservingAuthorizer,
  spec: ReviewSpec,
  user: UserInfo,
): Promise<Record<string, unknown>> {
  const attributes = attributesOf(spec, user);
  const { decision, reason, error } = await decide(authorizer, attributes);
  const evaluationError = [...(error === undefined ? [] : [error]), ...ignoredSelectors(spec, attributes)].join('; ');
  return {
    allowed: decision === 'allow',
    ...(decision === 'deny' ? { denied: true } : {}),
    ...(reason === '' ? {} : { reason }),
    ...(evaluationError === '' ? {} : { evaluationError }),
  };
}
