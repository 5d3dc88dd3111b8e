import { mkdirSync } from 'node:fs';
import { dirname, join } from 'node:path';
import type { Duplex } from 'node:stream';
import { familyOf, findOfFamily, ipFamilyNames } from '@naru/api';
import { concurrencyLimit, messageOf, type Clock, type Logger } from '@naru/component';
import { ignoreNotFound, RuntimeError } from '../../errors.ts';
import { presentLogPath } from '../../log/log-path.ts';
import {
  labels,
  sandboxAddresses,
  type Attachment,
  type ContainerConfig,
  type ContainerEvent,
  type ContainerEventType,
  type ContainerState,
  type ContainerStats,
  type ContainerStatus,
  type ExecOptions,
  type ExecProcess,
  type ExecSyncResponse,
  type LabelFilter,
  type LinuxContainerResources,
  type PodSandbox,
  type PodSandboxConfig,
  type RuntimeService,
  type RuntimeVersion,
  type SandboxAddresses,
  type SandboxStats,
} from '../../runtime-service.ts';
import type { CriClient } from './cri-client.ts';
import { containerStatsOf, sandboxStatsOf, type ContainerStatsMessage, type SandboxStatsMessage } from './cri-stats.ts';
import { sandboxMessage } from './sandbox-message.ts';
import { portForwardProtocol } from '../../streaming/port-forward.ts';
import { attachByUrl, execByUrl, forwardByUrl, upgradeByUrl } from './stream-client.ts';

/** The polling interval for runtimes without GetContainerEvents: upstream's PLEG relist period. */
const RELIST_MS = 1000;
/** The delay before reconnecting the event stream. */
const RETRY_MS = 1000;
/** Added to the timeout passed to the runtime, to get the deadline of the gRPC call. */
const STOP_TIMEOUT_MS = 120_000;
const EXEC_TIMEOUT_MS = 10_000;
/** The forwarded connections that are opened at once. A runtime refuses streaming requests while 1,000 of its URLs are unused. */
const FORWARDS_OPENING_MAX = 64;

interface CriRuntimeOptions {
  readonly client: CriClient;
  /** The runtime's status poller, which is disposed together with this adapter. */
  readonly status: Disposable;
  /** The IP of hostNetwork pods. Its family is the primary one of all pods. */
  readonly nodeIP: string;
  readonly podLogsDir: string;
  /** Labels that are added to every sandbox and container. Those without them are never listed. */
  readonly ownerLabels?: Readonly<Record<string, string>>;
  readonly clock: Clock;
  readonly logger: Logger;
}

interface Sandbox extends Omit<PodSandbox, keyof SandboxAddresses> {}

interface ContainerSummary {
  readonly id: string;
  readonly podSandboxId: string;
  readonly state: ContainerState;
  readonly labels: Readonly<Record<string, string>>;
}

type StatusMessage = Omit<ContainerStatus, 'podSandboxId' | 'image'> & { readonly image?: { readonly image: string } };

interface EventMessage {
  readonly containerId: string;
  readonly containerEventType: ContainerEventType;
}

interface SandboxStatusMessage {
  readonly network?: { readonly ip: string; readonly additionalIps?: readonly { readonly ip: string }[] } | null;
  readonly linux?: { readonly namespaces?: { readonly options?: { readonly network: string } | null } | null } | null;
}

/** cri-dockerd reports "not yet" as Go's zero time, which is negative in nanoseconds. */
const milliseconds = (nanoseconds: number): number => Math.max(0, Math.floor(nanoseconds / 1e6));

/** The adapter for a CRI v1 runtime. It caches only immutable data: sandbox IPs and the statuses of exited containers. */
export class CriRuntime implements RuntimeService {
  version: RuntimeVersion = { runtimeName: 'remote', runtimeVersion: 'unknown' };
  readonly #options: CriRuntimeOptions;
  readonly #listeners = new Set<(event: ContainerEvent) => void>();
  readonly #stop = new AbortController();
  readonly #openForward = concurrencyLimit(FORWARDS_OPENING_MAX);
  readonly #addresses = new Map<string, SandboxAddresses>();
  readonly #ended = new Map<string, ContainerStatus>();
  /** The containers seen at the last relist, by id. */
  #seen = new Map<string, ContainerSummary>();

  constructor(options: CriRuntimeOptions) {
    this.#options = options;
  }

  /** Fetches the runtime's name and version. Rejects with a RuntimeError. */
  async readVersion(): Promise<void> {
    this.version = await this.#call<RuntimeVersion>('Version');
  }

  /** Starts delivering container events to listeners, reconnecting after runtime outages. */
  follow(): void {
    void this.#follow().catch((error: unknown) =>
      this.#options.logger.error({ err: error }, 'failed to watch container events'),
    );
  }

  async runPodSandbox(config: PodSandboxConfig): Promise<string> {
    mkdirSync(config.logDirectory, { recursive: true });
    const { runtimeHandler = '' } = config;
    const request = { config: this.#sandboxMessage(config), runtimeHandler };
    return (await this.#call<{ readonly podSandboxId: string }>('RunPodSandbox', request)).podSandboxId;
  }

  async stopPodSandbox(podSandboxId: string): Promise<void> {
    await ignoreNotFound(this.#call('StopPodSandbox', { podSandboxId }));
  }

  async removePodSandbox(podSandboxId: string): Promise<void> {
    await this.stopPodSandbox(podSandboxId);
    await ignoreNotFound(this.#call('RemovePodSandbox', { podSandboxId }));
    this.#addresses.delete(podSandboxId);
  }

  async listPodSandbox(filter: LabelFilter = {}): Promise<readonly PodSandbox[]> {
    const request = { filter: { ...filter, labelSelector: this.#withOwner(filter.labelSelector) } };
    const { items } = await this.#call<{ readonly items: readonly Sandbox[] }>('ListPodSandbox', request);
    const sandboxes = items.map(async (item) => {
      const addresses = item.state === 'SANDBOX_READY' ? await ignoreNotFound(this.#addressesOf(item.id)) : { ip: '' };
      return addresses && { ...item, createdAt: milliseconds(item.createdAt), ...addresses };
    });
    return (await Promise.all(sandboxes)).filter((each) => each !== undefined);
  }

  async createContainer(podSandboxId: string, config: ContainerConfig, sandbox: PodSandboxConfig): Promise<string> {
    mkdirSync(dirname(join(sandbox.logDirectory, config.logPath)), { recursive: true });
    const { image, imageRef = image, stopSignal, ...rest } = config;
    this.#checkMounts(config.mounts);
    await this.#checkCDIDevices(config.CDIDevices);
    const { containerId } = await this.#call<{ readonly containerId: string }>('CreateContainer', {
      podSandboxId,
      sandboxConfig: this.#sandboxMessage(sandbox),
      config: {
        ...rest,
        labels: this.#withOwner(config.labels),
        image: { image: imageRef, userSpecifiedImage: image },
        envs: config.envs.map(({ key, value }) => ({ key, value: Buffer.from(value) })),
        ...(stopSignal === undefined ? {} : { stopSignal: signalName(stopSignal) }),
      },
    });
    this.#emit(containerId, 'CONTAINER_CREATED_EVENT', sandbox.metadata.uid);
    return containerId;
  }

  async startContainer(containerId: string): Promise<void> {
    await this.#call('StartContainer', { containerId });
  }

  async updateContainerResources(containerId: string, linux: LinuxContainerResources): Promise<void> {
    await this.#call('UpdateContainerResources', { containerId, linux });
  }

  async stopContainer(containerId: string, { timeoutSeconds }: { readonly timeoutSeconds: number }): Promise<void> {
    const timeout = Math.ceil(timeoutSeconds);
    await ignoreNotFound(this.#call('StopContainer', { containerId, timeout }, timeout * 1000 + STOP_TIMEOUT_MS));
  }

  async removeContainer(containerId: string): Promise<void> {
    await ignoreNotFound(this.#call('RemoveContainer', { containerId }));
    this.#ended.delete(containerId);
  }

  async listContainers(filter: LabelFilter = {}): Promise<readonly ContainerStatus[]> {
    // Containers that were removed after the listing are omitted.
    const statuses = await Promise.all(
      (await this.#list(filter)).map(
        async ({ id, podSandboxId }) => await ignoreNotFound(this.#status(id, podSandboxId)),
      ),
    );
    return statuses.filter((each) => each !== undefined);
  }

  async containerStatus(containerId: string): Promise<ContainerStatus> {
    const summary = this.#seen.get(containerId) ?? (await this.#list({}, containerId))[0];
    if (summary === undefined) throw new RuntimeError('not-found', `container ${containerId} not found`);
    return await this.#status(containerId, summary.podSandboxId);
  }

  async containerPid(containerId: string): Promise<number | undefined> {
    type Verbose = { readonly info: { readonly info?: string } };
    const { info } = await this.#call<Verbose>('ContainerStatus', { containerId, verbose: true });
    return (JSON.parse(info.info ?? '{}') as { readonly pid?: number }).pid || undefined;
  }

  async listContainerStats(): Promise<readonly ContainerStats[]> {
    const { stats } = await this.#call<{ readonly stats: readonly ContainerStatsMessage[] }>('ListContainerStats');
    return stats.flatMap((each) => containerStatsOf(each) ?? []);
  }

  async exitedLayerUsage(filter: LabelFilter): Promise<{ readonly bytes: number; readonly inodes: number }> {
    const request = { filter };
    const { stats } = await this.#call<{ readonly stats: readonly ContainerStatsMessage[] }>(
      'ListContainerStats',
      request,
    );
    const exited = stats.filter((each) => containerStatsOf(each) === undefined);
    const total = (field: 'usedBytes' | 'inodesUsed'): number =>
      exited.reduce((sum, { writableLayer }) => sum + (writableLayer?.[field]?.value ?? 0), 0);
    return { bytes: total('usedBytes'), inodes: total('inodesUsed') };
  }

  /** Asks for each sandbox alone, because containerd fails ListPodSandboxStats as a whole while any sandbox is stopping. */
  async listPodSandboxStats(): Promise<ReadonlyMap<string, SandboxStats>> {
    const filter = { state: { state: 'SANDBOX_READY' }, labelSelector: this.#options.ownerLabels };
    const { items } = await this.#call<{ readonly items: readonly Sandbox[] }>('ListPodSandbox', { filter });
    const entries = items.map(async ({ id: podSandboxId, metadata }) => {
      const { stats } = await this.#call<{ readonly stats: SandboxStatsMessage }>('PodSandboxStats', { podSandboxId });
      return [metadata.uid, sandboxStatsOf(stats)] as const;
    });
    return new Map(
      (await Promise.allSettled(entries)).flatMap((each) => (each.status === 'fulfilled' ? [each.value] : [])),
    );
  }

  async execSync(
    containerId: string,
    command: readonly string[],
    { timeoutSeconds }: { readonly timeoutSeconds: number },
  ): Promise<ExecSyncResponse> {
    const timeout = Math.ceil(timeoutSeconds);
    const timeoutMs = timeout === 0 ? 0 : timeout * 1000 + EXEC_TIMEOUT_MS;
    return await this.#call<ExecSyncResponse>('ExecSync', { containerId, cmd: command, timeout }, timeoutMs);
  }

  async exec(
    containerId: string,
    command: readonly string[],
    { stdin = true, tty }: ExecOptions,
  ): Promise<ExecProcess> {
    const streams = { tty, stdin, stdout: true, stderr: !tty };
    return await execByUrl(await this.#url('Exec', { containerId, cmd: command, ...streams }), streams);
  }

  async attach(containerId: string, options: { readonly stdin: boolean; readonly tty: boolean }): Promise<Attachment> {
    const { stdin, tty } = options;
    const url = await this.#url('Attach', { containerId, stdin, tty, stdout: true, stderr: !tty });
    return await attachByUrl(url, { stdin, tty });
  }

  async portForward(podSandboxId: string, port: number): Promise<Duplex> {
    return await this.#openForward(
      async () => await forwardByUrl(await this.#url('PortForward', { podSandboxId, port: [port] }), port),
    );
  }

  async portForwardSession(podSandboxId: string): Promise<Duplex> {
    return await upgradeByUrl(await this.#url('PortForward', { podSandboxId }), portForwardProtocol);
  }

  async reopenContainerLog(containerId: string): Promise<void> {
    await this.#call('ReopenContainerLog', { containerId });
  }

  onContainerEvent(listener: (event: ContainerEvent) => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  /** Disconnects from the runtime. Containers keep running. */
  async [Symbol.asyncDispose](): Promise<void> {
    this.#stop.abort();
    this.#listeners.clear();
    this.#options.status[Symbol.dispose]();
    this.#options.client[Symbol.dispose]();
  }

  /** Rejects a subPath of an image volume on containerd before 2.2, which would silently mount the whole image. */
  #checkMounts(mounts: ContainerConfig['mounts']): void {
    const { runtimeVersion } = this.version;
    if (!this.#isContainerdBefore('2.2.0')) return;
    const mount = mounts.find(({ imageSubPath = '' }) => imageSubPath !== '');
    if (mount === undefined) return;
    const problem = `subPath ${JSON.stringify(mount.imageSubPath)} of an image volume needs containerd 2.2 or later; this node has ${runtimeVersion}`;
    throw new RuntimeError('unimplemented', `ImageVolumeMountFailed: ${problem}`);
  }

  /** Rejects CDI devices if containerd would silently start the container without them. */
  async #checkCDIDevices(devices: ContainerConfig['CDIDevices'] = []): Promise<void> {
    const device = devices.find(({ isOptional }) => isOptional !== true);
    const { runtimeName, runtimeVersion } = this.version;
    if (device === undefined || runtimeName !== 'containerd') return;
    const needs = (what: string): RuntimeError =>
      new RuntimeError('unimplemented', `CDI device ${device.name} needs ${what}`);
    if (this.#isContainerdBefore('1.7.2')) throw needs(`containerd 1.7.2 or later; this node has ${runtimeVersion}`);
    const { info } = await this.#call<{ readonly info: { readonly config?: string } }>('Status', { verbose: true });
    const { enableCDI } = JSON.parse(info.config ?? '{}') as { readonly enableCDI?: boolean };
    if (enableCDI === false) throw needs("enable_cdi = true in containerd's configuration");
  }

  #isContainerdBefore(version: string): boolean {
    const { runtimeName, runtimeVersion } = this.version;
    const numbers = (text: string): number[] => (text.match(/\d+/gu) ?? []).map(Number);
    const own = numbers(runtimeVersion);
    const difference = numbers(version).map((each, i) => (own[i] ?? 0) - each);
    return runtimeName === 'containerd' && (difference.find((each) => each !== 0) ?? 0) < 0;
  }

  async #call<T>(method: string, request: object = {}, timeoutMs?: number): Promise<T> {
    const options = timeoutMs === undefined ? {} : { timeoutMs };
    return await this.#options.client.call<T>('RuntimeService', method, request, options);
  }

  #withOwner(given: Readonly<Record<string, string>> = {}): Readonly<Record<string, string>> {
    return { ...given, ...this.#options.ownerLabels };
  }

  #sandboxMessage(config: PodSandboxConfig): object {
    return sandboxMessage({ ...config, labels: this.#withOwner(config.labels) });
  }

  async #url(method: 'Exec' | 'Attach' | 'PortForward', request: object): Promise<string> {
    return (await this.#call<{ readonly url: string }>(method, request)).url;
  }

  async #list(filter: LabelFilter, id = ''): Promise<readonly ContainerSummary[]> {
    const request = { filter: { ...filter, id, labelSelector: this.#withOwner(filter.labelSelector) } };
    return (await this.#call<{ readonly containers: readonly ContainerSummary[] }>('ListContainers', request))
      .containers;
  }

  /** Fetches a sandbox's IPs with PodSandboxStatus, since ListPodSandbox omits them. */
  async #addressesOf(podSandboxId: string): Promise<SandboxAddresses> {
    const known = this.#addresses.get(podSandboxId);
    if (known !== undefined) return known;
    const { status } = await this.#call<{ readonly status?: SandboxStatusMessage | null }>('PodSandboxStatus', {
      podSandboxId,
    });
    const isHostNetwork = status?.linux?.namespaces?.options?.network === 'NODE';
    const { nodeIP } = this.#options;
    const reported = [status?.network, ...(status?.network?.additionalIps ?? [])].flatMap((each) => each?.ip || []);
    const families = [...new Set([familyOf(nodeIP), ...ipFamilyNames])];
    const ips = isHostNetwork ? [nodeIP] : families.flatMap((family) => findOfFamily(reported, family) ?? []);
    const addresses = sandboxAddresses(ips);
    // cri-dockerd lists a sandbox as ready before its network is set up.
    if (ips.length > 0) this.#addresses.set(podSandboxId, addresses);
    return addresses;
  }

  async #status(containerId: string, podSandboxId: string): Promise<ContainerStatus> {
    const known = this.#ended.get(containerId);
    if (known !== undefined) return known;
    const { status } = await this.#call<{ readonly status: StatusMessage }>('ContainerStatus', { containerId });
    const { createdAt, startedAt, finishedAt, image, logPath, state } = status;
    const read: ContainerStatus = {
      ...status,
      podSandboxId,
      image: image?.image ?? '',
      logPath: state === 'CONTAINER_RUNNING' ? logPath : presentLogPath(logPath, this.#options.podLogsDir),
      createdAt: milliseconds(createdAt),
      startedAt: milliseconds(startedAt),
      finishedAt: milliseconds(finishedAt),
    };
    if (read.state === 'CONTAINER_EXITED') this.#ended.set(containerId, read);
    return read;
  }

  async #follow(): Promise<void> {
    const { client, clock } = this.#options;
    const { signal } = this.#stop;
    let supportsEvents = true;
    while (!signal.aborted) {
      try {
        // Catch up on changes that happened while the event stream was not connected.
        await this.#relist();
        if (supportsEvents)
          await client.stream(
            'RuntimeService',
            'GetContainerEvents',
            {},
            { signal, timeoutMs: 0, onMessage: (message) => void this.#onEvent(message as EventMessage) },
          );
      } catch (error) {
        if (error instanceof RuntimeError && error.code === 'unimplemented') supportsEvents = false;
        else if (!signal.aborted)
          this.#options.logger.debug({ err: messageOf(error) }, 'container runtime is unavailable');
      }
      await clock.sleep(supportsEvents ? RETRY_MS : RELIST_MS, { signal }).catch(() => undefined);
    }
  }

  /** Forwards an event with its pod's uid. An unknown container triggers a relist, which finds its pod. */
  async #onEvent({ containerId, containerEventType: type }: EventMessage): Promise<void> {
    const known = this.#seen.get(containerId);
    if (known !== undefined) {
      this.#emit(containerId, type, known.labels[labels.podUid] ?? '');
      return;
    }
    await this.#relist().catch(() => undefined);
  }

  async #relist(): Promise<void> {
    const now = new Map((await this.#list({})).map((each) => [each.id, each]));
    const before = this.#seen;
    this.#seen = now;
    for (const [id, { state, labels: of }] of now)
      if (before.get(id)?.state !== state) this.#emit(id, eventOf(state), of[labels.podUid] ?? '');
    for (const [id, { labels: of }] of before) {
      if (now.has(id)) continue;
      this.#ended.delete(id);
      this.#emit(id, 'CONTAINER_DELETED_EVENT', of[labels.podUid] ?? '');
    }
  }

  #emit(containerId: string, type: ContainerEventType, podUid: string): void {
    for (const listener of this.#listeners) listener({ containerId, type, podUid });
  }
}

function eventOf(state: ContainerState): ContainerEventType {
  switch (state) {
    case 'CONTAINER_CREATED':
      return 'CONTAINER_CREATED_EVENT';
    case 'CONTAINER_RUNNING':
      return 'CONTAINER_STARTED_EVENT';
    case 'CONTAINER_EXITED':
    case 'CONTAINER_UNKNOWN':
      return 'CONTAINER_STOPPED_EVENT';
    default:
      return state satisfies never;
  }
}

/** Converts a signal name to CRI's enum name: `SIGRTMIN+1` becomes SIGRTMINPLUS1. */
function signalName(signal: string): string {
  return signal.replace('+', 'PLUS').replace('-', 'MINUS');
}
