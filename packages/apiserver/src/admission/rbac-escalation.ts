import { newNotFound, type Model, type PolicyRule, type UnstructuredObject } from '@naru/api';
import { decide } from '../authorization/authorizer.ts';
import type { ObservingAuthorizer } from '../authorization/cluster-authorizer.ts';
import { compactRules, formatRule, uncoveredRules } from '../authorization/rbac-rules.ts';
import type { AdmissionAttributes, AdmissionPlugin } from '../registry/admission.ts';
import { changesOnlyGcFields } from './gc-fields.ts';
import { refuse } from './refusal.ts';

const group = 'rbac.authorization.k8s.io';
const roleResources = ['roles', 'clusterroles'];
const everything: PolicyRule[] = [
  { verbs: ['*'], apiGroups: ['*'], resources: ['*'] },
  { verbs: ['*'], nonResourceURLs: ['*'] },
];

type RoleRef = Model<'V1RoleRef'>;

/**
 * Prevents privilege escalation. A user must already hold every permission in a role that they write or bind, unless they have
 * the `escalate` or `bind` verb. Upstream implements this in the RBAC storage layer, and it cannot be disabled.
 */
export function rbacEscalation(authorizer: ObservingAuthorizer): AdmissionPlugin {
  return {
    name: 'RBACEscalation',
    handles: (_operation, resource) => resource.group === group,
    async validate(attributes) {
      const { object, oldObject, resource, user } = attributes;
      if (object === undefined || user.groups.includes('system:masters')) return;
      // Every other change is checked, even with the same rules: a label can add a role to an aggregated one.
      if (changesOnlyGcFields(object, oldObject)) return;
      if (roleResources.includes(resource.resource)) await checkRole(attributes, object, authorizer);
      else await checkBinding(attributes, object, authorizer);
    },
  };
}

async function checkRole(
  attributes: AdmissionAttributes,
  object: UnstructuredObject,
  authorizer: ObservingAuthorizer,
): Promise<void> {
  const { oldObject, namespace } = attributes;
  if (await mayDo(attributes, authorizer, 'escalate', attributes.resource.resource, object.metadata.name ?? '')) return;
  refuseUncovered(attributes, authorizer, (object['rules'] ?? []) as PolicyRule[], namespace);
  // Removing an aggregationRule would keep the role's rules after they are revoked in its sources.
  const isAggregated = [object, oldObject].some((each) => each?.['aggregationRule'] !== undefined);
  if (isAggregated && !covers(attributes, authorizer, everything, ''))
    throw refuse(attributes, 'must have cluster-admin privileges to use the aggregationRule');
}

async function checkBinding(
  attributes: AdmissionAttributes,
  object: UnstructuredObject,
  authorizer: ObservingAuthorizer,
): Promise<void> {
  const { namespace } = attributes;
  const roleRef = object['roleRef'] as RoleRef;
  const resource = roleRef.kind === 'ClusterRole' ? 'clusterroles' : 'roles';
  if (await mayDo(attributes, authorizer, 'bind', resource, roleRef.name)) return;
  const rules = authorizer.rbac.rulesOfRole(roleRef, namespace);
  if (rules === undefined) throw newNotFound({ group, resource }, roleRef.name);
  refuseUncovered(attributes, authorizer, rules as readonly PolicyRule[], namespace);
}

async function mayDo(
  { user, namespace }: AdmissionAttributes,
  authorizer: ObservingAuthorizer,
  verb: string,
  resource: string,
  name: string,
): Promise<boolean> {
  const { decision } = await decide(authorizer, {
    user,
    verb,
    isResourceRequest: true,
    path: '',
    group,
    version: 'v1',
    resource,
    subresource: '',
    namespace,
    name,
  });
  return decision === 'allow';
}

function covers(
  { user }: AdmissionAttributes,
  authorizer: ObservingAuthorizer,
  rules: readonly PolicyRule[],
  namespace: string,
): boolean {
  return uncoveredRules(authorizer.rbac.rulesFor(user, namespace), rules).length === 0;
}

function refuseUncovered(
  attributes: AdmissionAttributes,
  authorizer: ObservingAuthorizer,
  rules: readonly PolicyRule[],
  namespace: string,
): void {
  const { user } = attributes;
  const missing = uncoveredRules(authorizer.rbac.rulesFor(user, namespace), rules);
  if (missing.length === 0) return;
  const groups = user.groups.map((each) => JSON.stringify(each)).join(' ');
  throw refuse(
    attributes,
    `user ${JSON.stringify(user.name)} (groups=[${groups}]) is attempting to grant RBAC permissions not currently held:\n${compactRules(missing).map(formatRule).toSorted().join('\n')}`,
  );
}
