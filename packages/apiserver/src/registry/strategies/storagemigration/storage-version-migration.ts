import {
  fieldInvalid,
  fieldRequired,
  isConditionTrue,
  isDns1035Label,
  isDns1123Subdomain,
  type FieldError,
  type StorageVersionMigration,
} from '@naru/api';
import { immutable } from '@naru/api/rules';
import type { Strategy } from '../../strategy.ts';
import { validateConditions } from '../conditions.ts';

const joined = (path: string, value: string, problems: readonly string[]): FieldError[] =>
  problems.length === 0 ? [] : [fieldInvalid(path, value, problems.join(','))];

function validate({ spec }: StorageVersionMigration): FieldError[] {
  const { group = '', resource = '' } = spec?.resource ?? {};
  return [
    ...(resource === ''
      ? [fieldRequired('spec.resource.resource', 'resource is required to be set')]
      : joined('spec.resource.resource', resource, isDns1035Label(resource))),
    ...(group === '' ? [] : joined('spec.resource.group', group, isDns1123Subdomain(group))),
  ];
}

function validateStatusUpdate(
  { status = {} }: StorageVersionMigration,
  { status: old = {} }: StorageVersionMigration,
): FieldError[] {
  const { resourceVersion: version = '', conditions } = status;
  const errors = validateConditions('status.conditions', conditions);
  if (version !== '' && !/^[1-9]\d*$/u.test(version))
    errors.unshift(fieldInvalid('status.resourceVersion', version, `resource version is not well formed: ${version}`));
  const refuse = (detail: string): number => errors.push(fieldInvalid('status.conditions', conditions ?? null, detail));
  if (isConditionTrue(conditions, 'Succeeded') && isConditionTrue(conditions, 'Failed'))
    refuse('Both success and failed conditions cannot be true at the same time');
  for (const [type, name] of [
    ['Succeeded', 'Success'],
    ['Failed', 'Failed'],
  ] as const)
    if (isConditionTrue(old.conditions, type) && !isConditionTrue(conditions, type))
      refuse(`${name} condition cannot be set to false once it is true`);
  return [
    ...errors,
    ...(old.resourceVersion === undefined ? [] : immutable('status.resourceVersion', version, old.resourceVersion)),
  ];
}

export const storageVersionMigrationStrategy: Strategy<StorageVersionMigration> = {
  emptyStatus: {},
  validate,
  validateUpdate: (migration, old) => [...validate(migration), ...immutable('spec', migration.spec, old.spec)],
  resetFields: { status: ['metadata', 'spec'] },
  validateStatusUpdate,
  allowUnconditionalUpdate: false,
};
