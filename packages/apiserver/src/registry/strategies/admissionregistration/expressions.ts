/** Validates the CEL expressions of admission policies and webhooks. */
import { fieldInvalid, fieldRequired, type FieldError, type Unvalidated } from '@naru/api';
import { duplicates, eachOf, labelName, maxItems } from '@naru/api/rules';
import { CelError, compileCel, sharedEnvironment, withoutMessages } from '@naru/cel';

const MATCH_CONDITIONS_MAX = 64;

export type NamedExpression = Unvalidated<'V1MatchCondition'>;

export const webhookVariables = ['object', 'oldObject', 'request', 'authorizer', 'namespaceObject'];

/** Compiles an expression that may use `variables`, and must have the result type `type` if that is given. */
export function expressionErrors(
  path: string,
  expression: string | undefined,
  { variables, type }: { readonly variables: readonly string[]; readonly type?: string },
): FieldError[] {
  if (expression === undefined || expression.trim() === '')
    return [fieldRequired(path, `${path.split('.').at(-1) ?? ''} is not specified`)];
  try {
    compileCel(sharedEnvironment(variables), withoutMessages(expression), type);
    return [];
  } catch (error) {
    if (!(error instanceof CelError)) throw error;
    return [fieldInvalid(path, expression, `compilation failed: ${error.message}`)];
  }
}

export function validateMatchConditions(
  path: string,
  conditions: readonly NamedExpression[] | undefined,
  variables: readonly string[],
): FieldError[] {
  const tooMany = maxItems(path, conditions, MATCH_CONDITIONS_MAX);
  if (tooMany.length > 0) return tooMany;
  return [
    ...eachOf(path, conditions, (at, { name = '', expression = '' }) => [
      ...(expression.trim() === ''
        ? [fieldRequired(`${at}.expression`)]
        : expressionErrors(`${at}.expression`, expression, { variables, type: 'bool' })),
      ...(name === '' ? [fieldRequired(`${at}.name`)] : labelName(`${at}.name`, name)),
    ]),
    ...duplicates(
      path,
      conditions?.map(({ name = '' }) => name),
      '.name',
    ),
  ];
}
