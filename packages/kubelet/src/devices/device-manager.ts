/** Tracks the devices that device plugins advertise, and allocates them to containers (kubelet/cm/devicemanager). */
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import {
  initAndRegularContainers,
  isBackedByClaim,
  isExtendedResource,
  isSidecar,
  type Container,
  type Pod,
  type Stored,
} from '@naru/api';
import { messageOf, writeDurablySync, type Clock, type Logger } from '@naru/component';
import { SOCKET_PATH_BYTES_MAX } from '../grpc/grpc-client.ts';
import { GrpcServer } from '../grpc/grpc-server.ts';
import { chooseDevices, deviceCandidates, requestedDevices, type DeviceIds } from '../plan/device-allocation.ts';
import { specOf } from '../plan/pod-spec.ts';
import type { PluginHandler, PluginInfo } from '../plugins/plugin-watcher.ts';
import { DevicePlugin, type DeviceAccess, type DevicePluginOptions } from './device-plugin.ts';

const VERSION = 'v1beta1';
/** The registration socket, whose name is fixed by the device plugin API. */
const SOCKET = 'kubelet.sock';
const STATE = 'devices.json';

interface Allocation {
  readonly podUid: string;
  readonly container: string;
  readonly resource: string;
  readonly ids: DeviceIds;
  readonly access: DeviceAccess;
}

/** The checkpoint, which preserves allocations across kubelet restarts. */
interface SavedState {
  /** Names of the resources that plugins have registered. */
  readonly resources: readonly string[];
  readonly allocations: readonly Allocation[];
}

/** @throws Error if the text is not a saved state */
function parseState(text: string): SavedState {
  const state = JSON.parse(text) as SavedState;
  const areStrings = (values: readonly unknown[]): boolean => values.every((each) => typeof each === 'string');
  const isValid = ({ podUid, container, resource, ids, access }: Allocation): boolean =>
    areStrings([podUid, container, resource]) && areStrings(ids) && typeof access === 'object';
  if (!areStrings(state.resources) || !state.allocations.every(isValid)) throw new Error('unexpected content');
  return state;
}

interface DeviceCount {
  readonly capacity: number;
  readonly allocatable: number;
}

interface RegisterRequest {
  readonly version: string;
  readonly endpoint: string;
  readonly resourceName: string;
  readonly options?: DevicePluginOptions | null;
}

interface DeviceManagerOptions {
  readonly dir: string;
  /** The uids of the active pods. Devices allocated to any other pod are freed. Undefined until all pods are known. */
  readonly activePods: () => ReadonlySet<string> | undefined;
  /** Called when the node's devices or their health change. */
  readonly onChange: () => void;
  readonly clock: Clock;
  readonly logger: Logger;
}

export class DeviceManager implements PluginHandler, AsyncDisposable {
  readonly #options: DeviceManagerOptions;
  readonly #plugins = new Map<string, DevicePlugin>();
  /** Resources whose plugin is gone. The node reports them with a capacity of 0. */
  readonly #removedResources = new Set<string>();
  #allocations: readonly Allocation[] = [];
  #server: GrpcServer | undefined;
  /** Serializes allocations, so that no device is allocated twice. */
  #last: Promise<unknown> = Promise.resolve();

  constructor(options: DeviceManagerOptions) {
    this.#options = options;
  }

  async start(): Promise<void> {
    const { dir, logger } = this.#options;
    mkdirSync(dir, { recursive: true, mode: 0o750 });
    // Running plugins notice that the sockets were deleted, and register again. Other files belong to the plugins and are kept.
    for (const entry of readdirSync(dir, { withFileTypes: true }))
      if (entry.isSocket()) rmSync(join(dir, entry.name), { force: true });
    const file = join(dir, STATE);
    if (existsSync(file))
      try {
        const { resources, allocations } = parseState(readFileSync(file, 'utf8'));
        this.#allocations = allocations;
        // These resources have a capacity of 0 until their plugins register again.
        for (const resource of resources) this.#removedResources.add(resource);
      } catch (error) {
        logger.error(
          { path: file, err: messageOf(error) },
          'device checkpoint is damaged and ignored; delete the pods that use devices',
        );
      }
    const path = join(dir, SOCKET);
    if (Buffer.byteLength(path) > SOCKET_PATH_BYTES_MAX) {
      logger.error({ path }, 'device plugins cannot register: the socket path is too long; use a shorter --root-dir');
      return;
    }
    const service = { proto: 'device-plugin-v1beta1.proto', package: VERSION, name: 'Registration' };
    this.#server = await GrpcServer.listen(path, service, {
      Register: (request) => {
        this.#register(request as unknown as RegisterRequest);
        return {};
      },
    });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const plugin of this.#plugins.values()) plugin[Symbol.dispose]();
    await this.#server?.[Symbol.asyncDispose]();
  }

  /** Registers a device plugin that the plugin watcher has discovered. */
  async register({ name, endpoint, supportedVersions }: PluginInfo): Promise<void> {
    if (!supportedVersions.includes(VERSION))
      throw new Error(
        `device plugin ${name} does not support version ${VERSION}; its versions are: ${supportedVersions.join(', ')}`,
      );
    await Promise.resolve(this.#addPlugin(name, endpoint, {}));
  }

  async deregister(name: string): Promise<void> {
    await Promise.resolve(this.#plugins.get(name)?.[Symbol.dispose]());
  }

  /** Capacity and allocatable device counts, by resource name. */
  get counts(): Readonly<Record<string, DeviceCount>> {
    for (const [resource, plugin] of this.#plugins)
      if (plugin.isStopGraceExpired) {
        this.#plugins.delete(resource);
        this.#removedResources.add(resource);
      }
    return Object.fromEntries([
      ...[...this.#removedResources].map((resource) => [resource, { capacity: 0, allocatable: 0 }] as const),
      ...[...this.#plugins].map(
        ([resource, { count, healthy }]) => [resource, { capacity: count, allocatable: healthy.length }] as const,
      ),
    ]);
  }

  /** Allocates devices to the pod's containers, keeping existing allocations. @throws Error with upstream's message */
  async allocate(pod: Stored<Pod>): Promise<void> {
    if (!initAndRegularContainers(pod.spec).some((each) => this.#requested(pod, each).length > 0)) return;
    const run = this.#last.then(async () => await this.#allocateAll(pod));
    this.#last = run.catch(() => undefined);
    await run;
  }

  /** Calls PreStartContainer on the container's plugins, and returns the settings that give it access to its devices. */
  async prepare(pod: Stored<Pod>, container: Container): Promise<readonly DeviceAccess[]> {
    const own = this.#allocations.filter(
      (each) => each.podUid === pod.metadata.uid && each.container === container.name,
    );
    for (const { resource, ids } of own) await this.#plugins.get(resource)?.preStart(ids);
    return own.map(({ access }) => access);
  }

  #requested(pod: Pod, container: Container): ReturnType<typeof requestedDevices> {
    return requestedDevices(
      container,
      (resource) =>
        (this.#plugins.has(resource) || this.#removedResources.has(resource)) && !isBackedByClaim(pod, resource),
    );
  }

  async #allocateAll(pod: Stored<Pod>): Promise<void> {
    const active = this.#options.activePods();
    const uid = pod.metadata.uid;
    this.#allocations = this.#allocations.filter(({ podUid }) => podUid === uid || active?.has(podUid) !== false);
    const { initContainers = [], containers } = specOf(pod);
    for (const container of initContainers) await this.#allocateContainer(pod, container, initContainers);
    for (const container of containers) await this.#allocateContainer(pod, container, initContainers);
    this.#save();
  }

  #save(): void {
    const state: SavedState = {
      resources: [...this.#plugins.keys(), ...this.#removedResources],
      allocations: this.#allocations,
    };
    writeDurablySync(join(this.#options.dir, STATE), JSON.stringify(state), { mode: 0o600, createDirectory: false });
  }

  async #allocateContainer(
    pod: Stored<Pod>,
    container: Container,
    initContainers: readonly Container[],
  ): Promise<void> {
    const podUid = pod.metadata.uid;
    const ended = initContainers.filter((each) => !isSidecar(each) && each.name !== container.name);
    for (const [resource, required] of this.#requested(pod, container)) {
      const ofResource = this.#allocations.filter((each) => each.resource === resource);
      const ofPod = ofResource.filter((each) => each.podUid === podUid);
      const idsOf = (these: readonly Allocation[]): DeviceIds => [...new Set(these.flatMap(({ ids }) => ids))];
      const plugin = this.#plugins.get(resource);
      if (plugin === undefined) throw new Error(`cannot allocate unregistered device ${resource}`);
      // An init container's devices can be reused by later containers, until a sidecar or regular container takes them.
      const lasting = idsOf(ofPod.filter((each) => !ended.some(({ name }) => name === each.container)));
      const choice = deviceCandidates({
        resource,
        required,
        allocated: idsOf(ofPod.filter((each) => each.container === container.name)),
        reusable: idsOf(ofPod).filter((id) => !lasting.includes(id)),
        healthy: plugin.healthy,
        inUse: new Set(idsOf(ofResource)),
      });
      if (choice === undefined) continue;
      const { taken, available, missing } = choice;
      const preferred =
        missing === 0 ? [] : await plugin.preferredAllocation([...available, ...taken], taken, required);
      const ids = chooseDevices(choice, preferred);
      const access = await plugin.allocate(ids);
      this.#allocations = [...this.#allocations, { podUid, container: container.name, resource, ids, access }];
    }
  }

  #register({ version, endpoint, resourceName, options }: RegisterRequest): void {
    if (version !== VERSION)
      throw new Error(
        `requested API version "${version}" is not supported by kubelet. Supported version is "${VERSION}"`,
      );
    if (!isExtendedResource(resourceName)) throw new Error(`the ResourceName "${resourceName}" is invalid`);
    this.#addPlugin(resourceName, join(this.#options.dir, endpoint), options ?? {});
  }

  /** Starts watching a plugin, which replaces any earlier plugin for the same resource. */
  #addPlugin(resource: string, path: string, options: DevicePluginOptions): void {
    const { clock, logger, onChange } = this.#options;
    this.#plugins.get(resource)?.[Symbol.dispose]();
    const plugin = new DevicePlugin({ resource, path, options, clock });
    this.#plugins.set(resource, plugin);
    this.#removedResources.delete(resource);
    this.#save();
    logger.info({ resource }, 'device plugin registered');
    const changed = (): void => {
      if (this.#plugins.get(resource) === plugin) onChange();
    };
    plugin.listAndWatch(changed).then(
      () => logger.info({ resource }, 'device plugin disconnected'),
      (error: unknown) => logger.info({ resource, err: messageOf(error) }, 'device plugin disconnected'),
    );
  }
}
