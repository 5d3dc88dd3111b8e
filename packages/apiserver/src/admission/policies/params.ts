/** Resolves the `paramRef` of a policy binding to objects of the policy's `paramKind`. */
import {
  builtInResources,
  customResourceDefinitions,
  defineResource,
  isBuiltIn,
  type KubeObject,
  labelSelectorFrom,
  type Model,
  parseApiVersion,
  type Resource,
} from '@naru/api';
import { CelError } from '@naru/cel';
import type { StoredObjects } from '../../cache/stored-objects.ts';

export type ParamKind = Model<'V1ParamKind'>;
export type ParamRef = Model<'V1ParamRef'>;

/** Finds the built-in or custom resource of a kind. */
function resourceOfKind({ apiVersion = '', kind = '' }: ParamKind, store: StoredObjects): Resource | undefined {
  const { group, version } = parseApiVersion(apiVersion);
  const builtIn = builtInResources.find(
    (each) => each.group === group && each.version === version && each.kind === kind && each.stored,
  );
  if (builtIn !== undefined) return builtIn;
  const definition = store
    .list(customResourceDefinitions)
    .find(({ spec }) => spec.group === group && spec.names.kind === kind);
  if (definition === undefined) return undefined;
  const { names, scope } = definition.spec;
  return defineResource({
    group,
    version,
    resource: names.plural,
    kind,
    model: kind,
    namespaced: scope === 'Namespaced',
    schema: {},
  });
}

/**
 * Returns the values of the `params` variable. The policy is evaluated once per value, and every evaluation must pass.
 * @throws CelError if the reference cannot be resolved, or matches nothing and parameterNotFoundAction is not Allow.
 */
export async function paramsOf(
  paramKind: ParamKind | undefined,
  paramRef: ParamRef | undefined,
  { store, namespace }: { readonly store: StoredObjects; readonly namespace: string },
): Promise<readonly (KubeObject | null)[]> {
  if (paramKind === undefined || paramRef === undefined) return [null];
  const resource = resourceOfKind(paramKind, store);
  if (resource === undefined)
    throw new CelError(
      `failed to find resource referenced by paramKind: '${paramKind.apiVersion ?? ''}, Kind=${paramKind.kind ?? ''}'`,
    );
  const where = resource.namespaced ? (paramRef.namespace ?? namespace) : '';
  if (resource.namespaced && where === '')
    throw new CelError('cannot use namespaced paramRef in policy binding that matches cluster-scoped resources');
  const found = await find(resource, { paramRef, namespace: where, store });
  if (found.length > 0) return found;
  if (paramRef.parameterNotFoundAction === 'Allow') return [];
  throw new CelError('no params found for policy binding with `Deny` parameterNotFoundAction');
}

async function find(
  resource: Resource,
  { paramRef, namespace, store }: { paramRef: ParamRef; namespace: string; store: StoredObjects },
): Promise<readonly KubeObject[]> {
  const { name, selector } = paramRef;
  if (name !== undefined && name !== '') {
    const cached = isBuiltIn(resource) ? store.get(resource, namespace, name) : undefined;
    const param = cached ?? (await store.getConsistent(resource, namespace, name));
    return param === undefined ? [] : [param];
  }
  const matcher = labelSelectorFrom(selector);
  const all = isBuiltIn(resource) ? store.list(resource, namespace) : await store.listConsistent(resource, namespace);
  return all.filter(({ metadata }) => matcher.matches(metadata.labels));
}
