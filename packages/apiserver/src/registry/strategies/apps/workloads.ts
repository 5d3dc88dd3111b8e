import {
  equalJson,
  fieldForbidden,
  fieldInvalid,
  fieldNotSupported,
  fieldRequired,
  pushAll,
  semanticDeepEqual,
  type DaemonSet,
  type Deployment,
  type FieldError,
  type IntOrString,
  type Model,
  type PodTemplateSpec,
  type ReplicaSet,
  type StatefulSet,
  type UnstructuredObject,
  type Volume,
} from '@naru/api';
import {
  dnsLabel,
  eachOf,
  immutable,
  intOrPercent,
  nonNegative,
  notOver100Percent,
  optionalOneOf,
  validateClaimSpec,
  validatePodTemplate,
} from '@naru/api/rules';
import type { Strategy } from '../../strategy.ts';
import { podWarnings } from '../core/pod-warnings.ts';
import { copyFields } from '../copy-fields.ts';
import { statusOf } from '../spec-of.ts';
import {
  setDaemonSetDefaults,
  setDeploymentDefaults,
  setReplicaSetDefaults,
  setReplicationControllerDefaults,
  setStatefulSetDefaults,
} from './workload-defaults.ts';
import { validateLongRunning, validateSelectorAndTemplate } from './workload-rules.ts';
import { claimWarnings, nameWarnings } from '../warnings.ts';

function validateDeployment(object: Deployment): FieldError[] {
  const deployment = object.spec;
  if (deployment === undefined) return [...validateSelectorAndTemplate(undefined, 'deployment')];
  const { minReadySeconds = 0, progressDeadlineSeconds } = deployment;
  const errors = [
    ...nonNegative('spec.replicas', deployment.replicas),
    ...validateSelectorAndTemplate(deployment, 'deployment'),
    ...validateLongRunning(deployment.template, 'ReplicaSet'),
    ...validateDeploymentStrategy('spec.strategy', deployment.strategy),
    ...nonNegative('spec.minReadySeconds', minReadySeconds),
    ...nonNegative('spec.revisionHistoryLimit', deployment.revisionHistoryLimit),
    ...nonNegative('spec.progressDeadlineSeconds', progressDeadlineSeconds),
  ];
  if (progressDeadlineSeconds !== undefined && progressDeadlineSeconds <= minReadySeconds)
    errors.push(
      fieldInvalid('spec.progressDeadlineSeconds', progressDeadlineSeconds, 'must be greater than minReadySeconds'),
    );
  return errors;
}

const isZero = (value: IntOrString): boolean =>
  typeof value === 'number' ? value === 0 : Number.parseInt(value, 10) === 0;

function validateDeploymentStrategy(path: string, strategy: NonNullable<Deployment['spec']>['strategy']): FieldError[] {
  if (strategy === undefined) return [];
  const { type, rollingUpdate } = strategy;
  if (type === 'Recreate')
    return rollingUpdate === undefined
      ? []
      : [fieldForbidden(`${path}.rollingUpdate`, "may not be specified when strategy `type` is 'Recreate'")];
  if (type !== 'RollingUpdate') return [fieldNotSupported(path, strategy, ['Recreate', 'RollingUpdate'])];
  if (rollingUpdate === undefined)
    return [fieldRequired(`${path}.rollingUpdate`, 'this should be defaulted and never be nil')];
  const { maxUnavailable = 0, maxSurge = 0 } = rollingUpdate;
  const at = `${path}.rollingUpdate`;
  const errors = [...intOrPercent(`${at}.maxUnavailable`, maxUnavailable), ...intOrPercent(`${at}.maxSurge`, maxSurge)];
  if (isZero(maxUnavailable) && isZero(maxSurge))
    errors.push(fieldInvalid(`${at}.maxUnavailable`, maxUnavailable, 'may not be 0 when `maxSurge` is 0'));
  pushAll(errors, notOver100Percent(`${at}.maxUnavailable`, maxUnavailable));
  return errors;
}

function validateReplicaSet(object: ReplicaSet): FieldError[] {
  const replicaSet = object.spec;
  return [
    ...nonNegative('spec.replicas', replicaSet?.replicas),
    ...nonNegative('spec.minReadySeconds', replicaSet?.minReadySeconds),
    ...validateSelectorAndTemplate(replicaSet, 'deployment'),
    ...validateLongRunning(replicaSet?.template, 'ReplicaSet'),
  ];
}

function validateReplicationController(object: UnstructuredObject): FieldError[] {
  const { replicas, selector, template, minReadySeconds } = (object['spec'] ??
    {}) as Model<'V1ReplicationControllerSpec'>;
  const errors = [...nonNegative('spec.replicas', replicas), ...nonNegative('spec.minReadySeconds', minReadySeconds)];
  if (Object.keys(selector ?? {}).length === 0) errors.push(fieldRequired('spec.selector'));
  if (template === undefined) return [...errors, fieldRequired('spec.template')];
  const labels = template.metadata?.labels;
  const isMatch = Object.entries(selector ?? {}).every(([key, value]) => labels?.[key] === value);
  if (!isMatch)
    errors.push(
      fieldInvalid('spec.template.metadata.labels', labels ?? null, '`selector` does not match template `labels`'),
    );
  return [
    ...errors,
    ...validatePodTemplate(template, 'spec.template'),
    ...validateLongRunning(template, 'ReplicationController'),
  ];
}

function validateStatefulSetRollingUpdate({
  partition,
  maxUnavailable = 1,
}: Model<'V1RollingUpdateStatefulSetStrategy'> = {}): FieldError[] {
  const path = 'spec.updateStrategy.rollingUpdate';
  const at = `${path}.maxUnavailable`;
  return [
    ...nonNegative(`${path}.partition`, partition),
    ...intOrPercent(at, maxUnavailable),
    ...((Number.parseInt(String(maxUnavailable), 10) || 0) === 0
      ? [fieldInvalid(at, maxUnavailable, 'cannot be 0')]
      : []),
    ...notOver100Percent(at, maxUnavailable),
  ];
}

function validateStatefulSet(object: StatefulSet): FieldError[] {
  const set = object.spec;
  if (set === undefined) return validateSelectorAndTemplate(undefined, 'statefulset');
  const { type, rollingUpdate } = set.updateStrategy ?? {};
  const errors: FieldError[] = [];
  if (set.podManagementPolicy !== 'OrderedReady' && set.podManagementPolicy !== 'Parallel')
    errors.push(
      fieldInvalid('spec.podManagementPolicy', set.podManagementPolicy, "must be 'OrderedReady' or 'Parallel'"),
    );
  if (type === 'OnDelete') {
    if (rollingUpdate !== undefined)
      errors.push(
        fieldInvalid(
          'spec.updateStrategy.rollingUpdate',
          rollingUpdate,
          "only allowed for updateStrategy 'RollingUpdate'",
        ),
      );
  } else if (type === 'RollingUpdate') pushAll(errors, validateStatefulSetRollingUpdate(rollingUpdate));
  else errors.push(fieldInvalid('spec.updateStrategy', set.updateStrategy, "must be 'RollingUpdate' or 'OnDelete'"));
  const retention = set.persistentVolumeClaimRetentionPolicy;
  return [
    ...errors,
    ...optionalOneOf('spec.persistentVolumeClaimRetentionPolicy.whenDeleted', retention?.whenDeleted, [
      'Delete',
      'Retain',
    ]),
    ...optionalOneOf('spec.persistentVolumeClaimRetentionPolicy.whenScaled', retention?.whenScaled, [
      'Delete',
      'Retain',
    ]),
    ...nonNegative('spec.replicas', set.replicas),
    ...nonNegative('spec.minReadySeconds', set.minReadySeconds),
    ...nonNegative('spec.ordinals.start', set.ordinals?.start),
    ...validateSelectorAndTemplate({ ...set, template: templateOfPods(set) }, 'statefulset'),
    ...validateLongRunning(set.template, 'StatefulSet'),
  ];
}

/** Validation on create also covers the immutable fields, which updates do not revalidate. */
function validateNewStatefulSet(object: StatefulSet): FieldError[] {
  const { serviceName = '', volumeClaimTemplates = [] } = object.spec ?? {};
  return [
    ...validateStatefulSet(object),
    ...(serviceName === '' ? [] : dnsLabel('spec.serviceName', serviceName)),
    ...volumeClaimTemplates.flatMap(({ spec }, i) => validateClaimSpec(`spec.volumeClaimTemplates[${i}].spec`, spec)),
  ];
}

/** The pod template as the controller completes it. Each claim template adds a volume, replacing any volume of the same name. */
function templateOfPods({ template, volumeClaimTemplates = [] }: NonNullable<StatefulSet['spec']>): PodTemplateSpec {
  if (template?.spec === undefined) return template;
  const names = new Set(volumeClaimTemplates.map(({ metadata }) => metadata?.name ?? ''));
  const claimed = [...names].map((name): Volume => ({ name, persistentVolumeClaim: { claimName: name } }));
  const own = (template.spec.volumes ?? []).filter(({ name }) => !names.has(name));
  // The controller overwrites `hostname` and `subdomain`.
  const { hostname: _hostname, subdomain: _subdomain, ...rest } = template.spec;
  return { ...template, spec: { ...rest, volumes: [...claimed, ...own] } };
}

const statefulSetMutable = [
  'replicas',
  'ordinals',
  'template',
  'updateStrategy',
  'revisionHistoryLimit',
  'persistentVolumeClaimRetentionPolicy',
  'minReadySeconds',
] as const;

function validateStatefulSetUpdate(object: UnstructuredObject, old: UnstructuredObject): FieldError[] {
  const errors = validateStatefulSet(object);
  const rest = (value: unknown): Record<string, unknown> => {
    const copy: Record<string, unknown> = { ...(value as object) };
    for (const field of statefulSetMutable) delete copy[field];
    return copy;
  };
  if (!equalJson(rest(object['spec']), rest(old['spec'])))
    errors.push(
      fieldForbidden(
        'spec',
        "updates to statefulset spec for fields other than 'replicas', 'ordinals', 'template', 'updateStrategy', 'revisionHistoryLimit', 'persistentVolumeClaimRetentionPolicy' and 'minReadySeconds' are forbidden",
      ),
    );
  return errors;
}

function validateDaemonSet(object: DaemonSet): FieldError[] {
  const set = object.spec;
  if (set === undefined) return validateSelectorAndTemplate(undefined, 'daemonset');
  return [
    ...validateSelectorAndTemplate(set, 'daemonset'),
    ...validateLongRunning(set.template, 'DaemonSet'),
    ...nonNegative('spec.minReadySeconds', set.minReadySeconds),
    ...validateDaemonSetStrategy('spec.updateStrategy', set.updateStrategy),
    ...nonNegative('spec.revisionHistoryLimit', set.revisionHistoryLimit),
  ];
}

function validateDaemonSetStrategy(
  path: string,
  strategy: NonNullable<DaemonSet['spec']>['updateStrategy'],
): FieldError[] {
  const { type, rollingUpdate } = strategy ?? {};
  if (type === 'OnDelete') return [];
  if (type !== 'RollingUpdate') return [fieldNotSupported(path, strategy, ['RollingUpdate', 'OnDelete'])];
  if (rollingUpdate === undefined) return [fieldRequired(`${path}.rollingUpdate`)];
  const { maxUnavailable = 0, maxSurge = 0 } = rollingUpdate;
  const at = `${path}.rollingUpdate`;
  const errors = [
    ...intOrPercent(`${at}.maxUnavailable`, maxUnavailable),
    ...notOver100Percent(`${at}.maxUnavailable`, maxUnavailable),
    ...intOrPercent(`${at}.maxSurge`, maxSurge),
    ...notOver100Percent(`${at}.maxSurge`, maxSurge),
  ];
  if (!isZero(maxUnavailable) && !isZero(maxSurge))
    errors.push(fieldInvalid(`${at}.maxSurge`, maxSurge, 'may not be set when maxUnavailable is non-zero'));
  if (isZero(maxUnavailable) && isZero(maxSurge))
    errors.push(fieldRequired(`${at}.maxUnavailable`, 'cannot be 0 when maxSurge is 0'));
  return errors;
}

type Counts = Readonly<Record<string, number>>;

/** Counts of pods that are also counted in `replicas`. */
const subsetsOfReplicas = [
  'fullyLabeledReplicas',
  'currentReplicas',
  'updatedReplicas',
  'readyReplicas',
  'availableReplicas',
];

/** Apart from conditions and revision names, workload statuses consist of counts, so the same rules fit every kind. */
function validateWorkloadStatus(object: UnstructuredObject, old: UnstructuredObject): FieldError[] {
  const status = statusOf<Counts>(object);
  const { replicas = 0, readyReplicas = 0, availableReplicas = 0, collisionCount } = status;
  const errors = Object.entries(status).flatMap(([field, value]) =>
    typeof value === 'number' ? nonNegative(`status.${field}`, value) : [],
  );
  for (const field of subsetsOfReplicas) {
    const count = status[field];
    if (count !== undefined && count > replicas)
      errors.push(fieldInvalid(`status.${field}`, count, 'cannot be greater than status.replicas'));
  }
  if (availableReplicas > readyReplicas) {
    const ready = object.kind === 'StatefulSet' ? 'status.readyReplicas' : 'readyReplicas';
    errors.push(fieldInvalid('status.availableReplicas', availableReplicas, `cannot be greater than ${ready}`));
  }
  const before = statusOf<Counts>(old)['collisionCount'];
  if (before !== undefined && (collisionCount === undefined || collisionCount < before))
    errors.push(fieldInvalid('status.collisionCount', collisionCount ?? 0, 'cannot be decremented'));
  return errors;
}

/** Rejects changes to `spec.selector`. */
function validateSelectorUpdate(object: UnstructuredObject, old: UnstructuredObject): FieldError[] {
  const selectorOf = ({ spec }: UnstructuredObject): unknown => (spec as { selector?: unknown } | undefined)?.selector;
  return immutable('spec.selector', selectorOf(object), selectorOf(old));
}

const templateWarnings = ({ spec }: UnstructuredObject): string[] =>
  podWarnings('spec.template', (spec as { template?: PodTemplateSpec } | undefined)?.template);

function workload<T extends UnstructuredObject>(
  applyDefaults: (object: T) => void,
  validate: (object: T) => FieldError[],
  extra: Partial<Strategy<T>> = {},
): Strategy<T> {
  return {
    applyDefaults,
    validate,
    validateStatusUpdate: validateWorkloadStatus,
    validateUpdate: (object, old) => [...validate(object), ...validateSelectorUpdate(object, old)],
    warnings: (object, old) => [...nameWarnings(object, old), ...templateWarnings(object)],
    ...extra,
  };
}

const replicasField = (object: UnstructuredObject): string =>
  String((object['status'] as { replicas?: number } | undefined)?.replicas ?? 0);

export const deploymentStrategy = workload(setDeploymentDefaults, validateDeployment, {
  emptyStatus: {},
  resetFields: { status: ['spec', 'metadata.labels'] },
});
export const replicaSetStrategy = workload(setReplicaSetDefaults, validateReplicaSet, {
  emptyStatus: { replicas: 0 },
});
export const replicationControllerStrategy = workload(setReplicationControllerDefaults, validateReplicationController, {
  emptyStatus: { replicas: 0 },
  selectableFields: { 'status.replicas': replicasField },
  defaultPropagation: 'Orphan',
  validateUpdate: validateReplicationController,
});
export const statefulSetStrategy = workload<StatefulSet>(setStatefulSetDefaults, validateNewStatefulSet, {
  emptyStatus: { replicas: 0, availableReplicas: 0 },
  validateUpdate: validateStatefulSetUpdate,
  warnings: (set) => [
    ...templateWarnings(set),
    ...eachOf('spec.volumeClaimTemplates', set.spec?.volumeClaimTemplates, (path, { spec }) =>
      claimWarnings(path, spec),
    ),
    ...((set.spec?.revisionHistoryLimit ?? 0) < 0
      ? ['spec.revisionHistoryLimit: a negative value retains all historical revisions; a value >= 0 is recommended']
      : []),
  ],
});
const templateGeneration = 'deprecated.daemonset.template.generation';

/**
 * Maintains a DaemonSet's template generation, which clients cannot update. It is an annotation, as apps/v1 has no such field.
 */
function updateTemplateGeneration(object: UnstructuredObject, old?: UnstructuredObject): void {
  const { metadata } = object;
  let count = Math.max(1, Number((old ?? object).metadata.annotations?.[templateGeneration] ?? 0) || 0);
  const templateOf = ({ spec }: UnstructuredObject): unknown => (spec as { template?: unknown } | undefined)?.template;
  if (old !== undefined && !semanticDeepEqual(templateOf(object), templateOf(old))) count++;
  metadata.annotations = { ...metadata.annotations, [templateGeneration]: String(count) };
}

export const daemonSetStrategy = workload(setDaemonSetDefaults, validateDaemonSet, {
  emptyStatus: { currentNumberScheduled: 0, numberMisscheduled: 0, desiredNumberScheduled: 0, numberReady: 0 },
  prepareForCreate(object) {
    delete object['status'];
    updateTemplateGeneration(object);
  },
  validateUpdate: (object, old) => [...validateSelectorUpdate(object, old), ...validateDaemonSet(object)],
  warnings: templateWarnings,
  prepareForUpdate(object, old) {
    copyFields(object, old, 'status');
    updateTemplateGeneration(object, old);
  },
});
