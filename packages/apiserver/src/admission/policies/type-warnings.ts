/**
 * Type-checks the expressions of a ValidatingAdmissionPolicy against the kinds that it matches
 * (k8s.io/apiserver/pkg/admission/plugin/policy/validating/typechecking.go). The warnings do not affect enforcement.
 */
import { parseApiVersion, type Model } from '@naru/api';
import { celEnvironment, checkTypes, DeclaredTypes, type Environment, type KindSchema } from '@naru/cel';
import type { ValidatingPolicySpec } from './validating-policies.ts';

/** A kind whose schema is known. */
export interface KnownKind {
  readonly group: string;
  readonly version: string;
  readonly resource: string;
  readonly kind: string;
  readonly schema: KindSchema;
}

type ExpressionWarning = Model<'V1ExpressionWarning'>;

/** Maximum number of kinds that a policy is checked against. Upstream applies this limit per rule. */
const KINDS_MAX = 10;

export function typeWarnings(spec: ValidatingPolicySpec, known: readonly KnownKind[]): ExpressionWarning[] {
  const kinds = kindsOf(spec, known);
  const param = { ...parseApiVersion(spec.paramKind?.apiVersion ?? ''), kind: spec.paramKind?.kind };
  const params = known.find(
    ({ group, version, kind }) => group === param.group && version === param.version && kind === param.kind,
  );
  const checks = kinds.map((kind) => ({ kind, check: checkerOf(spec, kind, params) }));
  const warningOf = (fieldRef: string, expression: string | undefined): ExpressionWarning[] => {
    if (expression === undefined || expression === '') return [];
    const issues = checks.flatMap(({ kind: { group, version, kind }, check }) => {
      const issue = check(expression);
      return issue === undefined ? [] : [`${group}/${version}, Kind=${kind}: ${issue}\n`];
    });
    return issues.length === 0 ? [] : [{ fieldRef, warning: issues.join('\n') }];
  };
  return (spec.validations ?? []).flatMap(({ expression, messageExpression }, i) => [
    ...warningOf(`spec.validations[${i}].expression`, expression),
    ...warningOf(`spec.validations[${i}].messageExpression`, messageExpression),
  ]);
}

/** Returns a function that reports the type error, if any, of an expression evaluated on objects of `kind`. */
function checkerOf(
  { variables = [] }: ValidatingPolicySpec,
  kind: KnownKind,
  params: KnownKind | undefined,
): (expression: string) => string | undefined {
  const environment = celEnvironment(['request', 'namespaceObject', 'authorizer']);
  const types = new DeclaredTypes(environment);
  const object = types.ofKind(kind.schema, `Object.${kind.kind}`);
  environment.registerVariable('object', object).registerVariable('oldObject', object);
  environment.registerVariable(
    'params',
    params === undefined ? 'dyn' : types.ofKind(params.schema, `Params.${params.kind}`),
  );
  // A variable can refer only to variables declared before it.
  const declared = new Map<string, string>();
  const withVariables = (names: readonly string[]): Environment => {
    const fields = names
      .filter((name) => declared.has(name))
      .map((name) => [name, declared.get(name) ?? 'dyn'] as const);
    const inner = environment.clone();
    const name = new DeclaredTypes(inner).ofFields('Variables', Object.fromEntries(fields));
    return inner.registerVariable('variables', name);
  };
  for (const { name, expression } of variables) {
    // Declaring all earlier variables for each one would take quadratic time.
    const scope = expression.includes('variables') ? withVariables(expression.match(/\w+/gu) ?? []) : environment;
    const checked = checkTypes(scope, expression);
    declared.set(name, 'type' in checked ? namedType(environment, checked.type) : 'dyn');
  }
  const composed = withVariables([...declared.keys()]);
  return (expression) => {
    const checked = checkTypes(composed, expression);
    return 'issue' in checked ? checked.issue : undefined;
  };
}

/** Converts an inferred type to a name that a variable can be registered with, falling back to `dyn`. */
function namedType(environment: Environment, type: string): string {
  // The type checker abbreviates `list<dyn>` and `map<dyn, dyn>` to `list` and `map`.
  const name = type === 'list' ? 'list<dyn>' : type === 'map' ? 'map<dyn, dyn>' : type;
  try {
    environment.clone().registerVariable('probe', name);
    return name;
  } catch {
    return 'dyn';
  }
}

/** The kinds that the policy's rules name explicitly. Rules with a wildcard group or version are skipped. */
function kindsOf({ matchConstraints }: ValidatingPolicySpec, known: readonly KnownKind[]): readonly KnownKind[] {
  const nameOf = ({ group, version, resource }: KnownKind): string => `${group} ${version} ${resource}`;
  const sorted = known.toSorted((a, b) => (nameOf(a) < nameOf(b) ? -1 : 1));
  const found = new Map<string, KnownKind>();
  for (const { apiGroups = [], apiVersions = [], resources = [] } of matchConstraints?.resourceRules ?? []) {
    if ([...apiGroups, ...apiVersions].some((each) => each.includes('*'))) continue;
    const [groups, versions, names] = [new Set(apiGroups), new Set(apiVersions), new Set(resources)];
    const kinds = sorted.filter(
      (each) => groups.has(each.group) && versions.has(each.version) && names.has(each.resource),
    );
    for (const kind of kinds) if (found.size < KINDS_MAX) found.set(`${kind.group} ${kind.version} ${kind.kind}`, kind);
  }
  return [...found].toSorted(([a], [b]) => (a < b ? -1 : 1)).map(([, kind]) => kind);
}
