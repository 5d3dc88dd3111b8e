import type { PluginHandler, PluginInfo } from '../../plugins/plugin-watcher.ts';
import { CsiDriver, type CsiNodeInfo } from './csi-driver.ts';
import type { CsiNodeRecord } from './csi-node-record.ts';

const INFO_MS = 30_000;

/** The CSI drivers that have registered on this node. */
export class CsiDrivers implements PluginHandler {
  readonly #drivers = new Map<string, CsiDriver>();
  readonly #record: Pick<CsiNodeRecord, 'install' | 'uninstall'>;

  constructor(record: Pick<CsiNodeRecord, 'install' | 'uninstall'>) {
    this.#record = record;
  }

  /** @throws Error with upstream's message if the driver is not registered */
  get(name: string): CsiDriver {
    const driver = this.#drivers.get(name);
    if (driver !== undefined) return driver;
    throw new Error(`driver name ${name} not found in the list of registered CSI drivers`);
  }

  async register({ name, endpoint, supportedVersions }: PluginInfo): Promise<void> {
    if (!supportedVersions.some((version) => /^v?1\./u.test(version)))
      throw new Error(`CSI driver ${name} does not support CSI 1.x; its versions are: ${supportedVersions.join(', ')}`);
    const driver = new CsiDriver(name, endpoint);
    try {
      await this.#record.install(name, await driver.call<CsiNodeInfo>('NodeGetInfo', {}, { timeoutMs: INFO_MS }));
    } catch (error) {
      driver[Symbol.dispose]();
      throw error;
    }
    this.#drivers.get(name)?.[Symbol.dispose]();
    this.#drivers.set(name, driver);
  }

  async deregister(name: string): Promise<void> {
    this.#drivers.get(name)?.[Symbol.dispose]();
    this.#drivers.delete(name);
    await this.#record.uninstall(name);
  }
}
