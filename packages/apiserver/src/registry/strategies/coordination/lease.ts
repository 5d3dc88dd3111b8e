import { fieldInvalid, pushAll, type FieldError, type Lease } from '@naru/api';
import { nonNegative } from '@naru/api/rules';
import type { Strategy } from '../../strategy.ts';

export const leaseStrategy: Strategy<Lease> = {
  applyDefaults(object) {
    object.spec ??= {};
  },
  allowUnconditionalUpdate: false,
  validate({ spec }) {
    const errors: FieldError[] = [];
    if (spec?.leaseDurationSeconds !== undefined && spec.leaseDurationSeconds <= 0)
      errors.push(fieldInvalid('spec.leaseDurationSeconds', spec.leaseDurationSeconds, 'must be greater than 0'));
    if (spec?.leaseTransitions !== undefined)
      pushAll(errors, nonNegative('spec.leaseTransitions', spec.leaseTransitions));
    return errors;
  },
  allowCreateOnUpdate: true,
};
