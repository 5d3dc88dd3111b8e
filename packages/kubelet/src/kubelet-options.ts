import type { Pod, Taint } from '@naru/api';
import type { Client, Informer } from '@naru/client';
import type { Clock, DynamicTls, Logger } from '@naru/component';
import type { Registry } from 'prom-client';
import type { EvictionPolicy } from './node/eviction-manager.ts';
import type { ImageGCPolicy } from './node/image-gc-manager.ts';
import type { HeartbeatLimits, NodeSeed } from './node/node-agent.ts';
import type { ShutdownPolicy } from './node/shutdown-manager.ts';
import type { SharedObjects } from './object-cache.ts';
import type { DirectApiAccess } from './plan/api-endpoint.ts';
import type { Reserved } from './plan/node-allocatable.ts';
import type { LinuxPodsOptions } from './pod/linux-pods.ts';
import type { SharedRuntimeOptions } from './runtime/cri/shared-runtime.ts';
import type { SharedHostOptions } from './volume/node-paths.ts';
import type { OpenRuntimeOptions, RuntimeName } from './runtime/open-runtime.ts';
import type { HostImageOptions } from './runtime/process/process-pod-setup.ts';
import type { KubeletServerOptions } from './server/kubelet-server.ts';
import type { NodeApi, NodeListener } from './server/node-api.ts';

/** The parts that the hollow kubelets of one process share. */
export interface SharedParts {
  readonly pods: (nodeName: string) => Informer<Pod>;
  readonly object: SharedObjects;
  readonly listen: (port: number, api: () => NodeApi) => Promise<NodeListener>;
  /** Registers the Node. Unlike a node, it may set any label. */
  readonly registrationClient: Client;
  readonly heartbeatLimits?: HeartbeatLimits;
}

/** The kubelet API: where it listens, and whom it serves. */
interface ServerOptions {
  /** The IP address that the kubelet API listens on. */
  readonly address: string;
  readonly port: number;
  /** The directory of the self-signed and issued certificates. */
  readonly certDir: string;
  /** Default: TLS 1.2 or later, with Go's default cipher suites. */
  readonly tlsPolicy?: KubeletServerOptions['tlsPolicy'];
  /** Whether to authenticate bearer tokens with TokenReview. Default: false. */
  readonly authenticateByWebhook?: boolean;
  /** Whether to accept requests without credentials. Default: only without `clientCA` and `authenticateByWebhook`. */
  readonly allowsAnonymous?: boolean | undefined;
  /** Whether to authorize kubelet API requests with SubjectAccessReview. Default: false. */
  readonly authorizeByWebhook?: boolean;
  /** How long the results of TokenReviews and SubjectAccessReviews are cached. */
  readonly tokenTtlMs?: number;
  readonly allowedTtlMs?: number;
  readonly deniedTtlMs?: number;
  /** Whether to serve logs, exec, attach and port-forward. Default: true. */
  readonly enablesDebugging?: boolean;
  /** The directory served at /logs/. Default: the endpoint is disabled. */
  readonly systemLogFolder?: string | undefined;
}

/** The addresses of the node and its pods. */
interface NetworkOptions {
  readonly nodeIP: string;
  /** The IP in the other family, on a dual-stack node. */
  readonly secondaryNodeIP?: string | undefined;
  /** Overrides the Node's spec.podCIDRs: one CIDR for each IP family, separated by a comma. */
  readonly podCIDR?: string | undefined;
  /** The spec.podCIDRs with which the Node is first registered, in the same format. Default: the control plane allocates them. */
  readonly initialPodCIDR?: string | undefined;
  /** A CNI configuration list to keep in line with the pod CIDR. */
  readonly cniConfigFile?: string | undefined;
  /** The file in which kube-proxy lists the pods that its NetworkPolicy rules cover. Default: containers do not wait for them. */
  readonly networkPolicyStateFile?: string | undefined;
}

/** The container runtime, and its images, logs and host paths. */
interface RuntimeOptions extends SharedRuntimeOptions, SharedHostOptions, HostImageOptions {
  readonly name: RuntimeName;
  readonly containerRuntimeEndpoint: string;
  /** DNS, cgroup and seccomp settings for CRI runtimes. */
  readonly linux: LinuxPodsOptions;
  /** ADDRESS:PORT of the cluster DNS, for the process runtime, whose pods use the host's resolv.conf. */
  readonly dnsServer?: string | undefined;
  /** The default PATH of containers. */
  readonly path: string;
  /** Names, or patterns that end in `*`, of the sysctls that pods may set besides the safe ones. */
  readonly allowedUnsafeSysctls?: readonly string[];
  /** The number of images that are pulled at once. Default: 1. */
  readonly maxParallelPulls?: number;
  /** Image garbage collection, for runtimes that store images. Default: disabled. */
  readonly imageGC?: ImageGCPolicy;
  /** The sandbox (pause) image, which is never garbage collected. */
  readonly podInfraContainerImage?: string;
  /** The directory of the pods' logs. Default: `pod-logs` in `rootDir`. */
  readonly podLogsDir?: string | undefined;
  /** Default: upstream's. */
  readonly logRotation?: OpenRuntimeOptions['logRotation'];
  /** `--local-volume-dir`. */
  readonly localVolumeDir?: string | undefined;
}

/** The Node object, and the node's resources. */
interface NodeOptions {
  readonly labels: Readonly<Record<string, string>>;
  readonly taints: readonly Taint[];
  readonly maxPods: number;
  /** Overrides the detected capacity, by resource name. */
  readonly capacity?: Readonly<Record<string, string>>;
  /** Resources that are not allocatable to pods. Default: none. */
  readonly reserved?: Reserved;
  readonly statusUpdateMs: number;
  /** Whether a hollow kubelet serves a Node that another client has created, instead of registering one. */
  readonly isAdopted?: boolean;
  /** Replaces the registration. */
  readonly seed?: NodeSeed | undefined;
  /** Node-pressure eviction. Default: disabled. */
  readonly eviction?: EvictionPolicy;
  /** Graceful node shutdown. Default: disabled. */
  readonly shutdown?: ShutdownPolicy | undefined;
}

/** What describes a kubelet, without its credentials and its environment. */
export interface KubeletSettings {
  readonly nodeName: string;
  readonly node: NodeOptions;
  readonly network: NetworkOptions;
  readonly runtime: RuntimeOptions;
  readonly server: ServerOptions;
  /**
   * The kubelet's state on disk:
   *
   *     pods/UID/                  volumes/kubernetes.io~KIND/NAME, termination messages, the user namespace's ID range
   *     pod-logs/, container-logs/ logs in the CRI format, and links to them
   *     image-pulls/               which Secrets pulled each image
   *     device-plugins/            the registration socket and the device allocations
   *     dra/                       the prepared ResourceClaims
   *     plugins_registry/          plugin sockets
   *     plugins/kubernetes.io/csi/ staged CSI volumes
   *     local-volumes/NAME         provisioned PersistentVolumes, kept until deleted by name
   *     runtime/, network/         the state of the process runtime, and its allocated pod IPs
   */
  readonly rootDir: string;
  /** A static pod manifest, or a directory of them. */
  readonly staticPodPath?: string | undefined;
}

export interface KubeletOptions extends KubeletSettings {
  readonly client: Client;
  /** A separate client for the Node and its Lease, so that other requests cannot delay heartbeats. */
  readonly heartbeatClient: Client;
  /** The serving certificate. Default: a self-signed one. */
  readonly tls?: DynamicTls | undefined;
  /** Its `ca` verifies the client certificates of callers of the kubelet API. */
  readonly clientCA?: DynamicTls | undefined;
  /** For the process runtime: lets pods reach the API where its ClusterIP cannot be served. */
  readonly directApiAccess?: DirectApiAccess | undefined;
  /** Replaces the kubelet's own watches and server. */
  readonly shared?: SharedParts;
  /** The registry behind /metrics. Default: a new one. */
  readonly registry?: Registry;
  readonly logger: Logger;
  readonly clock: Clock;
  /** For jitter. */
  readonly random: () => number;
}

/** The settings with which a runtime is opened. */
export function runtimeSettingsOf({ nodeName, rootDir, network, runtime }: KubeletSettings) {
  const { name: _, ...settings } = runtime;
  return { ...settings, nodeName, rootDir, nodeIP: network.nodeIP, secondaryNodeIP: network.secondaryNodeIP };
}
