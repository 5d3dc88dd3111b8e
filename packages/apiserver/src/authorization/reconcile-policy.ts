/** Reconciles default RBAC objects by adding missing rules and subjects (k8s.io/component-helpers/auth/rbac/reconciliation). */
import { equalJson, wellKnownAnnotations, type KubeObject, type Model, type UnstructuredObject } from '@naru/api';
import { uncoveredRules, type PolicyRule } from './rbac-rules.ts';

type Role = UnstructuredObject & { rules?: PolicyRule[]; aggregationRule?: { clusterRoleSelectors?: unknown[] } };
type Binding = UnstructuredObject & { roleRef?: unknown; subjects?: Subject[] };
type Subject = Model<'RbacV1Subject'>;

export type Reconciliation =
  | { readonly type: 'none' }
  | { readonly type: 'update'; readonly object: UnstructuredObject }
  /** The binding must be recreated, because its roleRef is immutable. */
  | { readonly type: 'recreate' };

/** Plans the change to an existing default role or binding. Objects annotated with `autoupdate: "false"` are left unchanged. */
export function reconcilePolicy(expected: KubeObject, present: UnstructuredObject): Reconciliation {
  if (present.metadata.annotations?.[wellKnownAnnotations.rbacAutoUpdate] === 'false') return { type: 'none' };
  const isBinding = expected.kind.endsWith('Binding');
  if (isBinding && !equalJson((present as Binding).roleRef, (expected as Binding).roleRef)) return { type: 'recreate' };
  const { annotations, labels } = present.metadata;
  const object: UnstructuredObject = {
    ...present,
    metadata: {
      ...present.metadata,
      annotations: { ...expected.metadata.annotations, ...annotations },
      labels: { ...expected.metadata.labels, ...labels },
    },
    ...(isBinding ? withSubjects(expected as Binding, present) : withRules(expected as Role, present)),
  };
  return equalJson(object, present) ? { type: 'none' } : { type: 'update', object };
}

function withRules(expected: Role, present: Role): Partial<Role> {
  const [wanted, selectors] = [
    expected.aggregationRule?.clusterRoleSelectors,
    present.aggregationRule?.clusterRoleSelectors,
  ];
  if (wanted !== undefined) {
    const missing = wanted.filter((each) => !(selectors ?? []).some((other) => equalJson(each, other)));
    // The aggregation controller fills in the rules of aggregated roles, so only the selectors are reconciled.
    return missing.length === 0
      ? {}
      : { aggregationRule: { clusterRoleSelectors: [...(selectors ?? []), ...missing] } };
  }
  const rules = present.rules ?? [];
  const missing = uncoveredRules(rules, expected.rules ?? []);
  return missing.length === 0 ? {} : { rules: [...rules, ...missing] };
}

function withSubjects(expected: Binding, { subjects = [] }: Binding): Partial<Binding> {
  const keyOf = ({ kind, name, namespace = '' }: Subject): string => `${kind}/${namespace}/${name}`;
  const present = new Set(subjects.map(keyOf));
  const missing = (expected.subjects ?? []).filter((each) => !present.has(keyOf(each)));
  return missing.length === 0 ? {} : { subjects: [...subjects, ...missing] };
}
