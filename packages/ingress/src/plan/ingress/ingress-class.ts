/** Decides by IngressClass which Ingresses this controller serves. */
import { addonNames, isDns1123Subdomain, wellKnownAnnotations, type Ingress, type IngressClass } from '@naru/api';
import { quote, type Warning } from '../model/warning.ts';

/** The `spec.controller` of the IngressClasses that this controller implements. */
const controllerName = addonNames.ingress.controller;

export const classNameOf = ({ metadata, spec }: Ingress): string | undefined =>
  spec?.ingressClassName ?? metadata.annotations?.[wellKnownAnnotations.ingressClass];

/** Whether this controller serves an Ingress. An Ingress without a class is served if this controller has a default class. */
export function isOwn(ingress: Ingress, classes: readonly IngressClass[]): boolean {
  const own = classes.filter((each) => each.spec?.controller === controllerName);
  const name = classNameOf(ingress);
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

/** The warning for an Ingress whose class does not exist, unless another controller has published an address for it. */
export function missingClassWarning(ingress: Ingress, classes: readonly IngressClass[]): Warning | undefined {
  const name = classNameOf(ingress);
  if (name === undefined || classes.some(({ metadata }) => metadata.name === name)) return undefined;
  if ((ingress.status?.loadBalancer?.ingress ?? []).length > 0) return undefined;
  const alias = { ...newIngressClass(name), metadata: { name } };
  // The name is part of a shell command, and the annotation may hold any text.
  const advice =
    isDns1123Subdomain(name).length === 0
      ? `To let naru serve this class, run: echo '${JSON.stringify(alias)}' | kubectl create -f -`
      : 'Use a class that `kubectl get ingressclasses` lists.';
  const message = `The Ingress is not served because IngressClass ${quote(name)} does not exist. ${advice}`;
  return { reason: 'IngressClassNotFound', message };
}
