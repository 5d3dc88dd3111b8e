import { ingressClasses, wellKnownAnnotations, type Ingress } from '@naru/api';
import type { AdmissionPlugin } from '../registry/admission.ts';
import { isResource } from './refusal.ts';

/** Assigns the default IngressClass to Ingresses without a class. Of several defaults the newest wins, then the first by name. */
export const defaultIngressClass: AdmissionPlugin = {
  name: 'DefaultIngressClass',
  handles: (operation, resource, subresource) =>
    operation === 'CREATE' && subresource === '' && isResource(resource, 'networking.k8s.io', 'ingresses'),
  admit({ object }, store) {
    const ingress = object as Ingress | undefined;
    if (ingress?.spec === undefined || ingress.spec.ingressClassName !== undefined) return;
    if (ingress.metadata.annotations?.[wellKnownAnnotations.ingressClass] !== undefined) return;
    const [found] = store
      .list(ingressClasses)
      .filter(({ metadata }) => metadata.annotations?.[wellKnownAnnotations.isDefaultIngressClass] === 'true')
      .toSorted((a, b) => {
        const [left, right] = [a, b].map(({ metadata }) => metadata.creationTimestamp ?? '');
        if (left !== right) return (left ?? '') < (right ?? '') ? 1 : -1;
        return a.metadata.name < b.metadata.name ? -1 : 1;
      });
    if (found !== undefined) ingress.spec.ingressClassName = found.metadata.name;
  },
};
