/** Sends the sample application to the API with random fields set to the field walk's boundary values. */
import fc from 'fast-check';
import {
  apiVersionOf,
  builtInResources,
  createMergePatch,
  isStatusError,
  namespaces,
  pods,
  resourceQuotas,
  type JsonObject,
  type KubeObject,
  type Resource,
} from '@naru/api';
import type { Client } from '@naru/client';
import { eventually, oddObjects, SeededRandom } from '@naru/testkit';
import type { Json } from '../../interop/differential/request.ts';
import { probesOf } from '../../interop/field-walk/probes.ts';
import { applicationSamples, nodeSample, runningStatus, type Sample } from './application-data.ts';

/** The attempts to find a change that the API accepts. */
const ATTEMPTS = 3;
/** A quota that bounds a workload with two billion replicas. */
const LIMITS = { pods: '30', persistentvolumeclaims: '10' };

/**
 * These fields stay as they are: the identity of an object, the address that metrics-server connects to, and the fields that would
 * legitimately keep pods away from the healthy node or put them there.
 */
const fixed = [
  /^(?:apiVersion|kind)$/u,
  /^metadata\.(?!labels|annotations|finalizers|ownerReferences)/u,
  /^status\.(?:addresses|daemonEndpoints)/u,
  /spec\.nodeSelector/u,
];

/** The field walk compares validation, so its times and amounts are moderate. These replace some of them. */
const extremes: ReadonlyMap<unknown, readonly unknown[]> = new Map<unknown, readonly unknown[]>([
  ['2021-01-01T01:00:00+01:00', ['0001-01-02T00:00:00Z', '1970-01-01T00:00:00Z', '9999-12-31T23:59:59Z']],
  ['1024Mi', ['1024Mi', '8Ei', '1e100', '1n']],
  [2 ** 32 + 1, [2 ** 32 + 1, Number.MAX_SAFE_INTEGER]],
]);

export function resourceOf({ apiVersion, kind }: Pick<Sample, 'apiVersion' | 'kind'>): Resource {
  const resource = builtInResources.find((each) => each.kind === kind && apiVersionOf(each) === apiVersion);
  if (resource === undefined) throw new Error(`${apiVersion} has no kind ${kind}`);
  return resource;
}

export function objectOf({ apiVersion, kind, name, body }: Sample): KubeObject & Json {
  return { ...body, apiVersion, kind, metadata: { ...(body['metadata'] as Json | undefined), name } };
}

export class OddApplication {
  /** The changes that the API accepted. */
  readonly changes: string[] = [];
  readonly id: string;
  readonly #client: Client;
  readonly #random: SeededRandom;
  readonly #samples: readonly Sample[];

  constructor(client: Client, { seed, kubeletPort }: { readonly seed: number; readonly kubeletPort: number }) {
    this.id = `odd-${seed}`;
    this.#client = client;
    this.#random = new SeededRandom(seed);
    this.#samples = [nodeSample(this.id, kubeletPort), ...applicationSamples(this.id)];
  }

  async create(): Promise<void> {
    const client = this.#client;
    const namespace = this.id;
    await client.create(namespaces, { apiVersion: 'v1', kind: 'Namespace', metadata: { name: namespace } });
    const quota = { apiVersion: 'v1', kind: 'ResourceQuota', metadata: { name: 'limits' }, spec: { hard: LIMITS } };
    await client.create(resourceQuotas, quota, { namespace });
    await eventually(
      async () => (await client.get(resourceQuotas, 'limits', { namespace })).status?.used !== undefined,
    );
    for (const sample of this.#samples) {
      const resource = resourceOf(sample);
      const create = async (object: Json): Promise<unknown> =>
        await client.create(resource, object as Json & KubeObject, { namespace });
      const object = objectOf(sample);
      if (!(await this.#tryChanges(resource, object, 'create', create))) await isAccepted(create(object));
      if (sample.status !== undefined) await isAccepted(this.#patchStatus(resource, sample.name, sample.status));
    }
    const { service, endpointSlice, pod } = oddObjects({ legacy: false, nodeName: this.id });
    for (const object of fc.sample(fc.oneof(service, endpointSlice, pod), { seed: this.#random.seed, numRuns: 8 })) {
      const metadata = { name: object.metadata.name, labels: object.metadata.labels ?? {} };
      await isAccepted(client.create(resourceOf(object), { ...object, metadata }, { namespace }));
    }
  }

  /** Changes the spec or the status of the objects, and plays a kubelet that reports odd statuses. */
  async update(): Promise<void> {
    const client = this.#client;
    const namespace = this.id;
    for (const sample of this.#samples) {
      const resource = resourceOf(sample);
      const object = objectOf(sample);
      const patch = async (changed: Json): Promise<unknown> =>
        await client.patch(resource, sample.name, 'merge', createMergePatch(object as JsonObject, changed), {
          namespace,
        });
      await this.#tryChanges(resource, object, 'update', patch);
      if (resource.subresources.some(({ name }) => name === 'status'))
        await this.#changeStatus(resource, sample.name, sample.status ?? {});
    }
    for (const { metadata, spec } of (await client.list(pods, { namespace })).items) {
      if (spec?.nodeName === undefined) continue;
      const status = {
        ...runningStatus,
        phase: this.#random.pick(['Running', 'Running', 'Running', 'Succeeded', 'Failed']),
      };
      await this.#changeStatus(pods, metadata.name, status);
    }
  }

  /** Deletes everything. Objects with a foreign finalizer stay, as they would in any cluster. */
  async delete(): Promise<void> {
    const namespace = this.id;
    for (const sample of this.#samples) {
      const body = { propagationPolicy: this.#random.pick(['Background', 'Foreground', 'Orphan'] as const) };
      await isAccepted(this.#client.delete(resourceOf(sample), sample.name, { namespace, body }));
    }
    await this.#client.delete(namespaces, namespace);
  }

  async #patchStatus(resource: Resource, name: string, status: unknown): Promise<unknown> {
    return await this.#client.patch(resource, name, 'merge', { status }, { namespace: this.id, subresource: 'status' });
  }

  async #changeStatus(resource: Resource, name: string, status: Json): Promise<void> {
    const patch = async (changed: Json): Promise<unknown> => await this.#patchStatus(resource, name, changed['status']);
    await this.#tryChanges(resource, { metadata: { name }, status }, 'status', patch);
  }

  /** @returns whether the API accepted one of the attempts. The first has the most changes. */
  async #tryChanges(
    resource: Resource,
    object: Json,
    verb: 'create' | 'update' | 'status',
    send: (object: Json) => Promise<unknown>,
  ): Promise<boolean> {
    for (let count = ATTEMPTS; count > 0; count--) {
      let changed = object;
      const descriptions: string[] = [];
      for (let i = 0; i < count; i++) {
        const probe = this.#pickProbe(resource, changed, verb === 'status');
        if (probe === undefined) continue;
        const value = extremes.has(probe.value) ? this.#random.pick(extremes.get(probe.value) ?? []) : probe.value;
        changed = JSON.parse(
          JSON.stringify(probe.object, (_key, each: unknown) => (each === probe.value ? value : each)),
        ) as Json;
        descriptions.push(`${probe.path} = ${JSON.stringify(value)?.slice(0, 80)}`);
      }
      if (!(await isAccepted(send(changed)))) continue;
      this.changes.push(
        `${verb} ${resource.kind} ${(object['metadata'] as { name: string }).name}: ${descriptions.join(', ')}`,
      );
      return true;
    }
    return false;
  }

  /** Each level of nesting makes a field less likely, or nearly all changes would be deep inside pod specs. */
  #pickProbe(resource: Resource, object: Json, isStatus: boolean): ReturnType<typeof probesOf>[number] | undefined {
    const isWanted = (path: string): boolean =>
      path.startsWith('status') === isStatus &&
      !fixed.some((pattern) => pattern.test(path)) &&
      (path === 'spec' || path === 'status' || this.#random.chance(0.35));
    // A probe of a whole top-level object would reset the fixed fields.
    const probes = probesOf(resource.model, object, isWanted).filter(
      ({ path }) => !/^(?:metadata|spec|status)$/u.test(path),
    );
    return probes.length === 0 ? undefined : this.#random.pick(probes);
  }
}

/** @throws the error of a request that got no response from the API server */
async function isAccepted(request: Promise<unknown>): Promise<boolean> {
  try {
    await request;
    return true;
  } catch (error) {
    if (isStatusError(error)) return false;
    throw error;
  }
}
