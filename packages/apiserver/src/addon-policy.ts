import {
  addonRoles,
  clusterRoleBindings,
  clusterRoles,
  keyOf,
  roleBindings,
  roles,
  type Addon,
  type KubeObject,
} from '@naru/api';
import { WorkQueue, type Clock, type Logger } from '@naru/component';
import { bootstrapPolicy } from './authorization/bootstrap-policy.ts';
import { createBootstrapObjects } from './bootstrap.ts';
import type { ObjectChange, ObjectObserver } from './cache/object-observer.ts';
import type { ResourceStack } from './registry/resource-stack.ts';

const allNames: ReadonlySet<string> = new Set(Object.values(addonRoles).flat());
const idOf = (object: KubeObject): string => `${object.kind} ${keyOf(object)}`;

/**
 * Recreates the deleted roles and bindings of the enabled add-ons. The manifests of their upstream counterparts use some of the same
 * names, so uninstalling one deletes them.
 */
export class AddonPolicy implements ObjectObserver {
  readonly resources = [clusterRoles, clusterRoleBindings, roles, roleBindings];
  readonly #disabledNames: ReadonlySet<string>;
  readonly #environment: { readonly clock: Clock; readonly logger: Logger };
  readonly #deleted: WorkQueue<string>;

  constructor(disabled: readonly Addon[], environment: { readonly clock: Clock; readonly logger: Logger }) {
    this.#disabledNames = new Set(disabled.flatMap((each) => addonRoles[each]));
    this.#environment = environment;
    this.#deleted = new WorkQueue({ clock: environment.clock, baseDelayMs: 100, maxDelayMs: 5000 });
  }

  /** False for a bootstrap object of a disabled add-on. */
  readonly isWanted = ({ metadata }: KubeObject): boolean => !this.#disabledNames.has(metadata.name ?? '');

  observe({ type, object }: ObjectChange): void {
    if (type === 'DELETED' && allNames.has(object.metadata.name) && this.isWanted(object))
      this.#deleted.add(idOf(object));
  }

  async run(stack: ResourceStack, signal: AbortSignal): Promise<void> {
    await this.#deleted.run(
      {
        workers: 1,
        reconcile: async (id) => {
          const objects = bootstrapPolicy().filter((each) => idOf(each) === id);
          await stack.writes.reconcile(async () => await createBootstrapObjects(stack, objects, this.#environment));
        },
        failed: (object, err) =>
          this.#environment.logger.warn({ err, object }, "failed to restore an add-on's permissions"),
      },
      signal,
    );
  }
}
