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
  /** Where a self-signed certificate is kept. Default: `pki` in `rootDir`. */
  readonly certDir?: string;
  /** The serving certificate; default: a self-signed one. */
  readonly tls?: DynamicTls | undefined;
  /** Default: TLS 1.2 or later, with Go's default cipher suites. */
  readonly tlsPolicy?: KubeletServerOptions['tlsPolicy'];
  /** Its `ca` verifies the client certificates of callers of the kubelet API. */
  readonly clientCA?: DynamicTls | undefined;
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
  /** ADDRESS:PORT of the cluster DNS, for the process runtime, whose pods use the host's resolv.conf. */
  readonly dnsServer?: string | undefined;
  /** For the process runtime: lets pods reach the API where its ClusterIP cannot be served. */
  readonly directApiAccess?: DirectApiAccess | undefined;
  /** The file in which kube-proxy lists the pods that its NetworkPolicy rules cover. Default: containers do not wait for them. */
  readonly networkPolicyStateFile?: string | undefined;
}

/** The container runtime, and its images and logs. */
interface RuntimeOptions extends SharedRuntimeOptions {
  readonly runtime: RuntimeName;
  readonly containerRuntimeEndpoint: string;
  /** DNS, cgroup and seccomp settings for CRI runtimes. */
  readonly linux: LinuxPodsOptions;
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
  /** `--host-images`. */
  readonly hostImages?: readonly string[] | undefined;
  /** `--image-advice`. */
  readonly imageAdvice?: string | undefined;
  /** The directory of the pods' logs. Default: `pod-logs` in `rootDir`. */
  readonly podLogsDir?: string | undefined;
  /** Default: upstream's. */
  readonly logRotation?: OpenRuntimeOptions['logRotation'];
}

/** The Node object, and the node's resources. */
interface NodeOptions {
  readonly nodeName: string;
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

/** The groups are merged instead of nested, because programs written against 0.1 and 0.2 pass their fields flat. */
export interface KubeletOptions extends ServerOptions, NetworkOptions, RuntimeOptions, NodeOptions, SharedHostOptions {
  readonly client: Client;
  /** A separate client for the Node and its Lease, so that other requests cannot delay heartbeats. */
  readonly heartbeatClient: Client;
  /** Replaces the kubelet's own watches and server. */
  readonly shared?: SharedParts;
  /** The registry behind /metrics. Default: a new one. */
  readonly registry?: Registry;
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
  /** `--local-volume-dir`. */
  readonly localVolumeDir?: string | undefined;
  /** A static pod manifest, or a directory of them. */
  readonly staticPodPath?: string | undefined;
  readonly logger: Logger;
  /** Default: the system's clock. */
  readonly clock?: Clock;
  /** For jitter. Default: `Math.random`. */
  readonly random?: () => number;
}
