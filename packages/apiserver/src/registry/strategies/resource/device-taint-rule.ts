import type { DeviceTaintRule, FieldError } from '@naru/api';
import { dnsLabel, driverName, maxItems } from '@naru/api/rules';
import type { Strategy } from '../../strategy.ts';
import { validateConditions } from '../conditions.ts';
import { copyFields } from '../copy-fields.ts';
import { validatePoolName, validateTaint } from './device-rules.ts';

const CONDITIONS_MAX = 8;

function validate({ spec }: DeviceTaintRule): FieldError[] {
  const { driver, pool, device } = spec.deviceSelector ?? {};
  const path = 'spec.deviceSelector';
  return [
    ...(driver === undefined ? [] : driverName(`${path}.driver`, driver)),
    ...(pool === undefined ? [] : validatePoolName(`${path}.pool`, pool)),
    ...(device === undefined ? [] : dnsLabel(`${path}.device`, device)),
    ...validateTaint('spec.taint', spec.taint),
  ];
}

export const deviceTaintRuleStrategy: Strategy<DeviceTaintRule> = {
  prepareForCreate(rule, { now }) {
    rule.status = {};
    rule.spec.taint.timeAdded ??= now;
  },
  prepareForUpdate(rule, old, { now }) {
    copyFields(rule, old, 'status');
    const [{ taint }, { taint: before }] = [rule.spec, old.spec];
    // Tolerations count their seconds from when the effect began.
    const hasNewEffect = taint.effect !== before.effect && taint.timeAdded === before.timeAdded;
    if (hasNewEffect || taint.timeAdded === undefined) taint.timeAdded = now;
  },
  validate,
  resetFields: { status: ['metadata', 'spec'] },
  validateStatusUpdate: ({ status }) => [
    ...validateConditions('status.conditions', status?.conditions),
    ...maxItems('status.conditions', status?.conditions, CONDITIONS_MAX),
  ],
};
