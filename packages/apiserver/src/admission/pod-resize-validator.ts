import {
  amountsOf,
  equalJson,
  nodes,
  podRequests,
  StatusError,
  wellKnownLabels,
  zeroQuantity,
  type Pod,
  type Quantity,
} from '@naru/api';
import type { AdmissionAttributes, AdmissionPlugin } from '../registry/admission.ts';
import { isResource, refuse } from './refusal.ts';

/** Refuses a resize that the pod's node could never apply. */
export const podResizeValidator: AdmissionPlugin = {
  name: 'PodResizeValidator',
  handles: (operation, resource, subresource) =>
    operation === 'UPDATE' && subresource === 'resize' && isResource(resource, '', 'pods'),
  validate(attributes, store) {
    const { spec } = attributes.object as Pod;
    if (spec?.nodeName === undefined || equalJson(spec, (attributes.oldObject as Pod).spec)) return;
    const node = store.get(nodes, '', spec.nodeName);
    if (node === undefined) throw refuse(attributes, `node "${spec.nodeName}" not found`);
    const os = node.metadata.labels?.[wellKnownLabels.os] ?? 'linux';
    if (os !== 'linux')
      throw refusal(
        attributes,
        'UnsupportedPlatform',
        `pod resize is only supported on linux nodes, node "${spec.nodeName}" is "${os}"`,
      );
    const [requests, allocatable] = [podRequests(spec), amountsOf(node.status?.allocatable)];
    const shortages = ['cpu', 'memory'].flatMap((name) => {
      const [wanted, total] = [requests.get(name) ?? zeroQuantity, allocatable.get(name) ?? zeroQuantity];
      const print = (amount: Quantity): number => (name === 'cpu' ? amount.milliValue() : amount.value());
      return wanted.compare(total) > 0 ? `${name}, requested: ${print(wanted)}, allocatable: ${print(total)}` : [];
    });
    if (shortages.length > 0)
      throw refusal(
        attributes,
        'NodeCapacity',
        `node didn't have enough allocatable resources: ${shortages.join('; ')}`,
      );
  },
};

/** The cause lets a client tell an infeasible resize from other 403 errors. */
function refusal(
  attributes: AdmissionAttributes,
  reason: 'NodeCapacity' | 'UnsupportedPlatform',
  why: string,
): StatusError {
  const { status } = refuse(attributes, why);
  return new StatusError({ ...status, details: { ...status.details, causes: [{ reason }] } });
}
