import { fieldNotSupported, formatFieldErrors, type Pod } from '@naru/api';
import type { AdmissionAttributes, AdmissionPlugin } from '../registry/admission.ts';
import { isResource, refuse } from './refusal.ts';

type Pulled = readonly [path: string, image: string | undefined, holder: object, field: string];

/** Each container and image volume, with the field that holds its pull policy. */
function pulledBy({ spec }: Pod): Pulled[] {
  const containers = (['initContainers', 'containers', 'ephemeralContainers'] as const).flatMap((list) =>
    (spec?.[list] ?? []).map((each, i): Pulled => [`spec.${list}[${i}]`, each.image, each, 'imagePullPolicy']),
  );
  const volumes = (spec?.volumes ?? []).flatMap(({ image }, i): Pulled[] =>
    image === undefined ? [] : [[`spec.volumes[${i}].image`, image.reference, image, 'pullPolicy']],
  );
  return [...containers, ...volumes];
}

/** An update that adds no image is exempt, so that pods from before the plugin was enabled can still be changed. */
function subjectsOf({ object, oldObject }: AdmissionAttributes): Pulled[] {
  const pulled = pulledBy(object as Pod);
  if (oldObject === undefined) return pulled;
  const known = new Set(pulledBy(oldObject as Pod).map(([, image]) => image));
  return pulled.every(([, image]) => known.has(image)) ? [] : pulled;
}

/** Makes every pod pull its images, so that it cannot use one that another tenant's credentials have put on the node. */
export const alwaysPullImages: AdmissionPlugin = {
  name: 'AlwaysPullImages',
  handles: (operation, resource, subresource) =>
    (operation === 'CREATE' || operation === 'UPDATE') && subresource === '' && isResource(resource, '', 'pods'),
  admit(attributes) {
    for (const [, , holder, field] of subjectsOf(attributes)) Reflect.set(holder, field, 'Always');
  },
  validate(attributes) {
    const errors = subjectsOf(attributes).flatMap(([path, , holder, field]) => {
      const policy: unknown = Reflect.get(holder, field);
      return policy === 'Always' ? [] : [fieldNotSupported(`${path}.${field}`, policy, ['Always'])];
    });
    if (errors.length > 0) throw refuse(attributes, formatFieldErrors(errors));
  },
};
