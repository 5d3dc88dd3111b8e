import { fieldForbidden, pushAll, type FieldError } from '@naru/api';
import { immutable, optionalOneOf } from '@naru/api/rules';
import type { Strategy } from '../../strategy.ts';

const SYSTEM_PRIORITY_MIN = 1_000_000_000;

const systemPriorityClasses = ['system-node-critical', 'system-cluster-critical'];

export const priorityClassStrategy: Strategy = {
  applyDefaults(object) {
    object['preemptionPolicy'] ??= 'PreemptLowerPriority';
    // `value` is not a pointer upstream, so absent means zero.
    object['value'] ??= 0;
  },
  validate(object) {
    const { name = '' } = object.metadata;
    const value = object['value'] as number;
    const errors: FieldError[] = [];
    if (name.startsWith('system-') && !systemPriorityClasses.includes(name))
      errors.push(
        fieldForbidden(
          'metadata.name',
          "priority class names with 'system-' prefix are reserved for system use only. error: only system priority classes are allowed",
        ),
      );
    if (value > SYSTEM_PRIORITY_MIN && !name.startsWith('system-'))
      errors.push(
        fieldForbidden('value', `maximum allowed value of a user defined priority is ${SYSTEM_PRIORITY_MIN}`),
      );
    pushAll(
      errors,
      optionalOneOf('preemptionPolicy', object['preemptionPolicy'] as string | undefined, [
        'PreemptLowerPriority',
        'Never',
      ]),
    );
    return errors;
  },
  // Changes to the mutable fields do not increment the generation.
  specChanged: () => false,
  validateUpdate: (object, old) => [
    ...(object['value'] === old['value'] ? [] : [fieldForbidden('value', 'may not be changed in an update.')]),
    ...immutable('preemptionPolicy', object['preemptionPolicy'], old['preemptionPolicy']),
  ],
};
