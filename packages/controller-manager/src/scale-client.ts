import { parseApiVersion } from '@naru/api';
import { isUnserved, unlessGone, type Client } from '@naru/client';

/** autoscaling/v1 Scale. */
export interface Scale {
  readonly metadata: { readonly name?: string; readonly namespace?: string; readonly uid?: string };
  readonly spec: { readonly replicas?: number };
  readonly status?: { readonly replicas?: number; readonly selector?: string };
}

interface ScaleTarget {
  readonly apiVersion: string;
  readonly kind: string;
  readonly name: string;
}

interface ResourceList {
  readonly resources?: readonly { readonly name: string; readonly kind: string }[];
}

interface Group {
  readonly versions?: readonly { readonly groupVersion: string }[];
}

/** Where a kind is served. */
interface Mapping {
  readonly apiVersion: string;
  readonly resource: string;
  readonly hasScale: boolean;
}

/** Client for the `scale` subresource of any kind, including custom resources. */
export class ScaleClient {
  readonly #client: Client;
  /** The mappings of scalable kinds, by the `apiVersion/kind` of a reference. One is dropped when its path is no longer served. */
  readonly #scalable = new Map<string, Mapping>();

  constructor(client: Client) {
    this.#client = client;
  }

  /** @throws Error if the kind has no scale subresource, or StatusError if the object does not exist. */
  async get(namespace: string, target: ScaleTarget, signal: AbortSignal): Promise<Scale> {
    const get = async (): Promise<Scale> =>
      (await this.#client.raw('GET', await this.#pathOf(namespace, target, signal), { signal })) as Scale;
    try {
      return await get();
    } catch (error) {
      if (!isUnserved(error)) throw error;
      this.#scalable.delete(`${target.apiVersion}/${target.kind}`);
      return await get();
    }
  }

  async update(namespace: string, target: ScaleTarget, scale: Scale, signal: AbortSignal): Promise<void> {
    await this.#client.raw('PUT', await this.#pathOf(namespace, target, signal), { body: scale, signal });
  }

  /** Resolves a kind to its plural resource name. @throws Error if the kind is not served. */
  async resourceOf(apiVersion: string, kind: string, signal: AbortSignal): Promise<string> {
    return (await this.#mappingOf(apiVersion, kind, signal)).resource;
  }

  async #pathOf(namespace: string, { kind, name, ...target }: ScaleTarget, signal: AbortSignal): Promise<string> {
    const { apiVersion, resource, hasScale } = await this.#mappingOf(target.apiVersion, kind, signal);
    const { group } = parseApiVersion(apiVersion);
    if (!hasScale)
      throw new Error(`${group === '' ? resource : `${resource}.${group}`} does not implement the scale subresource`);
    return `${rootOf(apiVersion)}/namespaces/${namespace}/${resource}/${encodeURIComponent(name)}/scale`;
  }

  async #mappingOf(apiVersion: string, kind: string, signal: AbortSignal): Promise<Mapping> {
    const key = `${apiVersion}/${kind}`;
    const mapping = this.#scalable.get(key) ?? (await this.#discover(apiVersion, kind, signal));
    if (mapping === undefined) throw new Error(`no matches for kind "${kind}" in version "${apiVersion}"`);
    if (mapping.hasScale) this.#scalable.set(key, mapping);
    return mapping;
  }

  /** Finds the kind in the given version or else in another of its group, since a reference can outlive the version it names. */
  async #discover(apiVersion: string, kind: string, signal: AbortSignal): Promise<Mapping | undefined> {
    const named = await this.#findIn(apiVersion, kind, signal);
    const { group } = parseApiVersion(apiVersion);
    if (named !== undefined || group === '') return named;
    const served = (await unlessGone(this.#client.raw('GET', `/apis/${group}`, { signal }))) as Group | undefined;
    for (const { groupVersion } of served?.versions ?? []) {
      const other = groupVersion === apiVersion ? undefined : await this.#findIn(groupVersion, kind, signal);
      if (other !== undefined) return other;
    }
    return undefined;
  }

  async #findIn(apiVersion: string, kind: string, signal: AbortSignal): Promise<Mapping | undefined> {
    const list = await unlessGone(this.#client.raw('GET', rootOf(apiVersion), { signal }));
    const { resources = [] } = (list ?? {}) as ResourceList;
    const resource = resources.find((each) => each.kind === kind && !each.name.includes('/'))?.name;
    if (resource === undefined) return undefined;
    return { apiVersion, resource, hasScale: resources.some(({ name }) => name === `${resource}/scale`) };
  }
}

function rootOf(apiVersion: string): string {
  return apiVersion.includes('/') ? `/apis/${apiVersion}` : `/api/${apiVersion}`;
}
