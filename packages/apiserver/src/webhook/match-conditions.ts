import type { Model } from '@naru/api';
import {
  CelBudgetError,
  celEnvironment,
  CelError,
  type CelProgram,
  compileCel,
  CostBudget,
  MATCH_CONDITIONS_COST_MAX,
} from '@naru/cel';
/** `matchConditions` of webhooks and policies. */

export type MatchCondition = Model<'V1MatchCondition'>;

export interface CompiledCondition {
  readonly name: string;
  readonly program: CelProgram | CelError;
}

/** Variables of a match condition; policies have `params` too. */
export const conditionVariables = [
  'object',
  'oldObject',
  'request',
  'authorizer',
  'namespaceObject',
  'params',
] as const;

export function compileConditions(conditions: readonly MatchCondition[] | undefined): readonly CompiledCondition[] {
  if (conditions === undefined || conditions.length === 0) return [];
  const environment = celEnvironment(conditionVariables);
  return conditions.map(({ name, expression }) => {
    try {
      return { name, program: compileCel(environment, expression, 'bool') };
    } catch (error) {
      if (error instanceof CelError) return { name, program: error };
      throw error;
    }
  });
}

/**
 * Whether all match conditions are true. A false condition takes precedence over errors in others, unless the cost budget ran out
 * first.
 * @throws CelError if a condition fails and none is false, or if the budget is exceeded.
 */
export function conditionsHold(
  conditions: readonly CompiledCondition[],
  variables: () => Readonly<Record<string, unknown>>,
): boolean {
  if (conditions.length === 0) return true;
  const values = variables();
  const budget = new CostBudget(MATCH_CONDITIONS_COST_MAX);
  let failure: CelError | undefined;
  for (const { name, program } of conditions) {
    try {
      if (program instanceof CelError) throw program;
      if (program.evaluate(values, budget) === false) return false;
    } catch (error) {
      if (!(error instanceof CelError) || error instanceof CelBudgetError) throw error;
      failure ??= new CelError(`error in matchCondition ${JSON.stringify(name)}: ${error.message}`);
    }
  }
  if (failure !== undefined) throw failure;
  return true;
}
