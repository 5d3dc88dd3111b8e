/**
 * Evaluates the `x-kubernetes-validations` rules of a custom resource (k8s.io/apiextensions-apiserver/pkg/apiserver/schema/cel).
 * A rule that references `oldSelf` is a transition rule: it applies only if there is an old value, unless `optionalOldSelf` is
 * set.
 */
import { Optional } from '@marcbachmann/cel-js';
import {
  additionalOf,
  fieldInvalid,
  formatFieldError,
  isJsonObject,
  isUnchanged,
  listCorrelation,
  propertyOf,
  type FieldError,
  type FieldErrorType,
  type JsonSchema,
} from '@naru/api';
import { sharedEnvironment } from './cel-environment.ts';
import { CelBudgetError, CelError, CelLimitError, compileCel, type CelProgram } from './cel-program.ts';
import { CostBudget } from './cost-meter.ts';
import { REQUEST_COST_MAX } from './cost-model.ts';
import { celOfSchema, withMetadata } from './schema-values.ts';

export interface ValidationRule {
  readonly rule?: string;
  readonly message?: string;
  readonly messageExpression?: string;
  readonly reason?: string;
  readonly fieldPath?: string;
  readonly optionalOldSelf?: boolean;
}

interface CompiledRule {
  readonly source: ValidationRule;
  readonly program: CelProgram | CelError;
  readonly message: CelProgram | undefined;
  readonly usesOldSelf: boolean;
}

/** The compiled rules of a schema node and its descendants. Subtrees without rules are omitted. */
interface RuleNode {
  readonly schema: JsonSchema;
  readonly rules: readonly CompiledRule[];
  readonly properties: ReadonlyMap<string, RuleNode>;
  readonly additional: RuleNode | undefined;
  readonly items: RuleNode | undefined;
}

/**
 * Validates an object against all rules of a schema. `old` is undefined on create. Validation ratcheting: if an unchanged value
 * fails a rule other than a transition rule, the failure goes to `warn` instead.
 */
type RuleValidator = (value: unknown, old: unknown, warn?: (message: string) => void) => FieldError[];

const reasons: Readonly<Record<string, FieldErrorType>> = {
  FieldValueDuplicate: 'FieldValueDuplicate',
  FieldValueForbidden: 'FieldValueForbidden',
  FieldValueInvalid: 'FieldValueInvalid',
  FieldValueRequired: 'FieldValueRequired',
};

/** The allowed values of a rule's `reason`. */
export const ruleReasons: readonly string[] = Object.keys(reasons);

/** The compiled rules of fields. Calls for several levels of one schema share them. */
export type CompiledFields = Map<JsonSchema, RuleNode | undefined>;

/** `isResource` is false for the schema of a field. */
export function compileSchemaRules(
  schema: JsonSchema,
  {
    isResource = true,
    compiled = new Map(),
  }: { readonly isResource?: boolean; readonly compiled?: CompiledFields } = {},
): RuleValidator | undefined {
  const node = isResource ? compileNode(schema, compiled, withMetadata(schema)) : compileField(schema, compiled);
  if (node === undefined) return undefined;
  return (value, old, warn) => {
    const errors: FieldError[] = [];
    const budget = new CostBudget(REQUEST_COST_MAX);
    try {
      validate(node, value, { old, path: '', errors, budget, warn, isRatcheted: false });
    } catch (error) {
      if (!(error instanceof NoFurtherRules)) throw error;
    }
    return errors;
  };
}

function compileField(schema: JsonSchema, compiled: CompiledFields): RuleNode | undefined {
  if (!compiled.has(schema)) compiled.set(schema, compileNode(schema, compiled));
  return compiled.get(schema);
}

/** `visible` is the schema by which values are converted to CEL. */
function compileNode(schema: JsonSchema, compiled: CompiledFields, visible = schema): RuleNode | undefined {
  const rules = rulesOf(schema).map((source): CompiledRule => {
    const { program, message } = tryRule(source);
    return {
      source,
      program,
      message: message instanceof CelError ? undefined : message,
      usesOldSelf: !(program instanceof CelError) && program.references('oldSelf'),
    };
  });
  const properties = new Map<string, RuleNode>();
  for (const [name, each] of Object.entries(schema.properties ?? {})) {
    const node = compileField(each, compiled);
    if (node !== undefined) properties.set(name, node);
  }
  const additionalSchema = additionalOf(schema);
  const additional = additionalSchema === undefined ? undefined : compileField(additionalSchema, compiled);
  const items = schema.items === undefined ? undefined : compileField(schema.items, compiled);
  const isEmpty = rules.length === 0 && properties.size === 0 && additional === undefined && items === undefined;
  return isEmpty ? undefined : { schema: visible, rules, properties, additional, items };
}

export const rulesOf = (schema: JsonSchema): readonly ValidationRule[] =>
  (schema['x-kubernetes-validations'] ?? []) as readonly ValidationRule[];

export function tryRule({ rule = '', messageExpression }: ValidationRule): {
  readonly program: CelProgram | CelError;
  readonly message: CelProgram | CelError | undefined;
} {
  const environment = sharedEnvironment(['self', 'oldSelf']);
  const compile = (expression: string, type: string): CelProgram | CelError => {
    try {
      return compileCel(environment, expression, type);
    } catch (error) {
      if (error instanceof CelError) return error;
      throw error;
    }
  };
  return {
    program: compile(rule, 'bool'),
    message: messageExpression === undefined ? undefined : compile(messageExpression, 'string'),
  };
}

/** Aborts validation after a cost limit is exceeded. The field error has already been recorded. */
class NoFurtherRules extends Error {}

interface Validation {
  readonly old: unknown;
  readonly path: string;
  /** Validation errors are appended to this array. */
  readonly errors: FieldError[];
  readonly budget: CostBudget;
  readonly warn: ((message: string) => void) | undefined;
  /** Whether the value, or one that contains it, is unchanged. */
  readonly isRatcheted: boolean;
}

/** @throws NoFurtherRules if a cost limit is exceeded. */
function validate(node: RuleNode, value: unknown, outer: Validation): void {
  if (value === null || value === undefined) return;
  const { old, path } = outer;
  const isRatcheted = outer.isRatcheted || (old !== undefined && isUnchanged(value, old, node.schema));
  const validation = { ...outer, isRatcheted };
  if (node.rules.length > 0) {
    const self = celOfSchema(value, node.schema);
    const needsOld =
      old !== undefined &&
      old !== null &&
      node.rules.some(({ usesOldSelf, message }) => usesOldSelf || message !== undefined);
    const oldSelf = needsOld ? celOfSchema(old, node.schema) : undefined;
    const input: RuleInput = { ...validation, value, self, oldSelf, type: node.schema.type };
    for (const rule of node.rules) checkRule(rule, input);
  }
  if (Array.isArray(value) && node.items !== undefined) {
    const { items } = node;
    const oldOf = listCorrelation(old, node.schema);
    for (const [i, item] of value.entries())
      validate(items, item, { ...validation, old: oldOf(item), path: `${path}[${i}]` });
  } else if (isJsonObject(value)) {
    const oldFields = isJsonObject(old) ? old : {};
    for (const [name, each] of Object.entries(value)) {
      const isProperty = propertyOf(node.schema, name) !== undefined;
      const child = isProperty ? node.properties.get(name) : node.additional;
      if (child === undefined) continue;
      const at = isProperty ? (path === '' ? name : `${path}.${name}`) : `${path}[${name}]`;
      validate(child, each, {
        ...validation,
        old: Object.hasOwn(oldFields, name) ? oldFields[name] : undefined,
        path: at,
      });
    }
  }
}

interface RuleInput extends Validation {
  /** The JSON value, which `self` wraps. */
  readonly value: unknown;
  readonly self: unknown;
  readonly oldSelf: unknown;
  readonly type: string | undefined;
}

/** @throws NoFurtherRules if a cost limit is exceeded. */
function checkRule({ source, program, message, usesOldSelf }: CompiledRule, input: RuleInput): void {
  const { self, oldSelf, path, type = 'object', errors, budget } = input;
  const isOptional = source.optionalOldSelf === true;
  if (usesOldSelf && oldSelf === undefined && !isOptional) return;
  const before = isOptional ? (oldSelf === undefined ? Optional.none() : Optional.of(oldSelf)) : (oldSelf ?? null);
  const variables = { self, oldSelf: before };
  const rule = (source.rule ?? '').trim();
  const shown = source.message?.trim() ?? `failed rule: ${rule}`;
  const where = source.fieldPath === undefined || source.fieldPath === '' ? path : joined(path, source.fieldPath);
  // Upstream prints the root path as `<nil>`.
  const at = where === '' ? '<nil>' : where;
  const add = (detail: string): void => void errors.push(fieldInvalid(at, type, detail));
  const fail = (error: FieldError): void => {
    if (input.isRatcheted && !usesOldSelf) input.warn?.(formatFieldError(error));
    else errors.push(error);
  };
  try {
    if (program instanceof CelError) throw program;
    if (program.evaluate(variables, budget) === true) return;
  } catch (error) {
    if (!(error instanceof CelError)) throw error;
    if (error instanceof CelBudgetError) {
      add(error.message);
      throw new NoFurtherRules();
    }
    if (error instanceof CelLimitError) {
      add(
        `'${error.message}': no further validation rules will be run due to call cost exceeds limit for rule: ${shown}`,
      );
      throw new NoFurtherRules();
    }
    // An evaluation error is reported at the rule's own path, ignoring `fieldPath`, `reason` and `messageExpression`.
    fail(
      fieldInvalid(path === '' ? '<nil>' : path, type, `${error.message} evaluating rule: ${source.message ?? rule}`),
    );
    return;
  }
  const kind = reasons[source.reason ?? ''] ?? 'FieldValueInvalid';
  const detail = messageOf(message, variables, budget) ?? shown;
  // Only a scalar is quoted, and never in a Forbidden or Required error.
  const isValueless = kind === 'FieldValueForbidden' || kind === 'FieldValueRequired';
  const value = isValueless || type === 'object' || type === 'array' ? undefined : input.value;
  fail({ type: kind, field: at, detail, ...(value === undefined ? {} : { value }) });
}

function joined(path: string, fieldPath: string): string {
  return path === '' ? fieldPath.replace(/^\./u, '') : `${path}${fieldPath}`;
}

/** Evaluates a `messageExpression`. Returns undefined if it is absent, fails or does not yield a non-blank string. */
function messageOf(
  program: CelProgram | undefined,
  variables: Readonly<Record<string, unknown>>,
  budget: CostBudget,
): string | undefined {
  try {
    const text = program?.evaluate(variables, budget);
    return typeof text === 'string' && text.trim() !== '' ? text.trim() : undefined;
  } catch (error) {
    if (error instanceof CelError) return undefined;
    throw error;
  }
}
