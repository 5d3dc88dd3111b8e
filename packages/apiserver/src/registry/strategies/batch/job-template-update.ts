/** A Job's pod template is immutable, except that queueing systems may place and resize a suspended Job that has no pods. */
import {
  equalJson,
  fieldInvalid,
  isConditionTrue,
  type Container,
  type FieldError,
  type Job,
  type PodSpec,
} from '@naru/api';
import { immutableMessage } from '@naru/api/rules';

export function validateTemplateUpdate(job: Job, old: Job): FieldError[] {
  const [template, before] = [job.spec?.template, old.spec?.template];
  if (equalJson(template, before)) return [];
  if (!isIdle(old)) return [fieldInvalid('spec.template', template, immutableMessage)];
  const withoutLabels = (each: typeof template): unknown => ({
    ...each?.metadata,
    labels: undefined,
    annotations: undefined,
  });
  if (!equalJson(withoutLabels(template), withoutLabels(before)))
    return [fieldInvalid('spec.template', template, immutableMessage)];
  return equalJson(immutablePart(template?.spec), immutablePart(before?.spec))
    ? []
    : [fieldInvalid('spec.template.spec', template?.spec, immutableMessage)];
}

function isIdle({ spec, status = {} }: Job): boolean {
  const hasStopped = status.startTime === undefined || isConditionTrue(status.conditions, 'Suspended');
  return spec?.suspend === true && hasStopped && (status.active ?? 0) === 0;
}

function immutablePart(spec: Partial<PodSpec> = {}): unknown {
  const withoutResources = ({ resources: _resources, ...container }: Container): unknown => container;
  return {
    ...spec,
    nodeSelector: undefined,
    tolerations: undefined,
    schedulingGates: undefined,
    affinity: { ...spec.affinity, nodeAffinity: undefined },
    containers: spec.containers?.map(withoutResources),
    initContainers: spec.initContainers?.map(withoutResources),
  };
}
