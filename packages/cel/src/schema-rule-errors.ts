/**
 * Validates the CEL rules of a CustomResourceDefinition: they must compile, be well-typed and stay within the estimated cost limits
 * (k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/validation).
 */
import {
  additionalOf,
  fieldForbidden,
  fieldInvalid,
  fieldNotSupported,
  fieldRequired,
  pushAll,
  resolveFieldPath,
  type FieldError,
  type JsonSchema,
} from '@naru/api';
import type { CelNode } from './cel-ast.ts';
import { sharedEnvironment } from './cel-environment.ts';
import { CelError, compileCel, type CelProgram } from './cel-program.ts';
import { DEFINITION_ESTIMATE_MAX, RULE_ESTIMATE_MAX } from './cost-model.ts';
import { RuleOverloads } from './rule-overloads.ts';
import { RuleTypeError } from './rule-type-check.ts';
import { schemaRuleType, typeOf, type RuleType } from './rule-type.ts';
import { ruleReasons, rulesOf, tryRule, type ValidationRule } from './schema-rules.ts';
import { withMetadata } from './schema-values.ts';
import { REQUEST_BYTES_MAX, schemaType, type SchemaType, type SchemaTypes } from './sized-type.ts';

interface Expensive {
  readonly path: string;
  readonly cost: number;
}

/** The number of most expensive expressions to report when the total cost limit is exceeded. */
const NAMED_MAX = 4;

interface RuleErrorOptions {
  /** Skips the type check and the cost estimate, because the same rules were accepted before. */
  readonly isUnchanged?: boolean;
}

/** `path` is the field path of `schema` in the CustomResourceDefinition, and prefixes the path of each error. */
export function schemaRuleErrors(
  schema: JsonSchema,
  path: string,
  { isUnchanged = false }: RuleErrorOptions = {},
): FieldError[] {
  const review = new RuleReview(isUnchanged);
  review.visit(schema, { path, cardinality: 1, isRoot: true });
  return [...review.errors, ...review.totalErrors(path)];
}

interface Place {
  readonly path: string;
  /** The maximum number of occurrences of this value in one object; undefined if the schema sets no bound. */
  readonly cardinality: number | undefined;
  readonly isRoot?: boolean;
  /** The path of the outermost enclosing list whose items cannot be matched with their old values. */
  readonly uncorrelatable?: string | undefined;
}

const hasLineBreak = (text: string): boolean => /[\n\r]/u.test(text.trim());
const isBlank = (text: string): boolean => text !== '' && text.trim() === '';

/** The errors of a rule that can be found without compiling it. */
function textErrors(source: ValidationRule, schema: JsonSchema, at: string): FieldError[] {
  const { rule = '', message = '', messageExpression = '', reason, fieldPath = '' } = source;
  const errors: FieldError[] = [];
  if (rule.trim() === '') errors.push(fieldRequired(`${at}.rule`, 'rule is not specified'));
  else if (isBlank(message)) errors.push(fieldInvalid(`${at}.message`, message, 'must be non-empty if specified'));
  else if (hasLineBreak(message)) errors.push(fieldInvalid(`${at}.message`, message, 'must not contain line breaks'));
  else if (hasLineBreak(rule) && message === '')
    errors.push(fieldRequired(`${at}.message`, 'message must be specified if rule contains line breaks'));
  if (isBlank(messageExpression))
    errors.push(fieldRequired(`${at}.messageExpression`, 'messageExpression must be non-empty if specified'));
  if (reason !== undefined && !ruleReasons.includes(reason))
    errors.push(fieldNotSupported(`${at}.reason`, reason, ruleReasons));
  if ('problem' in resolveFieldPath(fieldPath, schema))
    errors.push(fieldInvalid(`${at}.fieldPath`, fieldPath, 'must be a valid path'));
  return errors;
}

function oldSelfErrors(
  source: ValidationRule,
  program: CelProgram,
  { path, uncorrelatable }: Omit<Place, 'cardinality'>,
): FieldError[] {
  const { rule, optionalOldSelf } = source;
  if (!program.references('oldSelf'))
    return optionalOldSelf === undefined
      ? []
      : [fieldInvalid(`${path}.optionalOldSelf`, optionalOldSelf, 'may not be set if oldSelf is not used in rule')];
  const detail = `oldSelf cannot be used on the uncorrelatable portion of the schema within ${uncorrelatable}`;
  return uncorrelatable === undefined ? [] : [fieldInvalid(`${path}.rule`, rule, detail)];
}

class RuleReview {
  readonly errors: FieldError[] = [];
  readonly #isUnchanged: boolean;
  readonly #overloads = new RuleOverloads();
  readonly #types: SchemaTypes = new Map();
  readonly #costs: Expensive[] = [];

  constructor(isUnchanged: boolean) {
    this.#isUnchanged = isUnchanged;
  }

  visit(schema: JsonSchema, { path, cardinality, isRoot = false, uncorrelatable }: Place): void {
    const rules = rulesOf(schema);
    const visible = isRoot ? withMetadata(schema) : schema;
    const type = rules.length === 0 ? undefined : schemaType(visible, this.#types);
    let self: RuleType | undefined;
    for (const [i, source] of rules.entries()) {
      const at = `${path}.x-kubernetes-validations[${i}]`;
      const wrong = textErrors(source, schema, at);
      pushAll(this.errors, wrong);
      if (wrong.length > 0) continue;
      const { program, message } = tryRule(source);
      if (!(program instanceof CelError))
        pushAll(this.errors, oldSelfErrors(source, program, { path: at, uncorrelatable }));
      const times = cardinality ?? Math.floor(REQUEST_BYTES_MAX / ((type?.minSerializedSize ?? 0) + 1));
      self ??= schemaRuleType(visible);
      const ruleTypes = new Map([
        ['self', self],
        ['oldSelf', source.optionalOldSelf === true ? typeOf('optional', self) : self],
      ]);
      this.#check({ path: `${at}.rule`, name: 'rule', text: source.rule, program, type, ruleTypes, times });
      if (message !== undefined)
        this.#check({
          path: `${at}.messageExpression`,
          name: 'messageExpression',
          text: source.messageExpression,
          program: message,
          type,
          ruleTypes,
          // As upstream, a message expression's cost is not multiplied by the cardinality.
          times: 1,
        });
    }
    const additional = additionalOf(schema);
    const inProperties = cardinality;
    const inside = (max: number | undefined): number | undefined =>
      cardinality === undefined || max === undefined ? undefined : cardinality * Math.max(max, 0);
    for (const [name, each] of Object.entries(schema.properties ?? {}))
      this.visit(each, { path: `${path}.properties[${name}]`, cardinality: inProperties, uncorrelatable });
    if (additional !== undefined)
      this.visit(additional, {
        path: `${path}.additionalProperties`,
        cardinality: inside(schema.maxProperties),
        uncorrelatable,
      });
    if (schema.items !== undefined)
      this.visit(schema.items, {
        path: `${path}.items`,
        cardinality: inside(schema.maxItems),
        uncorrelatable: uncorrelatable ?? (schema['x-kubernetes-list-type'] === 'map' ? undefined : path),
      });
  }

  #check({ path, name, text, program, type, ruleTypes, times }: Checked): void {
    const failed = name === 'rule' ? 'compilation failed' : `${name} compilation failed`;
    if (program instanceof CelError) {
      this.errors.push(fieldInvalid(path, text ?? '', `${failed}: ${program.message}`));
      return;
    }
    if (this.#isUnchanged || type === undefined) return;
    const variables = new Map([
      ['self', type],
      ['oldSelf', type],
    ]);
    const types = new Map<CelNode, RuleType>();
    let result: RuleType;
    try {
      result = program.inferType({ variables: ruleTypes, overloads: this.#overloads, literalProblem, types });
    } catch (error) {
      if (!(error instanceof RuleTypeError)) throw error;
      this.errors.push(fieldInvalid(path, text ?? '', `${failed}: ${error.message}`));
      return;
    }
    const [subject, wanted] = name === 'rule' ? ['cel expression', 'bool'] : [name, 'string'];
    if (result.name !== wanted && result.name !== 'dyn') {
      this.errors.push(fieldInvalid(path, text ?? '', `${subject} must evaluate to a ${wanted}`));
      return;
    }
    const cost = program.estimate(variables, types) * times;
    this.#costs.push({ path, cost });
    if (cost > RULE_ESTIMATE_MAX)
      this.errors.push(fieldForbidden(path, excess(`estimated ${name} cost`, cost / RULE_ESTIMATE_MAX)));
  }

  totalErrors(path: string): FieldError[] {
    const total = this.#costs.reduce((sum, { cost }) => sum + cost, 0);
    if (total <= DEFINITION_ESTIMATE_MAX) return [];
    const expensive = this.#costs.toSorted((a, b) => b.cost - a.cost).slice(0, NAMED_MAX);
    return [
      ...expensive
        // Do not report expressions that cost less than 1% of the limit.
        .filter(({ cost }) => cost >= DEFINITION_ESTIMATE_MAX / 100)
        .map((each) =>
          fieldForbidden(
            each.path,
            'contributed to estimated rule cost total exceeding cost limit for entire OpenAPIv3 schema',
          ),
        ),
      fieldForbidden(
        path,
        excess(
          'x-kubernetes-validations estimated rule cost total for entire OpenAPIv3 schema',
          total / DEFINITION_ESTIMATE_MAX,
        ),
      ),
    ];
  }
}

interface Checked {
  readonly path: string;
  readonly name: 'rule' | 'messageExpression';
  readonly text: string | undefined;
  readonly program: CelProgram | CelError;
  readonly type: SchemaType | undefined;
  readonly ruleTypes: ReadonlyMap<string, RuleType>;
  readonly times: number;
}

/** For each function whose literal argument upstream parses at compile time, an expression that parses `a` the same way. */
const literalParsers: ReadonlyMap<string, string> = new Map([
  ['duration', 'duration(a)'],
  ['timestamp', 'timestamp(a)'],
  ...['matches', 'find', 'findAll'].map((name) => [name, "''.matches(a)"] as const),
]);

export function literalProblem(name: string, literal: string): string | undefined {
  const parser = literalParsers.get(name);
  try {
    if (parser !== undefined) compileCel(sharedEnvironment(['a']), parser).evaluate({ a: literal });
    return undefined;
  } catch (error) {
    if (!(error instanceof CelError)) throw error;
    return error.message;
  }
}

function excess(what: string, factor: number): string {
  const shown = factor > 100 ? 'more than 100x' : `${factor.toFixed(factor < 1.5 ? 6 : 1)}x`;
  return `${what} exceeds budget by factor of ${shown} (try simplifying the rule, or adding maxItems, maxProperties, and maxLength where arrays, maps, and strings are declared)`;
}
