/**
 * What the kubelet asks of a container runtime: CRI v1's RuntimeService and the part of its ImageService that matters,
 * with the same names and meaning (k8s.io/cri-api), so that an adapter to containerd is a thin one. Times are
 * milliseconds since the epoch, 0 for "not yet"; ids are opaque.
 */

import type { Duplex, Readable, Writable } from 'node:stream';

/** Labels by which the kubelet finds its sandboxes and containers again, as upstream. */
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
  /** JSON: what a preStop handler may name a port by. */
  containerPorts: 'io.kubernetes.container.ports',
  /** Of a sidecar: its index among the init containers, which orders its stop. */
  sidecarIndex: 'naru.dev/sidecar-index',
} as const;

type StringMap = Readonly<Record<string, string>>;

interface PodSandboxMetadata {
  readonly name: string;
  readonly uid: string;
  readonly namespace: string;
  /** Counts the sandboxes of a pod, from 0. */
  readonly attempt: number;
}

/** Whose namespace: the pod's, each container's own, the node's, or that of the container `targetId`. */
type NamespaceMode = 'POD' | 'CONTAINER' | 'NODE' | 'TARGET';

/** Users or groups from `containerId` on are those from `hostId` on at the node. */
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

/** CRI's Int64Value: 0 differs from nothing. */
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
  /** A user that only the image knows; without `runAsUser`. */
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
  readonly oomScoreAdj?: number;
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

/** What a runtime with images and isolation of its own makes of a pod; others have no use for it. */
interface LinuxPodSandboxConfig {
  readonly cgroupParent: string;
  readonly securityContext: LinuxSandboxSecurityContext;
  readonly sysctls?: StringMap;
}

export interface PodSandboxConfig {
  readonly metadata: PodSandboxMetadata;

  readonly hostname: string;
  /** Folder under which the containers' logs go; `ContainerConfig.logPath` is relative to it. */
  readonly logDirectory: string;
  readonly labels: StringMap;
  readonly annotations: StringMap;
  /** The pod shares the node's network: its IP is the node's. */
  readonly hostNetwork: boolean;
  /** The runtime's own resolv.conf when undefined. */
  readonly dnsConfig?: DNSConfig;
  readonly portMappings?: readonly PortMapping[];
  readonly linux?: LinuxPodSandboxConfig;
  /** Of the pod's RuntimeClass; the runtime's default when undefined. */
  readonly runtimeHandler?: string;
}

type PodSandboxState = 'SANDBOX_READY' | 'SANDBOX_NOTREADY';

export interface PodSandbox {
  readonly id: string;
  readonly metadata: PodSandboxMetadata;
  readonly state: PodSandboxState;
  readonly createdAt: number;
  readonly labels: StringMap;
  readonly annotations: StringMap;
  /** Of PodSandboxStatus.network; '' for host network or when there is none any more. */
  readonly ip: string;
  /** As the sandbox's config asked for; '' is the runtime's default. */
  readonly runtimeHandler?: string;
}

export interface ImageSpec {
  readonly image: string;
  readonly userSpecifiedImage: string;
  readonly runtimeHandler: string;
  readonly annotations: StringMap;
}

export interface Mount {
  /** Absolute, as the container's spec says. */
  readonly containerPath: string;
  /** '' with an `image`. */
  readonly hostPath: string;
  readonly readonly: boolean;
  /** What is mounted are the files of this image, or those at `imageSubPath` in it. */
  readonly image?: ImageSpec;
  readonly imageSubPath?: string;
  /** Whose the files are in the container's user namespace; as they are on the node when undefined. */
  readonly uidMappings?: readonly IDMapping[];
  readonly gidMappings?: readonly IDMapping[];
  /** Private when undefined. */
  readonly propagation?: 'PROPAGATION_PRIVATE' | 'PROPAGATION_HOST_TO_CONTAINER' | 'PROPAGATION_BIDIRECTIONAL';
  readonly recursiveReadOnly?: boolean;
}

export interface Device {
  readonly containerPath: string;
  readonly hostPath: string;
  /** Some of `r`, `w`, `m` (make). */
  readonly permissions: string;
}

interface ContainerMetadata {
  readonly name: string;
  /** Counts the containers of this name in a pod, from 0: the restart count. */
  readonly attempt: number;
}

export interface ContainerConfig {
  readonly metadata: ContainerMetadata;
  /** As the spec names it. */
  readonly image: string;
  /** What ImageService returned for it; by its name when undefined. */
  readonly imageRef?: string;
  /** The image's entrypoint when empty. */
  readonly command: readonly string[];
  readonly args: readonly string[];
  readonly workingDir: string;
  readonly envs: readonly { readonly key: string; readonly value: string }[];
  readonly mounts: readonly Mount[];
  /** For runtimes that isolate containers; others have those of the host. */
  readonly devices?: readonly Device[];
  /** Devices by the names of the Container Device Interface, which the runtime looks up. */
  readonly CDIDevices?: readonly { readonly name: string }[];
  readonly labels: StringMap;
  readonly annotations: StringMap;
  readonly logPath: string;
  /** Its input can be attached to. */
  readonly stdin?: boolean;
  /** The first one who detaches ends the input. */
  readonly stdinOnce?: boolean;
  readonly tty?: boolean;
  /** SIGTERM when undefined. */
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
  /** Why it exited: `Completed`, `Error`, `OOMKilled`, `StartError`…; '' otherwise. */
  readonly reason: string;
  readonly message: string;
  readonly labels: StringMap;
  readonly annotations: StringMap;
  /** Absolute path of its log. */
  readonly logPath: string;
  /** The images among them are named as in its config. */
  readonly mounts?: readonly { readonly image?: Pick<ImageSpec, 'image'> | null }[];
  /** Who its first process is; not every runtime tells. */
  readonly user?: { readonly linux?: LinuxContainerUser | null } | null;
}

export interface LinuxContainerUser {
  readonly uid: number;
  readonly gid: number;
  readonly supplementalGroups: readonly number[];
}

/** What a running container has used: of CRI's message what is told on. */
export interface ContainerStats {
  readonly id: string;
  /** When this was so. */
  readonly timestamp: number;
  /** Since the container started. */
  readonly cpuNanoseconds: number;
  /** What cannot be taken back at once. */
  readonly workingSetBytes: number;
  /** Disk space of the files that it has written over its image, where the runtime measures that. */
  readonly writableLayerBytes?: number | undefined;
}

/** Matches what has all these labels. */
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

/** A running program of an exec. Its user reads stdout and stderr to the end, or kills it. */
export interface ExecProcess {
  readonly stdin: Writable;
  readonly stdout: Readable;
  /** Silent with a terminal. */
  readonly stderr: Readable;
  /** The exit code, once all output has been read. */
  readonly exited: Promise<number>;
  /** Without a terminal it does nothing. */
  resize(size: TerminalSize): void;
  /** Ends it, and whatever it started. */
  kill(): void;
}

/** A running container's own streams. */
export interface Attachment {
  /** Undefined: the container has no input, or does not read it any more. To end it is to detach. */
  readonly stdin: Writable | undefined;
  /** What it writes from now on, until it ends. */
  output(stream: 'stdout' | 'stderr', signal: AbortSignal): AsyncIterable<Buffer>;
  /** Without a terminal it does nothing. */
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

/** One of the ways in which a runtime runs pods; a RuntimeClass names it. */
export interface RuntimeHandler {
  /** '' is the default. */
  readonly name: string;
  readonly features: { readonly recursiveReadOnlyMounts: boolean; readonly userNamespaces: boolean };
}

/** What CRI's Status says of a runtime's abilities. */
export interface RuntimeFeatures {
  /** By name. None: the runtime is too old to tell, and has none of their features. */
  readonly handlers: readonly RuntimeHandler[];
  /** Undefined: it does not tell, and cannot. */
  readonly supplementalGroupsPolicy?: boolean;
}

export interface RuntimeVersion {
  /** Prefix of container ids in the API: `containerd`, `process`. */
  readonly runtimeName: string;
  readonly runtimeVersion: string;
}

/** Calls reject with a RuntimeError when they fail. A call for an id that is gone succeeds where CRI says so (stop, remove). */
export interface RuntimeService extends AsyncDisposable {
  readonly version: RuntimeVersion;
  runPodSandbox(config: PodSandboxConfig): Promise<string>;
  /** Stops every process of the sandbox and gives its network back. Idempotent. */
  stopPodSandbox(podSandboxId: string): Promise<void>;
  /** Removes the sandbox and all its containers. Idempotent. */
  removePodSandbox(podSandboxId: string): Promise<void>;
  listPodSandbox(filter?: LabelFilter): Promise<readonly PodSandbox[]>;
  createContainer(podSandboxId: string, config: ContainerConfig, sandboxConfig: PodSandboxConfig): Promise<string>;
  startContainer(containerId: string): Promise<void>;
  /** Changes what a running container may use; a runtime that limits nothing has no such call. */
  updateContainerResources?(containerId: string, resources: LinuxContainerResources): Promise<void>;
  /** Signals the main process, waits, then kills all that is left; resolves when it has exited. Idempotent. */
  stopContainer(containerId: string, options: { readonly timeoutSeconds: number }): Promise<void>;
  /** Kills the container if it still runs, and forgets it; its log stays. Idempotent. */
  removeContainer(containerId: string): Promise<void>;
  /** With all details: CRI's ListContainers and ContainerStatus in one, as the kubelet always needs both. */
  listContainers(filter?: LabelFilter): Promise<readonly ContainerStatus[]>;
  containerStatus(containerId: string): Promise<ContainerStatus>;
  /** Of all running containers. */
  listContainerStats(): Promise<readonly ContainerStats[]>;
  /** Rejects with code `deadline-exceeded` after `timeoutSeconds`; 0 waits for ever. */
  execSync(
    containerId: string,
    command: readonly string[],
    options: { readonly timeoutSeconds: number },
  ): Promise<ExecSyncResponse>;
  /** CRI's Exec, with the streams themselves instead of a URL to them. */
  exec(containerId: string, command: readonly string[], options: { readonly tty: boolean }): Promise<ExecProcess>;
  /** CRI's Attach, with the streams themselves; a runtime without it is attached to by its logs. */
  attach?(containerId: string, options: { readonly stdin: boolean; readonly tty: boolean }): Promise<Attachment>;
  /** CRI's PortForward: a connection to what listens in the pod's network; a runtime without it is reached at the pod's address. */
  portForward?(podSandboxId: string, port: number): Promise<Duplex>;
  /** After the log file has been renamed: go on in a new one. */
  reopenContainerLog(containerId: string): Promise<void>;
  /** CRI's GetContainerEvents. The listener must not throw. Returns how to stop. */
  onContainerEvent(listener: (event: ContainerEvent) => void): () => void;
}

export interface Image {
  /** Names it in `ContainerConfig.imageRef`. */
  readonly id: string;
  /** Who runs its programs when the container does not say: a number, or a name that only the image knows. */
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

/** Whether and how a container's image can be had. */
export interface ImageService {
  /** The image if it is present, undefined if it would have to be pulled. */
  imageStatus(image: string): Promise<Image | undefined>;
  /** Rejects with a StartError. */
  pullImage(image: string, auth?: AuthConfig): Promise<void>;
}

export interface StoredImage {
  readonly id: string;
  /** With digests, then with tags. */
  readonly names: readonly string[];
  readonly sizeBytes: number;
  /** The runtime itself needs it. */
  readonly isPinned: boolean;
}

/** The images that a runtime keeps on the node's disk. Calls reject with a RuntimeError. */
export interface ImageStore {
  listImages(): Promise<readonly StoredImage[]>;
  /** With all its names. Idempotent. */
  removeImage(id: string): Promise<void>;
  /** A folder on the file system that holds them. */
  imageFolder(): Promise<string>;
}

/** The kubelet's port to the network of pods: CNI's ADD and DEL. */
export interface PodNetwork {
  /** Gives the sandbox an address, durably; the same again for the same id. Rejects with a RuntimeError. */
  setUpPod(podSandboxId: string): Promise<{ readonly ip: string }>;
  /** Gives the address back. Idempotent. */
  tearDownPod(podSandboxId: string): Promise<void>;
  /** Why pods cannot get an address yet, or undefined when they can. */
  notReadyReason(): string | undefined;
}
