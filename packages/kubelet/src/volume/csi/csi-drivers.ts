import type { PluginHandler, PluginInfo } from '../../plugins/plugin-watcher.ts';
import { CsiDriver, type CsiNodeInfo } from './csi-driver.ts';
import type { CsiNodeRecord } from './csi-node-record.ts';

/** The CSI drivers that have registered on this node. */
export class CsiDrivers implements PluginHandler {
  /** By registration socket. A driver has several while its pods overlap in an update, and the newest is used. */
  readonly #drivers = new Map<string, CsiDriver>();
  readonly #record: CsiNodeRecord | undefined;

  /** @param record undefined if the drivers are not recorded in the API */
  constructor(record?: CsiNodeRecord) {
    this.#record = record;
  }

  /** @throws Error with upstream's message if the driver is not registered */
  get(name: string): CsiDriver {
    const driver = this.#find(name);
    if (driver !== undefined) return driver;
    throw new Error(`driver name ${name} not found in the list of registered CSI drivers`);
  }

  async register({ name, endpoint, supportedVersions }: PluginInfo, socket: string): Promise<void> {
    if (!supportedVersions.some((version) => /^v?1\./u.test(version)))
      throw new Error(`CSI driver ${name} does not support CSI 1.x; its versions are: ${supportedVersions.join(', ')}`);
    const driver = new CsiDriver(name, endpoint);
    this.#drivers.set(socket, driver);
    try {
      await this.#record?.install(name, await driver.call<CsiNodeInfo>('NodeGetInfo'));
    } catch (error) {
      await this.deregister(name, socket).catch(() => undefined);
      throw error;
    }
  }

  async deregister(name: string, socket: string): Promise<void> {
    this.#drivers.get(socket)?.[Symbol.dispose]();
    this.#drivers.delete(socket);
    if (this.#find(name) === undefined) await this.#record?.uninstall(name);
  }

  #find(name: string): CsiDriver | undefined {
    return [...this.#drivers.values()].findLast((each) => each.name === name);
  }
}
