import {
  controllerOf,
  equalJson,
  getOrInsert,
  isTerminalPhase,
  namespaceOf,
  namespaces,
  nodes,
  podDisruptionBudgets,
  pods,
  replicaSets,
  replicationControllers,
  reservedSpec,
  selectorFromSet,
  services,
  statefulSets,
  type KubeObject,
  type LabelSelector,
  type Namespace,
  type Node,
  type Pod,
  type Service,
  type Stored,
} from '@naru/api';
import { SelectorCache, type Informer, type InformerFactory, type Lister } from '@naru/client';
import type { DeviceCache } from './cache/device-cache.ts';
import { SchedulerCache } from './cache/scheduler-cache.ts';
import { VolumeCache } from './cache/volume-cache.ts';
import type { DisruptionBudget } from './framework/preemption.ts';
import { footprintChanged, isTerminatingByPreemption, newPodInfo, podUid, type PodInfo } from './framework/pod-info.ts';
import {
  compileLabelSelector,
  compileLabelSet,
  matchAll,
  matcherOf,
  type LabelMatcher,
  type Labels,
} from './framework/selector.ts';
import type { Nominator } from './nominator.ts';
import type { SchedulingQueue } from './queue/scheduling-queue.ts';

/** Field selector that excludes terminal pods, which use no resources. Upstream's informer does the same. */
const LIVE_PODS = 'status.phase!=Succeeded,status.phase!=Failed';

type WithSelector = KubeObject & { readonly spec?: { readonly selector?: LabelSelector | Labels } };

/** Keeps the scheduler's cache and queue in sync with the API server. */
export class ClusterState {
  readonly cache: SchedulerCache;
  readonly volumes: VolumeCache;
  readonly devices: DeviceCache;
  readonly pods: Informer<Pod>;
  readonly #informers: InformerFactory;
  readonly #nominator: Nominator;
  readonly #owners: ReadonlyMap<string, Lister<WithSelector>>;
  readonly #services: SelectorCache<Service>;
  /** Compiled selectors of pod owners, cached per object version. */
  readonly #compiled = new WeakMap<object, LabelMatcher>();

  constructor(informers: InformerFactory, devices: DeviceCache, nominator: Nominator) {
    this.devices = devices;
    this.#informers = informers;
    this.#nominator = nominator;
    this.pods = informers.informer(pods, { fieldSelector: LIVE_PODS });
    this.#services = new SelectorCache(informers.informer(services, { transform: onlySelector }), ({ spec }) => {
      const selector = selectorFromSet(spec?.selector);
      return selector.empty ? undefined : selector;
    });
    this.#owners = new Map<string, Lister<WithSelector>>([
      ['apps/v1 ReplicaSet', informers.informer(replicaSets, { transform: onlySelector })],
      ['apps/v1 StatefulSet', informers.informer(statefulSets, { transform: onlySelector })],
      ['v1 ReplicationController', informers.informer(replicationControllers, { transform: onlySelector })],
    ]);
    this.volumes = new VolumeCache(informers);
    const namespaceLister = informers.informer(namespaces);
    this.cache = new SchedulerCache({
      namespaceLabels: (name) => namespaceLister.get('', name)?.metadata.labels,
      defaultSelector: (pod) => this.#defaultSelector(pod),
      devices,
      volumes: this.volumes,
    });
  }

  /** The PodDisruptionBudgets that preemption takes into account. */
  disruptionBudgets(): readonly DisruptionBudget[] {
    return this.#informers
      .informer(podDisruptionBudgets)
      .list()
      .map(({ metadata, spec, status }) => {
        const selector = compileLabelSelector(spec?.selector);
        const disrupted = status?.disruptedPods ?? {};
        return {
          namespace: namespaceOf({ metadata }),
          disruptionsAllowed: status?.disruptionsAllowed ?? 0,
          matches: (pod) => selector.matches(pod.labels) && !Object.hasOwn(disrupted, pod.name),
        };
      });
  }

  /**
   * Registers the handlers that update the cache and queue. `responsible` selects the unassigned pods that this scheduler
   * handles.
   */
  attach(queue: SchedulingQueue, responsible: (pod: Stored<Pod>) => boolean): void {
    this.#informers.informer(podDisruptionBudgets);
    this.#attachNodes(queue);
    this.volumes.attach(queue);
    this.devices.attach(queue);
    const added = (pod: Stored<Pod>): void => this.#podAdded(pod, queue, responsible);
    const deleted = (pod: Stored<Pod>): void => this.#podDeleted(pod, queue);
    this.pods.addHandlers({
      added,
      updated: (pod, old) => {
        if (pod.metadata.uid !== old.metadata.uid || isTerminalPhase(pod.status?.phase)) {
          deleted(old);
          if (!isTerminalPhase(pod.status?.phase)) added(pod);
        } else if (isAssigned(pod) && isAssigned(old)) this.#assignedPodUpdated(pod, old, queue);
        else if (isAssigned(pod)) added(pod);
        else if (responsible(pod) && !this.cache.isPlaced(podUid(pod))) {
          const info = newPodInfo(pod);
          const nominated = pod.status?.nominatedNodeName ?? '';
          // An unchanged status may predate the scheduler's latest nomination, whose write is still in flight.
          if (nominated === (old.status?.nominatedNodeName ?? '')) this.#nominator.update(info);
          else this.#nominator.set(info, nominated);
          queue.update(info);
        }
      },
      deleted,
    });
    const relabeled = (namespace: Namespace): void => {
      this.cache.namespaceLabelsChanged();
      queue.moveOnEvent({ kind: 'NamespaceUpdate', namespace });
    };
    this.#informers.informer(namespaces).addHandlers({
      // A namespace can be observed after its pods.
      added: relabeled,
      updated: (namespace, old) => {
        if (!equalJson(namespace.metadata.labels, old.metadata.labels)) relabeled(namespace);
      },
    });
  }

  #attachNodes(queue: SchedulingQueue): void {
    this.#informers.informer(nodes).addHandlers({
      added: (node) => {
        this.cache.setNode(node);
        queue.moveOnEvent({ kind: 'NodeAdd', node });
      },
      updated: (node, old) => {
        if (nodeFingerprint(node) === nodeFingerprint(old)) return;
        this.cache.setNode(node);
        queue.moveOnEvent({ kind: 'NodeUpdate', node, old });
      },
      deleted: (node) => {
        this.cache.removeNode(node.metadata.name);
        queue.moveOnEvent({ kind: 'NodeDelete', node });
      },
    });
  }

  #podAdded(pod: Stored<Pod>, queue: SchedulingQueue, responsible: (pod: Stored<Pod>) => boolean): void {
    if (isTerminalPhase(pod.status?.phase)) return;
    const info = newPodInfo(pod);
    if (isAssigned(pod)) {
      queue.delete(info);
      this.#nominator.delete(info.uid);
      const nodeName = pod.spec?.nodeName ?? '';
      const assumed = this.cache.setPod(info, nodeName);
      // The pod may have been bound elsewhere, or changed, since it was assumed.
      if (assumed !== undefined && (assumed.nodeName !== nodeName || footprintChanged(info, assumed.info)))
        queue.moveOnEvent({ kind: 'AssignedPodDelete', pod: assumed.info });
      queue.moveOnEvent({ kind: 'AssignedPodAdd', pod: info });
    } else if (responsible(pod) && !this.cache.isPlaced(info.uid)) {
      this.#nominator.set(info, pod.status?.nominatedNodeName ?? '');
      queue.add(info);
    }
  }

  #assignedPodUpdated(pod: Stored<Pod>, old: Stored<Pod>, queue: SchedulingQueue): void {
    // Most updates are status updates from the kubelet, which do not affect scheduling.
    if (!placementChanged(pod, old)) return;
    const info = newPodInfo(pod);
    this.cache.setPod(info, pod.spec?.nodeName ?? '');
    queue.moveOnEvent({ kind: 'AssignedPodUpdate', pod: info, old: newPodInfo(old) });
  }

  #podDeleted(pod: Stored<Pod>, queue: SchedulingQueue): void {
    const info = newPodInfo(pod);
    queue.delete(info);
    this.#nominator.delete(info.uid);
    const placed = this.cache.removePod(info.uid);
    // The hints need the version that was counted; the last version may have other labels.
    if (placed !== undefined) queue.moveOnEvent({ kind: 'AssignedPodDelete', pod: placed.info });
  }

  #defaultSelector(pod: PodInfo): LabelMatcher | undefined {
    const matchers = this.#services.matching(pod.pod).map(({ selector }) => matcherOf(selector));
    const ref = controllerOf(pod.pod);
    const owner = ref && this.#owners.get(`${ref.apiVersion} ${ref.kind}`)?.get(pod.namespace, ref.name);
    const selector = owner?.spec?.selector;
    if (owner !== undefined && selector !== undefined)
      matchers.push(
        this.#compile(owner, () =>
          owner.kind === 'ReplicationController' ? compileLabelSet(selector as Labels) : compileLabelSelector(selector),
        ),
      );
    return matchers.length === 0 ? undefined : matchAll(matchers);
  }

  #compile(object: object, compile: () => LabelMatcher): LabelMatcher {
    return getOrInsert(this.#compiled, object, compile);
  }
}

export function isAssigned(pod: Stored<Pod>): boolean {
  return (pod.spec?.nodeName ?? '') !== '';
}

/** A comparable summary of the Node fields that affect scheduling. */
function nodeFingerprint({ metadata, spec, status }: Stored<Node>): string {
  return JSON.stringify([
    metadata.labels,
    spec?.taints,
    spec?.unschedulable,
    status?.allocatable,
    status?.images,
    status?.declaredFeatures,
  ]);
}

function placementChanged(pod: Stored<Pod>, old: Stored<Pod>): boolean {
  return (
    pod.metadata.deletionTimestamp !== old.metadata.deletionTimestamp ||
    isTerminatingByPreemption(pod) !== isTerminatingByPreemption(old) ||
    !equalJson(pod.metadata.labels, old.metadata.labels) ||
    !equalJson(reservedSpec(pod), reservedSpec(old))
  );
}

/** Trims a Service or workload to its identity and selector before it is cached. */
function onlySelector<T extends KubeObject & { spec?: unknown }>(object: T): T {
  const { name, namespace, uid, resourceVersion } = object.metadata;
  const selector = (object.spec as { selector?: unknown } | undefined)?.selector;
  const metadata = Object.fromEntries(
    Object.entries({ name, namespace, uid, resourceVersion }).filter(([, value]) => value !== undefined),
  );
  return { apiVersion: object.apiVersion, kind: object.kind, metadata, spec: { selector } } as unknown as T;
}
