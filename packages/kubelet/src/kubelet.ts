import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { nodes, parseQuantity, pods, services, type Node, type Pod, type Taint } from '@naru/api';
import { EventRecorder, SharedInformerFactory, type Client, type Informer } from '@naru/client';
import {
  CertificateAuthority,
  collectProcessMetrics,
  DynamicTls,
  gitVersion,
  kubernetesRelease,
  naruVersion,
  systemClock,
  type Clock,
  type Logger,
} from '@naru/component';
import { Gauge, Registry } from 'prom-client';
import { CsiDrivers } from './volume/csi/csi-drivers.ts';
import { DeviceManager } from './devices/device-manager.ts';
import { CsiNodeRecord } from './volume/csi/csi-node-record.ts';
import { LogManager } from './log/log-manager.ts';
import { POD_LOGS_DIRECTORY } from './log/log-path.ts';
import { LOCAL_VOLUMES_DIRECTORY, LocalVolumes } from './volume/local-volumes.ts';
import { EvictionManager, type EvictionPolicy } from './node/eviction-manager.ts';
import { observeMachine, readMachine } from './node/machine.ts';
import { ImageGCManager, type ImageGCPolicy } from './node/image-gc-manager.ts';
import { NodeAgent } from './node/node-agent.ts';
import { logind } from './node/logind.ts';
import { ShutdownManager, type ShutdownPolicy } from './node/shutdown-manager.ts';
import { readStorageUsage } from './node/storage-usage.ts';
import { measureVolumes } from './node/volume-usage.ts';
import { UsageReader } from './node/usage-reader.ts';
import type { DirectApiAccess } from './plan/api-endpoint.ts';
import { admit, admitResize } from './plan/admit.ts';
import { CrashLoopBackoff } from './plan/crash-loop-backoff.ts';
import { logContainerId } from './plan/log-container.ts';
import { allContainerStatuses } from './plan/pod-spec.ts';
import { refuseGroupsPolicy } from './plan/runtime-features.ts';
import { ImagePuller } from './pod/image-puller.ts';
import { LifecycleHooks } from './pod/lifecycle-hooks.ts';
import { LinuxPods, type LinuxPodsOptions } from './pod/linux-pods.ts';
import { ObjectCache } from './object-cache.ts';
import { containerFieldPath, podLogFolder, type PodContext } from './pod/pod-context.ts';
import { readRuntimePod } from './read-runtime-pod.ts';
import { PluginWatcher } from './plugins/plugin-watcher.ts';
import { StaticPods } from './pod/static-pods.ts';
import { PodWorkers } from './pod/pod-workers.ts';
import { StatusManager } from './pod/status-manager.ts';
import { HollowProbes } from './probe/hollow-probes.ts';
import { ProbeManager } from './probe/probe-manager.ts';
import { Prober } from './probe/prober.ts';
import { openRuntime, type OpenedRuntime, type RuntimeName } from './runtime/open-runtime.ts';
import type { StoredImage } from './runtime-service.ts';
import { StreamTargets } from './streaming/stream-targets.ts';
import { KubeletAuthenticator } from './server/kubelet-authenticator.ts';
import { KubeletAuthorizer } from './server/kubelet-authorizer.ts';
import { KubeletServer, type KubeletServerOptions } from './server/kubelet-server.ts';
import { VolumeManager } from './volume/volume-manager.ts';

/** Kubernetes' version as the kubelet claims it, with naru's own. */
export const kubeletVersion = gitVersion;
const runtimeVersion = naruVersion;
export const userAgent = `kube-probe/${kubernetesRelease.major}.${kubernetesRelease.minor}`;
/** How often containers are listed, in case an event was missed. */
const RELIST_MS = { process: 10_000, hollow: 300_000, remote: 60_000 } as const;

/** How often the node's images are listed, as upstream. */
const IMAGES_MS = 30_000;

export interface KubeletOptions {
  readonly client: Client;
  /** For the Node and its Lease alone: that the node lives is told on time, whatever else is going on. */
  readonly heartbeatClient: Client;
  readonly nodeName: string;
  readonly nodeIP: string;
  readonly labels: Readonly<Record<string, string>>;
  readonly taints: readonly Taint[];
  readonly rootDir: string;
  /** Of the kubelet's API. */
  readonly address: string;
  readonly port: number;
  readonly maxPods: number;
  /** What the node has of each resource, where it is not what the machine has. */
  readonly capacity?: Readonly<Record<string, string>>;
  /** Overrides the Node's spec.podCIDR. */
  readonly podCIDR?: string | undefined;
  readonly runtime: RuntimeName;
  readonly containerRuntimeEndpoint: string;
  /** ADDRESS:PORT of the cluster's DNS, for runtimes that leave the machine's to pods. */
  readonly dnsServer?: string | undefined;
  /** For the process runtime: lets pods reach the API where its ClusterIP cannot be served. */
  readonly directApiAccess?: DirectApiAccess | undefined;
  /** For runtimes that isolate containers. */
  readonly linux: LinuxPodsOptions;
  /** For runtimes that keep images on disk; default: none is removed. */
  readonly imageGC?: ImageGCPolicy;
  /** Default: nothing is watched, and no pod evicted. */
  readonly eviction?: EvictionPolicy;
  /** Default: a shutdown of the machine does not wait for pods. */
  readonly shutdown?: ShutdownPolicy | undefined;
  /** Served at /logs/; default: nothing is. */
  readonly systemLogFolder?: string | undefined;
  /** Of pods' sandboxes: never removed. */
  readonly podInfraContainerImage?: string;
  /** Where a self-signed certificate is kept. Default: `pki` in `rootDir`. */
  readonly certDir?: string;
  /** The serving certificate; default: a self-signed one. */
  readonly tls?: DynamicTls | undefined;
  /** `ca` is of the certificates that callers of the kubelet's API may have. */
  readonly clientCA?: DynamicTls | undefined;
  /** Whether the API server is asked whose bearer tokens are; default no. */
  readonly authenticateByWebhook?: boolean;
  /** Whether the API server is asked what callers of the kubelet API may do; default no. */
  readonly authorizeByWebhook?: boolean;
  readonly statusUpdateMs: number;
  /** A file, or a folder of files, of pods to run on the node's own account. */
  readonly staticPodPath?: string | undefined;
  /** PATH of containers that set none. */
  readonly path: string;
  readonly logger: Logger;
  readonly clock?: Clock;
}

/** The agent of one node: runs the pods that are bound to it and keeps its Node object. */
export class Kubelet implements AsyncDisposable {
  readonly registry = new Registry();
  readonly #options: KubeletOptions;
  readonly #clock: Clock;
  readonly #stop = new AbortController();
  readonly #informers: SharedInformerFactory;
  readonly #podInformer: Informer<Pod>;
  readonly #nodeInformer: Informer<Node>;
  readonly #opened: OpenedRuntime;
  readonly #localVolumes: LocalVolumes;
  readonly #recorder: EventRecorder;
  readonly #context: PodContext;
  readonly #prober: Prober;
  readonly #workers: PodWorkers;
  readonly #csiDrivers: CsiDrivers;
  readonly #devices: DeviceManager | undefined;
  readonly #usage: UsageReader;
  readonly #evictions: EvictionManager | undefined;
  readonly #shutdown: ShutdownManager | undefined;
  #imageGC: ImageGCManager | undefined;
  #server: KubeletServer | undefined;
  #nodeAgent: NodeAgent | undefined;
  #podCIDR: string | undefined;
  /** What the runtime had on disk at the last look. */
  #images: readonly StoredImage[] | undefined;

  constructor(options: KubeletOptions) {
    this.#options = options;
    this.#clock = options.clock ?? systemClock;
    const { client, nodeName, logger, rootDir } = options;
    for (const folder of [rootDir, join(rootDir, 'pods')]) mkdirSync(folder, { recursive: true, mode: 0o750 });
    this.#informers = new SharedInformerFactory({ client, clock: this.#clock, logger });
    this.#podInformer = this.#informers.informer(pods, { fieldSelector: `spec.nodeName=${nodeName}` });
    this.#nodeInformer = this.#informers.informer(nodes, { fieldSelector: `metadata.name=${nodeName}` });
    this.#opened = openRuntime(options.runtime, { ...options, clock: this.#clock, runtimeVersion });
    this.#localVolumes = new LocalVolumes({
      folder: join(options.rootDir, LOCAL_VOLUMES_DIRECTORY),
      isHollow: this.#opened.isHollow,
    });
    this.#recorder = new EventRecorder({ client, component: 'kubelet', host: nodeName, logger, clock: this.#clock });
    this.#prober = new Prober({ runtime: this.#opened.runtime, userAgent });
    this.#csiDrivers = new CsiDrivers(new CsiNodeRecord({ client, nodeName }));
    this.#devices = this.#opened.isHollow ? undefined : this.#newDeviceManager();
    this.#context = this.#makeContext();
    this.#workers = new PodWorkers(this.#context);
    this.#usage = new UsageReader({
      nodeName,
      runtime: this.#opened.runtime,
      isHollow: this.#opened.isHollow,
      pods: () => [...this.#workers.workers].filter(({ isActive }) => isActive),
      memoryBytes: () => parseQuantity(this.#nodeAgent?.node?.status?.capacity?.['memory'] ?? 0).toNumber(),
      claimPlaces: (pod) => this.#context.volumes.claimPlaces(pod),
      clock: this.#clock,
    });
    this.#evictions = this.#newEvictionManager(options.eviction);
    this.#shutdown = this.#newShutdownManager(options.shutdown);
    this.#measure();
  }

  /** Takes up what runs, registers the node and begins to follow its pods. Resolves when it serves. */
  async start(): Promise<void> {
    const { signal } = this.#stop;
    const { logger } = this.#options;
    await this.#opened.start();
    await this.#devices?.start();
    if (this.#options.podCIDR !== undefined) this.#setPodCIDR(this.#options.podCIDR);
    this.#server = new KubeletServer(await this.#serverOptions());
    const port = await this.#server.start();
    this.#informers.start(signal);
    this.#nodeAgent = this.#makeNodeAgent(port);
    this.#nodeInformer.addHandlers({
      added: (node) => this.#onNode(node),
      updated: (node) => this.#onNode(node),
    });
    for (const run of [this.#nodeAgent.start(), this.#followPods(), this.#lookAfterImages()])
      run.catch((error: unknown) => {
        if (!signal.aborted) logger.error({ err: error }, 'kubelet failed');
      });
    if (!this.#opened.isHollow) this.#watchPlugins();
    this.#evictions?.start();
    void this.#shutdown?.run(signal);
    new LogManager({ runtime: this.#opened.runtime, clock: this.#clock, logger, signal }).start();
  }

  /** Stops looking after the pods; they run on, as upstream. */
  async [Symbol.asyncDispose](): Promise<void> {
    this.#stop.abort(new Error('the kubelet is shutting down'));
    await this.#server?.[Symbol.asyncDispose]();
    await this.#informers[Symbol.asyncDispose]();
    this.#context.probes[Symbol.dispose]();
    await this.#context.objects[Symbol.asyncDispose]();
    await this.#recorder[Symbol.asyncDispose]();
    await this.#devices?.[Symbol.asyncDispose]();
    await this.#prober[Symbol.asyncDispose]();
    await this.#context.hooks[Symbol.asyncDispose]();
    await this.#opened.runtime[Symbol.asyncDispose]();
  }

  async #followPods(): Promise<void> {
    const { signal } = this.#stop;
    const { runtime, staticPodPath: path, nodeName, client, logger } = this.#options;
    const relist = { relistMs: RELIST_MS[runtime] };
    const { statuses } = this.#context;
    const node = (): Node | undefined => this.#nodeAgent?.node;
    const [workers, clock] = [this.#workers, this.#clock];
    const staticPods = new StaticPods({ path, nodeName, node, client, workers, statuses, clock, logger, signal });
    await this.#opened.available;
    if (path !== undefined) {
      // They may be what the API server itself runs in.
      workers.watchRuntime(relist);
      staticPods.start();
    }
    await this.#informers.synced({ signal });
    this.#opened.restore(this.#podInformer.list());
    await workers.start(this.#podInformer, relist);
    staticPods.follow(this.#podInformer);
  }

  #watchPlugins(): void {
    const { rootDir, logger } = this.#options;
    const { signal } = this.#stop;
    const folder = join(rootDir, 'plugins_registry');
    new PluginWatcher({
      folder,
      handlers: {
        CSIPlugin: this.#csiDrivers,
        ...(this.#devices === undefined ? {} : { DevicePlugin: this.#devices }),
      },
      clock: this.#clock,
      logger,
      signal,
    }).start();
  }

  async #lookAfterImages(): Promise<void> {
    const { imageGC: policy, podInfraContainerImage: sandboxImage = '', logger } = this.#options;
    const { imageStore: store, runtime } = this.#opened;
    if (store === undefined) return;
    await this.#opened.available;
    const look = async (): Promise<void> => {
      this.#images = await store.listImages().catch(() => this.#images);
      if (!this.#stop.signal.aborted) this.#clock.after(IMAGES_MS, () => void look());
    };
    void look();
    if (policy === undefined) return;
    const { signal } = this.#stop;
    const manager = new ImageGCManager({
      store,
      runtime,
      policy,
      sandboxImage,
      warn: (reason, message) => this.#nodeEvent('Warning', reason, message),
      clock: this.#clock,
      logger,
      signal,
    });
    this.#imageGC = manager;
    manager.start();
  }

  /** A hollow pod needs nothing of the machine. */
  #newEvictionManager(policy: EvictionPolicy | undefined): EvictionManager | undefined {
    const { rootDir, logger } = this.#options;
    const { imageStore } = this.#opened;
    if (policy === undefined || this.#opened.isHollow) return undefined;
    return new EvictionManager({
      policy,
      observe: async () => observeMachine(rootDir, await imageStore?.imageFolder().catch(() => undefined)),
      pods: () => [...this.#workers.workers],
      usage: async () => await this.#usage.read(),
      storage: async (pod, usage) =>
        await readStorageUsage(pod, usage, {
          emptyDir: (name) => this.#context.volumes.emptyDirFolder(pod, name),
          logs: podLogFolder(this.#context.podLogsFolder, pod),
        }),
      reclaimDisk: async () => await this.#imageGC?.deleteUnusedImages(),
      warn: (reason, message) => this.#nodeEvent('Warning', reason, message),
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

  #newDeviceManager(): DeviceManager {
    const { rootDir, logger } = this.#options;
    return new DeviceManager({
      folder: join(rootDir, 'device-plugins'),
      activePods: () =>
        new Set([...this.#workers.workers].filter(({ isActive }) => isActive).map((worker) => worker.uid)),
      onChange: () => this.#updateStatus(),
      clock: this.#clock,
      logger,
    });
  }

  #updateStatus(): void {
    void this.#nodeAgent
      ?.updateStatus()
      .catch((error: unknown) => this.#options.logger.warn({ err: error }, 'failed to update node status'));
  }

  #onNode(node: Node): void {
    const podCIDR = this.#options.podCIDR ?? node.spec?.podCIDR;
    if (podCIDR === undefined || podCIDR === '' || podCIDR === this.#podCIDR) return;
    this.#setPodCIDR(podCIDR);
    // It was not Ready for want of a range; pods that wait for an address try again.
    this.#updateStatus();
    for (const worker of this.#workers.workers) worker.wake();
  }

  #setPodCIDR(podCIDR: string): void {
    this.#opened.setPodCIDR(podCIDR);
    this.#podCIDR = podCIDR;
    this.#options.logger.info({ podCIDR }, 'pod CIDR set');
  }

  #makeContext(): PodContext {
    const { client, logger, nodeIP, nodeName, rootDir } = this.#options;
    const { runtime, images, isHollow, isolates } = this.#opened;
    const clock = this.#clock;
    const { signal } = this.#stop;
    const probed = (uid: string): void => this.#workers.probed(uid);
    const objects = new ObjectCache({
      client,
      clock,
      logger,
      onChange: (uids) => {
        for (const uid of uids) this.#workers.wake(uid);
      },
    });
    const podsFolder = join(rootDir, 'pods');
    const volumes = new VolumeManager({
      rootDir,
      podsFolder,
      nodeName,
      node: () => this.#nodeAgent?.node,
      client,
      objects,
      drivers: this.#csiDrivers,
      localVolumes: this.#localVolumes,
      isolates,
      reportInUse: async () => await this.#nodeAgent?.updateStatus(),
      onChange: (uid) => this.#workers.wake(uid),
      recorder: this.#recorder,
      clock,
      logger,
      signal,
    });
    return {
      client,
      runtime,
      images,
      features: () => this.#opened.features(),
      networkNotReady: () => this.#opened.notReadyReason(),
      linux: isolates
        ? { pods: new LinuxPods(this.#options.linux, podsFolder), images: new ImagePuller({ images, objects, clock }) }
        : undefined,
      clock,
      logger,
      signal,
      objects,
      isHollow,
      // Events of thousands of hollow pods would cost more than the pods.
      recorder: isHollow ? { event: () => undefined } : this.#recorder,
      statuses: new StatusManager({ client, clock, logger, signal }),
      probes: isHollow ? new HollowProbes({ clock, onChange: probed }) : this.#newProbeManager(probed),
      hooks: new LifecycleHooks({ runtime, clock, userAgent }),
      volumes,
      services: this.#informers.informer(services),
      directApiAccess: this.#options.directApiAccess,
      node: () => this.#nodeAgent?.node,
      startBackoff: new CrashLoopBackoff(),
      hostIP: nodeIP,
      podLogsFolder: join(rootDir, POD_LOGS_DIRECTORY),
      podsFolder,
      devices: this.#devices,
      admit: (pod) => this.#admit(pod),
      admitResize: (pod) => this.#admitResize(pod),
    };
  }

  #newProbeManager(onChange: (podUid: string) => void): ProbeManager {
    return new ProbeManager({
      probe: async (probe, target, timeoutMs) => await this.#prober.probe(probe, target, timeoutMs),
      clock: this.#clock,
      onChange,
      onUnhealthy: (pod, container, message) =>
        this.#recorder.event(
          pod,
          { type: 'Warning', reason: 'Unhealthy', message },
          { fieldPath: containerFieldPath(pod, container.name) },
        ),
    });
  }

  #admit(pod: Pod): ReturnType<PodContext['admit']> {
    if (this.#shutdown?.isShuttingDown === true)
      return { reason: 'NodeShutdown', message: 'Pod was rejected as the node is shutting down.' };
    // Where containers are not isolated, groups mean nothing at all.
    const refused = this.#opened.isolates ? refuseGroupsPolicy(pod, this.#opened.features()) : undefined;
    if (refused !== undefined) return refused;
    const node = this.#nodeAgent?.node;
    if (node === undefined) return undefined;
    const pressed = this.#evictions?.refusal(pod);
    if (pressed !== undefined) return { reason: 'Evicted', message: pressed };
    return admit(pod, node, this.#others(pod));
  }

  #admitResize(pod: Pod): ReturnType<PodContext['admitResize']> {
    const node = this.#nodeAgent?.node;
    return node === undefined ? undefined : admitResize(pod, node, this.#others(pod));
  }

  /** The pods that have their place here, with what they hold. */
  #others(pod: Pod): readonly Pod[] {
    return [...this.#workers.workers]
      .filter((worker) => worker.uid !== pod.metadata.uid && worker.isAdmitted && worker.isActive)
      .map((worker) => worker.pod);
  }

  #makeNodeAgent(port: number): NodeAgent {
    const { nodeName, nodeIP, labels, taints, maxPods, capacity = {}, rootDir, logger, statusUpdateMs } = this.#options;
    const { runtime } = this.#opened;
    return new NodeAgent({
      client: this.#options.heartbeatClient,
      informer: this.#nodeInformer,
      recorder: this.#recorder,
      clock: this.#clock,
      logger,
      signal: this.#stop.signal,
      name: nodeName,
      nodeIP,
      labels,
      taints,
      maxPods,
      capacity,
      rootDir,
      kubeletVersion,
      containerRuntimeVersion: () => `${runtime.version.runtimeName}://${runtime.version.runtimeVersion}`,
      port,
      statusUpdateMs,
      notReadyReason: () =>
        this.#shutdown?.isShuttingDown === true ? 'node is shutting down' : this.#opened.notReadyReason(),
      images: () => this.#images,
      pressure: () => this.#evictions?.pressure ?? { memory: false, disk: false, pid: false },
      volumesInUse: () => this.#context.volumes.inUse,
      devices: () => this.#devices?.counts ?? {},
      features: () => this.#opened.features(),
    });
  }

  async #serverOptions(): Promise<KubeletServerOptions> {
    const { address, port, tls, clientCA, nodeName, nodeIP, rootDir, logger } = this.#options;
    const { certDir = join(rootDir, 'pki') } = this.#options;
    const selfSigned = async (): Promise<DynamicTls> => {
      // Loaded where it is needed: it is large.
      const { selfSignedCertificate } = await import('./server/serving-certificate.ts');
      return new DynamicTls(await selfSignedCertificate(certDir, { nodeName, nodeIP }));
    };
    return {
      host: address,
      port,
      tls: tls ?? (await selfSigned()),
      clientCA,
      authenticator: this.#newAuthenticator(),
      authorizer:
        this.#options.authorizeByWebhook === true
          ? new KubeletAuthorizer({ client: this.#options.client, nodeName, clock: this.#clock })
          : undefined,
      registry: this.registry,
      logger,
      pods: () => [...this.#workers.workers].map((worker) => worker.pod),
      usage: async () => await this.#usage.read(),
      machine: () => readMachine(rootDir),
      localVolumes: this.#localVolumes,
      systemLogFolder: this.#options.systemLogFolder,
      streamTargets: new StreamTargets({
        runtime: this.#opened.runtime,
        isHollow: this.#opened.isHollow,
        find: (namespace, name) => this.#workers.find(namespace, name),
      }),
      containerLog: async (target, { previous }) => await this.#containerLog(target, previous ? 'previous' : 'current'),
    };
  }

  /** Without a CA and reviews nobody could show who they are: then everybody may call, as upstream. */
  #newAuthenticator(): KubeletAuthenticator | undefined {
    const { client, clientCA, authenticateByWebhook = false } = this.#options;
    if (clientCA === undefined && !authenticateByWebhook) return undefined;
    return new KubeletAuthenticator({
      clock: this.#clock,
      authority: clientCA === undefined ? undefined : new CertificateAuthority(clientCA),
      client: authenticateByWebhook ? client : undefined,
    });
  }

  async #containerLog(
    target: { readonly namespace: string; readonly pod: string; readonly container: string },
    which: 'current' | 'previous',
  ): ReturnType<KubeletServerOptions['containerLog']> {
    const { namespace, pod, container } = target;
    const worker = this.#workers.find(namespace, pod);
    if (worker === undefined) return { status: 404, message: `pod "${pod}" not found` };
    if (this.#opened.isHollow) return { status: 400, message: 'hollow containers have no logs' };
    const { runtime } = this.#opened;
    const said = allContainerStatuses(worker.status).find(({ name }) => name === container);
    if (said === undefined) return { status: 400, message: `container ${container} not found in pod ${pod}` };
    const found = logContainerId(said, { pod, previous: which === 'previous' });
    if ('message' in found) return { status: 400, message: found.message };
    const status = (await readRuntimePod(runtime, worker.uid)).containers.find(({ id }) => id === found.id);
    if (status === undefined) return { status: 400, message: `unable to retrieve container logs for ${found.id}` };
    return {
      path: status.logPath,
      isRunning: async () => {
        const now = await runtime.containerStatus(status.id).catch(() => undefined);
        return now?.state === 'CONTAINER_RUNNING';
      },
    };
  }

  #measure(): void {
    collectProcessMetrics(this.registry);
    measureVolumes(this.registry, {
      pods: () => [...this.#workers.workers].filter(({ isActive }) => isActive).map(({ pod }) => pod),
      placesOf: (pod) => this.#context.volumes.claimPlaces(pod),
    });
    const workers = this.#workers;
    this.registry.registerMetric(
      new Gauge({
        name: 'kubelet_running_pods',
        help: 'Number of pods that have a worker.',
        registers: [],
        collect() {
          this.set(workers.size);
        },
      }),
    );
  }
}
