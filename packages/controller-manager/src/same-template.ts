import { cloneJson, equalJson, normalizeZeroValues, setPodSpecDefaults, type PodTemplateSpec } from '@naru/api';

/**
 * Whether two pod templates are equal once the API server has decoded them. An older ReplicaSet or ControllerRevision can hold
 * zero values that its owner has since lost, such as `hostNetwork: false`. That difference must not start a rollout.
 */
export function sameTemplate(a: PodTemplateSpec, b: PodTemplateSpec): boolean {
  return equalJson(a, b) || equalJson(decoded(a), decoded(b));
}

function decoded(template: PodTemplateSpec): PodTemplateSpec {
  const copy = cloneJson(template);
  normalizeZeroValues('V1PodTemplateSpec', copy);
  // A zero that is removed can have a default, as `imagePullPolicy: ""` does.
  if (copy.spec !== undefined) setPodSpecDefaults(copy.spec, { isPod: false });
  return copy;
}
