import { fieldForbidden, newInvalid } from '@naru/api';
import { objectNameOf, type AdmissionPlugin } from '../registry/admission.ts';
import { hasPodTemplate, podSpecPathOf, podTemplateOf } from './pod-templates.ts';
import { isResource } from './refusal.ts';

/** `--allow-privileged=false`. Upstream checks it in the validation of every pod and pod template. */
export const denyPrivileged: AdmissionPlugin = {
  name: 'DenyPrivileged',
  handles: (operation, resource, subresource) =>
    (operation === 'CREATE' || operation === 'UPDATE') &&
    (subresource === '' || subresource === 'ephemeralcontainers') &&
    (isResource(resource, '', 'pods') || hasPodTemplate(resource)),
  validate(attributes) {
    const { resource, object } = attributes;
    const spec = podTemplateOf(resource, object)?.spec;
    const errors = (['containers', 'initContainers', 'ephemeralContainers'] as const).flatMap((list) =>
      (spec?.[list] ?? []).flatMap(({ securityContext }, i) => {
        const path = `${podSpecPathOf(resource)}.${list}[${i}].securityContext.privileged`;
        return securityContext?.privileged === true ? [fieldForbidden(path, 'disallowed by cluster policy')] : [];
      }),
    );
    if (errors.length > 0) throw newInvalid(resource, objectNameOf(attributes), errors);
  },
};
