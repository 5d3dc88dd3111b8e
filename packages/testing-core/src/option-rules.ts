/** Validates the arguments of the public API, whose callers may not use TypeScript. */
import { inspect } from 'node:util';
import { ClusterError, OptionError } from './cluster-error.ts';

export interface Rule {
  /** Completes "must be …". */
  readonly expected: string;
  readonly accepts: (value: unknown) => boolean;
}

export const text: Rule = {
  expected: 'a non-empty string',
  accepts: (value) => typeof value === 'string' && value !== '',
};
export const texts: Rule = {
  expected: 'an array of non-empty strings',
  accepts: (value) => Array.isArray(value) && value.every(text.accepts),
};
export const boolean: Rule = { expected: 'true or false', accepts: (value) => typeof value === 'boolean' };

export const callable: Rule = { expected: 'a function', accepts: (value) => typeof value === 'function' };
export const record: Rule = {
  expected: 'an object',
  accepts: (value) => typeof value === 'object' && value !== null && !Array.isArray(value),
};
export const textsByName: Rule = {
  expected: 'an object whose values are strings',
  accepts: (value) => record.accepts(value) && Object.values(value as object).every((each) => typeof each === 'string'),
};

/** For a value that the launcher or the worker validates. Names are checked first, because a misspelled callback cannot be sent to the worker. */
export const checkedLater: Rule = { expected: 'any value', accepts: () => true };

export const integer = (min: number, max: number): Rule => ({
  expected: `an integer from ${min} to ${max}`,
  accepts: (value) => Number.isInteger(value) && (value as number) >= min && (value as number) <= max,
});

export const oneOf = (values: readonly (string | number)[]): Rule => ({
  expected: `one of ${values.join(', ')}`,
  accepts: (value) => values.includes(value as string),
});

export const arrayOf = (item: Rule, items = item.expected): Rule => ({
  expected: `an array of ${items}`,
  accepts: (value) => Array.isArray(value) && value.every(item.accepts),
});

const problemOf = (value: unknown, { expected }: Rule): string =>
  `must be ${expected}, but is ${inspect(value, { depth: 1 })}`;

/** @throws ClusterError */
export function checkValue(name: string, value: unknown, rule: Rule): void {
  if (!rule.accepts(value)) throw new ClusterError(`${name} ${problemOf(value, rule)}`);
}

/** Rejects unknown and invalid options. An option that is undefined counts as absent. @throws ClusterError */
export function checkOptions<T extends object>(options: T, rules: { readonly [K in keyof T]-?: Rule }): void {
  checkValue('the options', options, record);
  for (const [name, value] of Object.entries(options)) {
    if (!Object.hasOwn(rules, name))
      throw new ClusterError(`unknown option "${name}"; the options are ${Object.keys(rules).join(', ')}`);
    const rule = rules[name as keyof T];
    if (value !== undefined && !rule.accepts(value)) throw new OptionError(name, problemOf(value, rule));
  }
}
