import {
  isNotFound,
  nodes,
  pods,
  priorityClasses,
  resourceClaims,
  serviceAccounts,
  type Pod,
  type Resource,
  type ResourceClaim,
} from '@naru/api';
import type { Client } from '@naru/client';
import { eventually } from '@naru/testkit';
import { newNode, newPod, type NodeShorthand, type PodShorthand } from './fixtures.ts';

/** Resolves with the result of `check` once it is not false. It must fail long before the five-minute retry of unschedulable pods. */
export type Wait = <T>(check: () => Promise<T>) => Promise<Exclude<T, false>>;

const scopeOf = (resource: Resource) => (resource.namespaced ? { namespace: 'default' } : {});

/** Drives a real API server that has no controllers or kubelets. Disposal stops the scheduler and deletes all created objects. */
export class ScenarioCluster implements AsyncDisposable {
  readonly #client: Client;
  readonly #startScheduler: () => Promise<AsyncDisposable>;
  readonly #wait: Wait;
  readonly #created: (readonly [Resource, string])[] = [];
  #scheduler: AsyncDisposable | undefined;

  constructor(client: Client, startScheduler: () => Promise<AsyncDisposable>, wait: Wait = eventually) {
    this.#wait = wait;
    this.#client = client;
    this.#startScheduler = startScheduler;
  }

  /** Creates the default ServiceAccount, and the PriorityClasses `p10` and `p100`. */
  static async prepare(client: Client): Promise<void> {
    const account = { apiVersion: 'v1', kind: 'ServiceAccount', metadata: { name: 'default' } };
    await eventually(async () => await client.create(serviceAccounts, account, { namespace: 'default' }));
    for (const value of [10, 100])
      await client.create(priorityClasses, {
        apiVersion: 'scheduling.k8s.io/v1',
        kind: 'PriorityClass',
        metadata: { name: `p${value}` },
        value,
      });
  }

  /** A scheduler lists all objects before it schedules, so it sees everything that was created before this call. */
  async startScheduler(): Promise<void> {
    this.#scheduler = await this.#startScheduler();
  }

  async create(resource: Resource, name: string, fields: object): Promise<void> {
    const { group, version, kind } = resource;
    const { metadata } = fields as { readonly metadata?: object };
    const object = {
      apiVersion: group === '' ? version : `${group}/${version}`,
      kind,
      ...fields,
      metadata: { ...metadata, name },
    };
    await this.#client.create(resource, object, scopeOf(resource));
    this.#created.push([resource, name]);
  }

  async patch(resource: Resource, name: string, patch: object, subresource?: 'status'): Promise<void> {
    await this.#client.patch(resource, name, 'merge', patch, {
      ...scopeOf(resource),
      ...(subresource && { subresource }),
    });
  }

  async delete(resource: Resource, name: string, gracePeriodSeconds = 0): Promise<void> {
    await this.#client.delete(resource, name, { ...scopeOf(resource), body: { gracePeriodSeconds } });
  }

  /** Creates a node with 2 CPUs by default. */
  async addNode(node: NodeShorthand): Promise<void> {
    const { metadata, ...fields } = newNode({ allocatable: { cpu: '2' }, ...node });
    await this.create(nodes, node.name, { ...fields, metadata: { labels: metadata.labels } });
  }

  /** Creates a pod that tolerates the not-ready taint, which admission adds to every new node. */
  async addPod(name: string, pod: PodShorthand = {}): Promise<void> {
    const tolerations = [{ key: 'node.kubernetes.io/not-ready', operator: 'Exists' }];
    const { metadata, spec } = newPod({ ...pod, spec: { tolerations, ...pod.spec } });
    await this.create(pods, name, { metadata: { labels: metadata.labels }, spec });
  }

  async pod(name: string): Promise<Pod> {
    return await this.#client.get(pods, name, { namespace: 'default' });
  }

  async claim(name: string): Promise<ResourceClaim> {
    return await this.#client.get(resourceClaims, name, { namespace: 'default' });
  }

  /** The claim that the scheduler has created for the pod's extended resources. Disposal deletes it too. */
  async extendedClaim(podName: string): Promise<ResourceClaim> {
    const name = (await this.pod(podName)).status?.extendedResourceClaimStatus?.resourceClaimName ?? 'none';
    this.#created.push([resourceClaims, name]);
    return await this.claim(name);
  }

  async untilClaimIsGone(name: string): Promise<void> {
    await this.#wait(async () => await this.claim(name).then(() => false, isNotFound));
  }

  async until(name: string, holds: (pod: Pod) => boolean): Promise<void> {
    await this.#wait(async () => holds(await this.pod(name)));
  }

  /** Waits until the pod is bound, and returns its node. */
  async nodeOf(name: string): Promise<string> {
    return await this.#wait(async () => (await this.pod(name)).spec?.nodeName ?? false);
  }

  /** Waits for the first scheduling attempt. Returns why it failed, or `bound to NODE`. */
  async outcome(name: string): Promise<string> {
    return await this.#wait(async () => {
      const { spec, status } = await this.pod(name);
      if (spec?.nodeName !== undefined) return `bound to ${spec.nodeName}`;
      return status?.conditions?.find(({ type }) => type === 'PodScheduled')?.message ?? false;
    });
  }

  /** Waits until admission denies deleting the pod. */
  async untilUndeletable(name: string): Promise<void> {
    await this.#wait(async () => {
      const attempt = this.#client.delete(pods, name, { namespace: 'default', body: { dryRun: ['All'] } });
      return await attempt.then(
        () => false,
        () => true,
      );
    });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#scheduler?.[Symbol.asyncDispose]();
    for (const [resource, name] of this.#created)
      try {
        await this.patch(resource, name, { metadata: { finalizers: null } });
        await this.delete(resource, name);
      } catch (error) {
        if (!isNotFound(error)) throw error;
      }
  }
}
