import assert from 'node:assert';
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { nodes, parseQuantity, podCIDRsOf, pods, services, type Node, type Pod, type Stored } from '@naru/api';
import { EventRecorder, SharedInformerFactory, type Informer, type InformerFactory } from '@naru/client';
import {
  collectProcessMetrics,
  gitVersion,
  naruVersion,
  systemClock,
  unlessAborted,
  type Clock,
  type Suspendable,
} from '@naru/component';
import { Registry } from 'prom-client';
import { abortableClock } from './abort.ts';
import { KubeletMetrics } from './kubelet-metrics.ts';
import { runtimeSettingsOf, type KubeletOptions } from './kubelet-options.ts';
import { logDirectories } from './log/log-path.ts';
import { CniConfigFile } from './node/cni-config-file.ts';
import { EvictionManager, type EvictionPolicy } from './node/eviction-manager.ts';
import { ImageGCManager } from './node/image-gc-manager.ts';
import { NodeAgent } from './node/node-agent.ts';
import { logind } from './node/logind.ts';
import { measureNode } from './node/node-gauges.ts';
import { ShutdownManager, type ShutdownPolicy } from './node/shutdown-manager.ts';
import { measureVolumes } from './node/volume-usage.ts';
import { UsageReader } from './node/usage-reader.ts';
import { admit, admitResizeInTurn, competesWithOthers, refuseOperatingSystem, type Refusal } from './plan/admit.ts';
import { samplesOfUsage } from './plan/cadvisor-metrics.ts';
import { nodeIPsOf } from './plan/pod-network.ts';
import { refuseSysctls } from './plan/sysctl-allowlist.ts';
import { createPodWorkers } from './pod/create-pod-workers.ts';
import { policyFiles, readPolicyObstacle } from './pod/network-policy-gate.ts';
import { StaticPods } from './pod/static-pods.ts';
import type { PodWorkers } from './pod/pod-workers.ts';
import { StatusManager } from './pod/status-manager.ts';
import { openRuntime, type OpenedRuntime } from './runtime/open-runtime.ts';
import type { RuntimeParts } from './runtime/runtime-parts.ts';
import type { StoredImage } from './runtime-service.ts';
import { KubeletAuthorizer } from './server/kubelet-authorizer.ts';
import { KubeletServer } from './server/kubelet-server.ts';
import type { NodeApi } from './server/node-api.ts';
import { serverOptions } from './server/server-options.ts';

/** How long an eviction waits for finished pods to give up their disk space. */
const DISCARD_WAIT_MS = 5000;

/** How long disposal waits, in real time, for pod workers that are blocked in a call to the runtime or a mount. */
const WORKERS_TIMEOUT_MS = 5000;
/** How often the node's images are listed, as upstream. */
const IMAGES_MS = 30_000;

/** Everything that runs the node's pods. A suspension discards it. */
interface PodStack {
  readonly stop: AbortController;
  /** To be disposed after `stop` has aborted. */
  readonly cleanup: AsyncDisposableStack;
  readonly clock: Clock;
  readonly informers: InformerFactory;
  readonly informer: Informer<Pod>;
  readonly opened: OpenedRuntime;
  readonly parts: RuntimeParts;
  readonly statuses: StatusManager;
  readonly workers: PodWorkers;
}

/** The agent of one node: runs the pods that are bound to it and keeps its Node object. */
export class Kubelet implements AsyncDisposable, Suspendable {
  readonly registry: Registry;
  readonly #options: KubeletOptions;
  /** A clock whose timers are canceled at disposal. */
  readonly #clock: Clock;
  readonly #stop = new AbortController();
  readonly #informers: SharedInformerFactory;
  readonly #nodeInformer: Informer<Node>;
  readonly #recorder: EventRecorder;
  readonly #metrics: KubeletMetrics;
  readonly #usage: UsageReader;
  readonly #evictions: EvictionManager | undefined;
  readonly #shutdown: ShutdownManager | undefined;
  readonly #cniConfig: CniConfigFile | undefined;
  #pods: PodStack;
  #imageGC: ImageGCManager | undefined;
  #server: AsyncDisposable | undefined;
  #port = 0;
  #nodeAgent: NodeAgent | undefined;
  #podCIDR: string | undefined;
  /** The runtime's images as of the last successful listing. */
  #images: readonly StoredImage[] | undefined;

  constructor(options: KubeletOptions) {
    this.#options = options;
    this.registry = options.registry ?? new Registry();
    const { client, nodeName, logger, random } = options;
    const { signal } = this.#stop;
    const clock = abortableClock(options.clock, signal);
    this.#clock = clock;
    this.#metrics = new KubeletMetrics(this.registry, clock);
    this.#informers = new SharedInformerFactory({ client, clock, random, logger });
    this.#nodeInformer =
      options.shared?.object(nodes, nodeName) ??
      this.#informers.informer(nodes, { fieldSelector: `metadata.name=${nodeName}` });
    this.#recorder = new EventRecorder({ client, component: 'kubelet', host: nodeName, logger, clock });
    if (options.runtime.name !== 'hollow') mkdirSync(join(options.rootDir, 'pods'), { recursive: true, mode: 0o750 });
    this.#cniConfig =
      options.network.cniConfigFile === undefined ? undefined : new CniConfigFile(options.network.cniConfigFile);
    this.#pods = this.#newPodStack();
    this.#usage = new UsageReader({
      nodeName,
      source: this.#parts.usage,
      pods: () => this.#workers.active,
      memoryBytes: () => parseQuantity(this.#nodeAgent?.node?.status?.capacity?.['memory'] ?? 0).toNumber(),
      claimUsage: async (pod) => await this.#parts.volumes.claimUsage(pod),
      clock,
    });
    this.#evictions = this.#newEvictionManager(options.node.eviction);
    this.#shutdown = this.#newShutdownManager(options.node.shutdown);
    this.#measure();
  }

  /** The port of the kubelet API, once it has started. */
  get port(): number {
    return this.#port;
  }

  /** Adopts running containers, and starts the kubelet API. Node registration and the pod watch continue in the background. */
  async start(): Promise<void> {
    const { signal } = this.#stop;
    await this.#opened.start();
    await this.#parts.devices?.start();
    const podCIDR = this.#options.network.podCIDR ?? this.#options.network.initialPodCIDR;
    if (podCIDR !== undefined) this.#setPodCIDR(podCIDR);
    await this.#serve();
    this.#informers.start(signal);
    this.#nodeAgent = this.#makeNodeAgent(this.#port);
    this.#nodeInformer.addHandlers({
      added: (node) => this.#onNode(node),
      updated: (node) => this.#onNode(node),
    });
    this.#inBackground(this.#nodeAgent.start(), signal);
    this.#inBackground(this.#followPods(), this.#pods.stop.signal);
    this.#inBackground(this.#manageImages(), signal);
    this.#parts.start?.();
    this.#evictions?.start();
    void this.#shutdown?.run(signal);
  }

  /** Cancels all timers and waits for the pod workers. The pods keep running, as upstream. */
  async [Symbol.asyncDispose](): Promise<void> {
    const reason = new Error('the kubelet is shutting down');
    this.#stop.abort(reason);
    this.#pods.stop.abort(reason);
    await this.#server?.[Symbol.asyncDispose]();
    await this.#pods.cleanup.disposeAsync();
    await this.#nodeInformer[Symbol.asyncDispose]();
    await this.#informers[Symbol.asyncDispose]();
    await this.#recorder[Symbol.asyncDispose]();
  }

  /** Drops the pod workers and the simulated containers, while heartbeats continue. Only for the hollow runtime. */
  async suspend(): Promise<void> {
    assert(this.#options.runtime.name === 'hollow', 'only a hollow kubelet can be suspended');
    this.#pods.stop.abort(new Error('the kubelet is suspended'));
    await this.#pods.cleanup.disposeAsync();
  }

  /** Adopts the pods from their statuses, as at a start. */
  async resume(): Promise<void> {
    if (!this.#pods.stop.signal.aborted || this.#stop.signal.aborted) return;
    this.#pods = this.#newPodStack();
    if (this.#podCIDR !== undefined) this.#opened.setPodCIDR(this.#podCIDR);
    await this.#opened.start();
    this.#inBackground(this.#followPods(), this.#pods.stop.signal);
    this.#parts.start?.();
  }

  #inBackground(run: Promise<void>, signal: AbortSignal): void {
    run.catch((error: unknown) => {
      if (!signal.aborted) this.#options.logger.error({ err: error }, 'kubelet failed');
    });
  }

  get #opened(): OpenedRuntime {
    return this.#pods.opened;
  }

  get #parts(): RuntimeParts {
    return this.#pods.parts;
  }

  get #workers(): PodWorkers {
    return this.#pods.workers;
  }

  #newPodStack(): PodStack {
    const options = this.#options;
    const { client, nodeName, network, logger } = options;
    const stateFile = network.networkPolicyStateFile;
    const settings = runtimeSettingsOf(options);
    const stop = new AbortController();
    const clock = abortableClock(options.clock, stop.signal);
    const environment = { clock, random: this.#options.random, logger, signal: stop.signal };
    const cleanup = new AsyncDisposableStack();
    const opened = openRuntime(options.runtime.name, {
      ...settings,
      clock,
      logger,
      runtimeVersion: naruVersion,
      metrics: this.#metrics,
      onReady: () => this.#onNetworkChanged(),
    });
    cleanup.use(opened.runtime);
    const recorder = cleanup.use(new EventRecorder({ client, component: 'kubelet', host: nodeName, logger, clock }));
    const informers = this.#informers.scope();
    const informer =
      options.shared?.pods(nodeName) ?? informers.informer(pods, { fieldSelector: `spec.nodeName=${nodeName}` });
    const holdsDevices = (uid: string): boolean => parts.pods.dra?.isUsedBy(uid) === true;
    const statuses = new StatusManager({ client, holdsDevices, ...environment });
    const parts = cleanup.use(
      opened.createParts({
        ...environment,
        client,
        recorder,
        metrics: this.#metrics,
        sharedObjects: options.shared?.object,
        services: () => informers.informer(services),
        node: () => this.#nodeAgent?.node,
        updateNodeStatus: async () => await this.#nodeAgent?.updateStatus(),
        workers: () => this.#workers,
        linux: options.runtime.linux,
        directApiAccess: options.directApiAccess,
      }),
    );
    cleanup.use(informers);
    cleanup.use(informer);
    const workers = createPodWorkers(
      {
        runtime: opened.runtime,
        features: () => opened.features(),
        networkNotReady: () => opened.notReadyReason() ?? this.#podCIDRPending(),
        hasOutdatedIP: (sandbox) => this.#cniConfig?.isOutdated(sandbox) === true,
        policyChannel: stateFile === undefined ? undefined : policyFiles(stateFile),
        statuses,
        metrics: this.#metrics,
        hostIPs: nodeIPsOf(network),
        podLogsDir: logDirectories(settings).pods,
        readNode: async () => await this.#nodeAgent?.readNode(),
        admit: (pod, node) => this.#admit(pod, node),
        admitResize: (pod) => this.#admitResize(pod),
      },
      parts.pods,
      environment,
    );
    cleanup.defer(async () => {
      const timeout = new AbortController();
      const cancel = systemClock.after(WORKERS_TIMEOUT_MS, () => timeout.abort());
      await unlessAborted(workers[Symbol.asyncDispose](), timeout.signal)
        .catch(() => logger.warn('timed out waiting for pod workers'))
        .finally(cancel);
    });
    return { stop, cleanup, clock, informers, informer, opened, parts, statuses, workers };
  }

  async #followPods(): Promise<void> {
    const { stop, clock, informers, informer, opened, statuses, workers } = this.#pods;
    const { signal } = stop;
    const { staticPodPath: path, nodeName, client, logger } = this.#options;
    const node = (): Stored<Node> | undefined => this.#nodeAgent?.node;
    const staticPods = new StaticPods({ path, nodeName, node, client, workers, statuses, clock, logger, signal });
    informers.start(signal);
    this.#inBackground(this.#parts.backups?.recover(opened.available) ?? Promise.resolve(), signal);
    await opened.available;
    if (path !== undefined) {
      // Static pods start before the informers sync, because the API server itself may be one.
      workers.watchRuntime();
      staticPods.start();
    }
    for (const each of [this.#informers, this.#nodeInformer, informer]) await each.synced({ signal });
    signal.throwIfAborted();
    opened.restore(informer.list());
    await workers.start(informer);
    staticPods.follow(informer);
  }

  async #manageImages(): Promise<void> {
    const { imageGC: policy, podInfraContainerImage: sandboxImage = '' } = this.#options.runtime;
    const { imageStore: store, runtime } = this.#opened;
    if (store === undefined) return;
    await this.#opened.available;
    const refresh = async (): Promise<void> => {
      this.#images = await store.listImages().catch(() => this.#images);
      this.#clock.after(IMAGES_MS, () => void refresh());
    };
    void refresh();
    if (policy === undefined) return;
    const { signal } = this.#stop;
    const manager = new ImageGCManager({
      store,
      runtime,
      policy,
      sandboxImage,
      warn: (reason, message) => this.#nodeEvent('Warning', reason, message),
      clock: this.#clock,
      logger: this.#options.logger,
      signal,
    });
    this.#imageGC = manager;
    manager.start();
  }

  #newEvictionManager(policy: EvictionPolicy | undefined): EvictionManager | undefined {
    const { logger } = this.#options;
    const { eviction } = this.#parts;
    if (policy === undefined || eviction === undefined) return undefined;
    return new EvictionManager({
      ...eviction,
      policy,
      pods: () => [...this.#workers.workers],
      usage: async () => await this.#usage.read(),
      reclaimDisk: async () => {
        const discards = Array.from(this.#workers.workers, async (each) => await each.discardIfFinished());
        // A pod with a stuck volume must not hold up the eviction.
        await Promise.race([Promise.all(discards), this.#clock.sleep(DISCARD_WAIT_MS, { signal: this.#stop.signal })]);
        await this.#imageGC?.deleteUnusedImages();
      },
      warn: (reason, message) => this.#nodeEvent('Warning', reason, message),
      metrics: this.#metrics,
      onPressure: () => this.#updateStatus(),
      clock: this.#clock,
      logger,
      signal: this.#stop.signal,
    });
  }

  #newShutdownManager(policy: ShutdownPolicy | undefined): ShutdownManager | undefined {
    if (policy === undefined) return undefined;
    return new ShutdownManager({
      policy,
      inhibitor: logind,
      pods: () => [...this.#workers.workers],
      onChange: (message) => {
        this.#nodeEvent('Normal', 'Shutdown', message);
        this.#updateStatus();
      },
      clock: this.#clock,
      logger: this.#options.logger,
    });
  }

  #nodeEvent(type: 'Normal' | 'Warning', reason: string, message: string): void {
    const node = this.#nodeAgent?.node;
    if (node !== undefined) this.#recorder.event(node, { type, reason, message });
  }

  #updateStatus(): void {
    void this.#nodeAgent
      ?.updateStatus()
      .catch((error: unknown) => this.#options.logger.warn({ err: error }, 'failed to update node status'));
  }

  #onNode(node: Stored<Node>): void {
    this.#parts.observeNode?.(node);
    const podCIDR = this.#options.network.podCIDR ?? podCIDRsOf(node).join();
    if (podCIDR === '' || podCIDR === this.#podCIDR) return;
    this.#setPodCIDR(podCIDR);
    this.#onNetworkChanged();
  }

  /** The node may have become Ready. Updates its status, unless it is not registered yet, and wakes the pods that need an IP. */
  #onNetworkChanged(): void {
    if (this.#nodeAgent?.node !== undefined) this.#updateStatus();
    for (const worker of this.#workers.workers) worker.wake();
  }

  /** Keeps pods from getting an address of the former CIDR while a deleted Node is being registered again. */
  #podCIDRPending(): string | undefined {
    if (this.#cniConfig === undefined || !this.#nodeInformer.hasSynced) return undefined;
    const podCIDR = this.#options.network.podCIDR ?? this.#nodeAgent?.node?.spec?.podCIDR ?? '';
    return podCIDR === '' ? 'the node has no podCIDR yet' : undefined;
  }

  #setPodCIDR(podCIDR: string): void {
    this.#opened.setPodCIDR(podCIDR);
    try {
      this.#cniConfig?.setPodCIDR(podCIDR);
    } catch (error) {
      // Retried at the next update of the Node.
      this.#options.logger.error({ err: error }, 'failed to update the CNI configuration');
      return;
    }
    this.#podCIDR = podCIDR;
    this.#options.logger.info({ podCIDR }, 'pod CIDR set');
  }

  #admit(pod: Stored<Pod>, node: Node | undefined = this.#nodeAgent?.node): Refusal | undefined {
    if (this.#shutdown?.isShuttingDown === true)
      return { reason: 'NodeShutdown', message: 'Pod was rejected as the node is shutting down.' };
    const refused =
      refuseSysctls(pod, this.#options.runtime.allowedUnsafeSysctls ?? []) ??
      refuseOperatingSystem(pod) ??
      this.#parts.pods.setup.refusal?.(pod);
    if (refused !== undefined) return refused;
    if (node === undefined) return undefined;
    const pressed = this.#evictions?.refusal(pod);
    if (pressed !== undefined) return { reason: 'Evicted', message: pressed };
    return admit(pod, node, competesWithOthers(pod, node, this.#workers.size) ? this.#others(pod) : []);
  }

  #admitResize(pod: Stored<Pod>): Refusal | undefined {
    const node = this.#nodeAgent?.node;
    // After a restart, pods hold their resources before they are admitted again.
    const started = this.#workers.active.filter((each) => each.isAdmitted || each.status.startTime !== undefined);
    const sizes = started.map(({ resizing }) => resizing);
    return node && admitResizeInTurn(pod, node, sizes);
  }

  /** The other admitted, active pods on this node, with their allocated resources. */
  #others(pod: Stored<Pod>): readonly Stored<Pod>[] {
    return this.#workers.active
      .filter((worker) => worker.uid !== pod.metadata.uid && worker.isAdmitted)
      .map((worker) => worker.pod);
  }

  #makeNodeAgent(port: number): NodeAgent {
    const { nodeName, node, network, logger } = this.#options;
    const { labels, taints, maxPods, capacity = {}, statusUpdateMs } = node;
    const { runtime } = this.#opened;
    const stateFile = network.networkPolicyStateFile;
    return new NodeAgent({
      client: this.#options.heartbeatClient,
      registrationClient: this.#options.shared?.registrationClient ?? this.#options.heartbeatClient,
      limits: this.#options.shared?.heartbeatLimits,
      initialPodCIDR: network.initialPodCIDR,
      seed: node.seed,
      hollow:
        this.#options.runtime.name === 'hollow'
          ? { isAdopted: node.isAdopted === true, podCIDR: () => this.#podCIDR }
          : undefined,
      informer: this.#nodeInformer,
      recorder: this.#recorder,
      clock: this.#clock,
      random: this.#options.random,
      logger,
      signal: this.#stop.signal,
      name: nodeName,
      nodeIPs: nodeIPsOf(network),
      labels,
      taints,
      maxPods,
      capacity,
      reservation: { reserved: node.reserved, thresholds: node.eviction?.thresholds },
      machine: this.#parts.machine,
      kubeletVersion: gitVersion,
      containerRuntimeVersion: () => `${runtime.version.runtimeName}://${runtime.version.runtimeVersion}`,
      port,
      statusUpdateMs,
      runtimeChecked: this.#opened.checked,
      notReadyReason: () =>
        this.#shutdown?.isShuttingDown === true ? 'node is shutting down' : this.#opened.notReadyReason(),
      policyObstacle: stateFile === undefined ? undefined : async () => await readPolicyObstacle(stateFile),
      images: () => this.#images,
      pressure: () => this.#evictions?.pressure ?? { memory: false, disk: false, pid: false },
      volumesInUse: () => this.#parts.volumes.inUse,
      devices: () => this.#parts.devices?.counts ?? {},
      features: () => this.#opened.features(),
    });
  }

  async #serve(): Promise<void> {
    const { shared } = this.#options;
    let built: NodeApi | undefined;
    const api = (): NodeApi => (built ??= this.#nodeApi());
    if (shared !== undefined) {
      const listener = await shared.listen(this.#options.server.port, api);
      [this.#server, this.#port] = [listener, listener.port];
      return;
    }
    const server = new KubeletServer(await serverOptions({ ...this.#options, clock: this.#clock }), api);
    this.#server = server;
    this.#port = await server.start();
  }

  #nodeApi(): NodeApi {
    const { client, nodeName, server } = this.#options;
    return {
      authorizer:
        server.authorizeByWebhook === true
          ? new KubeletAuthorizer({ ...server, client, nodeName, clock: this.#clock })
          : undefined,
      registry: this.registry,
      pods: () => [...this.#workers.workers].map((worker) => worker.pod),
      usage: async (wanted) => await this.#usage.read(wanted),
      details: async () => await this.#parts.details?.read(this.#workers.active.map(({ pod }) => pod)),
      cadvisorSamples: async () => (await this.#parts.sampleCgroups?.()) ?? samplesOfUsage(await this.#usage.read()),
      probeRegistry: this.#parts.probeRegistry ?? new Registry(),
      machine: this.#parts.machine,
      localVolumes: this.#parts.localVolumes,
      backups: this.#parts.backups,
      streamTargets: this.#parts.streamTargets,
      containerLog: async ({ namespace, pod: name, container }, { previous }) => {
        const worker = this.#workers.find(namespace, name);
        if (worker === undefined) return { status: 404, message: `pod "${name}" not found` };
        const pod = { name, uid: worker.uid, status: worker.status };
        return await this.#parts.findContainerLog({ pod, container, previous });
      },
    };
  }

  #measure(): void {
    collectProcessMetrics(this.registry);
    measureVolumes(this.registry, {
      pods: () => this.#workers.active.map(({ pod }) => pod),
      usageOf: async (pod) => await this.#parts.volumes.claimUsage(pod),
    });
    measureNode(this.registry, {
      nodeName: this.#options.nodeName,
      pods: () => Array.from(this.#workers.workers, ({ lastRead }) => lastRead),
      volumes: () => this.#parts.volumes.states,
    });
  }
}
