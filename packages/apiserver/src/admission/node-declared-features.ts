import { featuresToUpdate, nodes, undeclaredBy, type Pod } from '@naru/api';
import type { AdmissionPlugin } from '../registry/admission.ts';
import { isResource, refuse } from './refusal.ts';

/** Refuses a resize that the kubelet of the pod's node is too old to apply. */
export const nodeDeclaredFeatureValidator: AdmissionPlugin = {
  name: 'NodeDeclaredFeatureValidator',
  handles: (operation, resource, subresource) =>
    operation === 'UPDATE' && subresource === 'resize' && isResource(resource, '', 'pods'),
  validate(attributes, store) {
    const [{ spec }, { spec: old }] = [attributes.object as Pod, attributes.oldObject as Pod];
    if (spec?.nodeName === undefined || old === undefined) return;
    const needed = featuresToUpdate(spec, old);
    if (needed.length === 0) return;
    const node = store.get(nodes, '', spec.nodeName);
    if (node === undefined) throw refuse(attributes, `node "${spec.nodeName}" not found`);
    const missing = undeclaredBy(node, needed).join(', ');
    if (missing !== '')
      throw refuse(
        attributes,
        `pod update requires features ${missing} which are not available on node "${spec.nodeName}"`,
      );
  },
};
