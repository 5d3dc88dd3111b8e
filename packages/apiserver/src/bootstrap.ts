/** Creates the objects that must exist before the API is served, such as system namespaces and RBAC roles. */
import {
  cloneJson,
  findResourceByKind,
  isAlreadyExists,
  isNotFound,
  parseApiVersion,
  type KubeObject,
  type UnstructuredObject,
} from '@naru/api';
import type { Clock, Logger } from '@naru/component';
import { reconcilePolicy, type Reconciliation } from './authorization/reconcile-policy.ts';
import { loopbackContext, type RequestContext } from './request/request-context.ts';
import { deleteObject } from './registry/deletion.ts';
import type { GenericRegistry } from './registry/generic-registry.ts';
import type { ResourceStack } from './registry/resource-stack.ts';

/** Creates missing objects and reconciles existing roles and bindings. Several API servers may run this concurrently. */
export async function createBootstrapObjects(
  stack: ResourceStack,
  objects: readonly KubeObject[],
  options: { readonly clock: Clock; readonly logger: Logger },
): Promise<void> {
  let created = 0;
  let reconciled = 0;
  for (const object of objects) {
    const { namespace = '', name = '' } = object.metadata;
    const resource = findResourceByKind({ ...parseApiVersion(object.apiVersion), kind: object.kind });
    const registry = resource === undefined ? undefined : stack.registryOf(resource);
    if (registry === undefined) continue;
    const context = loopbackContext(namespace, options.clock.now());
    const cached = registry.cache.get(registry.keyOf(namespace, name));
    if (cached !== undefined) {
      if (resource?.group !== 'rbac.authorization.k8s.io') continue;
      // Check the cached copy first. Most of these many objects are up to date, and a store read for each would slow startup.
      const present = JSON.parse(cached.bytes.toString()) as UnstructuredObject;
      if (reconcilePolicy(object, present).type === 'none') continue;
      const action = await reconcile(registry, object, context);
      if (action !== 'none') reconciled++;
      if (action !== 'recreate') continue;
    }
    try {
      const { object: stored } = await registry.create(structuredClone(object) as UnstructuredObject, context);
      // Later objects may depend on this one. For example, admission looks up the namespace in the cache.
      await stack.feed.waitFor(Number(stored.metadata.resourceVersion));
      created++;
    } catch (error) {
      if (!isAlreadyExists(error)) throw error;
      await stack.feed.waitFor(await stack.store.currentRevision());
    }
  }
  options.logger.info({ created, reconciled }, 'bootstrap objects reconciled');
}

/**
 * Reconciles an existing role or binding and returns the action. For `recreate` it only deletes; the caller creates the object.
 */
async function reconcile(
  registry: GenericRegistry,
  expected: KubeObject,
  context: RequestContext,
): Promise<Reconciliation['type']> {
  const { name = '' } = expected.metadata;
  let result: Reconciliation = { type: 'none' };
  try {
    await registry.update(
      name,
      '',
      (old) => {
        result = reconcilePolicy(expected, old);
        return result.type === 'update' ? result.object : cloneJson(old);
      },
      context,
    );
    if ((result as Reconciliation).type === 'recreate') await deleteObject(registry, name, {}, context);
  } catch (error) {
    // The object was deleted concurrently.
    if (!isNotFound(error)) throw error;
    return 'recreate';
  }
  return (result as Reconciliation).type;
}
