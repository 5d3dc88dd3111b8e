import type { KubeObject } from './object.ts';
import type { JsonSchema } from './structural/structural-schema.ts';

export type Verb = 'create' | 'delete' | 'deletecollection' | 'get' | 'list' | 'patch' | 'update' | 'watch';

export const allVerbs: readonly Verb[] = [
  'create',
  'delete',
  'deletecollection',
  'get',
  'list',
  'patch',
  'update',
  'watch',
];

/** A subresource as discovery lists it. */
export interface SubresourceDefinition {
  readonly name: string;
  /** The kind of the subresource's body if it differs from the parent's, such as Scale of autoscaling/v1. */
  readonly kind?: string;
  readonly group?: string;
  readonly version?: string;
  readonly verbs: readonly string[];
}

/**
 * An API resource: its discovery information, and a typed handle for clients and registries. `T` is the type of its objects and
 * exists only at compile time.
 */
export interface Resource<T extends KubeObject = KubeObject> {
  /** API group, '' for core. */
  readonly group: string;
  readonly version: string;
  /** Plural name in lower case, as in paths. */
  readonly resource: string;
  readonly singular: string;
  readonly kind: string;
  readonly namespaced: boolean;
  readonly shortNames: readonly string[];
  readonly categories: readonly string[];
  readonly verbs: readonly Verb[];
  readonly subresources: readonly SubresourceDefinition[];
  /** Whether its objects are kept in the store. Reviews, bindings and component statuses are not. */
  readonly stored: boolean;
  /** Name of the model, such as `V1Pod`: the key into the generated schemas. */
  readonly model: string;
  /** The schema of a custom resource. If it is set, `model` only names the OpenAPI definition. */
  readonly schema?: JsonSchema;
  /** The fields of a custom resource that field selectors may name besides its name and namespace, such as `spec.color`. */
  readonly selectableFields?: readonly string[];
  /** The kind of the resource's lists. Default: `kind` followed by `List`. */
  readonly listKind?: string;
  /** The deprecation warning sent to clients that use the resource. */
  readonly deprecation?: string;
  /** A hash of the storage version, with which clients detect that stored objects may need migration. */
  readonly storageVersionHash?: string;
  /** Never set. Makes `Resource<Pod>` and `Resource<Node>` different types. */
  readonly objectType?: T;
}

export const statusSubresource: SubresourceDefinition = { name: 'status', verbs: ['get', 'patch', 'update'] };
export const scaleSubresource: SubresourceDefinition = {
  name: 'scale',
  group: 'autoscaling',
  version: 'v1',
  kind: 'Scale',
  verbs: ['get', 'patch', 'update'],
};

type Definition = Pick<Resource, 'resource' | 'kind' | 'model' | 'namespaced'> &
  Partial<
    Pick<
      Resource,
      | 'group'
      | 'version'
      | 'singular'
      | 'shortNames'
      | 'categories'
      | 'verbs'
      | 'subresources'
      | 'stored'
      | 'schema'
      | 'selectableFields'
      | 'listKind'
      | 'deprecation'
      | 'storageVersionHash'
    >
  >;

/** Defines a resource. The group defaults to core ('') and the version to v1. */
export function defineResource<T extends KubeObject>(definition: Definition): Resource<T> {
  return {
    group: '',
    version: 'v1',
    singular: definition.kind.toLowerCase(),
    shortNames: [],
    categories: [],
    verbs: allVerbs,
    subresources: [],
    stored: true,
    ...definition,
  };
}

/**
 * Whether the API server defines the resource itself, as opposed to serving it for a CustomResourceDefinition. Not for resources
 * that a client has read from discovery, since none of those has a schema.
 */
export function isBuiltIn(resource: { readonly schema?: unknown }): boolean {
  return resource.schema === undefined;
}

/** Formats a group and version as an apiVersion, such as `v1` or `apps/v1`. */
export function apiVersionOf({ group, version }: { readonly group: string; readonly version: string }): string {
  return group === '' ? version : `${group}/${version}`;
}

/** Upstream's Go and protobuf package of a built-in group and version, such as `rbac.v1`. */
export function goPackageOf({ group, version }: { readonly group: string; readonly version: string }): string {
  return `${group === '' ? 'core' : (group.split('.')[0] ?? '')}.${version}`;
}

/** Splits an apiVersion such as `apps/v1`. A bare version belongs to the core group. */
export function parseApiVersion(apiVersion: string): { readonly group: string; readonly version: string } {
  const slash = apiVersion.indexOf('/');
  return slash === -1
    ? { group: '', version: apiVersion }
    : { group: apiVersion.slice(0, slash), version: apiVersion.slice(slash + 1) };
}

/** `/api/v1/namespaces/default/pods/x/status`: the request path of a resource, object or subresource. */
export function pathOf(
  resource: Resource,
  where: {
    readonly namespace?: string | undefined;
    readonly name?: string | undefined;
    readonly subresource?: string | undefined;
  } = {},
): string {
  const base = resource.group === '' ? `/api/${resource.version}` : `/apis/${resource.group}/${resource.version}`;
  const scope =
    resource.namespaced && where.namespace !== undefined && where.namespace !== ''
      ? `/namespaces/${encodeURIComponent(where.namespace)}`
      : '';
  const name = where.name === undefined ? '' : `/${encodeURIComponent(where.name)}`;
  return `${base}${scope}/${resource.resource}${name}${where.subresource === undefined ? '' : `/${where.subresource}`}`;
}
