import { fieldInvalid, pushAll, type FieldError, type Unvalidated } from '@naru/api';
import { intOrPercent, nonNegative, notOver100Percent, optionalOneOf, validateLabelSelector } from '@naru/api/rules';
import type { Strategy } from '../../strategy.ts';
import { specOf, statusOf } from '../spec-of.ts';
import { validateConditions, type Condition } from '../conditions.ts';

type PdbSpec = Unvalidated<'V1PodDisruptionBudgetSpec'>;

const counts = ['disruptionsAllowed', 'currentHealthy', 'desiredHealthy', 'expectedPods'] as const;

export const pdbStrategy: Strategy = {
  allowUnconditionalUpdate: false,
  emptyStatus: { disruptionsAllowed: 0, currentHealthy: 0, desiredHealthy: 0, expectedPods: 0 },
  applyDefaults(object) {
    object['spec'] ??= {};
  },
  validateStatusUpdate(object) {
    const status = statusOf<Record<(typeof counts)[number], number> & { conditions: Condition[] }>(object);
    return [
      ...validateConditions('status.conditions', status.conditions),
      ...counts.flatMap((field) => nonNegative(`status.${field}`, status[field])),
    ];
  },
  validate(object) {
    const spec = specOf<PdbSpec>(object);
    const errors: FieldError[] = [];
    if (spec.minAvailable !== undefined && spec.maxUnavailable !== undefined)
      errors.push(fieldInvalid('spec', spec, 'minAvailable and maxUnavailable cannot be both set'));
    for (const field of ['minAvailable', 'maxUnavailable'] as const) {
      const value = spec[field];
      if (value !== undefined)
        pushAll(errors, [...intOrPercent(`spec.${field}`, value), ...notOver100Percent(`spec.${field}`, value)]);
    }
    return [
      ...errors,
      ...validateLabelSelector('spec.selector', spec.selector),
      ...optionalOneOf('spec.unhealthyPodEvictionPolicy', spec.unhealthyPodEvictionPolicy, [
        'AlwaysAllow',
        'IfHealthyBudget',
      ]),
    ];
  },
};
