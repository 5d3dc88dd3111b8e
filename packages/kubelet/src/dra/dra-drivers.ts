import { resourceSlices } from '@naru/api';
import { unlessGone, type Client } from '@naru/client';
import { backoffMs, messageOf, type Clock, type Logger } from '@naru/component';
import { GrpcStatusError } from '../errors.ts';
import { GrpcClient } from '../grpc/grpc-client.ts';
import type { PluginHandler, PluginInfo } from '../plugins/plugin-watcher.ts';

const SERVICES: readonly string[] = ['v1.DRAPlugin', 'v1beta1.DRAPlugin'];
/** Upstream's deadline for a call to a driver. */
const CALL_MS = 45_000;
/** How long a driver may be unreachable before its ResourceSlices are deleted, as upstream. */
const WIPING_DELAY_MS = 30_000;
/** How often a driver's connection is checked. A driver that is killed leaves its registration socket behind. */
const CHECK_MS = 5000;
/** Upstream's delays between attempts to delete ResourceSlices. */
const retry = { baseMs: 1000, maxMs: 300_000, jitter: 0 };

export type DraMethod = 'NodePrepareResources' | 'NodeUnprepareResources';

export interface ClaimReference {
  readonly namespace: string;
  readonly name: string;
  readonly uid: string;
}

export interface PreparedDevice {
  /** The requests of the claim that the device belongs to; empty means all of them. */
  readonly requestNames: readonly string[];
  readonly cdiDeviceIds: readonly string[];
}

interface DraResponse {
  /** By claim uid. */
  readonly claims: Readonly<Record<string, { readonly error: string; readonly devices?: readonly PreparedDevice[] }>>;
}

interface Driver {
  /** By registration socket, oldest first. A driver has two plugins during a rolling update. */
  readonly plugins: Map<string, GrpcClient<'DRAPlugin'>>;
  /** Set while no plugin is reachable. */
  outage?: { readonly since: number; isWiped: boolean } | undefined;
}

interface DraDriversOptions {
  readonly client: Pick<Client, 'deleteCollection'>;
  readonly nodeName: string;
  readonly onRegistered: () => void;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly signal: AbortSignal;
}

const quoted = (values: readonly string[]): string => `[${values.map((each) => JSON.stringify(each)).join(' ')}]`;

/** The DRA drivers that have registered on this node. Deletes the node's ResourceSlices of drivers that are gone. */
export class DraDrivers implements PluginHandler, Disposable {
  readonly #options: DraDriversOptions;
  readonly #drivers = new Map<string, Driver>();

  constructor(options: DraDriversOptions) {
    this.#options = options;
  }

  async register({ name, endpoint, supportedVersions }: PluginInfo, socket: string): Promise<void> {
    const [version] = supportedVersions.find((each) => SERVICES.includes(each))?.split('.') ?? [];
    if (version === undefined)
      throw new Error(
        `none of services supported by the plugin (${quoted(supportedVersions)}) are supported by the kubelet (${quoted(SERVICES)})`,
      );
    await this.deregister(name, socket);
    const known = this.#drivers.get(name);
    const driver: Driver = known ?? { plugins: new Map() };
    const service = { proto: `dra-${version}.proto`, package: `k8s.io.kubelet.pkg.apis.dra.${version}` };
    driver.plugins.set(socket, new GrpcClient({ ...service, path: endpoint, peer: `DRA driver ${name}` }));
    driver.outage = undefined;
    this.#drivers.set(name, driver);
    if (known === undefined) void this.#monitor(name, driver);
    this.#options.onRegistered();
  }

  async deregister(name: string, socket: string): Promise<void> {
    const plugins = this.#drivers.get(name)?.plugins;
    plugins?.get(socket)?.[Symbol.dispose]();
    plugins?.delete(socket);
  }

  /** @throws Error with upstream's message if the driver is not registered */
  require(name: string): GrpcClient<'DRAPlugin'> {
    const [newest] = this.#pluginsOf(name);
    if (newest === undefined) throw new Error(`DRA driver ${name} is not registered`);
    return newest;
  }

  /** Resolves with the devices by claim uid. Rejects with upstream's message unless the call succeeds for every claim. */
  async call(
    name: string,
    method: DraMethod,
    claims: readonly ClaimReference[],
  ): Promise<ReadonlyMap<string, readonly PreparedDevice[]>> {
    const plugin = (await this.#connected(name)) ?? this.require(name);
    const options = { timeoutMs: CALL_MS, signal: this.#options.signal };
    const response = await plugin
      .call<DraResponse>('DRAPlugin', method, { claims }, options)
      .catch((error: unknown) => {
        throw new Error(`${method}: ${error instanceof GrpcStatusError ? error.goMessage : messageOf(error)}`);
      });
    const results = Object.entries(response.claims);
    for (const [uid, { error }] of results) {
      const claim = claims.find((each) => each.uid === uid);
      if (claim === undefined) throw new Error(`${method} returned result for unknown claim UID ${uid}`);
      if (error !== '') throw new Error(`${method} failed for ResourceClaim ${claim.name}: ${error}`);
    }
    const skipped = claims.length - results.length;
    if (skipped > 0) throw new Error(`${method} skipped ${skipped} ResourceClaims`);
    return new Map(results.map(([uid, { devices = [] }]) => [uid, devices]));
  }

  /** Deletes the ResourceSlices of drivers that went away while the kubelet was down. Retries until it succeeds; never rejects. */
  async wipeUnregistered(): Promise<void> {
    const { clock, signal } = this.#options;
    for (let failures = 0; !signal.aborted; failures++) {
      if (await this.#wipe([...this.#drivers.keys()].map((name) => `spec.driver!=${name}`))) return;
      await clock.sleep(backoffMs(failures, retry), { signal, kind: 'retry' }).catch(() => undefined);
    }
  }

  [Symbol.dispose](): void {
    for (const name of this.#drivers.keys()) for (const plugin of this.#pluginsOf(name)) plugin[Symbol.dispose]();
    this.#drivers.clear();
  }

  /** Newest first. */
  #pluginsOf(name: string): readonly GrpcClient<'DRAPlugin'>[] {
    return [...(this.#drivers.get(name)?.plugins.values() ?? [])].toReversed();
  }

  /** The newest plugin of the driver that accepts a connection. */
  async #connected(name: string): Promise<GrpcClient<'DRAPlugin'> | undefined> {
    for (const plugin of this.#pluginsOf(name)) if (await plugin.isReachable()) return plugin;
    return undefined;
  }

  /** Runs until the driver has no plugins and its ResourceSlices are deleted. Never rejects. */
  async #monitor(name: string, driver: Driver): Promise<void> {
    const { clock, signal } = this.#options;
    while (!signal.aborted) {
      if ((await this.#connected(name)) !== undefined) driver.outage = undefined;
      else driver.outage ??= { since: clock.monotonic(), isWiped: false };
      const { outage } = driver;
      if (outage !== undefined && clock.monotonic() - outage.since >= WIPING_DELAY_MS)
        outage.isWiped ||= await this.#wipe([`spec.driver=${name}`]);
      if (driver.outage?.isWiped === true && driver.plugins.size === 0) break;
      await clock.sleep(CHECK_MS, { signal, kind: 'periodic' }).catch(() => undefined);
    }
    this.#drivers.delete(name);
  }

  /** Deletes the node's ResourceSlices that match the field selectors. Returns whether that succeeded. */
  async #wipe(selectors: readonly string[]): Promise<boolean> {
    const { client, nodeName, logger, signal } = this.#options;
    const fieldSelector = [`spec.nodeName=${nodeName}`, ...selectors].join(',');
    try {
      await unlessGone(client.deleteCollection(resourceSlices, { fieldSelector, signal }));
      return true;
    } catch (error) {
      if (!signal.aborted)
        logger.warn({ fieldSelector, err: messageOf(error) }, 'failed to delete ResourceSlices, retrying');
      return false;
    }
  }
}
