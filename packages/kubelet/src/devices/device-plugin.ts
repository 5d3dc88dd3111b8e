import type { Clock } from '@naru/component';
import { GrpcClient } from '../grpc/grpc-client.ts';

/** How long a plugin that is gone may come back until its resource is none of the node's. */
const STOP_GRACE_MS = 5 * 60_000;
const PRE_START_MS = 30_000;

export interface DevicePluginOptions {
  readonly preStartRequired?: boolean;
  readonly getPreferredAllocationAvailable?: boolean;
}

/** What a container must have for its devices to work. */
export interface DeviceAccess {
  readonly envs: Readonly<Record<string, string>>;
  readonly mounts: readonly { readonly containerPath: string; readonly hostPath: string; readonly readOnly: boolean }[];
  readonly devices: readonly {
    readonly containerPath: string;
    readonly hostPath: string;
    readonly permissions: string;
  }[];
  readonly annotations: Readonly<Record<string, string>>;
  readonly cdiDevices: readonly { readonly name: string }[];
}

interface ListedDevice {
  readonly ID: string;
  readonly health: string;
}

/** The devices of one resource, as its plugin lists them. */
export class DevicePlugin implements Disposable {
  readonly resource: string;
  readonly options: DevicePluginOptions;
  readonly #client: GrpcClient<'DevicePlugin'>;
  readonly #clock: Clock;
  readonly #stop = new AbortController();
  #devices = new Map<string, boolean>();
  #stoppedAt: number | undefined;

  constructor(options: {
    readonly resource: string;
    readonly path: string;
    readonly options: DevicePluginOptions;
    readonly clock: Clock;
  }) {
    this.resource = options.resource;
    this.options = options.options;
    this.#clock = options.clock;
    const of = { proto: 'device-plugin-v1beta1.proto', package: 'v1beta1', peer: 'device plugin' };
    this.#client = new GrpcClient({ path: options.path, ...of });
  }

  get healthy(): readonly string[] {
    return [...this.#devices].filter(([, isHealthy]) => isHealthy).map(([id]) => id);
  }

  /** All that it has listed. */
  get count(): number {
    return this.#devices.size;
  }

  /** Whether it has been gone for so long that nobody counts on it. */
  get isStopGraceExpired(): boolean {
    return this.#stoppedAt !== undefined && this.#clock.now() - this.#stoppedAt > STOP_GRACE_MS;
  }

  /** Follows its devices until it goes; resolves then. */
  async listAndWatch(onChange: () => void): Promise<void> {
    const onMessage = (message: unknown): void => {
      const { devices } = message as { readonly devices: readonly ListedDevice[] };
      this.#devices = new Map(devices.map(({ ID, health }) => [ID, health === 'Healthy']));
      onChange();
    };
    const options = { timeoutMs: 0, signal: this.#stop.signal, onMessage };
    try {
      await this.#client.stream('DevicePlugin', 'ListAndWatch', {}, options);
    } finally {
      // Its devices are there, and nobody can say that they are well.
      this.#devices = new Map([...this.#devices.keys()].map((id) => [id, false]));
      this.#stoppedAt = this.#clock.now();
      onChange();
    }
  }

  /** Those that it would rather give. */
  async preferredAllocation(
    available: readonly string[],
    mustInclude: readonly string[],
    size: number,
  ): Promise<readonly string[]> {
    if (this.options.getPreferredAllocationAvailable !== true) return [];
    const request = { availableDeviceIDs: available, mustIncludeDeviceIDs: mustInclude, allocationSize: size };
    const { containerResponses } = await this.#client.call<{
      readonly containerResponses: readonly { readonly deviceIDs: readonly string[] }[];
    }>('DevicePlugin', 'GetPreferredAllocation', { containerRequests: [request] });
    return containerResponses[0]?.deviceIDs ?? [];
  }

  async allocate(ids: readonly string[]): Promise<DeviceAccess> {
    const { containerResponses } = await this.#client.call<{ readonly containerResponses: readonly DeviceAccess[] }>(
      'DevicePlugin',
      'Allocate',
      { containerRequests: [{ devicesIds: ids }] },
    );
    const [access] = containerResponses;
    if (access === undefined) throw new Error('no containers return in allocation response');
    return access;
  }

  /** Before each start of a container that has them. */
  async preStart(ids: readonly string[]): Promise<void> {
    if (this.options.preStartRequired !== true) return;
    await this.#client.call('DevicePlugin', 'PreStartContainer', { devicesIds: ids }, { timeoutMs: PRE_START_MS });
  }

  [Symbol.dispose](): void {
    this.#stop.abort();
    this.#client[Symbol.dispose]();
  }
}
