import { existsSync } from 'node:fs';
import { join } from 'node:path';
import type { Pod, Stored } from '@naru/api';
import type { Clock, Logger } from '@naru/component';
import type { KubeletMetrics } from '../kubelet-metrics.ts';
import { logDirectories } from '../log/log-path.ts';
import { isHostImage } from '../plan/host-images.ts';
import { wasPulled } from '../pod/image-pull-records.ts';
import { ImagePuller } from '../pod/image-puller.ts';
import { LinuxPods } from '../pod/linux-pods.ts';
import { PodCgroups, type CgroupDriver, type CgroupPolicy } from '../pod/pod-cgroups.ts';
import { cgroupDriverReader } from './cri/cgroup-driver.ts';
import { withCgroups } from './cri/cgroup-parts.ts';
import { sampleCgroups } from './cri/cgroup-samples.ts';
import { CgroupStats } from './cri/cgroup-stats.ts';
import { CriClient } from './cri/cri-client.ts';
import { CriImages } from './cri/cri-images.ts';
import { CriPodSetup } from './cri/cri-pod-setup.ts';
import { CriRuntime } from './cri/cri-runtime.ts';
import { CriStatus } from './cri/cri-status.ts';
import { sandboxImageReader } from './cri/sandbox-image.ts';
import { createCniConfig, ownerLabels, type SharedRuntimeOptions } from './cri/shared-runtime.ts';
import { HollowNetwork } from './hollow/hollow-network.ts';
import { createHollowParts } from './hollow/hollow-parts.ts';
import { HollowRuntime } from './hollow/hollow-runtime.ts';
import { createHostParts, type HostPartsOptions } from './host-parts.ts';
import { LoopbackNetwork } from './process/loopback-network.ts';
import { ProcessImages } from './process/process-images.ts';
import { ProcessPodSetup, type HostImageOptions } from './process/process-pod-setup.ts';
import { ProcessRuntime } from './process/process-runtime.ts';
import { repairRecords } from './process/record-repair.ts';
import { measuredRuntime } from './runtime-metrics.ts';
import type { PartsDependencies, RuntimeParts } from './runtime-parts.ts';
import type { ImageStore, PodNetwork, RuntimeFeatures, RuntimeService } from '../runtime-service.ts';
import { VolumeAccess } from '../volume/access/volume-access.ts';

export const runtimeNames = ['process', 'hollow', 'remote'] as const;
export type RuntimeName = (typeof runtimeNames)[number];

export interface OpenRuntimeOptions extends SharedRuntimeOptions, HostPartsOptions, HostImageOptions {
  readonly path: string;
  readonly runtimeVersion: string;
  /** For the `remote` runtime: the CRI socket, as `unix:///PATH`. */
  readonly containerRuntimeEndpoint: string;
  /** For the `process` runtime: ADDRESS:PORT of the cluster DNS, which containers get as $NARU_DNS. */
  readonly dnsServer?: string | undefined;
  /** For the `remote` runtime. Default: 1. */
  readonly maxParallelPulls?: number;
  readonly linux?: { readonly cgroups?: CgroupPolicy };
  /** For the `remote` runtime: called whenever it has become ready. */
  readonly onReady?: () => void;
  readonly metrics?: KubeletMetrics | undefined;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** A container runtime together with its pod network and image store. */
export interface OpenedRuntime {
  readonly runtime: RuntimeService;
  /** Set if the runtime stores images on the node's disk. */
  readonly imageStore?: ImageStore;
  /** Whether containers run from images and are isolated from each other. */
  readonly isolates: boolean;
  /** See `LifecycleHooks`. */
  readonly mayExecIn?: (image: string) => boolean;
  /** Starts the runtime adapter, and adopts the containers that are already running. */
  start(): Promise<void>;
  /** Resolves when the runtime accepts calls. A CRI runtime may start later than the kubelet. */
  readonly available: Promise<void>;
  /** Resolves after the first status check of a remote runtime. */
  readonly checked?: Promise<void>;
  /** The features that the runtime has reported so far. */
  features(): RuntimeFeatures;
  /** Why pods cannot be started, as the message of the Node's Ready condition; undefined if they can. */
  notReadyReason(): string | undefined;
  setPodCIDR(podCIDR: string): void;
  /** Rebuilds the state of the hollow runtime from the API's pods. A no-op for runtimes that persist their state. */
  restore(pods: readonly Stored<Pod>[]): void;
  createParts(dependencies: PartsDependencies): RuntimeParts;
}

/** Whether an earlier kubelet with this runtime and root directory can have left containers running. */
export function mayHaveContainers(name: RuntimeName, rootDir: string): boolean {
  return name === 'remote' || (name === 'process' && existsSync(join(rootDir, 'runtime')));
}

export function openRuntime(name: RuntimeName, options: OpenRuntimeOptions): OpenedRuntime {
  switch (name) {
    case 'process': {
      const network = new LoopbackNetwork({ dir: join(options.rootDir, 'network') });
      const dir = join(options.rootDir, 'runtime');
      const access = new VolumeAccess(options);
      const runtime = new ProcessRuntime({ ...options, dir, network, access });
      const measured = measuredRuntime(runtime, options.metrics);
      const mayExecIn = (image: string): boolean => isHostImage(image, options.hostImages ?? []);
      return {
        runtime: measured,
        isolates: false,
        mayExecIn,
        available: Promise.resolve(),
        features: () => ({ handlers: [] }),
        notReadyReason: () => networkNotReady(network),
        async start() {
          await repairRecords(dir, { ...options, access });
          await runtime.start();
          network.releaseAllBut(runtime.sandboxIds);
          for (const { id, ip } of await runtime.listPodSandbox())
            if (ip !== '' && ip !== options.nodeIP) network.reserve(id, ip);
        },
        setPodCIDR: (podCIDR) => network.setPodCIDR(podCIDR),
        restore: () => undefined,
        createParts: (dependencies) =>
          createHostParts(
            {
              runtime: measured,
              access,
              isolates: false,
              mayExecIn,
              relistMs: 10_000,
              createSetup: ({ inputs }) =>
                new ProcessPodSetup({
                  ...options,
                  images: new ProcessImages(options.imageAdvice),
                  inputs,
                  recorder: dependencies.recorder,
                }),
            },
            options,
            dependencies,
          ),
      };
    }
    case 'hollow': {
      const network = new HollowNetwork();
      const runtime = new HollowRuntime({ ...options, network });
      return {
        runtime,
        isolates: false,
        available: Promise.resolve(),
        features: () => ({ handlers: [] }),
        notReadyReason: () => networkNotReady(network),
        start: async () => {},
        setPodCIDR: (podCIDR) => network.setPodCIDR(podCIDR),
        restore(pods) {
          for (const pod of pods) runtime.restore(pod);
        },
        createParts: (dependencies) => createHollowParts(runtime, options, dependencies),
      };
    }
    case 'remote':
      return openRemote(options);
    default:
      return name satisfies never;
  }
}

function networkNotReady(network: PodNetwork): string | undefined {
  const reason = network.notReadyReason();
  return reason === undefined
    ? undefined
    : `container runtime network not ready: NetworkReady=false reason:NetworkPluginNotReady message:${reason}`;
}

function openRemote(options: OpenRuntimeOptions): OpenedRuntime {
  const client = new CriClient(options.containerRuntimeEndpoint, options.metrics);
  let driver: CgroupDriver | undefined;
  const readDriver = cgroupDriverReader(client, options.linux?.cgroups?.driver);
  const refreshDriver = async (): Promise<void> => {
    const found = await readDriver();
    if (found !== driver) options.logger.info({ cgroupDriver: found }, 'cgroup driver selected');
    driver = found;
  };
  const onAvailable = async (): Promise<void> => {
    await runtime.readVersion();
    await refreshDriver();
  };
  const status = new CriStatus({
    ...options,
    client,
    onAvailable,
    onPodCIDR: async (podCIDR) => await createCniConfig(options, podCIDR),
  });
  const runtime = new CriRuntime({
    ...options,
    client,
    status,
    ownerLabels: ownerLabels(options),
    podLogsDir: logDirectories(options).pods,
  });
  const images = new CriImages(client, (id) => options.runtimeOwner !== undefined && !wasPulled(options.rootDir, id));
  return {
    runtime,
    imageStore: images,
    isolates: true,
    available: status.available,
    checked: status.checked,
    features: () => status.features,
    notReadyReason: () => status.notReadyReason(),
    async start() {
      status.start();
      runtime.follow();
    },
    setPodCIDR: (podCIDR) => status.setPodCIDR(podCIDR),
    restore: () => undefined,
    createParts(dependencies) {
      const { client: api, recorder, clock, signal } = dependencies;
      const podsDir = join(options.rootDir, 'pods');
      const extraNodeHosts = options.addsNodeHostEntry === true ? `\n${options.nodeIP}\t${options.nodeName}\n` : '';
      const cgroups = new PodCgroups({
        ...dependencies.linux.cgroups,
        root: dependencies.linux.cgroupRoot,
        runtimeDriver: () => driver,
        pods: () => dependencies.workers().active.map(({ pod }) => pod),
        metrics: options.metrics,
        logger: options.logger,
      });
      const parts = createHostParts(
        {
          runtime,
          access: new VolumeAccess(options),
          imageStore: images,
          isolates: true,
          relistMs: 60_000,
          createSetup: ({ inputs, objects }) =>
            new CriPodSetup({
              runtime,
              features: () => status.features,
              linux: new LinuxPods({ ...dependencies.linux, extraNodeHosts }, podsDir, cgroups),
              refreshDriver,
              puller: new ImagePuller({
                images,
                objects,
                clock,
                rootDir: options.rootDir,
                maxParallel: options.maxParallelPulls,
                unreachableAdvice: options.imageAdvice,
              }),
              inputs,
              client: api,
              recorder,
              podsDir,
              signal,
            }),
        },
        options,
        dependencies,
      );
      const sources = { cgroups, sandboxImage: sandboxImageReader(client), clock };
      const sample = async () =>
        await sampleCgroups(dependencies.workers().active, { ...sources, stats: new CgroupStats() });
      return { ...withCgroups(parts, cgroups, clock), ...(cgroups.perQos && { sampleCgroups: sample }) };
    },
  };
}
