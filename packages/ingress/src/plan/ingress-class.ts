/** Whose business an Ingress is. */
import { wellKnownAnnotations, type Ingress, type IngressClass } from '@naru/api';

/** What `spec.controller` of an IngressClass says where this controller is meant. */
const controllerName = 'naru.dev/ingress';

/** Whether an Ingress is this controller's. Of those without a class, if the default class is. */
export function isOwn({ metadata, spec }: Ingress, classes: readonly IngressClass[]): boolean {
  const own = classes.filter((each) => each.spec?.controller === controllerName);
  const name = spec?.ingressClassName ?? metadata.annotations?.[wellKnownAnnotations.ingressClass];
  if (name === undefined)
    return own.some((each) => each.metadata.annotations?.[wellKnownAnnotations.isDefaultIngressClass] === 'true');
  return own.some((each) => each.metadata.name === name);
}

/** The class that a cluster has unless it has others. */
export function newIngressClass(name: string): IngressClass {
  return {
    apiVersion: 'networking.k8s.io/v1',
    kind: 'IngressClass',
    metadata: { name, annotations: { [wellKnownAnnotations.isDefaultIngressClass]: 'true' } },
    spec: { controller: controllerName },
  };
}
