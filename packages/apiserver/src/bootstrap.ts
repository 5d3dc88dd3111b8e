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

type Outcome = 'unchanged' | 'created' | 'reconciled';

/** Creates missing objects and reconciles existing roles and bindings. Several API servers may run this concurrently. */
export async function createBootstrapObjects(
  stack: ResourceStack,
  objects: readonly KubeObject[],
  options: { readonly clock: Clock; readonly logger: Logger },
): Promise<void> {
  const counts = { unchanged: 0, created: 0, reconciled: 0 };
  // Namespaces come first, because admission looks up an object's namespace in the cache.
  const namespaces = objects.filter(({ kind }) => kind === 'Namespace');
  for (const phase of [namespaces, objects.filter((each) => !namespaces.includes(each))]) {
    // Concurrent writes share one store request, and each object still gets its own resourceVersion.
    const results = await Promise.allSettled(phase.map(async (each) => await ensure(stack, each, options.clock)));
    for (const result of results) {
      if (result.status === 'rejected') throw result.reason;
      counts[result.value]++;
    }
  }
  options.logger.info({ created: counts.created, reconciled: counts.reconciled }, 'bootstrap objects reconciled');
}

/** As upstream, the only change to the default ServiceCIDR is that from single-stack to dual-stack. */
async function addSecondFamily(
  registry: GenericRegistry,
  wanted: KubeObject,
  context: RequestContext,
): Promise<Outcome> {
  const { name = '' } = wanted.metadata;
  const cidrsOf = (object: object): readonly string[] => (object as { spec?: { cidrs?: string[] } }).spec?.cidrs ?? [];
  const cached = registry.cache.get(registry.keyOf('', name));
  const [cidrs, present] = [cidrsOf(wanted), cached === undefined ? [] : cidrsOf(registry.cache.parsed(cached))];
  if (cidrs.length !== 2 || present.length !== 1 || present[0] !== cidrs[0]) return 'unchanged';
  await registry.update(name, '', (old) => ({ ...cloneJson(old), spec: { cidrs } }), context);
  return 'reconciled';
}

/** Creates or reconciles one object. If it had to be created, it is in the cache afterwards. */
async function ensure(stack: ResourceStack, object: KubeObject, clock: Clock): Promise<Outcome> {
  const { namespace = '', name = '' } = object.metadata;
  const resource = findResourceByKind({ ...parseApiVersion(object.apiVersion), kind: object.kind });
  const registry = resource === undefined ? undefined : stack.registryOf(resource);
  if (registry === undefined) return 'unchanged';
  const context = loopbackContext(namespace, clock.now());
  const cached = registry.cache.get(registry.keyOf(namespace, name));
  if (cached !== undefined) {
    if (object.kind === 'ServiceCIDR') return await addSecondFamily(registry, object, context);
    if (resource?.group !== 'rbac.authorization.k8s.io') return 'unchanged';
    // Check the cached copy first. Most of these many objects are up to date, and a store read for each would slow startup.
    const present = JSON.parse(cached.bytes.toString()) as UnstructuredObject;
    if (reconcilePolicy(object, present).type === 'none') return 'unchanged';
    const action = await reconcile(registry, object, context);
    if (action !== 'recreate') return action === 'none' ? 'unchanged' : 'reconciled';
  }
  try {
    const { object: stored } = await registry.create(cloneJson(object) as UnstructuredObject, context);
    await stack.feed.waitFor(Number(stored.metadata.resourceVersion));
    return cached === undefined ? 'created' : 'reconciled';
  } catch (error) {
    if (!isAlreadyExists(error)) throw error;
    await stack.feed.waitFor(await stack.store.currentRevision());
    return 'unchanged';
  }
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
