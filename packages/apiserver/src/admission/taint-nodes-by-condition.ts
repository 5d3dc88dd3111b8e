import { wellKnownTaints, type Node } from '@naru/api';
import type { AdmissionPlugin } from '../registry/admission.ts';
import { isResource } from './refusal.ts';

const notReady = { key: wellKnownTaints.notReady, effect: 'NoSchedule' };

/** Adds the not-ready taint to new nodes. The node lifecycle controller removes it once the node is ready. */
export const taintNodesByCondition: AdmissionPlugin = {
  name: 'TaintNodesByCondition',
  handles: (operation, resource, subresource) =>
    operation === 'CREATE' && subresource === '' && isResource(resource, '', 'nodes'),
  admit({ object }) {
    const node = object as Node | undefined;
    if (node === undefined) return;
    const taints = node.spec?.taints ?? [];
    if (taints.some(({ key, effect }) => key === notReady.key && effect === notReady.effect)) return;
    node.spec = { ...node.spec, taints: [...taints, { ...notReady }] };
  },
};
