import {
  derivedName,
  newControllerRef,
  type KubeObject,
  type Pod,
  type PodTemplateSpec,
  type Resource,
} from '@naru/api';

/** Builds an owner's pod from a template. The API server generates its name. */
export function podFromTemplate(template: PodTemplateSpec, owner: KubeObject, ownerResource: Resource): Pod {
  const { labels, annotations, finalizers } = template.metadata ?? {};
  return {
    apiVersion: 'v1',
    kind: 'Pod',
    metadata: {
      generateName: derivedName(owner.metadata.name ?? '', '-'),
      ...(owner.metadata.namespace === undefined ? {} : { namespace: owner.metadata.namespace }),
      ...(labels === undefined ? {} : { labels }),
      ...(annotations === undefined ? {} : { annotations }),
      ...(finalizers === undefined ? {} : { finalizers }),
      ownerReferences: [newControllerRef(owner, ownerResource)],
    },
    ...(template.spec === undefined ? {} : { spec: template.spec }),
  };
}
