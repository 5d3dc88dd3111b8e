import {
  familyOf,
  fieldForbidden,
  fieldInvalid,
  semanticDeepEqual,
  type FieldError,
  type Node,
  type UnstructuredObject,
} from '@naru/api';
import { cidr, duplicates, eachOf, validateResourceAmount, validateTaints } from '@naru/api/rules';
import type { Strategy, StrategyContext } from '../../strategy.ts';
import { setNodeDefaults } from './defaults.ts';
import { keepFields } from '../keep-fields.ts';
import { statusOf } from '../spec-of.ts';

type NodeStatus = NonNullable<Node['status']>;

const CONTROLLER_MANAGER = 'system:kube-controller-manager';

const nodeOf = (object: UnstructuredObject): NonNullable<Node['spec']> => (object as unknown as Node).spec ?? {};

function validateNode(object: UnstructuredObject): FieldError[] {
  const { taints, podCIDRs = [] } = nodeOf(object);
  return [
    ...validateTaints('metadata.taints', taints),
    ...validateNodeResources(object),
    ...eachOf('spec.podCIDRs', podCIDRs, cidr),
    ...(new Set(podCIDRs.map(familyOf)).size < podCIDRs.length
      ? [fieldInvalid('spec.podCIDRs', podCIDRs, 'may specify no more than one CIDR for each IP family')]
      : []),
  ];
}

function validateNodeResources(object: UnstructuredObject): FieldError[] {
  const status = statusOf<NodeStatus>(object);
  return (['capacity', 'allocatable'] as const).flatMap((field) =>
    Object.entries(status[field] ?? {}).flatMap(([name, amount]) =>
      validateResourceAmount(`status.${field}.${name}`, name, amount, ['pods']),
    ),
  );
}

function validateNodeStatus(object: UnstructuredObject): FieldError[] {
  const addresses = statusOf<NodeStatus>(object).addresses?.map(({ type, address }) => `${type} ${address}`);
  return [...validateNodeResources(object), ...duplicates('status.addresses', addresses)];
}

function validateNodeUpdate(
  object: UnstructuredObject,
  oldObject: UnstructuredObject,
  context?: StrategyContext,
): FieldError[] {
  const spec = nodeOf(object);
  const old = nodeOf(oldObject);
  const errors = validateNode(object);
  const { podCIDRs: before = [] } = old;
  // Unlike upstream, the controller manager may append the second family, so that nodes stay when a cluster becomes dual-stack.
  const kept = context?.user?.name === CONTROLLER_MANAGER ? spec.podCIDRs?.slice(0, before.length) : spec.podCIDRs;
  const hasOtherNetworks = before.length > 0 && !semanticDeepEqual(kept, before);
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
    // Dynamic kubelet configuration was removed from Kubernetes.
    delete spec.configSource;
    delete statusOf<NodeStatus>(object).config;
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
  validateStatusUpdate: validateNodeStatus,
  selectableFields: { 'spec.unschedulable': (object) => String(nodeOf(object).unschedulable ?? false) },
};
