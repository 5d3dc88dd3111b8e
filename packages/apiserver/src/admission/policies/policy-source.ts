/** Caches compiled policies with their bindings, and recompiles them when any policy or binding changes. */
import { getOrInsert, type KubeObject, type Model, type Resource, type Stored } from '@naru/api';
import { celEnvironment, CelError, type CelProgram, compileCel } from '@naru/cel';
import type { ConfigurationObjects } from '../static-manifests.ts';
import { compileConditions, conditionVariables, type CompiledCondition } from '../../webhook/match-conditions.ts';
import type { MatchCriteria, Rule } from '../webhooks/match-resources.ts';

type MatchResources = Model<'V1MatchResources'>;

/** Fields common to validating and mutating policies. */
export type PolicySpec = Omit<Model<'V1ValidatingAdmissionPolicySpec'>, 'validations' | 'auditAnnotations'>;
type BindingSpec = Model<'V1ValidatingAdmissionPolicyBindingSpec'>;

/** A compiled expression, or its compilation error. */
export type Program = CelProgram | CelError;

export interface CompiledPolicy<Spec extends PolicySpec> {
  readonly name: string;
  readonly spec: Spec;
  readonly criteria: MatchCriteria;
  readonly conditions: readonly CompiledCondition[];
  readonly variables: ReadonlyMap<string, Program>;
  readonly bindings: readonly CompiledBinding[];
  /** The expressions other than match conditions and variables, if any expression uses `authorizer`. */
  readonly expressionsToRehearse: readonly string[] | undefined;
  /** Compiles an expression, caching the result by its source text. */
  program(expression: string): Program;
}

export interface CompiledBinding {
  readonly name: string;
  readonly spec: BindingSpec;
  /** Undefined if the binding matches every request that the policy matches. */
  readonly criteria: MatchCriteria | undefined;
}

function criteriaOf(match: MatchResources | undefined): MatchCriteria {
  return {
    rules: match?.resourceRules ?? [],
    excludeRules: match?.excludeResourceRules ?? [],
    matchPolicy: match?.matchPolicy,
    namespaceSelector: match?.namespaceSelector,
    objectSelector: match?.objectSelector,
  };
}

/** Default rule for a binding without resourceRules, so that only its selectors and exclusions narrow the policy's match. */
const everything: Rule = { apiGroups: ['*'], apiVersions: ['*'], operations: ['*'], resources: ['*/*'], scope: '*' };

function bindingCriteria(match: MatchResources | undefined): MatchCriteria | undefined {
  if (match === undefined) return undefined;
  const criteria = criteriaOf(match);
  return criteria.rules.length === 0 ? { ...criteria, rules: [everything] } : criteria;
}

type Policy = KubeObject & { readonly spec?: unknown };

export class PolicySource<Spec extends PolicySpec> {
  readonly #policies: Resource;
  readonly #bindings: Resource;
  readonly #rewrite: (expression: string) => string;
  #revisions = '';
  #compiled: readonly CompiledPolicy<Spec>[] = [];

  /** `rewrite` preprocesses each expression, except match conditions, before it is compiled. */
  constructor(policies: Resource, bindings: Resource, rewrite: (expression: string) => string = (each) => each) {
    this.#policies = policies;
    this.#bindings = bindings;
    this.#rewrite = rewrite;
  }

  list(store: ConfigurationObjects): readonly CompiledPolicy<Spec>[] {
    const revisions = `${store.changedRevision(this.#policies)} ${store.changedRevision(this.#bindings)}`;
    if (revisions === this.#revisions) return this.#compiled;
    const bindings = store.list(this.#bindings).map((each: Stored<Policy>) => ({
      name: each.metadata.name,
      spec: (each.spec ?? {}) as BindingSpec,
    }));
    this.#compiled = store.list(this.#policies).flatMap((policy: Stored<Policy>) => {
      const name = policy.metadata.name;
      const own = bindings.filter(({ spec }) => spec.policyName === name);
      return own.length === 0 ? [] : [this.#compile(name, policy.spec as Spec, own)];
    });
    this.#revisions = revisions;
    return this.#compiled;
  }

  #compile(
    name: string,
    spec: Spec,
    bindings: readonly { readonly name: string; readonly spec: BindingSpec }[],
  ): CompiledPolicy<Spec> {
    const environment = celEnvironment([...conditionVariables, 'variables']);
    const programs = new Map<string, Program>();
    const program = (expression: string): Program =>
      getOrInsert(programs, expression, () => tryCompile(() => compileCel(environment, this.#rewrite(expression))));
    return {
      name,
      spec,
      criteria: criteriaOf(spec.matchConstraints),
      conditions: compileConditions(spec.matchConditions),
      variables: new Map((spec.variables ?? []).map((each) => [each.name, program(each.expression)])),
      bindings: bindings.map((each) => ({ ...each, criteria: bindingCriteria(each.spec.matchResources) })),
      expressionsToRehearse: expressionsIn(spec).some((each) => each.includes('authorizer'))
        ? expressionsIn({ ...spec, matchConditions: [], variables: [] })
        : undefined,
      program,
    };
  }
}

/** The values of all fields named `expression`, `messageExpression` or `valueExpression`. */
function expressionsIn(value: unknown): string[] {
  if (typeof value !== 'object' || value === null) return [];
  return Object.entries(value).flatMap(([name, each]: [string, unknown]) =>
    typeof each === 'string' && /expression$/iu.test(name) ? [each] : expressionsIn(each),
  );
}

function tryCompile(compile: () => CelProgram): Program {
  try {
    return compile();
  } catch (error) {
    if (error instanceof CelError) return error;
    throw error;
  }
}
