import { isNotFound, parseApiVersion } from '@naru/api';
import type { Client } from '@naru/client';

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

/** Client for the `scale` subresource of any kind, including custom resources. */
export class ScaleClient {
  readonly #client: Client;
  /** Cached discovery documents by API version. An entry is refetched if it lacks a requested kind. */
  readonly #served = new Map<string, ResourceList>();

  constructor(client: Client) {
    this.#client = client;
  }

  /** @throws Error if the kind has no scale subresource, or StatusError if the object does not exist. */
  async get(namespace: string, target: ScaleTarget, signal: AbortSignal): Promise<Scale> {
    return (await this.#client.raw('GET', await this.#pathOf(namespace, target, signal), { signal })) as Scale;
  }

  async update(namespace: string, target: ScaleTarget, scale: Scale, signal: AbortSignal): Promise<void> {
    await this.#client.raw('PUT', await this.#pathOf(namespace, target, signal), { body: scale, signal });
  }

  /** Resolves a kind to its plural resource name. @throws Error if the kind is not served. */
  async resourceOf(apiVersion: string, kind: string, signal: AbortSignal): Promise<string> {
    const { resources } = await this.#listOf(apiVersion, kind, signal);
    const found = nameOf(resources, kind);
    if (found === undefined) throw new Error(`no matches for kind "${kind}" in version "${apiVersion}"`);
    return found;
  }

  async #pathOf(namespace: string, { apiVersion, kind, name }: ScaleTarget, signal: AbortSignal): Promise<string> {
    const resource = await this.resourceOf(apiVersion, kind, signal);
    const { resources } = await this.#listOf(apiVersion, kind, signal);
    const { group } = parseApiVersion(apiVersion);
    if (resources?.some((each) => each.name === `${resource}/scale`) !== true)
      throw new Error(`${group === '' ? resource : `${resource}.${group}`} does not implement the scale subresource`);
    return `${rootOf(apiVersion)}/namespaces/${namespace}/${resource}/${encodeURIComponent(name)}/scale`;
  }

  async #listOf(apiVersion: string, kind: string, signal: AbortSignal): Promise<ResourceList> {
    const known = this.#served.get(apiVersion);
    if (known !== undefined && nameOf(known.resources, kind) !== undefined) return known;
    try {
      const list = (await this.#client.raw('GET', rootOf(apiVersion), { signal })) as ResourceList;
      this.#served.set(apiVersion, list);
      return list;
    } catch (error) {
      if (isNotFound(error)) return {};
      throw error;
    }
  }
}

function nameOf(resources: ResourceList['resources'], kind: string): string | undefined {
  return resources?.find((each) => each.kind === kind && !each.name.includes('/'))?.name;
}

function rootOf(apiVersion: string): string {
  return apiVersion.includes('/') ? `/apis/${apiVersion}` : `/api/${apiVersion}`;
}
