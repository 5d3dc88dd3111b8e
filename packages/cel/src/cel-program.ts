import { EvaluationError, ParseError, TypeError as CelTypeError, type Environment } from '@marcbachmann/cel-js';
import { references, useOwnFunctions, type CelNode } from './cel-ast.ts';
import { estimateCost } from './cost-estimate.ts';
import { attachMeter, CostMeter, type CostBudget } from './cost-meter.ts';
import { PER_CALL_COST_MAX } from './cost-model.ts';
import { inferType, type TypeScope } from './rule-type-check.ts';
import type { RuleType } from './rule-type.ts';
import type { SizedType } from './sized-type.ts';
import { syntaxIssue } from './syntax-issue.ts';
import { relaxLiterals } from './untyped-literals.ts';

/** A compiled expression that can be evaluated repeatedly. */
export interface CelProgram {
  readonly expression: string;
  /**
   * Returns the result as a CEL value. The runtime cost is limited by PER_CALL_COST_MAX and by the remaining `budget`.
   * @throws CelError if evaluation fails; CelBudgetError if the budget is exhausted.
   */
  evaluate(variables: Readonly<Record<string, unknown>>, budget?: CostBudget): unknown;
  references(variable: string): boolean;
  /** Estimates the worst-case cost from the sized types of the variables. It is upstream's only with the `types` from `inferType`. */
  estimate(variables: ReadonlyMap<string, SizedType>, types?: TypeScope['types']): number;
  /** Checks the expression against the types of its variables, and returns its own. @throws RuleTypeError. */
  inferType(scope: TypeScope): RuleType;
  /** The runtime cost of the last evaluation. */
  readonly cost: number;
}

/** A compilation or evaluation error. */
export class CelError extends Error {
  override readonly name: string = 'CelError';
}

/** The shared cost budget is exhausted. Callers must not evaluate further expressions. */
export class CelBudgetError extends CelError {
  override readonly name = 'CelBudgetError';
  constructor() {
    super('validation failed due to running out of cost budget, no further validation rules will be run');
  }
}

/** A single evaluation exceeded the per-call cost limit. */
export class CelLimitError extends CelError {
  override readonly name = 'CelLimitError';
  constructor() {
    super('operation cancelled: actual cost limit exceeded');
  }
}

/**
 * Parses and type-checks an expression. `resultType` is the required type; an expression of type `dyn` always passes.
 * @throws CelError if the expression is invalid.
 */
export function compileCel(environment: Environment, expression: string, resultType?: string): CelProgram {
  try {
    const parsed = environment.parse(expression);
    const root = parsed.ast as unknown as CelNode;
    useOwnFunctions(root);
    relaxLiterals(root);
    const checked = parsed.check();
    if (!checked.valid) throw checked.error ?? new CelError('invalid expression');
    const { type } = checked;
    if (resultType !== undefined && type !== undefined && type !== 'dyn' && type !== resultType)
      throw new CelError(`must evaluate to ${resultType}`);
    const meter = new CostMeter();
    attachMeter(root, meter);
    return {
      expression,
      references: (variable) => references(root, variable),
      estimate: (variables, types) => estimateCost(root, variables, types),
      inferType: (scope) => inferType(root, scope),
      get cost() {
        return meter.cost;
      },
      evaluate(variables, budget) {
        meter.start(Math.min(PER_CALL_COST_MAX, budget?.remaining ?? PER_CALL_COST_MAX));
        let value: unknown;
        let failure: unknown;
        try {
          value = parsed(variables);
        } catch (error) {
          failure = error;
        }
        if (budget !== undefined && !budget.spend(meter.cost)) throw new CelBudgetError();
        if (meter.isExceeded) throw new CelLimitError();
        if (failure !== undefined) throw asCelError(failure);
        return value;
      },
    };
  } catch (error) {
    throw error instanceof ParseError ? new CelError(syntaxIssue(error, expression)) : asCelError(error);
  }
}

function asCelError(error: unknown): CelError {
  if (error instanceof CelError) return error;
  if (error instanceof EvaluationError || error instanceof CelTypeError)
    return new CelError(error.code === 'no_such_key' ? `no such key: ${keyOf(error.summary)}` : error.summary);
  return new CelError(error instanceof Error ? error.message : String(error));
}

const keyOf = (summary: string): string => summary.replace(/^No such key: /u, '');
