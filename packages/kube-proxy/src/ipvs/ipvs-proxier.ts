import { networkInterfaces } from 'node:os';
import type { Cidr } from '@naru/api';
import type { Cancel, Clock, Logger } from '@naru/component';
import { hashName } from '../hash-name.ts';
import type { Iptables } from '../iptables/iptables.ts';
import type { ProxyMetrics } from '../metrics.ts';
import type { IPFamily } from '../plan/endpoints.ts';
import { Ipsets } from '../plan/ipsets.ts';
import { planSourceRanges, type IptablesOptions, type PortRules } from '../plan/iptables-rules.ts';
import { IptablesTables } from '../plan/iptables-tables.ts';
import { ipvsRules, type IpsetName } from '../plan/ipvs-rules.ts';
import { planServers, withNodeAsSource, type PortServers } from '../plan/ipvs-servers.ts';
import { IpvsTable } from '../plan/ipvs-table.ts';
import { familyOf, type ServicePortPlan } from '../plan/service-plan.ts';
import { staleFlows } from '../plan/stale-flows.ts';
import type { ProxyMode } from '../proxier.ts';
import { RuleWriter } from '../rule-writer.ts';
import type { Ipvs, IpvsSettings } from './ipvs.ts';

/** Interval between full syncs, which repair changes made by other programs and remove drained real servers. */
const SYNC_PERIOD_MS = 30_000;
const families = ['IPv4', 'IPv6'] as const satisfies readonly IPFamily[];

export interface IpvsOptions extends IpvsSettings {
  /** The IPVS scheduling algorithm, such as `rr`. */
  readonly scheduler: string;
  /** Virtual servers in these CIDRs belong to other software and are not removed. */
  readonly excludeCIDRs: readonly Cidr[];
}

interface IpvsProxierOptions extends Omit<IptablesOptions, 'hash'>, Pick<IpvsOptions, 'scheduler' | 'excludeCIDRs'> {
  readonly ipvs: Ipvs;
  readonly iptables: Iptables;
  readonly masqueradeBit: number;
  readonly metrics: ProxyMetrics;
  readonly clock: Clock;
  readonly logger: Logger;
}

interface PlannedPort extends PortServers {
  readonly port: ServicePortPlan;
  /** The iptables rules that enforce loadBalancerSourceRanges. */
  readonly firewall: PortRules;
}

/**
 * The ipvs proxy mode: IPVS balances Service traffic, and iptables rules masquerade and filter it. Only differences are written.
 */
export class IpvsProxier implements ProxyMode, AsyncDisposable {
  readonly #options: IpvsProxierOptions;
  readonly #servers = new IpvsTable();
  readonly #sets: Readonly<Record<IPFamily, Ipsets>> = { IPv4: new Ipsets('IPv4'), IPv6: new Ipsets('IPv6') };
  readonly #tables: Readonly<Record<IPFamily, IptablesTables>>;
  readonly #services = new Map<string, readonly PlannedPort[]>();
  readonly #writer: RuleWriter;
  #nodeAddresses: readonly string[] = [];
  #cancelSync: Cancel | undefined;
  /** Whether the next write must be a full sync that rereads the kernel's state. */
  #isStale = false;

  constructor(options: IpvsProxierOptions) {
    this.#options = options;
    const newTables = (family: IPFamily): IptablesTables => new IptablesTables({ ...options, family });
    this.#tables = { IPv4: newTables('IPv4'), IPv6: newTables('IPv6') };
    this.#writer = new RuleWriter({ ...options, write: async () => await this.#write(), reset: () => this.#reset() });
  }

  async sync(
    changes: ReadonlyMap<string, readonly ServicePortPlan[]>,
    nodePortAddresses: readonly string[],
  ): Promise<void> {
    const nodeAddresses = nodePortAddresses.filter((each) => !each.startsWith('127.') && each !== '::1');
    const portsOf = (service: string): readonly ServicePortPlan[] =>
      (this.#services.get(service) ?? []).map(({ port }) => port);
    for (const [service, ports] of changes) {
      this.#writer.queueStaleFlows(staleFlows(portsOf(service), ports));
      if (ports.length === 0) this.#services.delete(service);
      else this.#services.set(service, this.#plan(ports, nodeAddresses));
    }
    if (nodeAddresses.join() !== this.#nodeAddresses.join())
      for (const service of this.#services.keys())
        this.#services.set(service, this.#plan(portsOf(service), nodeAddresses));
    this.#nodeAddresses = nodeAddresses;
    // Start periodic syncs only after the first sync, when all Services are known.
    if (this.#cancelSync === undefined) this.#syncLater();
    await this.#writer.commit();
  }

  /** Leaves the kernel state in place, so that traffic keeps flowing while kube-proxy restarts. */
  async [Symbol.asyncDispose](): Promise<void> {
    this.#cancelSync?.();
    await this.#writer[Symbol.asyncDispose]();
  }

  #reset(): void {
    this.#servers.reset();
    for (const family of families) {
      this.#sets[family].reset();
      this.#tables[family].reset();
    }
  }

  #plan(ports: readonly ServicePortPlan[], nodeAddresses: readonly string[]): readonly PlannedPort[] {
    const { scheduler } = this.#options;
    return ports.map((port) => ({
      ...planServers(port, { scheduler, nodeAddresses }),
      port,
      firewall: planSourceRanges(withNodeAsSource(port, nodeAddresses), { hash: hashName }),
    }));
  }

  async #write(): Promise<void> {
    const { ipvs, iptables, excludeCIDRs } = this.#options;
    if (this.#isStale) this.#reset();
    this.#isStale = false;
    const ports = [...this.#services.values()].flat();
    // Addresses that the node already has on another interface are not added to the dummy interface.
    const own = new Set(
      Object.values(networkInterfaces()).flatMap((each) => (each ?? []).map(({ address }) => address)),
    );
    const addresses = new Set(ports.flatMap((each) => each.addresses)).difference(own);
    // Skip IPv6 until a Service uses it, because the host may not support it.
    const needed = families.filter(
      (family) =>
        family === 'IPv4' || !this.#sets[family].isUnknown || ports.some(({ port }) => port.family === family),
    );
    for (const family of needed)
      await ipvs.restoreSets(this.#sets[family].restore(entriesOf(ports, addresses, family)));
    if (this.#servers.isUnknown) this.#servers.adopt(await ipvs.servers(), excludeCIDRs);
    await ipvs.restoreServers(this.#servers.restore(ports.flatMap(({ servers }) => servers)));
    await ipvs.setAddresses(addresses);
    // Write iptables last: after a mode switch, the previous mode's rules carry the traffic until IPVS is ready.
    for (const family of needed) {
      const firewall = ports.filter(({ port }) => port.family === family).map((each) => each.firewall);
      this.#tables[family].set('', [ipvsRules(family, this.#options), ...firewall]);
      await iptables.write(family, this.#tables[family]);
    }
    if (this.#servers.isDraining) await ipvs.restoreServers(this.#servers.removeDrained(await ipvs.connections()));
  }

  #syncLater(): void {
    this.#cancelSync = this.#options.clock.after(SYNC_PERIOD_MS, () => {
      this.#isStale = true;
      void this.#writer.commit().then(() => {
        if (!this.#writer.isStopped) this.#syncLater();
      });
    });
  }
}

/** The desired entries of each ipset of an IP family. */
function entriesOf(
  ports: readonly PlannedPort[],
  addresses: ReadonlySet<string>,
  family: IPFamily,
): ReadonlyMap<IpsetName, ReadonlySet<string>> {
  const sets = new Map<IpsetName, Set<string>>([
    ['IPVS-IPS', new Set([...addresses].filter((each) => familyOf(each) === family))],
  ]);
  for (const { port, entries } of ports)
    if (port.family === family)
      for (const [name, entry] of entries) sets.set(name, (sets.get(name) ?? new Set()).add(entry));
  return sets;
}
