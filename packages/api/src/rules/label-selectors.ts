import { fieldForbidden, fieldInvalid, fieldRequired, type FieldError } from '../field-error.ts';
import { labelSelectorFrom } from '../label-selector.ts';
import type { LabelSelector, Unvalidated } from '../object.ts';
import { pushAll } from '../push-all.ts';
import { isValidLabelValue } from '../validation.ts';
import { eachOf, invalidAll, labelName, labelsOf } from './field-rules.ts';

/** Validates a metav1.LabelSelector. */
export function validateLabelSelector(
  path: string,
  selector: Unvalidated<'V1LabelSelector'> | undefined,
): FieldError[] {
  if (selector === undefined) return [];
  return [
    ...labelsOf(`${path}.matchLabels`, selector.matchLabels),
    ...eachOf(`${path}.matchExpressions`, selector.matchExpressions, validateRequirement),
  ];
}

/** Node selectors also have the operators `Gt` and `Lt`. */
export function validateRequirement(
  path: string,
  { key, operator = '', values = [] }: { key?: string; operator?: string; values?: string[] },
  selector: 'label' | 'node' = 'label',
): FieldError[] {
  const errors: FieldError[] = [];
  if (operator === 'In' || operator === 'NotIn') {
    if (values.length === 0)
      errors.push(fieldRequired(`${path}.values`, "must be specified when `operator` is 'In' or 'NotIn'"));
  } else if (operator === 'Exists' || operator === 'DoesNotExist') {
    if (values.length > 0)
      errors.push(
        fieldForbidden(`${path}.values`, "may not be specified when `operator` is 'Exists' or 'DoesNotExist'"),
      );
  } else if (selector === 'node' && (operator === 'Gt' || operator === 'Lt')) {
    if (values.length !== 1)
      errors.push(fieldRequired(`${path}.values`, "must be specified single value when `operator` is 'Lt' or 'Gt'"));
  } else errors.push(fieldInvalid(`${path}.operator`, operator, 'not a valid selector operator'));
  pushAll(errors, labelName(`${path}.key`, key));
  for (const [i, value] of values.entries())
    pushAll(errors, invalidAll(`${path}.values[${i}]`, value, isValidLabelValue(value)));
  return errors;
}

export function isEmptySelector(selector: LabelSelector | undefined): boolean {
  return Object.keys(selector?.matchLabels ?? {}).length === 0 && (selector?.matchExpressions ?? []).length === 0;
}

/** Whether the selector does not match the labels. False for an invalid selector, which `validateLabelSelector` reports. */
export function selectorExcludes(
  selector: LabelSelector | undefined,
  labels: Readonly<Record<string, string>> | undefined,
): boolean {
  return validateLabelSelector('', selector).length === 0 && !labelSelectorFrom(selector).matches(labels ?? {});
}
