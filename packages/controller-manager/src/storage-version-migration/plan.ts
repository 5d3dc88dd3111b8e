/** The status of a StorageVersionMigration, and of the CRD whose objects it rewrites. */
import {
  findCondition,
  isConditionTrue,
  setCondition,
  type CustomResourceDefinition,
  type StorageVersionMigration,
  type Stored,
} from '@naru/api';

export type Migration = Stored<StorageVersionMigration>;

/** `RESOURCE.GROUP`, which is also the name of a custom resource's CRD. */
export const targetOf = ({ spec }: StorageVersionMigration): string =>
  [spec?.resource.resource, spec?.resource.group].filter(Boolean).join('.');

export const has = ({ status }: Migration, type: 'Running' | 'Succeeded' | 'Failed'): boolean =>
  isConditionTrue(status?.conditions, type);

export const hasEnded = (migration: Migration): boolean => has(migration, 'Succeeded') || has(migration, 'Failed');

/** The migrations of one resource run one at a time, the oldest first. */
export function nextOf(migrations: readonly Migration[]): Migration | undefined {
  const order = ({ metadata }: Migration): string => `${metadata.creationTimestamp} ${metadata.name}`;
  const waiting = migrations.filter((each) => !hasEnded(each)).toSorted((a, b) => (order(a) < order(b) ? -1 : 1));
  return migrations.find((each) => has(each, 'Running')) ?? waiting[0];
}

export const conditions = {
  running: { type: 'Running', status: 'True', reason: 'MigrationRunning', message: 'The migration is running' },
  completed: { type: 'Running', status: 'False', reason: 'MigrationCompleted', message: 'Migration completed' },
  succeeded: { type: 'Succeeded', status: 'True', reason: 'StorageVersionMigrationSucceeded', message: '' },
  failed: (message: string) => ({ type: 'Failed', status: 'True', reason: 'StorageVersionMigrationFailed', message }),
};

type DefinitionStatus = NonNullable<CustomResourceDefinition['status']>;

/**
 * The fields of the CRD's status for a migration that starts or has ended. After a success, the storage version is the only stored
 * one, unless the CRD was changed meanwhile.
 */
export function definitionStatus(
  { metadata, spec, status }: Stored<CustomResourceDefinition>,
  migration: Migration,
  now: string,
): Partial<DefinitionStatus> {
  const type = 'StorageMigrating';
  const observedGeneration = metadata.generation ?? 1;
  const withCondition = (value: string, reason: string, message: string) => ({
    conditions: [
      ...setCondition(status?.conditions, { type, status: value, reason, message, observedGeneration }, now),
    ],
  });
  if (!hasEnded(migration))
    return withCondition('True', 'MigrationRunning', `Migration ${migration.metadata.name} is running`);
  const started = findCondition(status?.conditions, type);
  if (started?.status === 'False') return {};
  if (has(migration, 'Failed')) return withCondition('False', 'MigrationFailed', 'The migration has failed');
  const succeeded = (result: string) =>
    withCondition('False', 'MigrationSucceeded', `The migration has succeeded ${result}`);
  if (started?.observedGeneration !== observedGeneration)
    return succeeded('but the stored versions have not been updated due to a generation mismatch');
  return {
    ...succeeded('and the stored versions have been updated'),
    storedVersions: spec.versions.filter(({ storage }) => storage).map(({ name }) => name),
  };
}
