import {
  fieldForbidden,
  fieldInvalid,
  fieldRequired,
  fieldTooLong,
  semanticDeepEqual,
  type FieldError,
  type StorageClass,
  type UnstructuredObject,
} from '@naru/api';
import { duplicates, eachOf, immutable, labelName, maxBytes, optionalOneOf } from '@naru/api/rules';
import type { Strategy } from '../../strategy.ts';
import { nodeLabelWarnings } from '../warnings.ts';

const PARAMETERS_MAX = 512;
const PARAMETERS_BYTES_MAX = 256 * 1024;

function validateProvisioner(path: string, name: unknown): FieldError[] {
  return typeof name === 'string' && name !== '' ? labelName(path, name.toLowerCase()) : [fieldRequired(path)];
}

function validateParameters(object: UnstructuredObject): FieldError[] {
  const entries = Object.entries((object['parameters'] ?? {}) as Record<string, string>);
  return [
    ...(entries.length > PARAMETERS_MAX ? [fieldTooLong('parameters', PARAMETERS_MAX)] : []),
    ...(entries.some(([key]) => key === '') ? [fieldInvalid('parameters', '', 'field can not be empty.')] : []),
    ...maxBytes('parameters', entries.flat().join(''), PARAMETERS_BYTES_MAX),
  ];
}

function validateTopologies({ allowedTopologies = [] }: StorageClass): FieldError[] {
  const terms = allowedTopologies.map(({ matchLabelExpressions = [] }) => matchLabelExpressions);
  // Two terms are equal if they have the same keys and values, in any order.
  const keys = terms.map((term) =>
    JSON.stringify(term.map(({ key, values }) => JSON.stringify([key, (values ?? []).toSorted()])).toSorted()),
  );
  return [
    ...eachOf('allowedTopologies', terms, (at, term) => {
      const path = `${at}.matchLabelExpressions`;
      if (term.length === 0) return [fieldRequired(path)];
      return [
        ...eachOf(path, term, (place, { key, values }) => [
          ...((values ?? []).length === 0 ? [fieldRequired(`${place}.values`)] : duplicates(`${place}.values`, values)),
          ...labelName(`${place}.key`, key),
        ]),
        ...duplicates(
          path,
          term.map(({ key }) => key),
          '.key',
        ),
      ];
    }),
    ...duplicates('allowedTopologies', keys, '.matchLabelExpressions'),
  ];
}

function validateStorageClass(storageClass: StorageClass): FieldError[] {
  return [
    ...validateProvisioner('provisioner', storageClass.provisioner),
    ...validateParameters(storageClass),
    ...optionalOneOf('reclaimPolicy', storageClass.reclaimPolicy || undefined, ['Delete', 'Retain']),
    ...optionalOneOf('volumeBindingMode', storageClass.volumeBindingMode, ['Immediate', 'WaitForFirstConsumer']),
    ...validateTopologies(storageClass),
  ];
}

export const storageClassStrategy: Strategy<StorageClass> = {
  applyDefaults(object) {
    object.reclaimPolicy ??= 'Delete';
    object.volumeBindingMode ??= 'Immediate';
  },
  validate: validateStorageClass,
  validateUpdate: (object, old) => [
    ...validateStorageClass(object),
    ...(['parameters', 'provisioner', 'reclaimPolicy', 'volumeBindingMode'] as const).flatMap((field) =>
      immutable(field, object[field], old[field]),
    ),
  ],
  warnings: ({ allowedTopologies }) =>
    eachOf('allowedTopologies', allowedTopologies, (path, { matchLabelExpressions }) =>
      eachOf(`${path}.matchLabelExpressions`, matchLabelExpressions, (at, { key }) =>
        nodeLabelWarnings(`${at}.key:`, key),
      ),
    ),
};

export const volumeAttributesClassStrategy: Strategy = {
  validate: (object) => [
    ...validateProvisioner('driverName', object['driverName']),
    ...validateParameters(object),
    ...(Object.keys(object['parameters'] ?? {}).length === 0
      ? [fieldRequired('parameters', 'must contain at least one key/value pair')]
      : []),
  ],
  validateUpdate: (object, old) =>
    ['driverName', 'parameters'].flatMap((field) =>
      semanticDeepEqual(object[field], old[field]) ? [] : [fieldForbidden(field, `updates to ${field} are forbidden.`)],
    ),
};
