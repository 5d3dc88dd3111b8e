import {
  customResourceDefinitions,
  formatTime,
  isConflict,
  isNotFound,
  isStatusError,
  isTooManyRequests,
  parseTime,
  setCondition,
  storageVersionMigrations,
  type Resource,
} from '@naru/api';
import { ignoreErrors, listPages, unlessGone } from '@naru/client';
import type { ControllerContext } from '../controller-context.ts';
import { discover } from '../discovery.ts';
import { KeyedLoop } from '../keyed-loop.ts';
import { updateStatus } from '../writes.ts';
import { conditions, definitionStatus, has, hasEnded, nextOf, targetOf, type Migration } from './plan.ts';

const BY_TARGET = 'target';
/** How long a migration waits for its resource to be served. */
const DISCOVERY_MS = 60_000;
const VERBS = ['update', 'patch', 'list'] as const;

/**
 * Runs StorageVersionMigrations. It sends an empty patch to every object of the resource, so that the API server stores the object
 * in the current version and with the current encryption key. Each sync takes one step, and its write triggers the next.
 */
export class StorageVersionMigrator extends KeyedLoop {
  readonly #migrations = this.context.informers.informer(storageVersionMigrations, {
    indexers: { [BY_TARGET]: (migration) => [targetOf(migration)] },
  });

  constructor(context: ControllerContext) {
    super(context, { name: 'storage-version-migrator-controller', workers: 5 });
    const enqueue = (migration: Migration): void => this.queue.add(targetOf(migration));
    this.#migrations.addHandlers({ added: enqueue, updated: enqueue, deleted: enqueue });
  }

  protected async reconcile(target: string, signal: AbortSignal): Promise<void> {
    const migration = nextOf(this.#migrations.byIndex(BY_TARGET, target));
    if (migration === undefined) return;
    const { client, clock } = this.context;
    const { condition, ...fields } = await this.#step(migration, signal);
    const all = migration.status?.conditions ?? [];
    const now = formatTime(clock.now());
    const next = condition === undefined ? all : setCondition(all, { ...condition, lastTransitionTime: now }, now);
    const status = { ...migration.status, ...fields, conditions: [...next] };
    await updateStatus(client, storageVersionMigrations, { ...migration, status }, signal);
  }

  async #step(
    migration: Migration,
    signal: AbortSignal,
  ): Promise<{ readonly condition?: typeof conditions.running; readonly resourceVersion?: string }> {
    if (!has(migration, 'Running') || hasEnded(migration)) {
      await this.#markDefinition(migration, signal);
      return { condition: hasEnded(migration) ? conditions.completed : conditions.running };
    }
    const resource = await this.#resourceOf(migration, signal);
    if (typeof resource === 'string') return { condition: conditions.failed(resource) };
    if (migration.status?.resourceVersion === undefined) {
      const { metadata } = await this.context.client.list(resource, { limit: 1, metadataOnly: true, signal });
      const { resourceVersion = '' } = metadata;
      return /^[1-9]\d*$/u.test(resourceVersion)
        ? { resourceVersion }
        : { condition: conditions.failed(`the resourceVersion of ${targetOf(migration)} is not a number`) };
    }
    try {
      await this.#rewrite(resource, migration, signal);
      return { condition: conditions.succeeded };
    } catch (error) {
      if (!isStatusError(error) || error.code >= 500 || isTooManyRequests(error)) throw error;
      return { condition: conditions.failed(`migration encountered unhandled error: ${error.message}`) };
    }
  }

  /** The resource to migrate, or why there is none. */
  async #resourceOf(migration: Migration, signal: AbortSignal): Promise<Resource | string> {
    const { client, clock } = this.context;
    const { group = '', resource: name } = migration.spec?.resource ?? {};
    const { resources, failedGroups } = await discover(client, { signal });
    const found = resources.find((each) => each.group === group && each.resource === name);
    if (found !== undefined)
      return VERBS.every((verb) => found.verbs.includes(verb))
        ? found
        : `resource "${targetOf(migration)}" does not support discovery operations: [${VERBS.join(' ')}]`;
    if (failedGroups.has(group) || clock.now() < parseTime(migration.metadata.creationTimestamp) + DISCOVERY_MS)
      throw new Error(`the resource ${targetOf(migration)} is not served yet`);
    return 'resource does not exist in discovery';
  }

  /** An object that was written after the migration began is up to date, so a retry continues where the last attempt ended. */
  async #rewrite(resource: Resource, migration: Migration, signal: AbortSignal): Promise<void> {
    const { client } = this.context;
    const start = BigInt(migration.status?.resourceVersion ?? 0);
    for await (const { page } of listPages(client, resource, { metadataOnly: true, signal }))
      for (const { metadata } of page.items) {
        if (this.#migrations.get('', migration.metadata.name)?.metadata.uid !== migration.metadata.uid)
          throw new Error('the migration was deleted');
        const { name, namespace, uid, resourceVersion = '0' } = metadata;
        if (BigInt(resourceVersion) > start) continue;
        const patch = { metadata: { uid, resourceVersion } };
        await ignoreErrors(client.patch(resource, name, 'merge', patch, { namespace, signal }), isConflict, isNotFound);
      }
  }

  async #markDefinition(migration: Migration, signal: AbortSignal): Promise<void> {
    const { client, clock } = this.context;
    const name = targetOf(migration);
    const definition = await unlessGone(client.get(customResourceDefinitions, name, { signal }));
    if (definition === undefined) return;
    const patch = {
      metadata: { resourceVersion: definition.metadata.resourceVersion },
      status: definitionStatus(definition, migration, formatTime(clock.now())),
    };
    await client.patch(customResourceDefinitions, name, 'merge', patch, { subresource: 'status', signal });
  }
}
