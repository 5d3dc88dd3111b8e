/** Decides by IngressClass which Ingresses this controller serves. */
import { wellKnownAnnotations, type Ingress, type IngressClass } from '@naru/api';

/** The `spec.controller` of the IngressClasses that this controller implements. */
const controllerName = 'naru.dev/ingress';

/** Whether this controller serves an Ingress. An Ingress without a class is served if this controller has a default class. */
export function isOwn({ metadata, spec }: Ingress, classes: readonly IngressClass[]): boolean {
  const own = classes.filter((each) => each.spec?.controller === controllerName);
  const name = spec?.ingressClassName ?? metadata.annotations?.[wellKnownAnnotations.ingressClass];
  if (name === undefined)
    return own.some((each) => each.metadata.annotations?.[wellKnownAnnotations.isDefaultIngressClass] === 'true');
  return own.some((each) => each.metadata.name === name);
}

/** An IngressClass for this controller, marked as the cluster's default. */
export function newIngressClass(name: string): IngressClass {
  return {
    apiVersion: 'networking.k8s.io/v1',
    kind: 'IngressClass',
    metadata: { name, annotations: { [wellKnownAnnotations.isDefaultIngressClass]: 'true' } },
    spec: { controller: controllerName },
  };
}
