import {
  familyOf,
  fieldDuplicate,
  fieldForbidden,
  fieldInvalid,
  semanticDeepEqual,
  type FieldError,
  type Node,
} from '@naru/api';
import { cidr, duplicates, eachOf, validateResourceAmount, validateTaints } from '@naru/api/rules';
import type { Strategy, StrategyContext } from '../../strategy.ts';
import { setNodeDefaults } from './defaults.ts';
import { copyFields } from '../copy-fields.ts';
import { statusOf } from '../spec-of.ts';
import { cidrWarnings } from '../warnings.ts';

type NodeStatus = NonNullable<Node['status']>;

const CONTROLLER_MANAGER = 'system:kube-controller-manager';

const nodeOf = (object: Node): NonNullable<Node['spec']> => object.spec ?? {};

function validateNode(object: Node): FieldError[] {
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

function validateNodeResources(object: Node): FieldError[] {
  const status = statusOf<NodeStatus>(object);
  return (['capacity', 'allocatable'] as const).flatMap((field) =>
    Object.entries(status[field] ?? {}).flatMap(([name, amount]) =>
      validateResourceAmount(`status.${field}.${name}`, name, amount, ['pods']),
    ),
  );
}

function validateNodeStatus(object: Node): FieldError[] {
  const addresses = statusOf<NodeStatus>(object).addresses?.map(({ type, address }) => `${type} ${address}`);
  return [...validateNodeResources(object), ...duplicates('status.addresses', addresses)];
}

function validateNodeUpdate(object: Node, oldObject: Node, context?: StrategyContext): FieldError[] {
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

const FEATURE_NAME_LENGTH_MAX = 253;

function featureNameProblem(name: string): string | undefined {
  if (name.length > FEATURE_NAME_LENGTH_MAX) return `must be no more than ${FEATURE_NAME_LENGTH_MAX} characters`;
  if (/^[A-Z][\dA-Za-z]*(?:\/[A-Za-z][\dA-Za-z]*)*$/u.test(name)) return undefined;
  return "must start with an UpperCamelCase segment, with subsequent segments separated by '/' (e.g., MyFeature or MyFeature/mySubFeature), and contain only alphanumeric characters and slashes";
}

function validateDeclaredFeatures({ status }: Node): FieldError[] {
  const features = status?.declaredFeatures ?? [];
  return features.flatMap((name, i) => {
    const [path, previous, problem] = [`status.declaredFeatures[${i}]`, features[i - 1], featureNameProblem(name)];
    const errors = name === previous ? [fieldDuplicate(path, name)] : [];
    if (name < (previous ?? '')) errors.push(fieldInvalid(path, name, 'list must be sorted alphabetically'));
    if (problem !== undefined) errors.push(fieldInvalid(path, name, `invalid feature name "${name}": ${problem}`));
    return errors;
  });
}

export const nodeStrategy: Strategy<Node> = {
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
  validate: (object) => [...validateNode(object), ...validateDeclaredFeatures(object)],
  prepareForUpdate(object, old) {
    copyFields(object, old, 'status');
  },
  validateUpdate: validateNodeUpdate,
  prepareForStatusUpdate(object, old) {
    copyFields(object, old, 'spec');
  },
  validateStatusUpdate: (object) => [...validateNodeStatus(object), ...validateDeclaredFeatures(object)],
  warnings: ({ spec }) => [
    ...(spec?.externalID === undefined
      ? []
      : ['spec.externalID: this field is deprecated, and is unused by Kubernetes']),
    ...eachOf('spec.podCIDRs', spec?.podCIDRs, cidrWarnings),
  ],
  selectableFields: { 'spec.unschedulable': (object) => String(nodeOf(object).unschedulable ?? false) },
};
