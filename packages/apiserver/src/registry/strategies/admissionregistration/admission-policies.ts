/** ValidatingAdmissionPolicy, MutatingAdmissionPolicy and their bindings. */
import {
  fieldDuplicate,
  fieldForbidden,
  fieldInvalid,
  fieldNotSupported,
  fieldRequired,
  isValidPathSegmentName,
  type FieldError,
  type LabelSelector,
  type UnstructuredObject,
} from '@naru/api';
import { celEnvironment, CelError, checkTypes, compileCel, withoutMessages } from '@naru/cel';
import type { Strategy } from '../../strategy.ts';
import { webhookRuleErrors, type WebhookRule } from './webhook-rules.ts';
import { dnsSubdomain, invalidAll, oneOf, optionalOneOf, required } from '../field-rules.ts';

interface MatchResources {
  matchPolicy?: string;
  namespaceSelector?: LabelSelector;
  objectSelector?: LabelSelector;
  resourceRules?: WebhookRule[];
  excludeResourceRules?: WebhookRule[];
}

interface NamedExpression {
  name?: string;
  expression?: string;
}

interface PolicySpec {
  paramKind?: { apiVersion?: string; kind?: string };
  failurePolicy?: string;
  reinvocationPolicy?: string;
  matchConstraints?: MatchResources;
  matchConditions?: NamedExpression[];
  variables?: NamedExpression[];
  validations?: { expression?: string; messageExpression?: string; reason?: string }[];
  auditAnnotations?: { key?: string; valueExpression?: string }[];
  mutations?: {
    patchType?: string;
    applyConfiguration?: { expression?: string };
    jsonPatch?: { expression?: string };
  }[];
}

const reasons = ['Forbidden', 'Invalid', 'RequestEntityTooLarge'];
const conditionVariables = ['object', 'oldObject', 'request', 'authorizer', 'namespaceObject', 'params'];

function setMatchDefaults(match: MatchResources | undefined): void {
  if (match === undefined) return;
  match.matchPolicy ??= 'Equivalent';
  match.namespaceSelector ??= {};
  match.objectSelector ??= {};
  for (const rule of [...(match.resourceRules ?? []), ...(match.excludeResourceRules ?? [])]) rule.scope ??= '*';
}

const specOf = (object: UnstructuredObject): unknown => object['spec'] ?? {};

function matchErrors(path: string, match: MatchResources | undefined): FieldError[] {
  return (['resourceRules', 'excludeResourceRules'] as const).flatMap((field) =>
    (match?.[field] ?? []).flatMap((rule, i) => webhookRuleErrors(`${path}.${field}[${i}]`, rule)),
  );
}

function policyStrategy(isMutating: boolean): Strategy {
  return {
    ...(isMutating ? {} : { resetFields: { status: ['spec', 'metadata'] }, emptyStatus: {} }),
    allowUnconditionalUpdate: false,
    applyDefaults(object) {
      const spec = specOf(object) as PolicySpec;
      spec.failurePolicy ??= 'Fail';
      if (isMutating) spec.reinvocationPolicy ??= 'Never';
      setMatchDefaults(spec.matchConstraints);
    },
    validate(object) {
      const spec = specOf(object) as PolicySpec;
      const errors: FieldError[] = optionalOneOf('spec.failurePolicy', spec.failurePolicy, ['Fail', 'Ignore']);
      if (spec.matchConstraints === undefined) errors.push(fieldRequired('spec.matchConstraints'));
      else if ((spec.matchConstraints.resourceRules ?? []).length === 0)
        errors.push(fieldRequired('spec.matchConstraints.resourceRules'));
      errors.push(
        ...matchErrors('spec.matchConstraints', spec.matchConstraints),
        ...validateExpressions(spec),
        ...(isMutating ? mutationErrors(spec) : validationErrors(spec)),
      );
      return errors;
    },
  };
}

/** Compiles an expression and returns its errors. If `composed` is set, the expression may use the policy's `variables`. */
function expressionErrors(
  path: string,
  expression: string | undefined,
  { composed, type }: { readonly composed: boolean; readonly type?: string },
): FieldError[] {
  if (expression === undefined || expression.trim() === '')
    return [fieldRequired(path, `${path.split('.').at(-1) ?? ''} is not specified`)];
  try {
    const variables = composed ? [...conditionVariables, 'variables'] : conditionVariables;
    compileCel(celEnvironment(variables), withoutMessages(expression), type);
    return [];
  } catch (error) {
    if (!(error instanceof CelError)) throw error;
    return [fieldInvalid(path, expression, `compilation failed: ${error.message}`)];
  }
}

/** Errors for references to variables that are not declared before the expression. */
function undeclared(path: string, expression: string | undefined, known: readonly NamedExpression[]): FieldError[] {
  const code = (expression ?? '').replaceAll(/"(?:[^"\\]|\\.)*"|'(?:[^'\\]|\\.)*'/gu, '""');
  const names = new Set(known.map(({ name }) => name));
  return [...code.matchAll(/(?<![.\w])variables\.(\w+)/gu)]
    .filter(([, name]) => !names.has(name))
    .map(([used]) => fieldInvalid(path, expression, `compilation failed: undeclared reference to '${used}'`));
}

function validateExpressions(spec: PolicySpec): FieldError[] {
  const { matchConditions = [], variables = [], validations = [], auditAnnotations = [] } = spec;
  return [
    ...variables.flatMap(({ expression }, i) =>
      undeclared(`spec.variables[${i}].expression`, expression, variables.slice(0, i)),
    ),
    ...validations.flatMap(({ expression, messageExpression }, i) => [
      ...undeclared(`spec.validations[${i}].expression`, expression, variables),
      ...undeclared(`spec.validations[${i}].messageExpression`, messageExpression, variables),
    ]),
    ...auditAnnotations.flatMap(({ valueExpression }, i) =>
      undeclared(`spec.auditAnnotations[${i}].valueExpression`, valueExpression, variables),
    ),
    ...matchConditions.flatMap(({ name, expression }, i) => [
      ...required(`spec.matchConditions[${i}].name`, name ?? ''),
      ...expressionErrors(`spec.matchConditions[${i}].expression`, expression, { composed: false, type: 'bool' }),
    ]),
    ...variables.flatMap(({ name = '', expression }, i) => [
      ...(/^[A-Za-z_]\w*$/u.test(name)
        ? []
        : [fieldInvalid(`spec.variables[${i}].name`, name, 'name is not a valid CEL identifier')]),
      ...expressionErrors(`spec.variables[${i}].expression`, expression, { composed: true }),
    ]),
  ];
}

function validationErrors({ validations = [], auditAnnotations = [] }: PolicySpec): FieldError[] {
  if (validations.length === 0 && auditAnnotations.length === 0)
    return [
      fieldRequired('spec.validations', 'validations or auditAnnotations must contain at least one item'),
      fieldRequired('spec.auditAnnotations', 'validations or auditAnnotations must contain at least one item'),
    ];
  return [
    ...validations.flatMap(({ expression, messageExpression, reason }, i) => {
      const path = `spec.validations[${i}]`;
      return [
        ...expressionErrors(`${path}.expression`, expression, { composed: true, type: 'bool' }),
        ...(messageExpression === undefined
          ? []
          : expressionErrors(`${path}.messageExpression`, messageExpression, { composed: true, type: 'string' })),
        ...(reason === undefined || reasons.includes(reason)
          ? []
          : [fieldNotSupported(`${path}.reason`, reason, reasons)]),
      ];
    }),
    ...auditAnnotations.flatMap(({ key, valueExpression }, i) => [
      ...required(`spec.auditAnnotations[${i}].key`, key ?? ''),
      ...expressionErrors(`spec.auditAnnotations[${i}].valueExpression`, valueExpression, { composed: true }),
    ]),
  ];
}

const scalars: ReadonlySet<string> = new Set(['bool', 'bytes', 'double', 'int', 'string', 'uint']);

/** Compiles a patch expression, and rejects it if its type is known to be a scalar. */
function patchErrors(path: string, expression: string | undefined, wanted: string): FieldError[] {
  const errors = expressionErrors(path, expression, { composed: true });
  if (errors.length > 0 || expression === undefined) return errors;
  const checked = checkTypes(celEnvironment([...conditionVariables, 'variables']), withoutMessages(expression));
  return 'type' in checked && scalars.has(checked.type)
    ? [fieldInvalid(path, expression, `must evaluate to ${wanted} but got ${checked.type}`)]
    : [];
}

function mutationErrors({ mutations = [] }: PolicySpec): FieldError[] {
  if (mutations.length === 0) return [fieldRequired('spec.mutations', 'mutations must contain at least one item')];
  return mutations.flatMap(({ patchType = '', applyConfiguration, jsonPatch }, i) => {
    const path = `spec.mutations[${i}]`;
    switch (patchType) {
      case 'ApplyConfiguration':
        return patchErrors(`${path}.applyConfiguration.expression`, applyConfiguration?.expression, 'Object');
      case 'JSONPatch':
        return patchErrors(`${path}.jsonPatch.expression`, jsonPatch?.expression, 'list(JSONPatch)');
      case '':
        return [fieldRequired(`${path}.patchType`)];
      default:
        return [fieldNotSupported(`${path}.patchType`, patchType, ['ApplyConfiguration', 'JSONPatch'])];
    }
  });
}

interface BindingSpec {
  policyName?: string;
  validationActions?: string[];
  matchResources?: MatchResources;
  paramRef?: { name?: string; selector?: unknown; parameterNotFoundAction?: string };
}

function paramRefErrors(reference: NonNullable<BindingSpec['paramRef']>): FieldError[] {
  const { name = '', selector, parameterNotFoundAction: action } = reference;
  const path = 'spec.paramRef';
  const errors = name === '' ? [] : invalidAll(`${path}.name`, name, isValidPathSegmentName(name));
  if (name === '' && selector === undefined)
    errors.push(fieldRequired(path, 'one of name or selector must be specified'));
  if (name !== '' && selector !== undefined)
    for (const field of ['name', 'selector'])
      errors.push(fieldForbidden(`${path}.${field}`, 'name and selector are mutually exclusive'));
  return [...errors, ...oneOf(`${path}.parameterNotFoundAction`, action, ['Allow', 'Deny'])];
}

function bindingStrategy(isMutating: boolean): Strategy {
  return {
    allowUnconditionalUpdate: false,
    applyDefaults: (object) => setMatchDefaults((specOf(object) as BindingSpec).matchResources),
    validate(object) {
      const { policyName, validationActions = [], paramRef, matchResources } = specOf(object) as BindingSpec;
      const errors = required('spec.policyName', policyName ?? '');
      if (!isMutating) {
        if (validationActions.length === 0)
          errors.push(fieldRequired('spec.validationActions', 'at least one validation action is required'));
        for (const [i, action] of validationActions.entries())
          errors.push(
            ...optionalOneOf(`spec.validationActions[${i}]`, action, ['Audit', 'Deny', 'Warn']),
            ...(validationActions.indexOf(action) < i ? [fieldDuplicate(`spec.validationActions[${i}]`, action)] : []),
          );
        if (validationActions.includes('Deny') && validationActions.includes('Warn'))
          errors.push(
            fieldInvalid(
              'spec.validationActions',
              validationActions,
              'must not contain both Deny and Warn (repeating the same validation failure information in the API response and headers serves no purpose)',
            ),
          );
      }
      if ((policyName ?? '') !== '') errors.push(...dnsSubdomain('spec.policyName', policyName ?? ''));
      if (paramRef !== undefined) errors.push(...paramRefErrors(paramRef));
      errors.push(...matchErrors('spec.matchResources', matchResources));
      return errors;
    },
  };
}

export const validatingAdmissionPolicyStrategy = policyStrategy(false);
export const mutatingAdmissionPolicyStrategy = policyStrategy(true);
export const validatingAdmissionPolicyBindingStrategy = bindingStrategy(false);
export const mutatingAdmissionPolicyBindingStrategy = bindingStrategy(true);
