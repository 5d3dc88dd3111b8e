/** Reads the CEL expressions of a TestAssert. */
import { basename } from 'node:path';
import { isJsonObject } from '@naru/api';
import { compileCel, sharedEnvironment, toCel, type CelProgram } from '@naru/cel';
import { messageOf } from '@naru/component/message-of';
import { section } from '../explore/summary.ts';
import type { Bindings, ExpressionCheck, TestObject } from '../steps/model.ts';
import { simulatedInText } from '../steps/simulated-results.ts';
import { readFields, string, type FieldRules, type Place } from '../test-files/fields.ts';

export type CelFields = Record<'resourceRefs' | 'assertAny' | 'assertAll', readonly object[]>;

export interface CelAsserts {
  readonly check: ExpressionCheck;
  readonly warnings: readonly string[];
}

const referenceRules: FieldRules<Record<'apiVersion' | 'kind' | 'name' | 'namespace' | 'ref', string>> = {
  supported: { apiVersion: string, kind: string, name: string, namespace: string, ref: string },
};
const expressionRules: FieldRules<{ celExpr: string }> = { supported: { celExpr: string } };

function readReference(value: object, place: Place): [string, TestObject] {
  const { ref = '', apiVersion = '', kind = '', ...metadata } = readFields(value, referenceRules, place);
  if ([ref, apiVersion, kind, metadata.name ?? ''].includes(''))
    place.problems.error(place.file, `${place.path} needs apiVersion, kind, name and ref`);
  return [ref, { apiVersion, kind, metadata }];
}

function readExpression(value: object, variables: readonly string[], place: Place): CelProgram[] {
  const { celExpr = '' } = readFields(value, expressionRules, place);
  try {
    return [compileCel(sharedEnvironment(variables), celExpr, 'bool')];
  } catch (error) {
    place.problems.error(place.file, `${place.path}.celExpr is invalid: ${messageOf(error)}`);
    return [];
  }
}

/** The actual values of the fields that an expression selects, such as `a.data.size`. */
function operandsOf(expression: string, objects: Bindings): string[] {
  const paths = expression.match(/[\w.]+\(?/gu)?.map((each) => each.split('.').filter((key) => !key.endsWith('(')));
  const lines = (paths ?? [])
    .filter(([name = '', ...keys]) => keys.length > 0 && Object.hasOwn(objects, name))
    .map((keys) => {
      const value = keys.reduce<unknown>((parent, key) => (isJsonObject(parent) ? parent[key] : undefined), objects);
      return `  ${keys.join('.')} is ${value === undefined ? 'absent' : JSON.stringify(value)}`;
    });
  return [...new Set(lines)];
}

function whyNotTrue(program: CelProgram, objects: Bindings): string[] {
  const text = program.expression.trim().replaceAll('\n', ' ');
  let problem = 'is not true';
  try {
    if (program.evaluate(toCel(objects) as Bindings) === true) return [];
  } catch (error) {
    problem = `failed: ${messageOf(error)}`;
  }
  return [`${text} ${problem}`, ...operandsOf(text, objects)];
}

export function readCelAsserts(fields: Partial<CelFields>, place: Place): CelAsserts {
  const at = (name: keyof CelFields, i: number): Place => ({ ...place, path: `${place.path}.${name}[${i}]` });
  const references = new Map(fields.resourceRefs?.map((each, i) => readReference(each, at('resourceRefs', i))));
  const read = (name: keyof CelFields): CelProgram[] =>
    fields[name]?.flatMap((each, i) => readExpression(each, [...references.keys()], at(name, i))) ?? [];
  const [all, any] = [read('assertAll'), read('assertAny')];
  const evaluate = (objects: Bindings): string[] => {
    const alternatives = any.map((each) => whyNotTrue(each, objects));
    const unmet = alternatives.some(({ length }) => length === 0) ? [] : alternatives.flat();
    return [...all.flatMap((each) => whyNotTrue(each, objects)), ...section('none of assertAny:', unmet, Infinity)];
  };
  const source = basename(place.file);
  const warnings = [...references].flatMap(([name, address]) =>
    [...all, ...any].flatMap((each) =>
      each.references(name) ? simulatedInText(source, address, each.expression) : [],
    ),
  );
  return { check: { type: 'expressions', source, references, evaluate }, warnings };
}
