/** ValidatingAdmissionPolicy, MutatingAdmissionPolicy and their bindings. */
import {
  fieldForbidden,
  fieldInvalid,
  fieldNotSupported,
  fieldRequired,
  isDns1035Label,
  isQualifiedName,
  isValidPathSegmentName,
  parseApiVersion,
  pushAll,
  type FieldError,
  type UnstructuredObject,
  type Unvalidated,
} from '@naru/api';
import {
  dnsSubdomain,
  duplicates,
  eachOf,
  invalidAll,
  maxItems,
  oneOf,
  optionalOneOf,
  pathSegment,
  required,
  unique,
  validateLabelSelector,
} from '@naru/api/rules';
import { checkTypes, sharedEnvironment, withoutMessages } from '@naru/cel';
import type { Strategy } from '../../strategy.ts';
import { webhookRuleErrors } from './webhook-rules.ts';
import { statusOf } from '../spec-of.ts';
import { validateConditions } from '../conditions.ts';
import { expressionErrors, validateMatchConditions, webhookVariables } from './expressions.ts';
import { withReservedNames } from './reserved-names.ts';

type MatchResources = Unvalidated<'V1MatchResources'>;
type NamedRule = Unvalidated<'V1NamedRuleWithOperations'>;
type PolicySpec = Unvalidated<'V1ValidatingAdmissionPolicySpec'> & Unvalidated<'V1MutatingAdmissionPolicySpec'>;

const reasons = ['Forbidden', 'Invalid', 'RequestEntityTooLarge'];
const conditionVariables = [...webhookVariables, 'params'];
const composedVariables = [...conditionVariables, 'variables'];
const AUDIT_ANNOTATIONS_MAX = 20;

function setMatchDefaults(match: MatchResources | undefined): void {
  if (match === undefined) return;
  match.matchPolicy ??= 'Equivalent';
  match.namespaceSelector ??= {};
  match.objectSelector ??= {};
  for (const rule of [...(match.resourceRules ?? []), ...(match.excludeResourceRules ?? [])]) rule.scope ??= '*';
}

const specOf = (object: UnstructuredObject): unknown => object['spec'] ?? {};

function matchErrors(path: string, match: MatchResources | undefined, isMutating: boolean): FieldError[] {
  if (match === undefined) return [];
  const ruleErrors = (at: string, rule: NamedRule): FieldError[] => [
    ...eachOf(`${at}.resourceNames`, rule.resourceNames, pathSegment),
    ...duplicates(`${at}.resourceNames`, rule.resourceNames),
    ...webhookRuleErrors(at, rule),
  ];
  // A deletion has no object to mutate.
  const deletionErrors = (at: string, { operations = [] }: NamedRule): FieldError[] =>
    isMutating && operations.includes('DELETE')
      ? [fieldNotSupported(`${at}.operations`, 'DELETE', ['*', 'CONNECT', 'CREATE', 'UPDATE'])]
      : [];
  return [
    ...optionalOneOf(`${path}.matchPolicy`, match.matchPolicy, ['Equivalent', 'Exact']),
    ...validateLabelSelector(`${path}.namespaceSelector`, match.namespaceSelector),
    ...validateLabelSelector(`${path}.objectSelector`, match.objectSelector),
    ...eachOf(`${path}.resourceRules`, match.resourceRules, ruleErrors),
    ...eachOf(`${path}.resourceRules`, match.resourceRules, deletionErrors),
    ...eachOf(`${path}.excludeResourceRules`, match.excludeResourceRules, ruleErrors),
  ];
}

function paramKindErrors({ apiVersion = '', kind = '' }: NonNullable<PolicySpec['paramKind']>): FieldError[] {
  const { group, version } = parseApiVersion(apiVersion);
  const label = (path: string, value: string): FieldError[] =>
    value === '' ? [fieldRequired(path)] : invalidAll(path, value, isDns1035Label(value));
  return [
    ...(group === '' ? [] : dnsSubdomain('spec.paramKind.apiVersion', group)),
    ...label('spec.paramKind.apiVersion', version),
    ...label('spec.paramKind.kind', kind.toLowerCase()),
  ];
}

type PolicyStatus = Unvalidated<'V1ValidatingAdmissionPolicyStatus'>;

function fieldRefErrors(path: string, fieldRef: string): FieldError[] {
  if (fieldRef === '') return [fieldRequired(path)];
  return /^[\w.[$@'"+-]/u.test(fieldRef)
    ? []
    : [fieldInvalid(path, fieldRef, 'invalid JSONPath: unrecognized character in action')];
}

function validatePolicyStatus(object: UnstructuredObject): FieldError[] {
  const { conditions, typeChecking } = statusOf<PolicyStatus>(object);
  return [
    ...eachOf('status.typeChecking.expressionWarnings', typeChecking?.expressionWarnings, (path, each) => [
      ...required(`${path}.warning`, each.warning),
      ...fieldRefErrors(`${path}.fieldRef`, each.fieldRef?.trim() ?? ''),
    ]),
    ...validateConditions('status.conditions', conditions),
  ];
}

function policyStrategy(isMutating: boolean): Strategy {
  return {
    ...(isMutating
      ? {}
      : { resetFields: { status: ['spec', 'metadata'] }, emptyStatus: {}, validateStatusUpdate: validatePolicyStatus }),
    allowUnconditionalUpdate: false,
    applyDefaults(object) {
      const spec = specOf(object) as PolicySpec;
      spec.failurePolicy ??= 'Fail';
      setMatchDefaults(spec.matchConstraints);
    },
    validate(object) {
      const spec = specOf(object) as PolicySpec;
      const errors: FieldError[] = optionalOneOf('spec.failurePolicy', spec.failurePolicy, ['Fail', 'Ignore']);
      if (spec.matchConstraints === undefined) errors.push(fieldRequired('spec.matchConstraints'));
      else if ((spec.matchConstraints.resourceRules ?? []).length === 0)
        errors.push(fieldRequired('spec.matchConstraints.resourceRules'));
      pushAll(errors, [
        ...(spec.paramKind === undefined ? [] : paramKindErrors(spec.paramKind)),
        ...matchErrors('spec.matchConstraints', spec.matchConstraints, isMutating),
        ...validateExpressions(spec),
        ...(isMutating
          ? [
              ...mutationErrors(spec),
              ...oneOf('spec.reinvocationPolicy', spec.reinvocationPolicy, ['IfNeeded', 'Never']),
            ]
          : validationErrors(spec)),
      ]);
      return errors;
    },
  };
}

/** Errors for references to variables that are not declared before the expression. */
function undeclared(path: string, expression: string | undefined, names: ReadonlySet<string>): FieldError[] {
  const code = (expression ?? '').replaceAll(/"(?:[^"\\]|\\.)*"?|'(?:[^'\\]|\\.)*'?/gu, '""');
  return [...code.matchAll(/(?<![.\w])variables\.(\w+)/gu)]
    .filter(([, name = '']) => !names.has(name))
    .map(([used]) => fieldInvalid(path, expression, `compilation failed: undeclared reference to '${used}'`));
}

function validateExpressions(spec: PolicySpec): FieldError[] {
  const { matchConditions = [], variables = [], validations = [], auditAnnotations = [] } = spec;
  const declared = new Set<string>();
  const ofVariables = variables.flatMap(({ name = '', expression }, i) => {
    const errors = undeclared(`spec.variables[${i}].expression`, expression, declared);
    declared.add(name);
    return errors;
  });
  return [
    ...ofVariables,
    ...validations.flatMap(({ expression, messageExpression }, i) => [
      ...undeclared(`spec.validations[${i}].expression`, expression, declared),
      ...undeclared(`spec.validations[${i}].messageExpression`, messageExpression, declared),
    ]),
    ...auditAnnotations.flatMap(({ valueExpression }, i) =>
      undeclared(`spec.auditAnnotations[${i}].valueExpression`, valueExpression, declared),
    ),
    ...validateMatchConditions('spec.matchConditions', matchConditions, conditionVariables),
    ...variables.flatMap(({ name = '', expression }, i) => [
      ...(/^[A-Za-z_]\w*$/u.test(name)
        ? []
        : [fieldInvalid(`spec.variables[${i}].name`, name, 'name is not a valid CEL identifier')]),
      ...expressionErrors(`spec.variables[${i}].expression`, expression, { variables: composedVariables }),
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
    ...eachOf('spec.validations', validations, (path, { expression, messageExpression, reason }) => [
      ...expressionErrors(`${path}.expression`, expression, { variables: composedVariables, type: 'bool' }),
      ...(messageExpression === undefined
        ? []
        : expressionErrors(`${path}.messageExpression`, messageExpression, {
            variables: composedVariables,
            type: 'string',
          })),
      ...(reason === undefined || reasons.includes(reason)
        ? []
        : [fieldNotSupported(`${path}.reason`, reason, reasons)]),
    ]),
    ...maxItems('spec.auditAnnotations', auditAnnotations, AUDIT_ANNOTATIONS_MAX),
    ...duplicates(
      'spec.auditAnnotations',
      auditAnnotations.map(({ key = '' }) => key),
      '.key',
    ),
    ...auditAnnotations.flatMap(({ key = '', valueExpression }, i) => [
      // The policy's name becomes the prefix of the key.
      ...invalidAll(`spec.auditAnnotations[${i}].key`, key, isQualifiedName(`policy/${key}`)),
      ...expressionErrors(`spec.auditAnnotations[${i}].valueExpression`, valueExpression, {
        variables: composedVariables,
      }),
    ]),
  ];
}

const scalars: ReadonlySet<string> = new Set(['bool', 'bytes', 'double', 'int', 'string', 'uint']);

/** Compiles a patch expression, and rejects it if its type is known to be a scalar. */
function patchErrors(path: string, expression: string | undefined, wanted: string): FieldError[] {
  const errors = expressionErrors(path, expression, { variables: composedVariables });
  if (errors.length > 0 || expression === undefined) return errors;
  const checked = checkTypes(sharedEnvironment(composedVariables), withoutMessages(expression));
  return 'type' in checked && scalars.has(checked.type)
    ? [fieldInvalid(path, expression, `must evaluate to ${wanted} but got ${checked.type}`)]
    : [];
}

function mutationErrors({ mutations = [] }: PolicySpec): FieldError[] {
  if (mutations.length === 0) return [fieldRequired('spec.mutations', 'mutations must contain at least one item')];
  return eachOf('spec.mutations', mutations, (path, { patchType = '', applyConfiguration, jsonPatch }) => {
    const unwanted = (field: string, value: object | undefined): FieldError[] =>
      value === undefined
        ? []
        : [fieldInvalid(`${path}.${field}`, '{…}', `must not be specified when patchType is ${patchType}`)];
    switch (patchType) {
      case 'ApplyConfiguration':
        return [
          ...unwanted('jsonPatch', jsonPatch),
          ...patchErrors(`${path}.applyConfiguration.expression`, applyConfiguration?.expression, 'Object'),
        ];
      case 'JSONPatch':
        return [
          ...unwanted('applyConfiguration', applyConfiguration),
          ...patchErrors(`${path}.jsonPatch.expression`, jsonPatch?.expression, 'list(JSONPatch)'),
        ];
      case '':
        return [fieldRequired(`${path}.patchType`)];
      default:
        return [fieldNotSupported(`${path}.patchType`, patchType, ['ApplyConfiguration', 'JSONPatch'])];
    }
  });
}

type BindingSpec = Unvalidated<'V1ValidatingAdmissionPolicyBindingSpec'>;

function paramRefErrors(reference: NonNullable<BindingSpec['paramRef']>): FieldError[] {
  const { name = '', selector, parameterNotFoundAction: action } = reference;
  const path = 'spec.paramRef';
  const errors = name === '' ? [] : invalidAll(`${path}.name`, name, isValidPathSegmentName(name));
  if (name === '' && selector === undefined)
    errors.push(fieldRequired(path, 'one of name or selector must be specified'));
  if (name !== '' && selector !== undefined)
    for (const field of ['name', 'selector'])
      errors.push(fieldForbidden(`${path}.${field}`, 'name and selector are mutually exclusive'));
  return [
    ...errors,
    ...validateLabelSelector(`${path}.selector`, selector),
    ...oneOf(`${path}.parameterNotFoundAction`, action, ['Allow', 'Deny']),
  ];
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
        const seen = new Set<string>();
        for (const [i, action] of validationActions.entries()) {
          pushAll(errors, optionalOneOf(`spec.validationActions[${i}]`, action, ['Audit', 'Deny', 'Warn']));
          pushAll(errors, unique(`spec.validationActions[${i}]`, action, seen));
        }
        if (validationActions.includes('Deny') && validationActions.includes('Warn'))
          errors.push(
            fieldInvalid(
              'spec.validationActions',
              validationActions,
              'must not contain both Deny and Warn (repeating the same validation failure information in the API response and headers serves no purpose)',
            ),
          );
      }
      if ((policyName ?? '') !== '') pushAll(errors, dnsSubdomain('spec.policyName', policyName ?? ''));
      if (paramRef !== undefined) pushAll(errors, paramRefErrors(paramRef));
      pushAll(errors, matchErrors('spec.matchResources', matchResources, isMutating));
      return errors;
    },
  };
}

export const validatingAdmissionPolicyStrategy = withReservedNames(policyStrategy(false));
export const mutatingAdmissionPolicyStrategy = withReservedNames(policyStrategy(true));
export const validatingAdmissionPolicyBindingStrategy = withReservedNames(bindingStrategy(false));
export const mutatingAdmissionPolicyBindingStrategy = withReservedNames(bindingStrategy(true));
