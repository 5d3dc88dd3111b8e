import { mkdirSync, mkdtempSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import {
  applyStrategicMergePatch,
  configMaps,
  newAlreadyExists,
  newNotFound,
  pods,
  type KubeObject,
  type Node,
  type Pod,
  type PodSpec,
  type PodStatus,
  type Stored,
  type Volume,
} from '@naru/api';
import type { Client, Informer, InformerHandlers } from '@naru/client';
import { silentLogger } from '@naru/component';
import { removeTree, unmountTree, type NetworkPolicyState } from '@naru/node';
import { testEnvironment, VirtualClock } from '@naru/testkit';
import type { CsiDriver } from '../../src/volume/csi/csi-driver.ts';
import { CsiDrivers } from '../../src/volume/csi/csi-drivers.ts';
import { ImagePuller } from '../../src/pod/image-puller.ts';
import { LifecycleHooks } from '../../src/pod/lifecycle-hooks.ts';
import type { LinuxPods } from '../../src/pod/linux-pods.ts';
import type { PodCgroups } from '../../src/pod/pod-cgroups.ts';
import { ObjectCache } from '../../src/object-cache.ts';
import { LocalVolumes } from '../../src/volume/local-volumes.ts';
import type { PodWorkers } from '../../src/pod/pod-workers.ts';
import { StaticPods } from '../../src/pod/static-pods.ts';
import { StatusManager } from '../../src/pod/status-manager.ts';
import { ProbeManager } from '../../src/probe/probe-manager.ts';
import { Prober } from '../../src/probe/prober.ts';
import type { ImageService, RuntimeFeatures } from '../../src/runtime-service.ts';
import { VolumeManager } from '../../src/volume/volume-manager.ts';
import { ScriptedRuntime } from './scripted-runtime.ts';
import type { DeviceManager } from '../../src/devices/device-manager.ts';
import type { DraDrivers } from '../../src/dra/dra-drivers.ts';
import { DraManager } from '../../src/dra/dra-manager.ts';
import type { Refusal } from '../../src/plan/admit.ts';
import type { DownwardFacts } from '../../src/plan/downward-api.ts';
import { ContainerInputs } from '../../src/pod/container-inputs.ts';
import { createPodWorkers } from '../../src/pod/create-pod-workers.ts';
import type { PodRecorder } from '../../src/pod/pod-events.ts';
import { DiskPodStorage } from '../../src/pod/pod-storage.ts';
import { CriPodSetup } from '../../src/runtime/cri/cri-pod-setup.ts';
import { ProcessPodSetup } from '../../src/runtime/process/process-pod-setup.ts';
import { VolumeAccess } from '../../src/volume/access/volume-access.ts';

type Devices = Pick<DeviceManager, 'allocate' | 'prepare'> | undefined;

const ids = [{ hostId: 65_536, containerId: 0, length: 65_536 }];
/** Of each pod with `hostUsers: false`. */
export const ownUsers = { mode: 'POD', uids: ids, gids: ids } as const;

/** Nothing of the kernel is asked for. */
const noLinuxPods: Partial<LinuxPods> = {
  sandbox: ({ metadata: { name } }) => ({ hostname: name }),
  cgroups: {
    areEnabled: true,
    limit: async () => {},
    resources: ({ spec }, { resources }) => ({
      memoryLimitInBytes: Number(resources?.limits?.['memory'] ?? spec?.resources?.limits?.['memory'] ?? 0),
    }),
    remove: async () => {},
  } satisfies Partial<PodCgroups> as unknown as PodCgroups,
  container: ({ spec }) => {
    const namespaces = { network: 'POD', pid: 'CONTAINER', ipc: 'POD' } as const;
    const usernsOptions = spec?.hostUsers === false ? ownUsers : ({ mode: 'NODE' } as const);
    return { resources: {}, securityContext: { namespaceOptions: { ...namespaces, usernsOptions } } };
  },
  hostsMount: () => undefined,
};

/** How much virtual time `until` allows. */
const UNTIL_MS_MAX = 600_000;

/** Virtual time stands still while a tracked call or a program such as `mount` runs, so tests do not depend on their speed. */
class NodeClock extends VirtualClock {
  readonly #calls = new Set<Promise<unknown>>();

  async track<T>(call: Promise<T>): Promise<T> {
    this.#calls.add(call);
    return await call.finally(() => this.#calls.delete(call));
  }

  override async settle(): Promise<void> {
    do {
      await Promise.allSettled(this.#calls);
      await super.settle();
    } while (this.#calls.size > 0 || process.getActiveResourcesInfo().includes('ProcessWrap'));
  }
}

/** The pod subsystem of a kubelet, with a virtual clock, a scripted runtime and an in-memory API. */
export class TestNode implements AsyncDisposable {
  readonly clock = new NodeClock();
  readonly runtime: ScriptedRuntime;
  readonly dir: string;
  readonly events: string[] = [];
  /** The messages of the events. */
  readonly messages: string[] = [];
  /** The Node's `status.volumesInUse`. */
  reportedInUse: readonly string[] = [];
  volumes!: VolumeManager;
  /** The admission verdict for a resize. */
  onResize: (pod: Pod) => Refusal | undefined = () => undefined;
  /** Those that the runtime has not, and cannot pull. */
  readonly missingImages = new Set<string>();
  /** The runtime's features. */
  features: RuntimeFeatures = { handlers: [] };
  /** The state that kube-proxy has published. */
  policyState: NetworkPolicyState | undefined = { enforces: false };
  /** Pod UIDs by the addresses recorded for kube-proxy. Set it to undefined to make recording fail. */
  sandboxAddresses: Map<string, string> | undefined = new Map();
  draDrivers: DraDrivers | undefined;
  workers: PodWorkers;
  readonly #pods = new Map<string, Stored<Pod>>();
  readonly #objects = new Map<string, KubeObject>();
  #handlers: InformerHandlers<Pod>[] = [];
  #stop = new AbortController();
  #disposables: AsyncDisposable[] = [];
  #uids = 0;
  #statuses: StatusManager | undefined;
  /** Whether the runtime isolates containers. */
  readonly #isolates: boolean;
  readonly #csiDrivers: CsiDrivers;
  readonly #devices: Devices;
  #revision = 1;

  constructor({
    isolates = false,
    csiDrivers = new CsiDrivers(),
    devices,
  }: { readonly isolates?: boolean; readonly csiDrivers?: CsiDrivers; readonly devices?: Devices } = {}) {
    this.#devices = devices;
    this.#isolates = isolates;
    this.#csiDrivers = csiDrivers;
    this.dir = mkdtempSync(join(tmpdir(), 'kubelet-node-'));
    this.runtime = new ScriptedRuntime(this.clock);
    this.workers = this.#newWorkers();
  }

  async start(): Promise<void> {
    await this.workers.start(this.#informer());
    await this.clock.settle();
  }

  /** Runs the pods that files in `path` describe, before the API is there; returns how to let it come. */
  startStaticPods(path: string): () => Promise<void> {
    const { workers, clock } = this;
    const node = (): Stored<Node> => ({ apiVersion: 'v1', kind: 'Node', metadata: { name: 'n1', uid: 'node-uid' } });
    const statuses = this.#statuses;
    if (statuses === undefined) throw new Error('there are no statuses yet');
    const { signal } = this.#stop;
    const client = this.#client();
    const logger = silentLogger();
    const options = { path, nodeName: 'n1', node, client, workers, statuses, clock, logger, signal };
    const staticPods = new StaticPods(options);
    workers.watchRuntime();
    staticPods.start();
    return async () => {
      await this.start();
      staticPods.follow(this.#informer());
      await clock.settle();
    };
  }

  #informer(): Informer<Pod> {
    const informer: Partial<Informer<Pod>> = {
      list: () => [...this.#pods.values()],
      addHandlers: (handlers: InformerHandlers<Pod>) => {
        this.#handlers.push(handlers);
        for (const pod of this.#pods.values()) handlers.added?.(pod);
      },
    };
    return informer as Informer<Pod>;
  }

  /** Restarts the kubelet with the same runtime and directory. `meanwhile` runs while it is down. */
  async restart(meanwhile: () => void = () => undefined): Promise<void> {
    await this.stop(meanwhile);
    await this.start();
  }

  /** Like `restart`, but the next kubelet does not follow pods until `start`. */
  async stop(meanwhile: () => void = () => undefined): Promise<void> {
    await this.#end();
    meanwhile();
    this.#stop = new AbortController();
    this.workers = this.#newWorkers();
  }

  /** Advances the clock in steps until the condition holds. */
  async until(condition: () => boolean): Promise<void> {
    for (let ms = 0; ms < UNTIL_MS_MAX; ms += 500) {
      await this.clock.advance(500);
      if (condition()) return;
    }
    throw new Error(`condition not met in virtual time: ${String(condition)}`);
  }

  create(name: string, spec: Partial<PodSpec>, metadata: Pod['metadata'] = {}): Stored<Pod> {
    const pod: Stored<Pod> = {
      apiVersion: 'v1',
      kind: 'Pod',
      metadata: { name, namespace: 'default', uid: `uid-${this.#uids++}`, ...metadata, resourceVersion: this.#next() },
      spec: {
        containers: [{ name: 'main', image: 'host', command: ['x'] }],
        terminationGracePeriodSeconds: 30,
        ...spec,
      },
      status: { phase: 'Pending' },
    };
    this.#put(pod);
    return pod;
  }

  get(name: string): Stored<Pod> | undefined {
    return this.#pods.get(name);
  }

  status(name: string): PodStatus {
    const status = this.#pods.get(name)?.status;
    if (status === undefined) throw new Error(`no pod ${name}`);
    return status;
  }

  update(name: string, change: (pod: Pod) => Pod): void {
    const pod = this.#pods.get(name);
    if (pod === undefined) throw new Error(`no pod ${name}`);
    this.#put({ ...change(pod), metadata: { ...change(pod).metadata, resourceVersion: this.#next() } });
  }

  /** As the API server deletes: it goes at once with a grace period of 0 and without finalizers. */
  delete(name: string, gracePeriodSeconds?: number): void {
    const pod = this.#pods.get(name);
    if (pod === undefined) return;
    const { metadata } = pod;
    const seconds = gracePeriodSeconds ?? pod.spec?.terminationGracePeriodSeconds ?? 30;
    const deletionTimestamp = metadata.deletionTimestamp ?? new Date(this.clock.now() + seconds * 1000).toISOString();
    const deletionGracePeriodSeconds = Math.min(seconds, metadata.deletionGracePeriodSeconds ?? Infinity);
    const marked = { ...pod, metadata: { ...metadata, deletionTimestamp, deletionGracePeriodSeconds } };
    this.update(name, () => marked);
    if (seconds > 0 || (metadata.finalizers ?? []).length > 0) return;
    this.#pods.delete(name);
    for (const { deleted } of this.#handlers) deleted?.(marked);
  }

  /** ConfigMaps and Secrets. */
  putObject(object: KubeObject): void {
    this.#objects.set(object.metadata.name ?? '', object);
  }

  object(name: string): KubeObject | undefined {
    return this.#objects.get(name);
  }

  removeObject(name: string): void {
    this.#objects.delete(name);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#end();
    await this.clock.settle();
    await unmountTree(this.dir);
    await removeTree(this.dir);
  }

  async #end(): Promise<void> {
    this.#stop.abort(new Error('the test ends'));
    this.#handlers = [];
    await this.runtime[Symbol.asyncDispose]();
    for (const each of this.#disposables.splice(0)) await each[Symbol.asyncDispose]();
  }

  #next(): string {
    return String(this.#revision++);
  }

  #put(pod: Pod): void {
    const name = pod.metadata.name ?? '';
    const old = this.#pods.get(name);
    const stored = pod as Stored<Pod>;
    this.#pods.set(name, stored);
    for (const { added, updated } of this.#handlers) {
      if (old === undefined) added?.(stored);
      else updated?.(stored, old);
    }
  }

  /** Serves the kubelet's API requests for pods and the objects that they refer to. */
  #client(): Client {
    const client: Partial<Client> = {
      create: async (_resource, pod) => {
        const { name = '' } = pod.metadata;
        if (this.#pods.has(name)) throw newAlreadyExists(pods, name);
        const metadata = { ...pod.metadata, uid: `uid-${this.#uids++}`, resourceVersion: this.#next() };
        this.#put({ ...(pod as Pod), metadata, status: { phase: 'Pending' } });
        return this.#pods.get(name) as never;
      },
      get: async (_resource, name) => {
        const found = this.#objects.get(name);
        if (found === undefined) throw newNotFound(configMaps, name);
        return found as never;
      },
      update: async (_resource, object) => {
        this.putObject(object);
        return object as never;
      },
      patch: async (_resource, name, _type, patch) => {
        const pod = this.#pods.get(name);
        const { uid } = (patch as Pod).metadata;
        if (pod === undefined || pod.metadata.uid !== uid) throw newNotFound(pods, name);
        const patched = applyStrategicMergePatch(pod, patch, 'V1Pod') as unknown as Pod;
        this.update(name, () => patched);
        return this.#pods.get(name) as never;
      },
      delete: async (_resource, name, options) => {
        if (this.#pods.get(name)?.metadata.uid !== options?.body?.preconditions?.uid) throw newNotFound(pods, name);
        this.delete(name, options?.body?.gracePeriodSeconds);
      },
      createSubresource: async () => ({ status: { token: 'issued-token' } }) as never,
      watch: async function* () {},
      list: async () => {
        throw new Error('there are no lists here');
      },
    };
    return client as Client;
  }

  #trackedDriver(name: string): CsiDriver {
    const driver = this.#csiDrivers.get(name);
    const tracked: Pick<CsiDriver, 'name' | 'call' | 'hasCapability'> = {
      name,
      call: async (...args) => await this.clock.track(driver.call(...args)),
      hasCapability: async (capability) => await this.clock.track(driver.hasCapability(capability)),
    };
    return tracked as CsiDriver;
  }

  #draDrivers(): DraDrivers {
    if (this.draDrivers === undefined) throw new Error('the test has no DRA drivers');
    return this.draDrivers;
  }

  #newWorkers(): PodWorkers {
    const { clock, runtime, dir } = this;
    const { signal } = this.#stop;
    const logger = silentLogger();
    const client = this.#client();
    const { random } = testEnvironment();
    const podLogsDir = join(dir, 'pod-logs');
    const podsDir = join(dir, 'pods');
    mkdirSync(podsDir, { recursive: true });
    const objects = new ObjectCache({ client, clock, random, logger, onChange: () => undefined });
    const images: ImageService = {
      imageStatus: async (id) => (this.missingImages.has(id) ? undefined : { id }),
      pullImage: async () => undefined,
    };
    const prober = new Prober({ runtime, userAgent: 'test' });
    const hooks = new LifecycleHooks({ runtime, clock });
    this.#disposables.push(objects, prober, hooks);
    const drivers: Pick<DraDrivers, 'require' | 'call'> = {
      require: (name) => this.#draDrivers().require(name),
      call: async (...args) => await clock.track(this.#draDrivers().call(...args)),
    };
    const dra = new DraManager({ file: join(dir, 'dra', 'claims.json'), drivers, client, clock, logger, signal });
    const holdsDevices = (uid: string): boolean => dra.isUsedBy(uid);
    const statuses = new StatusManager({ client, holdsDevices, clock, random, logger, signal });
    this.#statuses = statuses;
    const recorder: PodRecorder = {
      event: (_pod, { reason, message }) => {
        this.events.push(reason);
        this.messages.push(message);
      },
    };
    const access = new VolumeAccess({ rootDir: dir, clock });
    const call = access.call.bind(access);
    access.call = async (target, name, ...args) => (await clock.track(call(target, name, ...args))) as never;
    signal.addEventListener('abort', () => access[Symbol.dispose]());
    const volumes = new VolumeManager({
      random: () => 0,
      access,
      rootDir: dir,
      podsDir,
      nodeName: 'n1',
      node: () => ({
        apiVersion: 'v1',
        kind: 'Node',
        metadata: { name: 'n1', labels: { 'kubernetes.io/hostname': 'n1' } },
      }),
      client,
      objects,
      drivers: { get: (name) => this.#trackedDriver(name) },
      localVolumes: new LocalVolumes({ rootDir: dir, access }),
      isolates: this.#isolates,
      reportInUse: async () => void (this.reportedInUse = volumes.inUse),
      onChange: (uid) => this.workers.wake(uid),
      recorder,
      clock,
      logger,
      signal,
    });
    this.volumes = volumes;
    const devices = this.#devices;
    const hostIPs = ['127.0.0.1'];
    const features = (): RuntimeFeatures => this.features;
    const downwardFacts = (pod: Stored<Pod>, podIPs: readonly string[]): DownwardFacts => ({
      pod,
      podIPs,
      hostIPs,
      allocatable: {},
    });
    const services = { list: () => [], get: () => undefined, byIndex: () => [] };
    const inputs = new ContainerInputs({ access, objects, services, devices, dra, downwardFacts, podsDir, signal });
    const linux = noLinuxPods as LinuxPods;
    const puller = new ImagePuller({ images: { ...images, listImages: async () => [] }, objects, clock, rootDir: dir });
    return createPodWorkers(
      {
        runtime,
        features,
        networkNotReady: () => undefined,
        policyChannel: {
          readState: async () => this.policyState,
          recordAddress: (uid, ips) => ips.every((ip) => this.sandboxAddresses?.set(ip, uid) !== undefined),
        },
        statuses,
        hostIPs,
        podLogsDir,
        admit: () => undefined,
        admitResize: (pod) => this.onResize(pod),
      },
      {
        setup: this.#isolates
          ? new CriPodSetup({ runtime, features, linux, puller, inputs, client, recorder, podsDir, signal })
          : new ProcessPodSetup({ images, hostImages: ['*'], inputs, recorder }),
        storage: new DiskPodStorage({
          volumes,
          objects,
          downwardFacts,
          podsDir,
          podLogsDir,
          clock,
          logger,
          signal,
        }),
        probes: new ProbeManager({
          probe: async (probe, target, timeoutMs) => await prober.probe(probe, target, timeoutMs),
          clock,
          onChange: (uid) => this.workers.probed(uid),
          onWarning: (_target, { reason }) => this.events.push(reason),
        }),
        hooks,
        recorder,
        devices,
        dra,
        syncPolicy: {
          relistMs: 10_000,
          sandboxRelistMs: 2000,
          resyncMs: 60_000,
          interactiveStartMs: 1000,
          needsSync: () => true,
        },
      },
      { clock, random, logger, signal },
    );
  }
}

/** The fields of a pod whose one container mounts all of the volumes. */
export function mounting(volumes: readonly Volume[]): Pick<PodSpec, 'containers' | 'volumes'> {
  const volumeMounts = volumes.map(({ name }) => ({ name, mountPath: `/${name}` }));
  return { volumes: [...volumes], containers: [{ name: 'main', image: 'host', command: ['x'], volumeMounts }] };
}
