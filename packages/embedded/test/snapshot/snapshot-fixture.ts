import { builtInResources, isNotFound, type KubeObject, type UnstructuredObject } from '@naru/api';
import { RestClient } from '@naru/client';
import { testEnvironment } from '@naru/testkit';
import { start, type EmbeddedCluster, type EmbeddedOptions } from '../../src/index.ts';

export type Manifest = {
  readonly kind: string;
  readonly metadata: { readonly name: string; readonly namespace?: string };
} & Record<string, unknown>;
/** Objects as JSON without their resourceVersion, by `KIND NAMESPACE/NAME`. */
export type Dump = ReadonlyMap<string, string>;

const ferries = { group: 'example.com', version: 'v1', resource: 'ferries', kind: 'Ferry', namespaced: true };
const resources = [...builtInResources.filter(({ stored }) => stored), ferries];

export const ferryDefinition: Manifest = {
  kind: 'CustomResourceDefinition',
  metadata: { name: 'ferries.example.com' },
  spec: {
    group: 'example.com',
    scope: 'Namespaced',
    names: { plural: 'ferries', kind: 'Ferry' },
    versions: [
      {
        name: 'v1',
        served: true,
        storage: true,
        schema: { openAPIV3Schema: { type: 'object', 'x-kubernetes-preserve-unknown-fields': true } },
      },
    ],
  },
};

export const podSpec = (more: object = {}): object => ({ containers: [{ name: 'main', image: 'app:1' }], ...more });

export function workload(kind: string, name: string, spec: object = {}, pod: object = {}): Manifest {
  const labels = { app: `${kind.toLowerCase()}-${name}` };
  const template = { metadata: { labels }, spec: podSpec(pod) };
  return { kind, metadata: { name }, spec: { selector: { matchLabels: labels }, template, ...spec } };
}

/** The keys whose objects differ, each with both versions. */
export function differences(actual: Dump, expected: Dump): readonly string[] {
  return [...new Set([...actual.keys(), ...expected.keys()])]
    .filter((key) => actual.get(key) !== expected.get(key))
    .map((key) => `${key}\n  actual   ${actual.get(key)}\n  expected ${expected.get(key)}`);
}

/** A cluster with frozen time, and shorthands for its API. The namespace defaults to `default`. */
export class SnapshotFixture implements AsyncDisposable {
  readonly cluster: EmbeddedCluster;
  readonly client: RestClient;

  private constructor(cluster: EmbeddedCluster) {
    this.cluster = cluster;
    this.client = new RestClient(cluster.api);
  }

  static async start(options: Partial<EmbeddedOptions> = {}): Promise<SnapshotFixture> {
    return new SnapshotFixture(await start({ nodes: 2, time: 'frozen', ...options }, testEnvironment()));
  }

  async create<T = UnstructuredObject>(manifest: Manifest): Promise<T> {
    const { apiVersion, path } = locate(manifest.kind, manifest.metadata.namespace ?? 'default');
    return (await this.client.raw('POST', path, { body: { apiVersion, ...manifest } })) as T;
  }

  async get<T = UnstructuredObject>(kind: string, name: string, namespace = 'default'): Promise<T> {
    return (await this.client.raw('GET', `${locate(kind, namespace).path}/${name}`)) as T;
  }

  async list<T = UnstructuredObject>(kind: string, namespace = 'default'): Promise<T[]> {
    return ((await this.client.raw('GET', locate(kind, namespace).path)) as { items: T[] }).items;
  }

  async patch(kind: string, name: string, patch: object, namespace = 'default'): Promise<void> {
    const { resource } = locate(kind, namespace);
    await this.client.patch(resource as never, name, 'merge', patch, resource.namespaced ? { namespace } : {});
  }

  async delete(kind: string, name: string, namespace = 'default'): Promise<void> {
    await this.client.raw('DELETE', `${locate(kind, namespace).path}/${name}`);
  }

  /** Lists every object through the API. The heartbeats in the nodes' Leases are left out. */
  async dump(): Promise<Dump> {
    const dump = new Map<string, string>();
    for (const kind of new Set(resources.map((each) => each.kind))) {
      const items = await this.list<KubeObject>(kind, '').catch((error: unknown) => {
        if (kind === 'Ferry' && isNotFound(error)) return [];
        throw error;
      });
      for (const { metadata, ...rest } of items) {
        const { namespace = '', name, uid } = metadata;
        const object =
          kind === 'Lease' && namespace === 'kube-node-lease'
            ? uid
            : { ...rest, metadata: { ...metadata, resourceVersion: undefined } };
        dump.set(`${kind} ${namespace}/${name}`, JSON.stringify(object));
      }
    }
    return dump;
  }

  /** Takes a snapshot. The result restores it, and returns the objects that differ from it at once or after settling. */
  async checkpoint(): Promise<() => Promise<readonly string[]>> {
    const snapshot = await this.cluster.snapshot();
    const dump = await this.dump();
    return async () => {
      await this.cluster.restore(snapshot);
      const atOnce = differences(await this.dump(), dump);
      await this.cluster.settle();
      return [...atOnce, ...differences(await this.dump(), dump)];
    };
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.client[Symbol.asyncDispose]();
    await this.cluster[Symbol.asyncDispose]();
  }
}

function locate(kind: string, namespace: string) {
  const resource = resources.find((each) => each.kind === kind);
  if (resource === undefined) throw new Error(`unknown kind ${kind}`);
  const apiVersion = resource.group === '' ? 'v1' : `${resource.group}/${resource.version}`;
  const scope = resource.namespaced && namespace !== '' ? `/namespaces/${namespace}` : '';
  return {
    resource,
    apiVersion,
    path: `/${resource.group === '' ? 'api' : 'apis'}/${apiVersion}${scope}/${resource.resource}`,
  };
}
