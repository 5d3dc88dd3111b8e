import type { Clock } from '@naru/component';
import { GrpcClient } from '../grpc/grpc-client.ts';

/** How long a disconnected plugin's devices still count toward the node's capacity. */
const STOP_GRACE_MS = 5 * 60_000;
const PRE_START_MS = 30_000;

export interface DevicePluginOptions {
  readonly preStartRequired?: boolean;
  readonly getPreferredAllocationAvailable?: boolean;
}

/** The plugin's Allocate response: the settings that a container needs to use its devices. */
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

/** A client for one device plugin, with the latest device list of its resource. */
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

  /** The number of devices, healthy or not. */
  get count(): number {
    return this.#devices.size;
  }

  /** Whether the plugin has been disconnected for longer than `STOP_GRACE_MS`. */
  get isStopGraceExpired(): boolean {
    return this.#stoppedAt !== undefined && this.#clock.now() - this.#stoppedAt > STOP_GRACE_MS;
  }

  /** Keeps the device list up to date from the ListAndWatch stream. Settles when the stream ends. */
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
      // Without the plugin, the devices still count toward capacity but are marked unhealthy.
      this.#devices = new Map([...this.#devices.keys()].map((id) => [id, false]));
      this.#stoppedAt = this.#clock.now();
      onChange();
    }
  }

  /** The device ids that the plugin prefers; empty if it does not implement GetPreferredAllocation. */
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

  /** Calls PreStartContainer if the plugin requires it. Runs before each start of a container that uses the devices. */
  async preStart(ids: readonly string[]): Promise<void> {
    if (this.options.preStartRequired !== true) return;
    await this.#client.call('DevicePlugin', 'PreStartContainer', { devicesIds: ids }, { timeoutMs: PRE_START_MS });
  }

  [Symbol.dispose](): void {
    this.#stop.abort();
    this.#client[Symbol.dispose]();
  }
}
