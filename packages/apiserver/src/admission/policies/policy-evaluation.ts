import { CelError, CostBudget, REQUEST_COST_MAX, toCel } from '@naru/cel';
import type { Authorizer } from '../../authorization/authorizer.ts';
import type { StoredObjects } from '../../cache/stored-objects.ts';
import type { AdmissionAttributes } from '../../registry/admission.ts';
import { conditionsHold } from '../../webhook/match-conditions.ts';
import { matchedResource } from '../webhooks/match-resources.ts';
import { inVersion } from '../webhooks/versioned-attributes.ts';
import { requestVariables } from '../webhooks/webhook-call.ts';
import { paramsOf } from './params.ts';
import type { CompiledBinding, CompiledPolicy, PolicySpec, Program } from './policy-source.ts';
import { ignoringCelErrors, withWebhookDecisions } from '../../authorization/expression-authorizer.ts';

export interface PolicyOptions {
  readonly authorizer: Authorizer | undefined;
}

/** One application of a policy to a request: a binding and one of its parameters. */
export interface Application {
  readonly binding: CompiledBinding;
  /** Identifies this binding and parameter among the policy's applications to the request. */
  readonly key: string;
  /** The request, converted to the API version that the policy matches. */
  readonly versioned: AdmissionAttributes;
  /** The variables of the policy's expressions. */
  readonly variables: Readonly<Record<string, unknown>>;
  /** CEL cost budget shared by all expressions of this application, including the policy's variables. */
  readonly budget: CostBudget;
}

/** An error that prevented a policy from being applied. The policy's failurePolicy decides the outcome. */
interface ApplicationFailure {
  readonly binding: CompiledBinding;
  readonly failure: CelError;
}

/** Evaluates a compiled expression. @throws CelError if compilation or evaluation failed. */
export function evaluate(program: Program, { variables, budget }: Pick<Application, 'variables' | 'budget'>): unknown {
  if (program instanceof CelError) throw program;
  return program.evaluate(variables, budget);
}

/** Yields one application of the policy for each matching binding and each of that binding's parameters. */
export async function* applications<Spec extends PolicySpec>(
  policy: CompiledPolicy<Spec>,
  attributes: AdmissionAttributes,
  { store, authorizer }: { readonly store: StoredObjects; readonly authorizer: Authorizer | undefined },
): AsyncGenerator<Application | ApplicationFailure, void, undefined> {
  const matched = matchedResource(policy.criteria, attributes, store);
  if (matched === undefined) return;
  const versioned = await inVersion(attributes, matched);
  for (const binding of policy.bindings) {
    const { criteria, spec } = binding;
    if (criteria !== undefined && matchedResource(criteria, attributes, store) === undefined) continue;
    const { namespace } = attributes;
    let params: Awaited<ReturnType<typeof paramsOf>>;
    try {
      params = await paramsOf(policy.spec.paramKind, spec.paramRef, { store, namespace });
    } catch (error) {
      if (!(error instanceof CelError)) throw error;
      yield { binding, failure: new CelError(`failed to configure binding: ${error.message}`) };
      continue;
    }
    try {
      for (const param of params) {
        const prepare = (using: Authorizer | undefined): Pick<Application, 'variables' | 'budget'> => {
          const base = requestVariables(versioned, { authorizer: using, store });
          const budget = new CostBudget(REQUEST_COST_MAX);
          return { budget, variables: withVariables(policy, { ...base, params: toCel(param) }, budget) };
        };
        const { variables, budget } = prepare(
          policy.expressionsToRehearse === undefined
            ? authorizer
            : await withWebhookDecisions(authorizer, (using) => rehearse(policy, prepare(using))),
        );
        if (!conditionsHold(policy.conditions, () => variables)) continue;
        const { namespace: paramNamespace = '', name = '' } = param?.metadata ?? {};
        yield { binding, key: `${binding.name} ${paramNamespace}/${name}`, versioned, variables, budget };
      }
    } catch (error) {
      if (!(error instanceof CelError)) throw error;
      yield { binding, failure: error };
    }
  }
}

/** Evaluates all of a policy's expressions, only to learn which authorization checks they make. */
function rehearse<Spec extends PolicySpec>(
  policy: CompiledPolicy<Spec>,
  scope: Pick<Application, 'variables' | 'budget'>,
): void {
  ignoringCelErrors(() => {
    if (!conditionsHold(policy.conditions, () => scope.variables)) return;
    for (const each of policy.expressionsToRehearse ?? [])
      ignoringCelErrors(() => evaluate(policy.program(each), scope));
  });
}

/** Adds the policy's `variables`, which are evaluated lazily and memoized. */
function withVariables<Spec extends PolicySpec>(
  policy: CompiledPolicy<Spec>,
  base: Readonly<Record<string, unknown>>,
  budget: CostBudget,
): Record<string, unknown> {
  const composed: Record<string, unknown> = {};
  const variables = { ...base, variables: composed };
  for (const [name, program] of policy.variables)
    Object.defineProperty(composed, name, {
      enumerable: true,
      configurable: true,
      get: () => {
        const value = evaluate(program, { variables, budget });
        Object.defineProperty(composed, name, { value, enumerable: true });
        return value;
      },
    });
  return variables;
}
