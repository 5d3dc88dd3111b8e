/** Validation shared by Deployment, ReplicaSet, StatefulSet, DaemonSet and ReplicationController. */
import {
  fieldForbidden,
  fieldInvalid,
  fieldNotSupported,
  fieldRequired,
  pushAll,
  type FieldError,
  type LabelSelector,
  type PodTemplateSpec,
} from '@naru/api';
import { isEmptySelector, selectorExcludes, validateLabelSelector, validatePodTemplate } from '@naru/api/rules';

/** Requires a non-empty selector that matches the template's labels, and validates the template. */
export function validateSelectorAndTemplate(
  spec: { readonly selector?: LabelSelector; readonly template?: PodTemplateSpec } | undefined,
  kind: string,
): FieldError[] {
  const path = 'spec';
  const { selector, template } = spec ?? {};
  const errors: FieldError[] = [];
  // A DaemonSet without a selector gets only the error that the selector does not match the template.
  if (selector === undefined) {
    if (kind !== 'daemonset') errors.push(fieldRequired(`${path}.selector`));
  } else {
    pushAll(errors, validateLabelSelector(`${path}.selector`, selector));
    if (isEmptySelector(selector))
      errors.push(fieldInvalid(`${path}.selector`, selector, `empty selector is invalid for ${kind}`));
  }
  if (template === undefined) return [...errors, fieldRequired(`${path}.template`)];
  const labels = template.metadata?.labels;
  const selectsAll = selector !== undefined && isEmptySelector(selector);
  if (!selectsAll && selectorExcludes(selector, labels))
    errors.push(
      fieldInvalid(`${path}.template.metadata.labels`, labels ?? null, '`selector` does not match template `labels`'),
    );
  pushAll(errors, validatePodTemplate(template, `${path}.template`));
  return errors;
}

/** Pods of long-running workloads must have `restartPolicy: Always` and no `activeDeadlineSeconds`. */
export function validateLongRunning(template: PodTemplateSpec | undefined, kind: string): FieldError[] {
  const errors: FieldError[] = [];
  const policy = template?.spec?.restartPolicy;
  if (policy !== undefined && policy !== 'Always')
    errors.push(fieldNotSupported('spec.template.spec.restartPolicy', policy, ['Always']));
  if (template?.spec?.activeDeadlineSeconds !== undefined)
    errors.push(
      fieldForbidden('spec.template.spec.activeDeadlineSeconds', `activeDeadlineSeconds in ${kind} is not Supported`),
    );
  return errors;
}
