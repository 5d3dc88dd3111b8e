import { existsSync, readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { cidrContains, parseCidr, parseCidrs, parseIp, splitDualStack, type Cidr } from '@naru/api';
import { writeDurablySync } from '@naru/component';
import { tryProgramSync } from '@naru/node';
import { formatCniConfig, ipamPluginOf, setSubnets, subnetsOf, type CniConfig } from '../plan/cni-config.ts';
import { sandboxIPs, type SandboxAddresses } from '../runtime-service.ts';

/** The default `dataDir` of the host-local IPAM plugin. */
const IPAM_DIRECTORY = '/var/lib/cni/networks';
/** The time that a runtime gets to reload the file. */
const RELOAD_MS = 2000;

/**
 * Keeps a CNI configuration list with host-local IPAM in line with the Node's pod CIDRs. A Node that is deleted and registered again
 * gets a new CIDR, but containerd generates the file from its template only once. It does reload the file when it changes.
 */
export class CniConfigFile {
  readonly #path: string;
  #current: { readonly cidrs: readonly Cidr[]; readonly reservations: string } | undefined;
  /** When this kubelet last changed the file. */
  #changedAtMs = Number.NEGATIVE_INFINITY;

  constructor(path: string) {
    this.#path = path;
  }

  /** Does nothing if the runtime has not generated the file yet. @throws Error if the file is invalid or cannot be written */
  setPodCIDR(podCIDR: string): void {
    const [texts, cidrs] = [splitDualStack(podCIDR), parseCidrs(podCIDR)];
    if (cidrs.length === 0 || !existsSync(this.#path)) return;
    const config = JSON.parse(readFileSync(this.#path, 'utf8')) as CniConfig;
    const { ipam, bridge } = ipamPluginOf(config) ?? {};
    if (ipam === undefined) throw new Error(`${this.#path} has no ipam.ranges`);
    const present = subnetsOf(ipam);
    if (present.join() !== texts.join()) {
      // The bridge's address routes a former CIDR, which another node may get. There is no bridge before the first pod.
      for (const former of present.filter((each) => !texts.includes(each)).flatMap((each) => parseCidr(each) ?? []))
        if (bridge !== undefined)
          tryProgramSync('ip', [`-${former.family}`, 'address', 'flush', 'dev', bridge, 'scope', 'global']);
      setSubnets(ipam, texts);
      writeDurablySync(this.#path, formatCniConfig(config));
      this.#changedAtMs = statSync(this.#path).mtimeMs;
    }
    this.#current = { cidrs, reservations: join(ipam.dataDir ?? IPAM_DIRECTORY, config.name) };
  }

  /**
   * Whether this configuration gave a sandbox an address of a former pod CIDR, to which other nodes have no route, or gave it only one
   * before the node became dual-stack.
   */
  isOutdated(sandbox: SandboxAddresses & { readonly createdAt: number }): boolean {
    if (this.#current === undefined) return false;
    const { cidrs, reservations } = this.#current;
    const ips = sandboxIPs(sandbox);
    // Only for a while, because some runtimes never report the second address.
    const lacksFamily = ips.length < cidrs.length && sandbox.createdAt < this.#changedAtMs + RELOAD_MS;
    return ips.some((text) => {
      const ip = parseIp(text);
      const isCurrent = !lacksFamily && cidrs.some((cidr) => ip !== undefined && cidrContains(cidr, ip));
      return !isCurrent && existsSync(join(reservations, text));
    });
  }
}
