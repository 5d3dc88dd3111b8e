/** Reads bindings, outputs and environment variables, which have the same form. */
import { attempt } from '@naru/api/attempt';
import { checkedLater, record } from '@naru/testing-core/calls';
import type { Bindings, Computed, Matcher } from '../steps/model.ts';
import { string } from '../test-files/fields.ts';
import type { Expression } from './expressions/jmespath.ts';
import { fieldOf } from './expressions/template.ts';
import { compiler, type Reader } from './reader.ts';

export interface Binding {
  readonly name: Computed<string>;
  readonly value: Expression;
  /** An output is set only for an input that matches. */
  readonly match?: Matcher | undefined;
}

export const constant = (name: string, value: unknown): Binding => ({ name: () => name, value: () => value });

export function readBindings(
  path: 'bindings' | 'env' | 'outputs',
  values: readonly object[] | undefined,
  reader: Reader,
): Binding[] {
  const rules = { name: string, value: checkedLater, compiler, ...(path === 'outputs' && { match: record }) };
  return (values ?? []).map((each) => {
    const { name = '', match }: { name?: string; match?: object } = reader.fields<{ name: string }>(path, each, rules);
    // Unlike in other fields, null and the empty string are values here.
    const value = fieldOf(each, 'value');
    if (!/^(?:\w+|\(.+\))$/u.test(name)) reader.refuse(`${path}: "${name}" is not a valid name`);
    if (value === undefined) reader.refuse(`${path}: ${name} needs a value`);
    return { name: reader.string(name), value: reader.template(value), match: match && reader.tree(match) };
  });
}

/** Each binding sees those before it. @returns only the new ones */
export function resolveBindings(list: readonly Binding[], outer: Bindings, input: unknown = null): Bindings {
  return list.reduce<Bindings>((added, { name, value, match }) => {
    const bindings = { ...outer, ...added };
    return (match?.(input, bindings).length ?? 0) > 0 ? added : { ...added, [name(bindings)]: value(input, bindings) };
  }, {});
}

/** Undefined if the value needs a binding that is known only when the test runs. */
export function valueBeforeRun<T>(computed: Computed<T>, constants: Bindings): T | undefined {
  return attempt(() => computed(constants));
}

/** Adds the bindings whose values are known before the test runs. Each of the others hides a constant of its name. */
export function withConstants(constants: Bindings, list: readonly Binding[]): Bindings {
  return list.reduce((known, { name, value }) => {
    const key = valueBeforeRun(name, known);
    return key === undefined ? {} : { ...known, [key]: valueBeforeRun((bindings) => value(null, bindings), known) };
  }, constants);
}
