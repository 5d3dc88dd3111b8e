import { networkInterfaces } from 'node:os';
import { parseCidr } from '@naru/api';
import type { Clock } from '@naru/component';
import {
  announcementFilterName,
  listAnnouncedAddresses,
  removeAnnouncedAddresses,
  removeAnnouncementFilter,
  removeAnnouncements,
  runProgram,
  type InterfaceAddress,
} from '@naru/node';
import type { Iptables } from '../iptables/iptables.ts';
import { Nft } from '../nftables/nft.ts';
import { IPVS_INTERFACE } from '../node-addresses.ts';
import type { HostNetwork } from '../plan/announcement.ts';
import { filterHooks, iptablesFilter, nftablesFilter, type AnnouncedPorts } from '../plan/announcement-filter.ts';
import type { AnnouncingHost } from './announcer.ts';

/** Time for the kernel's neighbour timer to send a probe, which it does at its next tick. */
const PROBE_MS = 30;

interface LanHostOptions {
  /** The metric of the assigned addresses, which marks them as this kube-proxy's. */
  readonly tag: number;
  /** `any` tries nftables first. */
  readonly firewall: 'nftables' | 'iptables' | 'any';
  readonly iptables: Iptables;
  readonly clock: Clock;
}

async function ipBatch(commands: readonly string[], ...flags: readonly string[]): Promise<void> {
  if (commands.length > 0) await runProgram('ip', [...flags, '-batch', '-'], { input: `${commands.join('\n')}\n` });
}

/** Announces addresses in this process's network namespace, with `ip` and with `nft` or `iptables`. */
export class LanHost implements AnnouncingHost {
  readonly #options: LanHostOptions;
  #firewall: LanHostOptions['firewall'];
  #hasWrittenFilter = false;

  constructor(options: LanHostOptions) {
    this.#options = options;
    this.#firewall = options.firewall;
  }

  networks(): readonly HostNetwork[] {
    return Object.entries(networkInterfaces()).flatMap(([label, addresses = []]) =>
      addresses.flatMap(({ cidr, family, internal }) => {
        const network = family === 'IPv4' && !internal && label !== IPVS_INTERFACE ? parseCidr(cidr ?? '') : undefined;
        return network === undefined ? [] : [{ ...network, device: label.replace(/:.*/u, '') }];
      }),
    );
  }

  async list(): Promise<readonly InterfaceAddress[]> {
    return await listAnnouncedAddresses(this.#options.tag);
  }

  /** With its network's prefix length, an address is a secondary one, which the kernel never selects as a source address. */
  async assign(addresses: readonly InterfaceAddress[], lifetimeSeconds: number): Promise<void> {
    await ipBatch(addresses.map((each) => this.#assignment(each, lifetimeSeconds)));
  }

  async remove(addresses: readonly InterfaceAddress[]): Promise<void> {
    await removeAnnouncedAddresses(addresses);
  }

  /**
   * Node has no raw sockets, so the kernel is made to resolve the address itself. For that instant the address also is a /32 of
   * link scope, which makes it the request's sender as well as its target.
   */
  async sendGratuitousArp(addresses: readonly InterfaceAddress[]): Promise<void> {
    const add = (each: InterfaceAddress): string => `${this.#assignment({ ...each, prefixLength: 32 }, 1)} scope link`;
    const resolve = ({ address, device }: InterfaceAddress, how: string): string =>
      `neighbour replace ${address} dev ${device} ${how}`;
    const undo = ({ address, device }: InterfaceAddress): readonly string[] => [
      `address del ${address}/32 dev ${device}`,
      `neighbour del ${address} dev ${device}`,
    ];
    try {
      await ipBatch(addresses.flatMap((each) => [add(each), resolve(each, 'use nud none'), ...undo(each)]));
    } catch {
      // Older versions of iproute2 lack `use`. A probe of the broadcast address is the same packet, but is sent a little later.
      try {
        await ipBatch(addresses.flatMap((each) => [add(each), resolve(each, 'lladdr ff:ff:ff:ff:ff:ff nud probe')]));
        await this.#options.clock.sleep(PROBE_MS);
      } finally {
        await ipBatch(addresses.flatMap(undo), '-force');
      }
    }
  }

  async setFilter(ports: AnnouncedPorts): Promise<void> {
    const { tag, iptables } = this.#options;
    const name = announcementFilterName(tag);
    if (this.#firewall === 'any')
      this.#firewall = await new Nft().check(nftablesFilter(name, ports)).then(
        () => 'nftables' as const,
        () => 'iptables' as const,
      );
    if (this.#firewall === 'nftables') await new Nft().run(nftablesFilter(name, ports));
    else await iptables.writeHookedChain(name, filterHooks, iptablesFilter(name, ports));
    // An earlier process may have run in another mode.
    if (!this.#hasWrittenFilter)
      await removeAnnouncementFilter(this.#firewall === 'nftables' ? 'iptables' : 'nftables', tag);
    this.#hasWrittenFilter = true;
  }

  async removeAll(): Promise<void> {
    await removeAnnouncements(this.#options.tag);
  }

  #assignment({ address, prefixLength, device }: InterfaceAddress, lifetimeSeconds: number): string {
    const settings = `metric ${this.#options.tag} valid_lft ${lifetimeSeconds} preferred_lft 0 noprefixroute`;
    return `address replace ${address}/${prefixLength} dev ${device} ${settings}`;
  }
}
