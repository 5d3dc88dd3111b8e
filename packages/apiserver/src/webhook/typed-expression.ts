import { celEnvironment, CelError, checkTypes, compileCel, DeclaredTypes, type CelProgram } from '@naru/cel';

/**
 * Compiles a boolean CEL expression of a configuration file, whose one variable has the fields of an API model. A misspelled field
 * is an error, because a rule that tests it would never apply. @throws CelError
 */
export function compileCondition(expression: string, variable: string, model: string): CelProgram {
  const program = compileCel(celEnvironment([variable]), expression, 'bool');
  const typed = celEnvironment([]);
  typed.registerVariable(variable, new DeclaredTypes(typed).ofKind({ model }, model));
  // The type checker does not look into has().
  const checked = checkTypes(typed, expression.replaceAll(/\bhas\(/gu, 'dyn('));
  if ('issue' in checked && checked.issue.includes('undefined field'))
    throw new CelError(`compilation failed: ${checked.issue}`);
  return program;
}
