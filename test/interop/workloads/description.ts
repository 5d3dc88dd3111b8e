/** Describes a script's objects in lines that are equal in any two clusters that did the same. Times, UIDs and generated names are left out. */
import {
  controllerOf,
  findCondition,
  isBeingDeleted,
  type ControllerRevision,
  type EndpointSlice,
  type KubeObject,
  type Node,
  type PersistentVolumeClaim,
  type Pod,
  type PodDisruptionBudget,
  type ReplicaSet,
  type Stored,
} from '@naru/api';
import { isPodReady } from './kubelet-status.ts';
import { NAME } from './manifests.ts';
import type { Kind, Spec } from './script.ts';

/** Upstream prefers the ReplicaSet's pod with the lowest cost for deletion. Without one, it would choose by UID. */
export const DELETION_COST = 'controller.kubernetes.io/pod-deletion-cost';
export const HANGS = 'example.com/hangs';

export type Workload = Stored<KubeObject & { readonly spec: Spec; readonly status?: Spec }>;

export interface Objects {
  readonly kind: Kind;
  readonly namespace: string;
  readonly workload: Workload | undefined;
  readonly ReplicaSet: readonly Stored<ReplicaSet>[];
  readonly ControllerRevision: readonly Stored<ControllerRevision>[];
  readonly Pod: readonly Stored<Pod>[];
  readonly PersistentVolumeClaim: readonly Stored<PersistentVolumeClaim>[];
  readonly PodDisruptionBudget: readonly Stored<PodDisruptionBudget>[];
  readonly EndpointSlice: readonly Stored<EndpointSlice>[];
  readonly Node: readonly Stored<Node>[];
  /** The nodes' names, in the order of their letters. */
  readonly nodeNames: readonly string[];
}

export const imageOf = ({ spec }: Pick<Pod, 'spec'>): string => spec?.containers[0]?.image ?? '';

/** `name=value` for each field that is set, in alphabetical order. */
function fields(values: Spec = {}): string {
  const text = (value: unknown): string => (typeof value === 'string' ? value : JSON.stringify(value));
  return Object.entries(values)
    .filter(([, value]) => value !== undefined && value !== false && !['[]', '{}'].includes(text(value)))
    .map(([name, value]) => (value === true ? name : `${name}=${Array.isArray(value) ? value.join() : text(value)}`))
    .toSorted()
    .join(' ');
}

export class Description {
  readonly #objects: Objects;
  /** What stands for each generated name or hash. */
  readonly #names = new Map<string, string>();

  constructor(objects: Objects) {
    this.#objects = objects;
    const templates = [
      ...objects.ReplicaSet.map((each) => [each, each.spec?.template] as const),
      ...objects.ControllerRevision.map((each) => [each, (each.data as { spec: Spec }).spec['template']] as const),
    ];
    // A revision's name is the workload's with a hash. Pods and statuses may outlive the revision that they name.
    for (const { metadata, spec } of objects.Pod) {
      const { 'pod-template-hash': hash, 'controller-revision-hash': revision = hash } = metadata.labels ?? {};
      this.#names.set(revision?.replace(/^(?!app-)/u, `${NAME}-`) ?? '', imageOf({ spec } as Pod));
    }
    for (const [{ metadata }, template] of templates) this.#names.set(metadata.name, imageOf(template as Pod));
    for (const [i, name] of objects.nodeNames.entries()) this.#names.set(name, 'abc'.charAt(i));
    for (const pod of objects.Pod) this.#names.set(pod.metadata.name, this.#podName(pod));
  }

  get lines(): readonly string[] {
    const { workload } = this.#objects;
    // During a deletion, upstream may recreate a revision that the garbage collector has just deleted.
    const ControllerRevision =
      workload !== undefined && isBeingDeleted(workload) ? [] : this.#objects.ControllerRevision;
    const { ReplicaSet, Pod, PersistentVolumeClaim, PodDisruptionBudget, Node } = this.#objects;
    const all = [ReplicaSet, ControllerRevision, Pod, PersistentVolumeClaim, PodDisruptionBudget, Node].flat();
    const slices = this.#objects.EndpointSlice;
    return [
      ...(workload === undefined ? [] : [this.#workloadLine(workload)]),
      ...all.map((each) => this.lineOf(each)),
      // How endpoints are packed into slices depends on the order of their changes.
      ...new Set(slices.map((each) => this.lineOf(each))),
      ...slices.flatMap((each) => this.#endpointLines(each)),
    ].toSorted();
  }

  lineOf(object: Stored): string {
    const { kind, metadata } = object;
    const name = kind === 'EndpointSlice' ? NAME : this.#name(metadata.name);
    return `${kind} ${name}: ${fields({ ...this.#metadata(object), ...this.#details(object) })}`;
  }

  #name(name: string | undefined): string | undefined {
    return name && (this.#names.get(name) ?? (/^app-\w{5,}/u.test(name) ? 'gone' : name));
  }

  #podName({ metadata, spec, status }: Stored<Pod>): string {
    const { kind } = this.#objects;
    if (kind === 'StatefulSet') return metadata.name;
    if (kind === 'DaemonSet') {
      const [term] =
        spec?.affinity?.nodeAffinity?.requiredDuringSchedulingIgnoredDuringExecution?.nodeSelectorTerms ?? [];
      return `for-${this.#name(term?.matchFields?.[0]?.values?.[0])}`;
    }
    return (kind === 'Job' ? status?.podIP?.split('.').at(-1) : metadata.annotations?.[DELETION_COST]) ?? 'new';
  }

  #metadata({ metadata }: Stored): Spec {
    const { annotations = {}, finalizers, ownerReferences = [] } = metadata;
    const owners = ownerReferences.map(
      ({ kind, name, controller, blockOwnerDeletion }) =>
        `${kind}/${this.#name(name)}${controller === true ? '' : '(no controller)'}${blockOwnerDeletion === true ? '' : '(not blocking)'}`,
    );
    const ofControllers = Object.entries(annotations).filter(([key]) =>
      /^(?:deployment|batch)\.kubernetes\.io/u.test(key),
    );
    return {
      deleting: isBeingDeleted({ metadata }),
      finalizers: finalizers?.toSorted(),
      owners: owners.toSorted(),
      ...Object.fromEntries(ofControllers.map(([key, value]) => [key.slice(key.indexOf('/') + 1), value])),
    };
  }

  #status({ metadata, status }: Stored<KubeObject & { readonly status?: object }>): Spec {
    const { observedGeneration, conditions = [], startTime, completionTime, ...rest } = (status ?? {}) as Spec;
    const listed = conditions as readonly { type: string; status: string; reason?: string }[];
    return {
      ...rest,
      stale: observedGeneration !== undefined && observedGeneration !== metadata.generation,
      conditions: listed.map(({ type, status: value, reason = '' }) => `${type}:${value}:${reason}`).toSorted(),
      // Since 1.36, suspending a Job clears its start time.
      startTime: startTime !== undefined && !listed.some((each) => each.type === 'Suspended' && each.status === 'True'),
      completionTime: completionTime !== undefined,
    };
  }

  #workloadLine(workload: Workload): string {
    const status = this.#status(workload);
    const named = (field: string): Spec => ({
      [field]: isBeingDeleted(workload) ? undefined : this.#name(status[field] as string | undefined),
    });
    const all = { ...this.#metadata(workload), ...status, ...named('currentRevision'), ...named('updateRevision') };
    return `${this.#objects.kind} ${NAME}: ${fields(all)}`;
  }

  #details(object: Stored): Spec {
    switch (object.kind) {
      case 'ReplicaSet': {
        const { spec } = object as ReplicaSet;
        return { wanted: spec?.replicas, minReadySeconds: spec?.minReadySeconds, ...this.#status(object) };
      }
      case 'ControllerRevision':
        return { revision: (object as Stored<ControllerRevision>).revision };
      case 'Pod':
        return this.#podDetails(object);
      case 'PersistentVolumeClaim':
        return { phase: (object as PersistentVolumeClaim).status?.phase };
      case 'PodDisruptionBudget': {
        const disrupted = Object.keys((object as PodDisruptionBudget).status?.disruptedPods ?? {});
        return { ...this.#status(object), disruptedPods: disrupted.map((each) => this.#name(each) ?? '').toSorted() };
      }
      case 'Node': {
        const { spec, status } = object as Node;
        const taints = spec?.taints?.map(({ key, effect }) => `${key.split('/').at(-1)}:${effect}`).toSorted();
        return { ready: findCondition(status?.conditions, 'Ready')?.status, taints };
      }
      default:
        return {};
    }
  }

  #podDetails(pod: Stored<Pod>): Spec {
    const { metadata, spec, status } = pod;
    const reasonOf = (type: string, value: string): string | undefined =>
      status?.conditions?.find((each) => each.type === type && each.status === value)?.reason;
    return {
      template: imageOf(pod),
      node: this.#name(spec?.nodeName),
      phase: status?.phase,
      ready: isPodReady(pod),
      restarts: status?.containerStatuses?.[0]?.restartCount || undefined,
      released: metadata.labels?.['app'] !== NAME,
      hangs: metadata.annotations?.[HANGS] !== undefined,
      grace: metadata.deletionGracePeriodSeconds,
      unscheduled: reasonOf('PodScheduled', 'False'),
      disruption: reasonOf('DisruptionTarget', 'True'),
      hostname: controllerOf(pod)?.kind === 'Job' ? spec?.hostname : undefined,
    };
  }

  #endpointLines({ endpoints, ports = [] }: EndpointSlice): readonly string[] {
    return (endpoints ?? []).map(({ targetRef, conditions, hostname, nodeName, zone, hints }) => {
      const details = {
        ...conditions,
        hostname,
        node: this.#name(nodeName),
        zone: this.#name(zone),
        forZones: hints?.forZones?.map(({ name }) => this.#name(name)),
        forNodes: hints?.forNodes?.map(({ name }) => this.#name(name)),
        ports: ports.map(({ port }) => port),
      };
      return `Endpoint ${this.#name(targetRef?.name)}: ${fields(details)}`;
    });
  }
}
