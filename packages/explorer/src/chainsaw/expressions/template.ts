/** Chainsaw's templates, in which a string in parentheses is an expression. */
import { isJsonObject } from '@naru/api';
import type { Computed } from '../../steps/model.ts';
import type { Expression } from './jmespath.ts';

/** Compiles the text between the parentheses. */
export type Compile = (statement: string) => Expression;

/** Undefined for plain text, which any text with a line break is. */
export function expressionIn(text: string, compile: Compile): Expression | undefined {
  const statement = /^\(([^\n]+)\)$/u.exec(text)?.[1];
  return statement === undefined ? undefined : compile(statement);
}

/** Backslashes around a text keep it from being an expression. */
export const unescape = (text: string): string => /^\\([^\n]+)\\$/u.exec(text)?.[1] ?? text;

export const fieldOf = (value: unknown, key: string): unknown =>
  isJsonObject(value) && Object.hasOwn(value, key) ? value[key] : undefined;

/** An expression gets the part of the input that is at its own path. Keys and escaped values stay as they are. */
export function compileTemplate(template: unknown, compile: Compile): Expression {
  if (Array.isArray(template)) {
    const items = template.map((each) => compileTemplate(each, compile));
    return (input, bindings) => items.map((each, i) => each(Array.isArray(input) ? input[i] : null, bindings));
  }
  if (isJsonObject(template)) {
    const fields = Object.entries(template).map(([key, each]) => [key, compileTemplate(each, compile)] as const);
    return (input, bindings) =>
      Object.fromEntries(fields.map(([key, each]) => [key, each(fieldOf(input, key), bindings)]));
  }
  return (typeof template === 'string' ? expressionIn(template, compile) : undefined) ?? (() => template);
}

/** For an operation's own field, such as a name. */
export function compileString(text: string, compile: Compile): Computed<string> {
  const expression = expressionIn(text, compile) ?? (() => unescape(text));
  return (bindings) => {
    const value = expression(null, bindings);
    if (typeof value !== 'string') throw new Error(`${text} must be a string, but is ${JSON.stringify(value)}`);
    return value;
  };
}
