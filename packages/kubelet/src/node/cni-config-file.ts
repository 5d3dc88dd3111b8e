import { spawnSync } from 'node:child_process';
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { cidrContains, parseCidr, parseIp, type Cidr } from '@naru/api';
import { writeDurablySync } from '@naru/component';

/** The default `dataDir` of the host-local IPAM plugin. */
const IPAM_DIRECTORY = '/var/lib/cni/networks';

interface ConfigList {
  readonly name: string;
  readonly plugins?: readonly {
    readonly bridge?: string;
    readonly ipam?: { readonly dataDir?: string; readonly ranges?: readonly (readonly { subnet: string }[])[] };
  }[];
}

/**
 * Keeps a CNI configuration list with host-local IPAM in line with the Node's pod CIDR. A Node that is deleted and registered again
 * gets a new CIDR, but containerd generates the file from its template only once. It does reload the file when it changes.
 */
export class CniConfigFile {
  readonly #path: string;
  #current: { readonly cidr: Cidr; readonly reservations: string } | undefined;

  constructor(path: string) {
    this.#path = path;
  }

  /** Does nothing if the runtime has not generated the file yet. @throws Error if the file is invalid or cannot be written */
  setPodCIDR(podCIDR: string): void {
    const cidr = parseCidr(podCIDR);
    if (cidr === undefined || !existsSync(this.#path)) return;
    const config = JSON.parse(readFileSync(this.#path, 'utf8')) as ConfigList;
    const plugin = config.plugins?.find(({ ipam }) => ipam?.ranges !== undefined);
    const range = plugin?.ipam?.ranges?.[0]?.[0];
    if (plugin === undefined || range === undefined) throw new Error(`${this.#path} has no ipam.ranges`);
    if (range.subnet !== podCIDR) {
      // The bridge's address routes the former CIDR, which another node may get. There is no bridge before the first pod.
      if (plugin.bridge !== undefined) spawnSync('ip', [`-${cidr.family}`, 'address', 'flush', 'dev', plugin.bridge]);
      range.subnet = podCIDR;
      writeDurablySync(this.#path, `${JSON.stringify(config, undefined, 2)}\n`);
    }
    this.#current = { cidr, reservations: join(plugin.ipam?.dataDir ?? IPAM_DIRECTORY, config.name) };
  }

  /** Whether this configuration allocated the address from a former pod CIDR. Other nodes have no route to such an address. */
  isOutdated(podIP: string): boolean {
    const address = parseIp(podIP);
    if (this.#current === undefined || address === undefined) return false;
    const { cidr, reservations } = this.#current;
    return !cidrContains(cidr, address) && existsSync(join(reservations, podIP));
  }
}
