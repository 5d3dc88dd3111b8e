/** Validation of a pod's `resources` and `resourceClaims`. */
import { fieldDuplicate, fieldForbidden, fieldInvalid, fieldNotSupported, type FieldError } from '../field-error.ts';
import type { PodSpec } from '../object.ts';
import { amountsOf, containerTotals, isHugePages, isPodLevelResource } from '../pod-resources.ts';
import { pushAll } from '../push-all.ts';
import { dnsSubdomain, eachOf, requiredDnsLabel } from './field-rules.ts';
import { validateResourceRequirements } from './resource-requirements.ts';

export function validatePodLevelResources(spec: PodSpec, specPath: string): FieldError[] {
  const { resources } = spec;
  if (resources === undefined) return [];
  const path = `${specPath}.resources`;
  if ((resources.claims ?? []).length > 0)
    return [fieldForbidden(`${path}.claims`, 'claims may not be set for Resources at pod-level')];
  const errors = validateResourceRequirements(path, resources, (at, name) =>
    isPodLevelResource(name) ? [] : [fieldNotSupported(at, name, ['cpu', 'hugepages-', 'memory'])],
  );
  for (const part of ['requests', 'limits'] as const) {
    const ofPod = amountsOf(resources[part]);
    for (const [name, total] of containerTotals(spec, part)) {
      const own = ofPod.get(name);
      // The limits of containers may add up to more than the pod's, except for huge pages, which cannot be overcommitted.
      if (own === undefined || own.compare(total) >= 0 || (part === 'limits' && !isHugePages(name))) continue;
      const detail = `must be greater than or equal to aggregate container ${part} of ${total.toString()}`;
      errors.push(fieldInvalid(`${path}.${part}[${name}]`, own.toString(), detail));
    }
  }
  const podLimits = amountsOf(resources.limits);
  for (const [i, container] of (spec.containers ?? []).entries())
    for (const [name, limit] of amountsOf(container.resources?.limits)) {
      const max = podLimits.get(name);
      if (max === undefined || limit.compare(max) <= 0) continue;
      const detail = `must be less than or equal to pod limits of ${max.toString()}`;
      errors.push(fieldInvalid(`${path}.containers[${i}][${name}].limits`, limit.toString(), detail));
    }
  return errors;
}

export function validatePodResourceClaims(path: string, claims: PodSpec['resourceClaims'] = []): FieldError[] {
  const names = new Set<string>();
  return eachOf(path, claims, (at, claim) => {
    const { name, resourceClaimName: direct, resourceClaimTemplateName: template } = claim;
    const errors = names.has(name) ? [fieldDuplicate(`${at}.name`, name)] : requiredDnsLabel(`${at}.name`, name);
    names.add(name);
    if (direct !== undefined && template !== undefined)
      errors.push(
        fieldInvalid(at, claim, 'at most one of `resourceClaimName` or `resourceClaimTemplateName` may be specified'),
      );
    if (direct === undefined && template === undefined)
      errors.push(fieldInvalid(at, claim, 'must specify one of: `resourceClaimName`, `resourceClaimTemplateName`'));
    if (direct !== undefined) pushAll(errors, dnsSubdomain(`${at}.resourceClaimName`, direct));
    if (template !== undefined) pushAll(errors, dnsSubdomain(`${at}.resourceClaimTemplateName`, template));
    return errors;
  });
}
