import {
  controllerOf,
  deployments,
  derivedName,
  endpointSlices,
  formatLabelSelector,
  imageReferenceProblem,
  isBeingDeleted,
  isConditionTrue,
  keyOf,
  namespaceOf,
  pods,
  replicaSets,
  selectorFromSet,
  services,
  wellKnownAnnotations,
  wellKnownLabels,
  type Container,
  type Deployment,
  type Pod,
  type Service,
  type Stored,
} from '@naru/api';
import { unlessGone, type Client } from '@naru/client';
import { hollowAnnotations } from '@naru/kubelet';
import { ClusterError } from '@naru/testing-core';
import { OptionError } from '@naru/testing-core/calls';
import { describeEvents } from '@naru/testing-core/worker';
import { calledServices } from '../client-configs.ts';

const HTTPS_PORT = 443;
const VALID_IMAGE = 'naru.dev/stand-in';

/** @throws ClusterError */
export function containerOf({ metadata, spec }: Pod, name: string | undefined): Container {
  const all = spec?.containers ?? [];
  const wanted =
    name ??
    (all.length === 1 ? all[0]?.name : (metadata.annotations?.[wellKnownAnnotations.defaultContainer] ?? 'manager'));
  const found = all.find((each) => each.name === wanted);
  if (found !== undefined) return found;
  const names = all.map((each) => each.name).join(', ');
  throw new OptionError('container', `must name one of the Deployment's containers: ${names}`);
}

/** The hollow pods of an operator's Deployment. The process stands in for all of them, and has the name of the first. */
export class DeploymentPods {
  readonly namespace: string;
  readonly name: string;
  readonly #client: Client;
  readonly #selection: { readonly namespace: string; readonly labelSelector: string };

  private constructor(client: Client, deployment: Stored<Deployment>) {
    this.#client = client;
    this.namespace = namespaceOf(deployment);
    this.name = deployment.metadata.name;
    this.#selection = { namespace: this.namespace, labelSelector: formatLabelSelector(deployment.spec?.selector) };
  }

  /** @param reference `NAMESPACE/NAME` or `NAME` @throws ClusterError */
  static async find(client: Client, reference: string): Promise<DeploymentPods> {
    const { items } = await client.list(deployments);
    const [found, ...others] = items.filter((each) => [keyOf(each), each.metadata.name].includes(reference));
    if (found === undefined) {
      const known = items.length === 0 ? 'apply its manifests first' : `it has ${items.map(keyOf).join(', ')}`;
      throw new ClusterError(`the cluster has no Deployment ${reference}; ${known}`);
    }
    if (others.length > 0)
      throw new ClusterError(
        `the Deployment ${reference} is ambiguous; use one of ${[found, ...others].map(keyOf).join(', ')}`,
      );
    return new DeploymentPods(client, found);
  }

  /** No image is needed, but a kubelet refuses a name such as `ko://…`, which a checkout's manifests may have. */
  async replacePlaceholderImages(): Promise<void> {
    const replace = (all: readonly Container[] = []): object[] | undefined => {
      const invalid = all.filter(({ image = '' }) => imageReferenceProblem(image) !== undefined);
      return invalid.length === 0 ? undefined : invalid.map(({ name }) => ({ name, image: VALID_IMAGE }));
    };
    for (const { metadata, spec } of await this.#all()) {
      const [containers, initContainers] = [replace(spec?.containers), replace(spec?.initContainers)];
      if ((containers ?? initContainers) === undefined) continue;
      const patch = { spec: { containers, initContainers } };
      await unlessGone(this.#client.patch(pods, metadata.name, 'strategic', patch, { namespace: this.namespace }));
    }
  }

  /** The pods that run and are not being deleted, newest first. */
  async running(): Promise<readonly Stored<Pod>[]> {
    return (await this.#all())
      .filter((each) => each.status?.phase === 'Running' && !isBeingDeleted(each))
      .toSorted((a, b) => (b.metadata.creationTimestamp ?? '').localeCompare(a.metadata.creationTimestamp ?? ''));
  }

  /** The error for a Deployment without a running pod, with the events that explain it. */
  async notRunning(): Promise<ClusterError> {
    const [pod] = await this.#all();
    const [owner] = await this.#replicaSets();
    const [resource, object] = pod === undefined ? [replicaSets, owner] : [pods, pod];
    const lines = [`the Deployment ${this.namespace}/${this.name} has no running pod`];
    if (object !== undefined) {
      const { name, uid } = object.metadata;
      lines.push(await describeEvents(this.#client, { resource, name, namespace: this.namespace }, uid));
    }
    return new ClusterError(lines.join('\n'));
  }

  /** The Services that select a pod. */
  async servicesOf(pod: Stored<Pod>): Promise<readonly Stored<Service>[]> {
    const { items } = await this.#client.list(services, { namespace: this.namespace });
    return items.filter(
      ({ spec }) => spec?.selector !== undefined && selectorFromSet(spec.selector).matches(pod.metadata.labels),
    );
  }

  /** The container's ports that the API server calls, for webhooks and APIServices. */
  async calledPorts(pod: Stored<Pod>, container: Container): Promise<ReadonlySet<number>> {
    const called = new Set(
      (await calledServices(this.#client)).map(
        ({ namespace, name, port = HTTPS_PORT }) => `${namespace}/${name}:${port}`,
      ),
    );
    const targets = (await this.servicesOf(pod)).flatMap((service) =>
      (service.spec?.ports ?? [])
        .filter(({ port }) => called.has(`${keyOf(service)}:${port}`))
        .map(({ targetPort }) => targetPort),
    );
    return new Set(
      targets.flatMap((each) =>
        typeof each === 'number' ? each : (container.ports?.find(({ name }) => name === each)?.containerPort ?? []),
      ),
    );
  }

  /** Tells the hollow kubelet the result of the readiness probe. */
  async setReady(all: readonly Stored<Pod>[], { isReady }: { readonly isReady: boolean }): Promise<void> {
    const value = isReady ? null : 'false';
    const patch = { metadata: { annotations: { [hollowAnnotations.ready]: value } } };
    // Through the status, which the operator's own webhooks for pods do not intercept.
    const options = { namespace: this.namespace, subresource: 'status' };
    await Promise.all(
      all
        .filter(({ metadata }) => (metadata.annotations?.[hollowAnnotations.ready] ?? null) !== value)
        .map(
          async ({ metadata }) => await unlessGone(this.#client.patch(pods, metadata.name, 'merge', patch, options)),
        ),
    );
  }

  /** Whether a pod's status and its EndpointSlices show this readiness. */
  async shows(name: string, { isReady }: { readonly isReady: boolean }): Promise<boolean> {
    const { namespace } = this;
    const pod = await unlessGone(this.#client.get(pods, name, { namespace }));
    if (pod === undefined) return true;
    if (isConditionTrue(pod.status?.conditions, 'ContainersReady') !== isReady) return false;
    const isServing = isConditionTrue(pod.status?.conditions, 'Ready');
    const { items } = await this.#client.list(endpointSlices, { namespace });
    return items
      .flatMap(({ endpoints }) => endpoints ?? [])
      .every(
        ({ targetRef, conditions }) =>
          targetRef?.uid !== pod.metadata.uid || (conditions?.serving ?? isServing) === isServing,
      );
  }

  /** The objects and fields that follow the pods' readiness, in the syntax of the option `ignore`. */
  async dependents(): Promise<readonly string[]> {
    const all = await this.#all();
    const selecting = all[0] === undefined ? [] : await this.servicesOf(all[0]);
    const names = selecting.map(({ metadata }) => metadata.name);
    const slices = await this.#client.list(endpointSlices, { namespace: this.namespace });
    return [
      `Deployment/${this.name}:status`,
      ...(await this.#replicaSets()).map(({ metadata }) => `ReplicaSet/${metadata.name}`),
      ...all.map(({ metadata }) => `Pod/${metadata.name}`),
      ...names.map((name) => `Endpoints/${name}`),
      ...slices.items
        .filter(({ metadata }) => names.includes(metadata.labels?.[wellKnownLabels.serviceName] ?? ''))
        .map(({ metadata }) => `EndpointSlice/${metadata.name}`),
    ];
  }

  async #replicaSets(): Promise<readonly Stored[]> {
    const { items } = await this.#client.list(replicaSets, { ...this.#selection, metadataOnly: true });
    return items.filter((each) => controllerOf(each)?.name === this.name);
  }

  /** The selector may also match the pods of other workloads. */
  async #all(): Promise<readonly Stored<Pod>[]> {
    const { items } = await this.#client.list(pods, this.#selection);
    return items.filter(
      (each) => controllerOf(each)?.name === derivedName(this.name, `-${each.metadata.labels?.['pod-template-hash']}`),
    );
  }
}
