import { nodes, type Pod } from '@naru/api';
import type { AdmissionPlugin } from '../registry/admission.ts';
import { isResource } from './refusal.ts';

const topologyLabels = ['topology.kubernetes.io/zone', 'topology.kubernetes.io/region'];

/**
 * Copies the node's zone and region labels to a pod that is bound to it, where the downward API can read them. A Binding's labels
 * are copied to its pod.
 */
export const podTopologyLabels: AdmissionPlugin = {
  name: 'PodTopologyLabels',
  handles: (operation, resource, subresource) =>
    operation === 'CREATE' && (subresource === '' || subresource === 'binding') && isResource(resource, '', 'pods'),
  admit({ object, subresource }, store) {
    if (object === undefined) return;
    const target = object['target'] as { kind?: string; name?: string } | undefined;
    if (subresource === 'binding' && target?.kind !== 'Node') return;
    const nodeName = (subresource === 'binding' ? target?.name : (object as Pod).spec?.nodeName) ?? '';
    const labels = nodeName === '' ? undefined : store.get(nodes, '', nodeName)?.metadata.labels;
    for (const key of topologyLabels) {
      const value = labels?.[key];
      if (value !== undefined) (object.metadata.labels ??= {})[key] = value;
    }
  },
};
