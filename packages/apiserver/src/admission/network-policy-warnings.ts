import { describeUnenforcedPolicies, nodes } from '@naru/api';
import type { AdmissionPlugin } from '../registry/admission.ts';
import { isResource } from './refusal.ts';

/** Not an upstream plugin. Warns the author of a NetworkPolicy that some node does not enforce. It never rejects a request. */
export const networkPolicyWarnings: AdmissionPlugin = {
  name: 'NetworkPolicyWarnings',
  handles: (operation, resource) =>
    (operation === 'CREATE' || operation === 'UPDATE') && isResource(resource, 'networking.k8s.io', 'networkpolicies'),
  validate(attributes, store) {
    for (const warning of describeUnenforcedPolicies(store.list(nodes))) attributes.warn(warning);
  },
};
