import { spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { existsSync, mkdirSync, readdirSync, rmSync } from 'node:fs';
import { join, normalize } from 'node:path';
import { messageOf, startTimeout, type Clock, type Logger } from '@naru/component';
import { removeTree } from '@naru/node';
import { sendSignal } from '@naru/node/processes';
import { RuntimeError } from '../../errors.ts';
import {
  type Attachment,
  type ContainerConfig,
  type ContainerEvent,
  type ContainerStats,
  type ContainerStatus,
  type ExecProcess,
  type ExecSyncResponse,
  type LabelFilter,
  type LogLimit,
  type PodNetwork,
  type PodSandbox,
  type PodSandboxConfig,
  type RuntimeService,
} from '../../runtime-service.ts';
import type { VolumeAccess } from '../../volume/access/volume-access.ts';
import { resolveProgram, withoutBlocking, type Invocation } from './container-program.ts';
import { readJson, writeJson, type ContainerRecord, type SandboxRecord } from './container-record.ts';
import { exitCodeOf, startExec } from './exec-process.ts';
import { MountLinks } from './mount-links.ts';
import { isSamePidNamespace, pidNamespaceId } from './proc-stat.ts';
import { ProcessContainer, removeContainerDir } from './process-container.ts';
import { ProcessUsage } from './process-usage.ts';
import { imageDefaults } from './process-images.ts';

/** The limit on captured execSync output per stream. The rest is dropped, as upstream does for probes. */
const EXEC_OUTPUT_BYTES_MAX = 16 * 1024 * 1024;

interface ProcessRuntimeOptions {
  /** Holds `sandboxes/` and `containers/`. */
  readonly dir: string;
  /** It is disposed with the runtime. */
  readonly access: VolumeAccess;
  readonly network: PodNetwork;
  readonly runtimeVersion: string;
  readonly nodeName: string;
  /** Address of pods with hostNetwork. */
  readonly nodeIP: string;
  /** The default PATH of containers. */
  readonly path: string;
  /** ADDRESS:PORT of the cluster's DNS. */
  readonly dnsServer?: string | undefined;
  readonly clock: Clock;
  readonly logger: Logger;
}

/**
 * Runs containers as host processes. All state that must survive a kubelet restart is on disk or in each container's shim, and
 * `start` recovers it.
 */
export class ProcessRuntime implements RuntimeService {
  readonly version: { readonly runtimeName: string; readonly runtimeVersion: string };
  readonly #options: ProcessRuntimeOptions;
  readonly #sandboxesDir: string;
  readonly #containersDir: string;
  readonly #sandboxes = new Map<string, SandboxRecord>();
  readonly #containers = new Map<string, ProcessContainer>();
  readonly #listeners = new Set<(event: ContainerEvent) => void>();
  readonly #links: MountLinks;
  readonly #usage = new ProcessUsage();
  readonly #bootId = pidNamespaceId();
  #logLimit: LogLimit | undefined;

  constructor(options: ProcessRuntimeOptions) {
    this.#options = options;
    this.#links = new MountLinks(options.access, options.logger);
    this.version = { runtimeName: 'process', runtimeVersion: options.runtimeVersion };
    this.#sandboxesDir = join(options.dir, 'sandboxes');
    this.#containersDir = join(options.dir, 'containers');
  }

  /** Loads the state from disk, and adopts the containers that are still running. */
  async start(): Promise<void> {
    for (const dir of [this.#sandboxesDir, this.#containersDir]) mkdirSync(dir, { recursive: true });
    for (const file of readdirSync(this.#sandboxesDir)) {
      if (!file.endsWith('.json')) {
        // A temporary file left by an interrupted write.
        rmSync(join(this.#sandboxesDir, file), { force: true });
        continue;
      }
      const record = readJson(join(this.#sandboxesDir, file)) as SandboxRecord;
      this.#sandboxes.set(record.id, record);
      // After a reboot the sandbox is dead. The pod restarts in a new one, and reruns its init containers.
      if (!isSamePidNamespace(record.bootId, this.#bootId)) await this.stopPodSandbox(record.id);
    }
    for (const id of readdirSync(this.#containersDir)) {
      const dir = join(this.#containersDir, id);
      // A directory without a record is left from an interrupted creation or removal, and has no running process.
      if (!existsSync(join(dir, 'container.json'))) await removeContainerDir(dir);
      else this.#containers.set(id, ProcessContainer.load(dir, this.#containerOptions(id)));
    }
    for (const { record } of this.#containers.values()) this.#links.retain(record.id, record.config.mounts);
    await Promise.all([...this.#containers.values()].map(async (container) => await container.adopt()));
    for (const { record, hasExited } of this.#containers.values()) if (hasExited) void this.#unlinkMounts(record);
  }

  get sandboxIds(): ReadonlySet<string> {
    return new Set(this.#sandboxes.keys());
  }

  async runPodSandbox(config: PodSandboxConfig): Promise<string> {
    const id = randomBytes(32).toString('hex');
    const ip = config.hostNetwork ? this.#options.nodeIP : (await this.#options.network.setUpPod(id)).ip;
    this.#putSandbox({ id, config, createdAt: this.#options.clock.now(), ip, stopped: false, bootId: this.#bootId });
    return id;
  }

  async stopPodSandbox(podSandboxId: string): Promise<void> {
    const record = this.#sandboxes.get(podSandboxId);
    if (record === undefined) return;
    await Promise.all(
      this.#containersOf(podSandboxId).map(
        async (each) => await this.stopContainer(each.record.id, { timeoutSeconds: 0 }),
      ),
    );
    if (!record.stopped) this.#putSandbox({ ...record, stopped: true });
    await this.#options.network.tearDownPod(podSandboxId);
  }

  async removePodSandbox(podSandboxId: string): Promise<void> {
    await this.stopPodSandbox(podSandboxId);
    for (const container of this.#containersOf(podSandboxId)) await this.removeContainer(container.record.id);
    this.#sandboxes.delete(podSandboxId);
    rmSync(join(this.#sandboxesDir, `${podSandboxId}.json`), { force: true });
  }

  async listPodSandbox(filter: LabelFilter = {}): Promise<readonly PodSandbox[]> {
    return [...this.#sandboxes.values()]
      .filter((record) => matches(record.config.labels, filter))
      .map(({ id, config, createdAt, ip, stopped }) => ({
        id,
        metadata: config.metadata,
        state: stopped ? 'SANDBOX_NOTREADY' : 'SANDBOX_READY',
        createdAt,
        labels: config.labels,
        annotations: config.annotations,
        ip: stopped ? '' : ip,
      }));
  }

  async createContainer(podSandboxId: string, config: ContainerConfig, sandbox: PodSandboxConfig): Promise<string> {
    const record = this.#sandboxes.get(podSandboxId);
    if (record === undefined || record.stopped)
      throw new RuntimeError('not-found', `sandbox ${podSandboxId} is not running`);
    const id = randomBytes(32).toString('hex');
    const dir = join(this.#containersDir, id);
    const container: ContainerRecord = {
      id,
      podSandboxId,
      config,
      createdAt: this.#options.clock.now(),
      logPath: join(sandbox.logDirectory, config.logPath),
      env: this.#environment(config, { sandbox: record, root: join(dir, 'root') }),
      // normalize keeps `..` from leaving the root.
      cwd: join(dir, 'root', normalize(`/${config.workingDir}`)),
      podUid: sandbox.metadata.uid,
    };
    try {
      const root = join(dir, 'root');
      await this.#links.link(id, config.mounts, root);
      await this.#options.access.call({ volume: root, paths: [container.cwd] }, 'makeDirectory', container.cwd);
      writeJson(join(dir, 'container.json'), container);
    } catch (error) {
      await this.#unlinkMounts(container);
      await removeTree(dir);
      throw error;
    }
    this.#containers.set(
      id,
      new ProcessContainer({ ...this.#containerOptions(id, sandbox.metadata.uid), dir, record: container }),
    );
    this.#emit({ containerId: id, type: 'CONTAINER_CREATED_EVENT', podUid: sandbox.metadata.uid });
    return id;
  }

  async startContainer(containerId: string): Promise<void> {
    await this.#container(containerId).start();
  }

  async stopContainer(containerId: string, options: { readonly timeoutSeconds: number }): Promise<void> {
    await this.#containers.get(containerId)?.stop(options.timeoutSeconds);
    await this.#links.unlinked(containerId);
  }

  async removeContainer(containerId: string): Promise<void> {
    const container = this.#containers.get(containerId);
    if (container === undefined) return;
    if (container.isRunning) await container.stop(0);
    await this.#unlinkMounts(container.record);
    await container.remove();
    this.#containers.delete(containerId);
    this.#emit({ containerId, type: 'CONTAINER_DELETED_EVENT', podUid: container.record.podUid });
  }

  async listContainers(filter: LabelFilter = {}): Promise<readonly ContainerStatus[]> {
    const found = [...this.#containers.values()].filter(({ record }) => matches(record.config.labels, filter));
    for (const container of found) if (container.isRunning) container.check();
    return found.map((container) => container.status());
  }

  async containerStatus(containerId: string): Promise<ContainerStatus> {
    return this.#container(containerId).status();
  }

  async containerPid(containerId: string): Promise<number | undefined> {
    const { isRunning, leader } = this.#container(containerId);
    return isRunning ? leader?.pid : undefined;
  }

  async listContainerStats(): Promise<readonly ContainerStats[]> {
    const timestamp = this.#options.clock.now();
    const running = [...this.#containers.values()].filter((container) => container.isRunning);
    const leaders = new Map(
      running.flatMap(({ leader, record }) => (leader === undefined ? [] : [[record.id, leader]])),
    );
    // Only anonymous memory is attributed to a container, so all three amounts are the same.
    return [...this.#usage.read(leaders)].map(([id, usage]) => {
      const memory = { usageBytes: usage.workingSetBytes, rssBytes: usage.workingSetBytes };
      return { id, timestamp, ...usage, memory };
    });
  }

  async execSync(
    containerId: string,
    command: readonly string[],
    options: { readonly timeoutSeconds: number },
  ): Promise<ExecSyncResponse> {
    const { file, args, env, cwd } = withoutBlocking(this.#options.access, await this.#programOf(containerId, command));
    return await run(file, args, { env, cwd, timeoutMs: options.timeoutSeconds * 1000 });
  }

  async exec(
    containerId: string,
    command: readonly string[],
    options: { readonly tty: boolean },
  ): Promise<ExecProcess> {
    const { dir } = this.#container(containerId);
    const terminal = options.tty ? await this.#terminal() : undefined;
    return await startExec(await this.#programOf(containerId, command), {
      access: this.#options.access,
      dir,
      terminal,
    });
  }

  async attach(containerId: string, options: { readonly stdin: boolean }): Promise<Attachment> {
    return this.#running(containerId).attach(options);
  }

  async reopenContainerLog(containerId: string): Promise<void> {
    this.#container(containerId).reopenLog();
  }

  limitLogs(limit: LogLimit): void {
    this.#logLimit = limit;
  }

  onContainerEvent(listener: (event: ContainerEvent) => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  /** Stops watching all containers, which keep running. */
  async [Symbol.asyncDispose](): Promise<void> {
    for (const container of this.#containers.values()) container[Symbol.dispose]();
    this.#listeners.clear();
    this.#options.access[Symbol.dispose]();
  }

  #container(id: string): ProcessContainer {
    const container = this.#containers.get(id);
    if (container === undefined) throw new RuntimeError('not-found', `container ${id} not found`);
    return container;
  }

  async #programOf(containerId: string, command: readonly string[]): Promise<Invocation> {
    const { record, dir } = this.#running(containerId);
    const { env, cwd } = record;
    const [program = '', ...args] = command;
    const places = { root: join(dir, 'root'), cwd, path: env['PATH'] ?? '' };
    const file = await resolveProgram(this.#options.access, program, places);
    // Nothing would kill a command that starts after its container has exited.
    this.#running(containerId);
    return { file, args, env, cwd };
  }

  #running(id: string): ProcessContainer {
    const container = this.#container(id);
    if (!container.isRunning) throw new RuntimeError('failed-precondition', 'container is not running');
    return container;
  }

  async #terminal(): Promise<string> {
    const found = await this.#findTerminal();
    if (found === undefined)
      throw new RuntimeError(
        'failed-precondition',
        'failed to allocate a TTY: "script" was not found on the node; install util-linux',
      );
    return found;
  }

  async #findTerminal(): Promise<string | undefined> {
    const { access, path } = this.#options;
    return await resolveProgram(access, 'script', { root: '/', cwd: '/', path }).catch(() => undefined);
  }

  #containersOf(podSandboxId: string): readonly ProcessContainer[] {
    return [...this.#containers.values()].filter(({ record }) => record.podSandboxId === podSandboxId);
  }

  async #unlinkMounts({ id, config }: ContainerRecord): Promise<void> {
    await this.#links.unlink(id, config.mounts);
  }

  #containerOptions(id: string, podUid?: string) {
    const { access, path, clock, logger } = this.#options;
    return {
      access,
      path,
      clock,
      logger,
      bootId: this.#bootId,
      logLimit: () => this.#logLimit,
      findTerminal: async () => await this.#findTerminal(),
      onEvent: (type: ContainerEvent['type']) => {
        const record = this.#containers.get(id)?.record;
        // Unlink on exit, since the pod's volumes are unmounted before its containers are removed.
        if (type === 'CONTAINER_STOPPED_EVENT' && record !== undefined) void this.#unlinkMounts(record);
        this.#emit({ containerId: id, type, podUid: podUid ?? record?.podUid ?? '' });
      },
    };
  }

  #environment(config: ContainerConfig, where: { readonly sandbox: SandboxRecord; readonly root: string }) {
    const { metadata, hostname } = where.sandbox.config;
    const env: Record<string, string> = { PATH: this.#options.path, HOSTNAME: hostname, POD_IP: where.sandbox.ip };
    const defaults = imageDefaults(config.image);
    if (defaults.entrypoint.length > 0)
      Object.assign(env, defaults.env, {
        POD_NAME: metadata.name,
        POD_NAMESPACE: metadata.namespace,
        NODE_NAME: this.#options.nodeName,
      });
    // Containers use the host's resolv.conf, and port 53 needs root, so the DNS address is passed in a variable.
    if (this.#options.dnsServer !== undefined) env['NARU_DNS'] = this.#options.dnsServer;
    for (const { key, value } of config.envs) env[key] = value;
    env['NARU_ROOT'] = where.root;
    return env;
  }

  #putSandbox(record: SandboxRecord): void {
    writeJson(join(this.#sandboxesDir, `${record.id}.json`), record);
    this.#sandboxes.set(record.id, record);
  }

  #emit(event: ContainerEvent): void {
    for (const listener of this.#listeners) listener(event);
  }
}

function matches(have: Readonly<Record<string, string>>, { labelSelector }: LabelFilter): boolean {
  if (labelSelector === undefined) return true;
  return Object.entries(labelSelector).every(([key, value]) => have[key] === value);
}

async function run(
  file: string,
  args: readonly string[],
  options: { readonly env: Readonly<Record<string, string>>; readonly cwd: string; readonly timeoutMs: number },
): Promise<ExecSyncResponse> {
  return await new Promise<ExecSyncResponse>((resolve, reject) => {
    const child = spawn(file, args, {
      cwd: options.cwd,
      env: { ...options.env },
      stdio: ['ignore', 'pipe', 'pipe'],
      detached: true,
    });
    const collect = (stream: NodeJS.ReadableStream): Buffer[] => {
      const chunks: Buffer[] = [];
      let bytes = 0;
      stream.on('data', (chunk: Buffer) => {
        if (bytes < EXEC_OUTPUT_BYTES_MAX) chunks.push(chunk.subarray(0, EXEC_OUTPUT_BYTES_MAX - bytes));
        bytes += chunk.length;
      });
      return chunks;
    };
    const stdout = collect(child.stdout);
    const stderr = collect(child.stderr);
    const cancelTimeout =
      options.timeoutMs > 0
        ? startTimeout(options.timeoutMs, () => {
            if (child.pid !== undefined) sendSignal(-child.pid, 'SIGKILL');
            child.stdout.destroy();
            child.stderr.destroy();
            reject(new RuntimeError('deadline-exceeded', `command timed out after ${options.timeoutMs / 1000}s`));
          })
        : undefined;
    child.on('error', (error) => {
      cancelTimeout?.();
      reject(new RuntimeError('start-failed', messageOf(error), { cause: error }));
    });
    child.on('close', (code, signal) => {
      cancelTimeout?.();
      resolve({ stdout: Buffer.concat(stdout), stderr: Buffer.concat(stderr), exitCode: exitCodeOf(code, signal) });
    });
  });
}
