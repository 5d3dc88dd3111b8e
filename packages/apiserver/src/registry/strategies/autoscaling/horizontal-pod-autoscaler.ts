import {
  fieldForbidden,
  fieldInvalid,
  fieldRequired,
  pushAll,
  type FieldError,
  type UnstructuredObject,
  type Unvalidated,
} from '@naru/api';
import { nonNegative, requiredPathSegment } from '@naru/api/rules';
import type { Strategy } from '../../strategy.ts';
import { specOf, statusOf } from '../spec-of.ts';
import { setBehaviorDefaults, validateBehavior, validateMetrics } from './metrics-and-behavior.ts';

type HpaSpec = Unvalidated<'V2HorizontalPodAutoscalerSpec'>;

/** The target's apiVersion must include a group, because ReplicationController is the only scalable kind in the core group. */
function validateTargetVersion({ kind, apiVersion = '' }: Unvalidated<'V2CrossVersionObjectReference'>): FieldError[] {
  const path = 'spec.scaleTargetRef.apiVersion';
  if (apiVersion.split('/').length > 2)
    return [fieldInvalid(path, apiVersion, `unexpected GroupVersion string: ${apiVersion}`)];
  return kind === 'ReplicationController' || apiVersion.includes('/')
    ? []
    : [fieldInvalid(path, apiVersion, 'apiVersion must specify API group')];
}

function validateSpec(object: UnstructuredObject): FieldError[] {
  const { minReplicas = 1, maxReplicas = 0, scaleTargetRef = {}, metrics, behavior } = specOf<HpaSpec>(object);
  const errors: FieldError[] = [];
  pushAll(errors, nonNegative('spec.minReplicas', minReplicas));
  if (maxReplicas === 0) errors.push(fieldRequired('spec.maxReplicas', 'must be set and greater than 0'));
  if (maxReplicas < 0) errors.push(fieldInvalid('spec.maxReplicas', maxReplicas, 'must be greater than or equal to 1'));
  if (maxReplicas < minReplicas)
    errors.push(fieldInvalid('spec.maxReplicas', maxReplicas, 'must be greater than or equal to `minReplicas`'));
  return [
    ...errors,
    ...requiredPathSegment('spec.scaleTargetRef.kind', scaleTargetRef.kind),
    ...requiredPathSegment('spec.scaleTargetRef.name', scaleTargetRef.name),
    ...validateMetrics(metrics),
    // The other metrics come from the pods, so nothing would scale up from zero.
    ...(minReplicas === 0 && metrics?.some(({ type }) => type === 'Object' || type === 'External') !== true
      ? [
          fieldForbidden(
            'spec.metrics',
            'must specify at least one Object or External metric to support scaling to zero replicas',
          ),
        ]
      : []),
    ...validateBehavior(behavior),
  ];
}

export const hpaStrategy: Strategy = {
  emptyStatus: { desiredReplicas: 0 },
  applyDefaults(object) {
    const spec = (object['spec'] ??= {}) as Partial<HpaSpec>;
    spec.minReplicas ??= 1;
    setBehaviorDefaults(spec.behavior);
    if ((spec.metrics ?? []).length === 0)
      (spec as Record<string, unknown>)['metrics'] = [
        { type: 'Resource', resource: { name: 'cpu', target: { type: 'Utilization', averageUtilization: 80 } } },
      ];
  },
  validate: (object) => [
    ...validateSpec(object),
    ...validateTargetVersion(specOf<HpaSpec>(object).scaleTargetRef ?? {}),
  ],
  validateStatusUpdate(object) {
    const { currentReplicas, desiredReplicas } = statusOf<{ currentReplicas: number; desiredReplicas: number }>(object);
    return [
      ...nonNegative('status.currentReplicas', currentReplicas),
      ...nonNegative('status.desiredReplicas', desiredReplicas),
    ];
  },
  validateUpdate(object, old) {
    const [now, before] = [object, old].map((each) => specOf<HpaSpec>(each).scaleTargetRef ?? {});
    // Validation ratcheting: the target's apiVersion is not revalidated if its kind and apiVersion are unchanged.
    const isSame = now?.kind === before?.kind && now?.apiVersion === before?.apiVersion;
    return [...validateSpec(object), ...(isSame ? [] : validateTargetVersion(now ?? {}))];
  },
};
