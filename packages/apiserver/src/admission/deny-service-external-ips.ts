import type { Service } from '@naru/api';
import type { AdmissionPlugin } from '../registry/admission.ts';
import { isResource, refuse } from './refusal.ts';

/** Rejects new `externalIPs`, with which a Service can intercept the traffic for any address (CVE-2020-8554). */
export const denyServiceExternalIps: AdmissionPlugin = {
  name: 'DenyServiceExternalIPs',
  handles: (operation, resource, subresource) =>
    (operation === 'CREATE' || operation === 'UPDATE') && subresource === '' && isResource(resource, '', 'services'),
  validate(attributes) {
    const ipsOf = (object: unknown): Set<string> => new Set((object as Service | undefined)?.spec?.externalIPs);
    if (!ipsOf(attributes.object).isSubsetOf(ipsOf(attributes.oldObject)))
      throw refuse(attributes, 'Use of external IPs is denied by admission control');
  },
};
