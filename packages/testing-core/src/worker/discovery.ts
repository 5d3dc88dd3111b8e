import { apiVersionOf, defineResource, findResource, formatGroupResource, type Resource } from '@naru/api';
import type { Client } from '@naru/client';
import { ClusterError } from '../cluster-error.ts';

const AGGREGATED = 'application/json;g=apidiscovery.k8s.io;v=v2;as=APIGroupDiscoveryList';

/** Groups and their versions are in order of preference. */
interface GroupDiscoveryList {
  readonly items: readonly {
    readonly metadata: { readonly name?: string };
    readonly versions?: readonly {
      readonly version: string;
      readonly resources?: readonly {
        readonly resource: string;
        readonly responseKind?: { readonly kind: string };
        readonly scope: string;
        readonly singularResource: string;
        readonly shortNames?: readonly string[];
      }[];
    }[];
  }[];
}

function resourcesOf({ items }: GroupDiscoveryList): Resource[] {
  return items.flatMap(({ metadata: { name: group = '' }, versions = [] }) =>
    versions.flatMap(({ version, resources = [] }) =>
      resources.map(({ resource, responseKind, scope, singularResource: singular, shortNames = [] }) => {
        const kind = responseKind?.kind ?? '';
        const namespaced = scope === 'Namespaced';
        return defineResource({ group, version, resource, singular, shortNames, kind, namespaced, model: kind });
      }),
    ),
  );
}

const hasBuiltInName = (resource: Resource): boolean => findResource(resource) !== undefined;

/** The resources that kubectl's `NAME`, `NAME.GROUP` or `NAME.VERSION.GROUP` can mean. Short names have the lowest priority. */
function matchName(resources: readonly Resource[], text: string): readonly Resource[] {
  const [name = '', ...rest] = text.toLowerCase().split('.');
  const suffix = rest.join('.');
  const inGroup = resources.filter(
    ({ group, version }) => rest.length === 0 || suffix === group || suffix === `${version}.${group}`,
  );
  const named = inGroup.filter(({ kind, resource, singular }) =>
    [kind.toLowerCase(), resource, singular].includes(name),
  );
  return named.length > 0 ? named : inGroup.filter(({ shortNames }) => shortNames.includes(name));
}

/** Resolves kinds and resource names through the API server's discovery documents. */
export class Discovery {
  readonly #client: Client;
  /** Only built-in resources are cached, since the others come and go with their CRDs. */
  #builtIn: readonly Resource[] = [];
  readonly #requested = new Map<string, Resource>();

  constructor(client: Client) {
    this.#client = client;
  }

  /** Resolves a kind, plural, singular or short name, optionally qualified as in kubectl. @throws ClusterError */
  async byName(name: string): Promise<Resource> {
    const matches = await this.#find((resources) => matchName(resources, name));
    const [first] = matches;
    if (first === undefined) throw new ClusterError(`the server doesn't have a resource type "${name}"`);
    const candidates = new Set(matches.map(formatGroupResource));
    if (!hasBuiltInName(first) && candidates.size > 1)
      throw new ClusterError(`the resource type "${name}" is ambiguous; use one of ${[...candidates].join(', ')}`);
    return first;
  }

  /** The resource of a request's path. A result is kept, so it may outlast its CRD. */
  async byRequest({
    group,
    version,
    resource,
  }: Pick<Resource, 'group' | 'version' | 'resource'>): Promise<Resource | undefined> {
    const name = `${resource}.${version}.${group}`;
    const found = this.#requested.get(name) ?? (await this.#find((resources) => matchName(resources, name)))[0];
    if (found !== undefined) this.#requested.set(name, found);
    return found;
  }

  /** Undefined if the server does not serve the kind in this version. */
  async findKind(apiVersion: string, kind: string): Promise<Resource | undefined> {
    const isMatch = (each: Resource): boolean => each.kind === kind && apiVersionOf(each) === apiVersion;
    return (await this.#find((resources) => resources.filter(isMatch)))[0];
  }

  /** @throws ClusterError */
  async byKind(apiVersion: string, kind: string): Promise<Resource> {
    const resource = await this.findKind(apiVersion, kind);
    if (resource !== undefined) return resource;
    throw new ClusterError(`no matches for kind "${kind}" in version "${apiVersion}"; ensure CRDs are installed first`);
  }

  /** Each resource that the server has, in its preferred version. */
  async all(): Promise<Resource[]> {
    const all = await this.#fetch(['/api', '/apis']);
    return Array.from(Map.groupBy(all, formatGroupResource).values()).flatMap((each) => each[0] ?? []);
  }

  async #fetch(paths: readonly string[]): Promise<Resource[]> {
    const lists = await Promise.all(
      paths.map(async (path) => await this.#client.raw('GET', path, { accept: AGGREGATED })),
    );
    return (lists as GroupDiscoveryList[]).flatMap(resourcesOf);
  }

  async #find(match: (resources: readonly Resource[]) => readonly Resource[]): Promise<readonly Resource[]> {
    const cached = match(this.#builtIn);
    if (cached.length > 0) return cached;
    const paths = this.#builtIn.length === 0 ? ['/api', '/apis'] : ['/apis'];
    const resources = await this.#fetch(paths);
    if (paths.includes('/api')) this.#builtIn = resources.filter(hasBuiltInName);
    const builtIn = match(this.#builtIn);
    return builtIn.length > 0 ? builtIn : match(resources);
  }
}
