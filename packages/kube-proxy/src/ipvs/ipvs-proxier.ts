import { familyOf, ipFamilyNames, isLoopback, type Cidr, type IpFamilyName } from '@naru/api';
import { hashName } from '../hash-name.ts';
import type { Iptables } from '../iptables/iptables.ts';
import type { KernelRules } from '../kernel-proxier.ts';
import { interfaceAddresses } from '../node-addresses.ts';
import type { Address } from '../plan/checked-values.ts';
import { Ipsets } from '../plan/ipsets.ts';
import { planFilters, type PortRules } from '../plan/iptables-rules.ts';
import { IptablesTables } from '../plan/iptables-tables.ts';
import { ipvsRules, type IpsetName } from '../plan/ipvs-rules.ts';
import { planServers, withNodeAsSource, type PortServers, type VirtualServer } from '../plan/ipvs-servers.ts';
import { IpvsTable } from '../plan/ipvs-table.ts';
import type { RuleOptions } from '../plan/nftables-rules.ts';
import type { ServicePortPlan } from '../plan/service-plan.ts';
import type { Ipvs, IpvsSettings } from './ipvs.ts';

export interface IpvsOptions extends IpvsSettings {
  /** The IPVS scheduling algorithm, such as `rr`. */
  readonly scheduler: string;
  /** Virtual servers in these CIDRs belong to other software and are not removed. */
  readonly excludeCIDRs: readonly Cidr[];
}

interface IpvsProxierOptions extends Omit<RuleOptions, 'hash'>, Pick<IpvsOptions, 'scheduler' | 'excludeCIDRs'> {
  readonly ipvs: Ipvs;
  readonly iptables: Iptables;
  readonly masqueradeBit: number;
  /** Called when IPVS refuses some of the servers of a Service. The others are written. */
  readonly onRejected: (service: string, error: unknown) => void;
}

interface PlannedPort extends PortServers {
  readonly port: ServicePortPlan;
  readonly filters: PortRules;
}

/**
 * The ipvs proxy mode: IPVS balances Service traffic, and iptables rules masquerade and filter it. Only differences are written.
 */
export class IpvsProxier implements KernelRules {
  readonly #options: IpvsProxierOptions;
  readonly #servers = new IpvsTable();
  readonly #sets: Readonly<Record<IpFamilyName, Ipsets>> = { IPv4: new Ipsets('IPv4'), IPv6: new Ipsets('IPv6') };
  readonly #tables: Readonly<Record<IpFamilyName, IptablesTables>>;
  readonly #services = new Map<string, readonly PlannedPort[]>();
  #nodeAddresses: readonly Address[] = [];
  /** Whether IPv6 has been written or cleaned up. It is written only once a Service uses it, because the host may not support it. */
  #ipv6: 'unknown' | 'unused' | 'used' = 'unknown';

  constructor(options: IpvsProxierOptions) {
    this.#options = options;
    const newTables = (family: IpFamilyName): IptablesTables => new IptablesTables({ ...options, family });
    this.#tables = { IPv4: newTables('IPv4'), IPv6: newTables('IPv6') };
  }

  set(service: string, ports: readonly ServicePortPlan[]): void {
    if (ports.length === 0) this.#services.delete(service);
    else this.#services.set(service, this.#plan(ports));
  }

  setNodePortAddresses(addresses: readonly Address[]): void {
    this.#nodeAddresses = addresses.filter((each) => !isLoopback(each));
  }

  async write(): Promise<void> {
    const { ipvs, iptables } = this.#options;
    const ports = [...this.#services.values()].flat();
    const servers = ports.flatMap((each) => each.servers);
    // Addresses that the node already has on another interface are not added to the dummy interface.
    const addresses = new Set(ports.flatMap((each) => each.addresses)).difference(new Set(interfaceAddresses()));
    const usesIPv6 = this.#ipv6 === 'used' || ports.some(({ port }) => port.family === 'IPv6');
    const needed = usesIPv6 ? ipFamilyNames : (['IPv4'] as const);
    // First, because the old sets and addresses tell which virtual servers are kube-proxy's.
    if (this.#servers.isUnknown) await this.#adopt(servers);
    for (const family of needed)
      await ipvs.restoreSets(this.#sets[family].restore(entriesOf(ports, addresses, family)));
    await ipvs.restoreServers(this.#servers.restore(servers)).catch(async (error: unknown) => {
      await this.#reportRefused(servers, error);
    });
    await ipvs.setAddresses(addresses);
    // Write iptables last: after a mode switch, the previous mode's rules carry the traffic until IPVS is ready.
    for (const family of needed) {
      const filters = ports.filter(({ port }) => port.family === family).map((each) => each.filters);
      this.#tables[family].set('', [ipvsRules(family, this.#options), ...filters]);
      await iptables.write(family, this.#tables[family]);
    }
    if (!usesIPv6 && this.#ipv6 === 'unknown') await iptables.removeAll(['IPv6']);
    this.#ipv6 = usesIPv6 ? 'used' : 'unused';
    if (!this.#servers.isDraining) return;
    // A real server that IPVS refused to add cannot be deleted either.
    await ipvs.restoreServers(this.#servers.removeDrained(await ipvs.connections())).catch(() => this.#servers.reset());
  }

  reset(): void {
    this.#servers.reset();
    for (const family of ipFamilyNames) {
      this.#sets[family].reset();
      this.#tables[family].reset();
    }
  }

  /** A full sync, which also removes the real servers that have drained. */
  verify(): Promise<void> {
    this.reset();
    return Promise.resolve();
  }

  /** Only the iptables rules: IPVS applies each command separately, so a refused one affects no other Service. */
  async check(ports: readonly ServicePortPlan[]): Promise<void> {
    for (const family of ipFamilyNames) {
      const own = this.#plan(ports.filter((port) => port.family === family)).map(({ filters }) => filters);
      if (family === 'IPv4' || own.length > 0) await this.#options.iptables.check(family, own);
    }
  }

  #plan(ports: readonly ServicePortPlan[]): readonly PlannedPort[] {
    const { scheduler } = this.#options;
    const nodeAddresses = this.#nodeAddresses;
    return ports.map((port) => ({
      ...planServers(port, { scheduler, nodeAddresses }),
      port,
      filters: planFilters(withNodeAsSource(port, nodeAddresses), { hash: hashName }),
    }));
  }

  async #adopt(wanted: readonly VirtualServer[]): Promise<void> {
    const { ipvs, excludeCIDRs } = this.#options;
    const isOwn = await ipvs.ownServers(excludeCIDRs);
    const keys = new Set(wanted.map(({ key }) => key));
    this.#servers.adopt(await ipvs.servers(), (key) => keys.has(key) || isOwn(key));
  }

  /** Reports the Services whose servers are still missing. Rethrows `error` if IPVS has accepted none at all. */
  async #reportRefused(servers: readonly VirtualServer[], error: unknown): Promise<void> {
    await this.#adopt(servers);
    const missing = this.#servers.restore(servers).map((line) => line.split(' ').slice(0, 3).join(' '));
    const commands = new Set(missing);
    const needed = servers.filter(({ realServers }) => realServers.length > 0);
    if (needed.length > 0 && needed.every(({ key }) => commands.has(`-A ${key}`))) throw error;
    const isRefused = ({ key }: VirtualServer): boolean => commands.has(`-A ${key}`) || commands.has(`-a ${key}`);
    for (const [service, ports] of this.#services)
      if (ports.some((port) => port.servers.some(isRefused))) this.#options.onRejected(service, error);
  }
}

/** The desired entries of each ipset of an IP family. */
function entriesOf(
  ports: readonly PlannedPort[],
  addresses: ReadonlySet<string>,
  family: IpFamilyName,
): ReadonlyMap<IpsetName, ReadonlySet<string>> {
  const sets = new Map<IpsetName, Set<string>>([
    ['IPVS-IPS', new Set([...addresses].filter((each) => familyOf(each) === family))],
  ]);
  for (const { port, entries } of ports)
    if (port.family === family)
      for (const [name, entry] of entries) sets.set(name, (sets.get(name) ?? new Set()).add(entry));
  return sets;
}
