/**
 * The kubelet's interface to a container runtime: CRI v1's RuntimeService and the needed part of its ImageService. Names and
 * semantics follow k8s.io/cri-api, so that the CRI adapter is thin. Times are milliseconds since the epoch, with 0 for "not yet".
 * Ids are opaque.
 */

import type { Duplex, Readable, Writable } from 'node:stream';

/** The labels that identify the kubelet's sandboxes and containers in the runtime, as upstream. */
export const labels = {
  podName: 'io.kubernetes.pod.name',
  podNamespace: 'io.kubernetes.pod.namespace',
  podUid: 'io.kubernetes.pod.uid',
  containerName: 'io.kubernetes.container.name',
} as const;

export const annotations = {
  containerHash: 'io.kubernetes.container.hash',
  podTerminationGracePeriod: 'io.kubernetes.pod.terminationGracePeriod',
  preStopHandler: 'io.kubernetes.container.preStopHandler',
  /** The container's ports as JSON, for resolving a named port in a preStop handler. */
  containerPorts: 'io.kubernetes.container.ports',
  /** A sidecar's index among the init containers, which determines the termination order. */
  sidecarIndex: 'naru.dev/sidecar-index',
} as const;

type StringMap = Readonly<Record<string, string>>;

interface PodSandboxMetadata {
  readonly name: string;
  readonly uid: string;
  readonly namespace: string;
  /** The number of earlier sandboxes of the pod. */
  readonly attempt: number;
}

/** Which Linux namespace to use: the pod's, the container's own, the node's, or that of the container `targetId`. */
type NamespaceMode = 'POD' | 'CONTAINER' | 'NODE' | 'TARGET';

/** Maps `length` user or group IDs, starting at `containerId`, to host IDs starting at `hostId`. */
export interface IDMapping {
  readonly hostId: number;
  readonly containerId: number;
  readonly length: number;
}

export interface UserNamespace {
  readonly mode: Extract<NamespaceMode, 'POD' | 'NODE'>;
  readonly uids?: readonly IDMapping[];
  readonly gids?: readonly IDMapping[];
}

export interface NamespaceOption {
  readonly network: NamespaceMode;
  readonly pid: NamespaceMode;
  readonly ipc: NamespaceMode;
  readonly targetId?: string;
  readonly usernsOptions?: UserNamespace;
}

export interface SecurityProfile {
  readonly profileType: 'RuntimeDefault' | 'Unconfined' | 'Localhost';
  readonly localhostRef?: string;
}

/** CRI's Int64Value, a wrapper that distinguishes 0 from unset. */
export interface Int64Value {
  readonly value: number;
}

interface SELinuxOption {
  readonly user?: string;
  readonly role?: string;
  readonly type?: string;
  readonly level?: string;
}

export interface LinuxSandboxSecurityContext {
  readonly namespaceOptions: NamespaceOption;
  readonly selinuxOptions?: SELinuxOption;
  readonly runAsUser?: Int64Value;
  readonly runAsGroup?: Int64Value;
  readonly supplementalGroups?: readonly number[];
  readonly supplementalGroupsPolicy?: 'Merge' | 'Strict';
  readonly privileged?: boolean;
  readonly seccomp?: SecurityProfile;
  readonly apparmor?: SecurityProfile;
}

export interface LinuxContainerSecurityContext extends LinuxSandboxSecurityContext {
  readonly capabilities?: { readonly addCapabilities: readonly string[]; readonly dropCapabilities: readonly string[] };
  /** A user name that is resolved inside the image. Mutually exclusive with `runAsUser`. */
  readonly runAsUsername?: string;
  readonly readonlyRootfs?: boolean;
  readonly noNewPrivs?: boolean;
  readonly maskedPaths?: readonly string[];
  readonly readonlyPaths?: readonly string[];
}

export interface LinuxContainerResources {
  readonly cpuPeriod?: number;
  readonly cpuQuota?: number;
  readonly cpuShares?: number;
  readonly memoryLimitInBytes?: number;
  /** Memory and swap together. */
  readonly memorySwapLimitInBytes?: number;
  readonly oomScoreAdj?: number;
  /** Values of cgroup v2 files, by file name. */
  readonly unified?: StringMap;
}

export interface DNSConfig {
  readonly servers: readonly string[];
  readonly searches: readonly string[];
  readonly options: readonly string[];
}

export interface PortMapping {
  readonly protocol: 'TCP' | 'UDP' | 'SCTP';
  readonly containerPort: number;
  readonly hostPort: number;
  readonly hostIp: string;
}

/** Linux-specific sandbox settings, which only CRI runtimes use. */
interface LinuxPodSandboxConfig {
  readonly cgroupParent: string;
  readonly securityContext: LinuxSandboxSecurityContext;
  readonly sysctls?: StringMap;
}

export interface PodSandboxConfig {
  readonly metadata: PodSandboxMetadata;

  readonly hostname: string;
  /** The directory for the containers' logs; `ContainerConfig.logPath` is relative to it. */
  readonly logDirectory: string;
  readonly labels: StringMap;
  readonly annotations: StringMap;
  /** Whether the pod uses the node's network, and therefore the node's IP. */
  readonly hostNetwork: boolean;
  /** If undefined, the runtime uses its own resolv.conf. */
  readonly dnsConfig?: DNSConfig;
  readonly portMappings?: readonly PortMapping[];
  readonly linux?: LinuxPodSandboxConfig;
  /** The handler of the pod's RuntimeClass; undefined selects the runtime's default. */
  readonly runtimeHandler?: string;
}

type PodSandboxState = 'SANDBOX_READY' | 'SANDBOX_NOTREADY';

export interface SandboxAddresses {
  /** The primary pod IP: the node's with hostNetwork, and '' once the sandbox is stopped. */
  readonly ip: string;
  /** The IP in the other family, if the pod has a network of its own and is dual-stack. */
  readonly additionalIps?: readonly string[];
}

export const sandboxAddresses = ([ip = '', ...additionalIps]: readonly string[]): SandboxAddresses =>
  additionalIps.length === 0 ? { ip } : { ip, additionalIps };

export const sandboxIPs = ({ ip, additionalIps = [] }: SandboxAddresses = { ip: '' }): readonly string[] =>
  ip === '' ? [] : [ip, ...additionalIps];

export interface PodSandbox extends SandboxAddresses {
  readonly id: string;
  readonly metadata: PodSandboxMetadata;
  readonly state: PodSandboxState;
  readonly createdAt: number;
  readonly labels: StringMap;
  readonly annotations: StringMap;
  /** The handler from the sandbox's config; '' is the runtime's default. */
  readonly runtimeHandler?: string;
}

export interface ImageSpec {
  readonly image: string;
  readonly userSpecifiedImage: string;
  readonly runtimeHandler: string;
  readonly annotations: StringMap;
}

export interface Mount {
  /** The absolute mount path inside the container. */
  readonly containerPath: string;
  /** The source path on the host; '' if `image` is set. */
  readonly hostPath: string;
  readonly readonly: boolean;
  /** For an image volume: the image to mount, or to mount `imageSubPath` from. */
  readonly image?: ImageSpec;
  readonly imageSubPath?: string;
  /** Makes this an ID-mapped mount for the container's user namespace. If undefined, files keep their host IDs. */
  readonly uidMappings?: readonly IDMapping[];
  readonly gidMappings?: readonly IDMapping[];
  /** Default: private. */
  readonly propagation?: 'PROPAGATION_PRIVATE' | 'PROPAGATION_HOST_TO_CONTAINER' | 'PROPAGATION_BIDIRECTIONAL';
  readonly recursiveReadOnly?: boolean;
}

export interface Device {
  readonly containerPath: string;
  readonly hostPath: string;
  /** cgroup device permissions: any of `r` (read), `w` (write) and `m` (mknod). */
  readonly permissions: string;
}

interface ContainerMetadata {
  readonly name: string;
  /** The restart count: the number of earlier containers with this name in the pod. */
  readonly attempt: number;
}

export interface ContainerConfig {
  readonly metadata: ContainerMetadata;
  /** The image name from the pod spec. */
  readonly image: string;
  /** The image id from ImageService. Default: `image`. */
  readonly imageRef?: string;
  /** If empty, the image's entrypoint is used. */
  readonly command: readonly string[];
  readonly args: readonly string[];
  readonly workingDir: string;
  readonly envs: readonly { readonly key: string; readonly value: string }[];
  readonly mounts: readonly Mount[];
  /** Devices to expose, for CRI runtimes. Other runtimes' containers see the host's devices. */
  readonly devices?: readonly Device[];
  /**
   * Container Device Interface names, which the runtime resolves. `isOptional` is not part of CRI: the container may start without
   * such a device if the runtime lacks CDI.
   */
  readonly CDIDevices?: readonly { readonly name: string; readonly isOptional?: boolean }[];
  readonly labels: StringMap;
  readonly annotations: StringMap;
  readonly logPath: string;
  /** Whether to keep stdin open for attach. */
  readonly stdin?: boolean;
  /** Whether stdin is closed when the first attached client disconnects. */
  readonly stdinOnce?: boolean;
  readonly tty?: boolean;
  /** Default: SIGTERM. */
  readonly stopSignal?: string;
  readonly linux?: {
    readonly resources: LinuxContainerResources;
    readonly securityContext: LinuxContainerSecurityContext;
  };
}

export type ContainerState = 'CONTAINER_CREATED' | 'CONTAINER_RUNNING' | 'CONTAINER_EXITED' | 'CONTAINER_UNKNOWN';

export interface ContainerStatus {
  readonly id: string;
  readonly podSandboxId: string;
  readonly metadata: ContainerMetadata;
  readonly state: ContainerState;
  readonly createdAt: number;
  readonly startedAt: number;
  readonly finishedAt: number;
  readonly exitCode: number;
  readonly image: string;
  readonly imageRef: string;
  /** The exit reason, such as `Completed`, `Error`, `OOMKilled` or `StartError`; '' until the container has exited. */
  readonly reason: string;
  readonly message: string;
  readonly labels: StringMap;
  readonly annotations: StringMap;
  /** The absolute path of the container's log. */
  readonly logPath: string;
  /** The container's mounts. Image volumes have the same image reference as in the container's config. */
  readonly mounts?: readonly { readonly image?: Pick<ImageSpec, 'image'> | null }[];
  /** The user and groups of the container's first process. Not every runtime reports them. */
  readonly user?: { readonly linux?: LinuxContainerUser | null } | null;
}

export interface LinuxContainerUser {
  readonly uid: number;
  readonly gid: number;
  readonly supplementalGroups: readonly number[];
}

/** Resource usage of a running container: the fields of CRI's ContainerStats that the kubelet uses. */
export interface ContainerStats {
  readonly id: string;
  /** The time of the sample. */
  readonly timestamp: number;
  /** Cumulative CPU time since the container started. */
  readonly cpuNanoseconds: number;
  /** Memory that cannot be reclaimed readily. */
  readonly workingSetBytes: number;
  readonly memory?: MemoryDetails | undefined;
  readonly swapUsageBytes?: number | undefined;
  /** Disk usage of the container's writable layer, if the runtime measures it. */
  readonly writableLayerBytes?: number | undefined;
  readonly writableLayerInodes?: number | undefined;
}

/** Memory statistics besides the working set, as far as they are measured. */
export interface MemoryDetails {
  /** The limit minus the working set; undefined without a limit. */
  readonly availableBytes?: number | undefined;
  /** All memory, including the page cache. */
  readonly usageBytes?: number | undefined;
  /** Anonymous memory. */
  readonly rssBytes?: number | undefined;
  readonly pageFaults?: number | undefined;
  readonly majorPageFaults?: number | undefined;
}

export interface InterfaceStats {
  readonly name: string;
  readonly rxBytes: number;
  readonly rxErrors: number;
  readonly txBytes: number;
  readonly txErrors: number;
}

/** The fields of CRI's PodSandboxStats that the kubelet uses. */
export interface SandboxStats {
  readonly interfaces: readonly InterfaceStats[];
  readonly processCount?: number | undefined;
}

/** The share of a file system that some files take. */
export interface DiskUse {
  readonly usedBytes: number;
  readonly inodesUsed: number | undefined;
}

/** Matches the sandboxes or containers that have all of these labels. */
export interface LabelFilter {
  readonly labelSelector?: StringMap;
}

export interface ExecSyncResponse {
  readonly stdout: Buffer;
  readonly stderr: Buffer;
  readonly exitCode: number;
}

export interface TerminalSize {
  readonly width: number;
  readonly height: number;
}

export interface ExecOptions {
  /** Whether the caller has input for the program; by default it has. */
  readonly stdin?: boolean;
  readonly tty: boolean;
}

/** A process started by exec. The caller must read stdout and stderr to the end, or kill it. */
export interface ExecProcess {
  readonly stdin: Writable;
  readonly stdout: Readable;
  /** Empty with a TTY, where all output goes to stdout. */
  readonly stderr: Readable;
  /** The exit code, once all output has been read. Rejects if the runtime failed to run the program or lost track of it. */
  readonly exited: Promise<number>;
  /** Resizes the TTY; a no-op without one. */
  resize(size: TerminalSize): void;
  /** Kills the process and its descendants. */
  kill(): void;
}

/** The stdio streams of a running container. */
export interface Attachment {
  /** Undefined if the container has no stdin or has closed it. Ending this stream detaches the client. */
  readonly stdin: Writable | undefined;
  /** Yields the container's output from now until it exits. */
  output(stream: 'stdout' | 'stderr', signal: AbortSignal): AsyncIterable<Buffer>;
  /** Resizes the TTY; a no-op without one. */
  resize(size: TerminalSize): void;
}

export type ContainerEventType =
  | 'CONTAINER_CREATED_EVENT'
  | 'CONTAINER_STARTED_EVENT'
  | 'CONTAINER_STOPPED_EVENT'
  | 'CONTAINER_DELETED_EVENT';

export interface ContainerEvent {
  readonly containerId: string;
  readonly type: ContainerEventType;
  readonly podUid: string;
}

/** A runtime configuration that a RuntimeClass can select. */
export interface RuntimeHandler {
  /** '' is the default handler. */
  readonly name: string;
  readonly features: { readonly recursiveReadOnlyMounts: boolean; readonly userNamespaces: boolean };
}

/** The optional features that a runtime reports in CRI's Status. */
export interface RuntimeFeatures {
  /** Sorted by name. Empty if the runtime is too old to report handlers, in which case it supports none of their features. */
  readonly handlers: readonly RuntimeHandler[];
  /** Undefined if the runtime does not report it, which means unsupported. */
  readonly supplementalGroupsPolicy?: boolean;
}

export interface RuntimeVersion {
  /** Prefix of container ids in the API: `containerd`, `process`. */
  readonly runtimeName: string;
  readonly runtimeVersion: string;
}

/** Failed calls reject with a RuntimeError. Stopping or removing an unknown id succeeds, as CRI specifies. */
export interface RuntimeService extends AsyncDisposable {
  readonly version: RuntimeVersion;
  runPodSandbox(config: PodSandboxConfig): Promise<string>;
  /** Stops every process of the sandbox and releases its IP. Idempotent. */
  stopPodSandbox(podSandboxId: string): Promise<void>;
  /** Removes the sandbox and all its containers. Idempotent. */
  removePodSandbox(podSandboxId: string): Promise<void>;
  listPodSandbox(filter?: LabelFilter): Promise<readonly PodSandbox[]>;
  createContainer(podSandboxId: string, config: ContainerConfig, sandboxConfig: PodSandboxConfig): Promise<string>;
  startContainer(containerId: string): Promise<void>;
  /** Resizes a running container in place. Absent if the runtime enforces no limits. */
  updateContainerResources?(containerId: string, resources: LinuxContainerResources): Promise<void>;
  /**
   * Sends the stop signal, and kills all remaining processes after the timeout. Resolves when the container has exited.
   * Idempotent.
   */
  stopContainer(containerId: string, options: { readonly timeoutSeconds: number }): Promise<void>;
  /** Removes a container, killing it if it still runs. Its log is kept. Idempotent. */
  removeContainer(containerId: string): Promise<void>;
  /** Combines CRI's ListContainers and ContainerStatus, since the kubelet always needs both. */
  listContainers(filter?: LabelFilter): Promise<readonly ContainerStatus[]>;
  containerStatus(containerId: string): Promise<ContainerStatus>;
  /** The ID of a running container's first process on the host, from its verbose status. */
  containerPid?(containerId: string): Promise<number | undefined>;
  /** Returns the resource usage of all running containers. */
  listContainerStats(): Promise<readonly ContainerStats[]>;
  /** Returns the disk usage of the writable layers of exited containers, as far as the runtime reports it. */
  exitedLayerUsage?(filter: LabelFilter): Promise<{ readonly bytes: number; readonly inodes: number }>;
  /** Returns the statistics of the ready sandboxes, by pod uid. It omits those that the runtime cannot measure. */
  listPodSandboxStats?(): Promise<ReadonlyMap<string, SandboxStats>>;
  /** Runs a command to completion. Rejects with code `deadline-exceeded` after `timeoutSeconds`; 0 means no timeout. */
  execSync(
    containerId: string,
    command: readonly string[],
    options: { readonly timeoutSeconds: number },
  ): Promise<ExecSyncResponse>;
  /** CRI's Exec, returning the streams instead of a streaming URL. */
  exec(containerId: string, command: readonly string[], options: ExecOptions): Promise<ExecProcess>;
  /** CRI's Attach, returning the streams. If a runtime lacks it, attach follows the container's log instead. */
  attach?(containerId: string, options: { readonly stdin: boolean; readonly tty: boolean }): Promise<Attachment>;
  /** CRI's PortForward: connects to a port in the pod's network. If a runtime lacks it, the kubelet connects to the pod IP. */
  portForward?(podSandboxId: string, port: number): Promise<Duplex>;
  /** CRI's PortForward, returning the connection to the runtime's streaming server, on which a client can speak SPDY itself. */
  portForwardSession?(podSandboxId: string): Promise<Duplex>;
  /** Makes the runtime open a new log file after the current one was rotated. */
  reopenContainerLog(containerId: string): Promise<void>;
  /** Not in CRI. Only a runtime that writes the logs itself can hold output back. */
  limitLogs?(limit: LogLimit): void;
  /** CRI's GetContainerEvents. The listener must not throw. Returns a function that unsubscribes. */
  onContainerEvent(listener: (event: ContainerEvent) => void): () => void;
}

export interface Image {
  /** The value for `ContainerConfig.imageRef`. */
  readonly id: string;
  readonly sizeBytes?: number;
  /** The image's default user: `uid` if it is numeric, otherwise `username`. */
  readonly uid?: number;
  readonly username?: string;
}

/** Credentials for a registry. */
export interface AuthConfig {
  readonly username?: string;
  readonly password?: string;
  readonly auth?: string;
  readonly serverAddress?: string;
  readonly identityToken?: string;
  readonly registryToken?: string;
}

/** Looks up and pulls container images. */
export interface ImageService {
  /** The image if it is present, undefined if it would have to be pulled. */
  imageStatus(image: string): Promise<Image | undefined>;
  /** Rejects with a StartError. CRI-O selects the signature policy by the namespace of `sandbox`. */
  pullImage(image: string, auth?: AuthConfig, sandbox?: PodSandboxConfig): Promise<void>;
}

export interface StoredImage {
  readonly id: string;
  /** Repo digests, followed by repo tags. */
  readonly names: readonly string[];
  readonly sizeBytes: number;
  /** Whether the runtime has pinned the image, which exempts it from garbage collection. */
  readonly isPinned: boolean;
}

/** The images that a runtime keeps on the node's disk. Calls reject with a RuntimeError. */
export interface ImageStore {
  listImages(): Promise<readonly StoredImage[]>;
  /** Removes an image with all its tags. Idempotent. */
  removeImage(id: string): Promise<void>;
  /** A directory on the image file system. */
  imageFolder(): Promise<string>;
  /** How much of that file system the images take, if the runtime measures it. */
  imageUse?(): Promise<DiskUse | undefined>;
}

/** The kubelet's interface to pod networking, modeled on CNI's ADD and DEL. */
export interface PodNetwork {
  /** Allocates IPs for the sandbox, or returns those it already has. Rejects with a RuntimeError. */
  setUpPod(podSandboxId: string): Promise<SandboxAddresses>;
  /** Releases the sandbox's IPs. Idempotent. */
  tearDownPod(podSandboxId: string): Promise<void>;
  /** Why pods cannot get an address yet, or undefined when they can. */
  notReadyReason(): string | undefined;
}

/** A running container's output waits while its log file has `bytesMax`. */
export interface LogLimit {
  readonly bytesMax: number;
  /** Called repeatedly until the log is reopened. */
  readonly onFull: (containerId: string, logPath: string) => void;
}
