import type { FieldError, Model, UnstructuredObject } from '@naru/api';
import {
  requiredDnsLabel,
  duplicates,
  immutable,
  labelsOf,
  validateResourceRequirements,
  validateTolerations,
} from '@naru/api/rules';
import type { Strategy } from '../../strategy.ts';
import { nodeLabelWarnings } from '../warnings.ts';

type RuntimeClass = UnstructuredObject & Partial<Pick<Model<'V1RuntimeClass'>, 'handler' | 'overhead' | 'scheduling'>>;

function validateRuntimeClass(object: UnstructuredObject): FieldError[] {
  const { handler = '', overhead, scheduling } = object as RuntimeClass;
  const limits = overhead?.podFixed;
  const tolerations = scheduling?.tolerations?.map(({ key, operator, value, effect }) =>
    [key, operator, value, effect].join(' '),
  );
  return [
    ...requiredDnsLabel('handler', handler),
    ...(limits === undefined ? [] : validateResourceRequirements('overhead', { limits })),
    ...labelsOf('scheduling.nodeSelector', scheduling?.nodeSelector),
    ...validateTolerations('scheduling.tolerations', scheduling?.tolerations),
    ...duplicates('scheduling.tolerations', tolerations),
  ];
}

export const runtimeClassStrategy: Strategy = {
  allowUnconditionalUpdate: false,
  allowCreateOnUpdate: true,
  validate: validateRuntimeClass,
  validateUpdate: (object, old) => [
    ...validateRuntimeClass(object),
    ...immutable('handler', object['handler'], old['handler']),
  ],
  warnings: (object) =>
    Object.keys((object as RuntimeClass).scheduling?.nodeSelector ?? {}).flatMap((key) =>
      nodeLabelWarnings('scheduling.nodeSelector:', key),
    ),
};
