import { fieldForbidden, type FieldError, type Node, semanticDeepEqual, type UnstructuredObject } from '@naru/api';
import type { Strategy } from '../../strategy.ts';
import { setNodeDefaults } from './defaults.ts';
import { cidr } from '../ip-rules.ts';
import { keepFields } from '../keep-fields.ts';
import { validateTaints } from './scheduling.ts';

const nodeOf = (object: UnstructuredObject): NonNullable<Node['spec']> => (object as unknown as Node).spec ?? {};

function validateNode(object: UnstructuredObject): FieldError[] {
  const { taints, podCIDRs = [] } = nodeOf(object);
  return [
    ...validateTaints('metadata.taints', taints),
    ...podCIDRs.flatMap((each, i) => cidr(`spec.podCIDRs[${i}]`, each)),
  ];
}

function validateNodeUpdate(object: UnstructuredObject, oldObject: UnstructuredObject): FieldError[] {
  const spec = nodeOf(object);
  const old = nodeOf(oldObject);
  const errors = validateNode(object);
  const hasOtherNetworks = (old.podCIDRs ?? []).length > 0 && !semanticDeepEqual(spec.podCIDRs, old.podCIDRs);
  const hasOtherProvider = (old.providerID ?? '') !== '' && spec.providerID !== old.providerID;
  if (hasOtherNetworks)
    errors.push(fieldForbidden('spec.podCIDRs', 'node updates may not change podCIDR except from "" to valid'));
  if (hasOtherProvider)
    errors.push(fieldForbidden('spec.providerID', 'node updates may not change providerID except from "" to valid'));
  if ((spec.externalID ?? '') !== (old.externalID ?? ''))
    errors.push(fieldForbidden('[]', 'node updates may only change labels, taints, or capacity'));
  return errors;
}

export const nodeStrategy: Strategy = {
  applyDefaults(object) {
    setNodeDefaults(object);
    const spec = nodeOf(object);
    // `podCIDR` wins over `podCIDRs`, because clients that predate dual-stack set only `podCIDR`.
    if (spec.podCIDR !== undefined && spec.podCIDR !== '' && spec.podCIDR !== spec.podCIDRs?.[0])
      spec.podCIDRs = [spec.podCIDR];
    else if ((spec.podCIDR ?? '') === '' && spec.podCIDRs?.[0] !== undefined) spec.podCIDR = spec.podCIDRs[0];
  },
  // Keep the status on create, because a kubelet registers its node together with its status.
  prepareForCreate() {},
  validate: validateNode,
  prepareForUpdate(object, old) {
    keepFields(object, old, 'status');
  },
  validateUpdate: validateNodeUpdate,
  prepareForStatusUpdate(object, old) {
    keepFields(object, old, 'spec');
  },
  selectableFields: { 'spec.unschedulable': (object) => String(nodeOf(object).unschedulable ?? false) },
};
