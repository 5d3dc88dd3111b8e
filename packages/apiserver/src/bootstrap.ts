/** What a cluster must hold before it serves: system namespaces, roles and the like. */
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

/** Creates what is missing and reconciles roles and bindings; several servers may do so at the same time. */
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
      // Most lack nothing, which needs no question to the store: they are many, and the server waits for them.
      const present = JSON.parse(cached.bytes.toString()) as UnstructuredObject;
      if (reconcilePolicy(object, present).type === 'none') continue;
      const action = await reconcile(registry, object, context);
      if (action !== 'none') reconciled++;
      if (action !== 'recreate') continue;
    }
    try {
      const { object: stored } = await registry.create(structuredClone(object) as UnstructuredObject, context);
      // What follows may need it: admission looks for the namespace in the cache.
      await stack.feed.waitFor(Number(stored.metadata.resourceVersion));
      created++;
    } catch (error) {
      if (!isAlreadyExists(error)) throw error;
      await stack.feed.waitFor(await stack.store.currentRevision());
    }
  }
  options.logger.info({ created, reconciled }, 'bootstrap objects reconciled');
}

/** What became of a role or binding that was there; one to be made anew is deleted. */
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
    // Somebody else has deleted it.
    if (!isNotFound(error)) throw error;
    return 'recreate';
  }
  return (result as Reconciliation).type;
}
