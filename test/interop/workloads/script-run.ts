/** Plays the users and the kubelets of one script in one cluster. */
import {
  applyMergePatch,
  controllerRevisions,
  endpointSlices,
  findCondition,
  formatMicroTime,
  isBeingDeleted,
  isTerminalPhase,
  leases,
  namespaces,
  nodes,
  persistentVolumeClaims,
  persistentVolumes,
  podDisruptionBudgets,
  pods,
  replicaSets,
  serviceAccounts,
  services,
  StatusError,
  type KubeObject,
  type Pod,
  type Resource,
  type Stored,
} from '@naru/api';
import { DELETION_COST, Description, HANGS, imageOf, type Objects, type Workload } from './description.ts';
import { isPodReady, nodeStatus, podStatus, type Report } from './kubelet-status.ts';
import {
  budgetSpec,
  initialSpec,
  NAME,
  newNode,
  newObject,
  newVolume,
  podTemplate,
  preferences,
  serviceSpec,
  workloadResources,
} from './manifests.ts';
import {
  nodeLetters,
  type Action,
  type NodeAction,
  type NodeLetter,
  type PodAction,
  type Script,
  type Spec,
  type Template,
} from './script.ts';
import type { WatchedCluster } from './watched-cluster.ts';

const HEARTBEAT_MS = 10_000;
const HOLD = 'example.com/hold';
const childResources = {
  ReplicaSet: replicaSets,
  ControllerRevision: controllerRevisions,
  PersistentVolumeClaim: persistentVolumeClaims,
  EndpointSlice: endpointSlices,
} as const;

/** One change of a step. The cluster settles after each. Its result is the API's status code, if the request is refused. */
export type Move = () => Promise<unknown>;

export class ScriptRun implements AsyncDisposable {
  readonly cluster: WatchedCluster;
  readonly script: Script;
  readonly namespace: string;
  /** The nodes' names, in the order of their letters. A DaemonSet's nodes are interchangeable, so a comparison may reorder them. */
  nodeNames: readonly string[];
  /** The nodes whose kubelets are down. */
  readonly lost = new Set<string>();
  /** When a pod was last deleted while it ran, which starts a Job's backoff. */
  disruptedAtMs = 0;
  /** The pods that the script has made unready, by UID. */
  readonly #unready = new Set<string>();
  readonly #disrupted = new Set<string>();
  #spec: Spec;
  #starts = 0;
  #costs = 0;
  #heartbeatAtMs = 0;
  /** The status code of the last move, if it was refused. */
  #refusal: number | undefined;

  constructor(cluster: WatchedCluster, script: Script, namespace: string) {
    this.cluster = cluster;
    this.script = script;
    this.namespace = namespace;
    this.nodeNames = nodeLetters.map((each) => `${namespace}-${each}`);
    this.#spec = initialSpec(script, namespace);
  }

  get objects(): Objects {
    const { cluster, namespace, nodeNames } = this;
    const list = <T extends KubeObject>(resource: Resource<T>): readonly Stored<T>[] =>
      cluster.list(resource, namespace).map((each) => ({ ...each, kind: resource.kind }));
    return {
      kind: this.script.kind,
      namespace,
      nodeNames,
      workload: list(this.#resource)[0] as Workload | undefined,
      ReplicaSet: list(replicaSets),
      ControllerRevision: list(controllerRevisions),
      Pod: list(pods),
      PersistentVolumeClaim: list(persistentVolumeClaims),
      PodDisruptionBudget: list(podDisruptionBudgets),
      EndpointSlice: list(endpointSlices),
      Node: list(nodes),
    };
  }

  describe(nodeNames = this.nodeNames): readonly string[] {
    const { lines } = new Description({ ...this.objects, nodeNames });
    return this.#refusal === undefined ? lines : [...lines, `refused with ${this.#refusal}`];
  }

  /** The moves that create the script's objects. */
  get setUp(): readonly Move[] {
    const { client } = this.cluster;
    const { budget, service } = this.script;
    const surroundings = async (): Promise<void> => {
      await client.create(namespaces, { apiVersion: 'v1', kind: 'Namespace', metadata: { name: this.namespace } });
      await this.#create(serviceAccounts, 'default', {}).catch(() => undefined);
      for (const letter of nodeLetters) await this.#register(`${this.namespace}-${letter}`);
      if (budget !== undefined) await this.#create(podDisruptionBudgets, NAME, { spec: budgetSpec(budget) });
      if (service !== undefined) await this.#create(services, NAME, { spec: serviceSpec(service) });
    };
    return [surroundings, ...this.movesOf({ do: 'create' })];
  }

  async make(move: Move): Promise<void> {
    // Numbering the pods changes no decision of a controller, except the one that it would otherwise leave to chance.
    if (this.script.kind === 'Deployment')
      for (const pod of this.#sorted(this.objects.Pod))
        if (pod.spec?.nodeName !== undefined && pod.metadata.annotations?.[DELETION_COST] === undefined)
          await this.#patchPod(pod, { annotations: { [DELETION_COST]: String(++this.#costs) } });
    this.#refusal = undefined;
    await move().catch((error: unknown) => {
      if (!(error instanceof StatusError)) throw error;
      this.#refusal = error.code;
    });
    this.cluster.touch(this.namespace);
  }

  /** Makes the controllers sync the workload, the budget and the Service. */
  async resync(): Promise<void> {
    const { client, time } = this.cluster;
    const patch = { metadata: { labels: { 'example.com/resync': String(time.now()) } } };
    for (const resource of [this.#resource, podDisruptionBudgets as Resource, services as Resource])
      await ignoringGone(client.patch(resource, NAME, 'merge', patch, { namespace: this.namespace }));
    this.cluster.touch(this.namespace);
  }

  /** Renews the Leases of the nodes that are up, if that is due. */
  async keepAlive(): Promise<void> {
    const nowMs = this.cluster.time.now();
    for (const { metadata, status } of this.cluster.list(pods, this.namespace))
      if (isBeingDeleted({ metadata }) && !isTerminalPhase(status?.phase) && !this.#disrupted.has(metadata.uid)) {
        this.#disrupted.add(metadata.uid);
        this.disruptedAtMs = nowMs;
      }
    if (nowMs - this.#heartbeatAtMs < HEARTBEAT_MS) return;
    this.#heartbeatAtMs = nowMs;
    await Promise.all(
      this.nodeNames.filter((each) => !this.lost.has(each)).map(async (each) => await this.#renew(each)),
    );
  }

  /** Depends on the current objects, which are those that the step before has left. */
  movesOf(action: Action): readonly Move[] {
    const { client } = this.cluster;
    const { namespace, objects } = this;
    const remove = (resource: Resource, name: string, propagationPolicy: string): Move[] => [
      async () => await client.delete(resource, name, { namespace, body: { propagationPolicy } }),
    ];
    switch (action.do) {
      case 'create':
        return objects.workload === undefined
          ? [async () => await this.#create(this.#resource, NAME, { spec: this.#spec })]
          : [];
      case 'template':
        return this.#patch({ template: podTemplate(this.script, action.template, namespace) });
      case 'patch':
        return this.#patch(action.spec);
      case 'delete workload':
        return remove(this.#resource, NAME, action.propagation);
      case 'delete child': {
        const child = this.#pick<Stored>(objects[action.kind], action.index);
        return child === undefined ? [] : remove(childResources[action.kind], child.metadata.name, action.propagation);
      }
      case 'node':
        return this.#nodeMoves(this.nodeNames[nodeLetters.indexOf(action.node)] ?? '', action.action);
      case 'unblock':
        return this.#sorted(objects.Pod)
          .filter(({ metadata }) => metadata.annotations?.[HANGS] !== undefined || metadata.finalizers?.includes(HOLD))
          .map(
            (pod) => async () =>
              await this.#patchPod(pod, {
                annotations: { [HANGS]: null },
                '$deleteFromPrimitiveList/finalizers': [HOLD],
              }),
          );
      case 'age':
        return this.#together(
          this.#running().filter(isPodReady),
          async (pod) => await this.#report(pod, { isReady: true, isAvailable: true }),
        );
      default:
    }
    const pod = this.#pick(
      objects.Pod.filter(({ status }) => !isTerminalPhase(status?.phase)),
      action.pod,
    );
    return pod === undefined ? [] : this.#podMoves(pod, action.do);
  }

  /** What the kubelets and the provisioner of volumes have to do; undefined if nothing. */
  nextTick(): Move | undefined {
    const { client } = this.cluster;
    const { namespace, objects } = this;
    const own = this.#sorted(objects.Pod).filter((pod) => this.#hasKubelet(pod));
    // Nodes become free in the order in which a waiting pod prefers them, so it gets the same one however fast the scheduler is.
    const rank = (pod: Pod): number =>
      preferences[imageOf(pod) as Template].indexOf(pod.spec?.nodeName?.at(-1) as NodeLetter);
    const ending = own
      .filter(
        ({ metadata }) => (metadata.deletionGracePeriodSeconds ?? 0) > 0 && metadata.annotations?.[HANGS] === undefined,
      )
      .toSorted((a, b) => (this.script.kind === 'Deployment' ? rank(a) - rank(b) : 0))
      // Whether a Job replaces a failed pod before it sees the next one fail is a matter of timing.
      .slice(0, this.script.kind === 'Job' ? 1 : undefined);
    const starting = own.filter((pod) => pod.status?.phase === 'Pending' && !isBeingDeleted(pod));
    const claims = objects.PersistentVolumeClaim.filter(({ status }) => status?.phase === 'Pending');
    if (ending.length + starting.length + claims.length === 0) return undefined;
    return async () => {
      for (const claim of claims) await client.create(persistentVolumes, newVolume(claim));
      for (const pod of starting) await this.#report(pod, { isReady: imageOf(pod) !== 'crash' });
      for (const pod of ending) {
        const { name, uid } = pod.metadata;
        if (!isTerminalPhase(pod.status?.phase)) await this.#report(pod, { isReady: false, exitCode: 143 });
        await ignoringGone(
          client.delete(pods, name, { namespace, body: { gracePeriodSeconds: 0, preconditions: { uid } } }),
        );
      }
    };
  }

  /** Leaves nothing that would keep the controllers or the scheduler busy. */
  async [Symbol.asyncDispose](): Promise<void> {
    const { client } = this.cluster;
    const { namespace } = this;
    for (const resource of [this.#resource, replicaSets, podDisruptionBudgets, services] as readonly Resource[])
      await client.deleteCollection(resource, { namespace });
    for (const pod of this.objects.Pod) await this.#patchPod(pod, { finalizers: null });
    await client.deleteCollection(pods, { namespace, body: { gracePeriodSeconds: 0 } });
    for (const name of this.nodeNames) await ignoringGone(client.delete(nodes, name));
  }

  get #resource(): Resource {
    return workloadResources[this.script.kind];
  }

  #sorted<T extends Stored>(list: readonly T[]): T[] {
    const description = new Description(this.objects);
    const lines = new Map(list.map((each) => [each, description.lineOf(each)]));
    return list.toSorted((a, b) => (lines.get(a) ?? '').localeCompare(lines.get(b) ?? ''));
  }

  #pick<T extends Stored>(list: readonly T[], index: number): T | undefined {
    return this.#sorted(list)[index % list.length];
  }

  #together<T>(list: readonly T[], change: (item: T) => Promise<unknown>): readonly Move[] {
    const all = async (): Promise<void> => {
      for (const item of list) await change(item);
    };
    return list.length === 0 ? [] : [all];
  }

  #hasKubelet({ spec }: Pod): boolean {
    return spec?.nodeName !== undefined && !this.lost.has(spec.nodeName);
  }

  #running(): readonly Stored<Pod>[] {
    return this.#sorted(this.objects.Pod).filter((pod) => pod.status?.phase === 'Running' && this.#hasKubelet(pod));
  }

  async #create<T extends KubeObject>(resource: Resource<T>, name: string, rest: Spec): Promise<void> {
    const { namespace } = this;
    await this.cluster.client.create(resource, newObject(resource as Resource, { name, namespace }, rest) as T, {
      namespace,
    });
  }

  #patch(spec: Spec): readonly Move[] {
    const { namespace } = this;
    const move = async (): Promise<void> => {
      if (this.objects.workload !== undefined)
        await this.cluster.client.patch(this.#resource, NAME, 'merge', { spec }, { namespace });
      this.#spec = applyMergePatch(this.#spec, spec);
    };
    // Among pods that were created together and have not started, a Job picks those to delete at random.
    const waiting = this.objects.Pod.filter(({ status }) => status?.phase === 'Pending');
    return 'parallelism' in spec && waiting.length > 1 ? [] : [move];
  }

  async #patchPod({ metadata: { name } }: Stored<Pod>, metadata: Spec): Promise<void> {
    await this.keepAlive();
    await ignoringGone(this.cluster.client.patch(pods, name, 'strategic', { metadata }, { namespace: this.namespace }));
  }

  async #report(pod: Stored<Pod>, report: Omit<Report, 'nowMs' | 'serial'>): Promise<void> {
    await this.keepAlive();
    const { name, uid } = pod.metadata;
    const serial = Number(pod.status?.podIP?.split('.').at(-1) ?? ++this.#starts);
    const status = podStatus(pod, { ...report, serial, nowMs: this.cluster.time.now() });
    const options = { namespace: this.namespace, subresource: 'status' };
    await ignoringGone(this.cluster.client.patch(pods, name, 'strategic', { metadata: { uid }, status }, options));
  }

  #evict({ metadata: { name } }: Stored<Pod>): Move {
    const { namespace } = this;
    const eviction = { apiVersion: 'policy/v1', kind: 'Eviction', metadata: { name, namespace } };
    return async () => await this.cluster.client.createSubresource(pods, name, 'eviction', eviction, { namespace });
  }

  #podMoves(pod: Stored<Pod>, action: PodAction): readonly Move[] {
    const { name, uid } = pod.metadata;
    const { namespace } = this;
    const isRunning = pod.status?.phase === 'Running' && this.#hasKubelet(pod);
    const report = (fields: Omit<Report, 'nowMs' | 'serial'>): readonly Move[] =>
      isRunning ? [async () => await this.#report(pod, fields)] : [];
    const remove: Move = async () => await this.cluster.client.delete(pods, name, { namespace });
    switch (action) {
      case 'unready':
        if (isRunning) this.#unready.add(uid);
        return report({ isReady: false });
      case 'ready':
        return this.#together(
          this.#running().filter(({ metadata }) => this.#unready.delete(metadata.uid)),
          async (each) => await this.#report(each, { isReady: true }),
        );
      case 'restart':
        return report({
          isReady: isPodReady(pod),
          restartCount: (pod.status?.containerStatuses?.[0]?.restartCount ?? 0) + 1,
        });
      case 'fail':
      case 'fail with 42':
      case 'succeed':
        return report({ isReady: false, exitCode: { fail: 1, 'fail with 42': 42, succeed: 0 }[action] });
      case 'delete':
        return [remove];
      case 'force delete':
        this.disruptedAtMs = this.cluster.time.now();
        return [
          async () => await this.cluster.client.delete(pods, name, { namespace, body: { gracePeriodSeconds: 0 } }),
        ];
      case 'evict':
        return [this.#evict(pod)];
      case 'hang':
      case 'add finalizer': {
        const metadata = action === 'hang' ? { annotations: { [HANGS]: 'true' } } : { finalizers: [HOLD] };
        return [async () => await this.#patchPod(pod, metadata).then(remove)];
      }
      case 'relabel':
        return [
          async () =>
            await this.#patchPod(pod, { labels: { app: 'debug', 'batch.kubernetes.io/controller-uid': null } }),
        ];
      default:
        return action satisfies never;
    }
  }

  #nodeMoves(name: string, action: NodeAction): readonly Move[] {
    const { client } = this.cluster;
    const { objects } = this;
    const node = objects.Node.find(({ metadata }) => metadata.name === name);
    const setSpec =
      (spec: () => Spec): Move =>
      async () =>
        await client.patch(nodes, name, 'merge', { spec: spec() });
    const taints = () => this.objects.Node.find(({ metadata }) => metadata.name === name)?.spec?.taints ?? [];
    const taint = (key: string, effect: string): Move =>
      setSpec(() => ({ taints: [...taints().filter((each) => each.key !== key), { key, effect }] }));
    const lose: Move = async () => await Promise.resolve(this.lost.add(name));
    const own = this.#sorted(objects.Pod).filter(({ spec }) => spec?.nodeName === name);
    if (action === 'recover') {
      const isOwn = ({ key }: { readonly key: string }): boolean => /^example\.com\/|out-of-service$/u.test(key);
      const untaint = setSpec(() => ({ unschedulable: null, taints: taints().filter((each) => !isOwn(each)) }));
      const isTainted = node?.spec?.unschedulable === true || taints().some(isOwn);
      return [...(this.lost.has(name) ? [async () => await this.#restart(name)] : []), ...(isTainted ? [untaint] : [])];
    }
    if (node === undefined) return [];
    if (action === 'NoSchedule' || action === 'NoExecute') return [taint('example.com/maintenance', action)];
    if (action === 'drain') {
      const evictions = this.script.kind === 'DaemonSet' ? [] : own.map((pod) => this.#evict(pod));
      return [setSpec(() => ({ unschedulable: true })), ...evictions];
    }
    // Without any ready node, the controller would stop evicting in the whole cluster.
    if (!this.lost.has(name) && this.lost.size === nodeLetters.length - 1) return [];
    if (action === 'delete') return [lose, async () => await client.delete(nodes, name)];
    return action === 'lose' ? [lose] : [lose, taint('node.kubernetes.io/out-of-service', 'NoExecute')];
  }

  async #register(name: string): Promise<void> {
    const node = newNode(this.namespace, name.at(-1) as NodeLetter, nodeStatus(this.cluster.time.now()));
    await this.cluster.client.create(nodes, node);
  }

  async #renew(name: string): Promise<void> {
    const spec = { holderIdentity: name, renewTime: formatMicroTime(this.cluster.time.now()) };
    const lease = newObject(leases, { name }, { spec });
    await this.cluster.client.patch(leases, name, 'apply', lease, {
      namespace: 'kube-node-lease',
      fieldManager: 'kubelet',
    });
  }

  /** A kubelet returns, and reports its node and its pods. */
  async #restart(name: string): Promise<void> {
    const node = this.objects.Node.find(({ metadata }) => metadata.name === name);
    this.lost.delete(name);
    await this.#renew(name);
    if (node === undefined) return await this.#register(name);
    const status = nodeStatus(this.cluster.time.now());
    if (findCondition(node.status?.conditions, 'Ready')?.status !== 'True')
      await this.cluster.client.patch(nodes, name, 'strategic', { status }, { subresource: 'status' });
    for (const pod of this.#running().filter(({ spec }) => spec?.nodeName === name))
      await this.#report(pod, { isReady: imageOf(pod) !== 'crash' && !this.#unready.has(pod.metadata.uid) });
  }
}

/** A controller may delete or replace an object as soon as the request before has changed it. */
async function ignoringGone(request: Promise<unknown>): Promise<void> {
  await request.catch((error: unknown) => {
    if (!(error instanceof StatusError) || ![404, 409, 422].includes(error.code)) throw error;
  });
}
