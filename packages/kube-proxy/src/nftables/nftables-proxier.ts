import { familyOf, ipFamilyNames, isLoopback, type IpFamilyName } from '@naru/api';
import type { Clock, Logger } from '@naru/component';
import { hashName } from '../hash-name.ts';
import type { KernelRules } from '../kernel-proxier.ts';
import type { Address } from '../plan/checked-values.ts';
import { planRules, type RuleOptions } from '../plan/nftables-rules.ts';
import { NftablesTable } from '../plan/nftables-table.ts';
import type { ServicePortPlan } from '../plan/service-plan.ts';
import type { Nft } from './nft.ts';

/** In a table with more chains and sets, only the chain `services` is verified, because nft takes seconds to list them all. */
const VERIFIED_OBJECTS_MAX = 2000;

export interface NftablesProxierOptions extends Omit<RuleOptions, 'hash'> {
  readonly nft: Nft;
  readonly masqueradeBit: number;
  readonly clock: Clock;
  readonly logger: Logger;
}

/**
 * The nftables proxy mode: maintains the rules by which the kernel forwards Service traffic. Each sync is one transaction. If it
 * fails or the table is flushed, the table is rebuilt atomically, without disrupting traffic.
 */
export class NftablesProxier implements KernelRules {
  readonly #options: NftablesProxierOptions;
  readonly #rules: RuleOptions;
  readonly #tables: Readonly<Record<IpFamilyName, NftablesTable>>;

  constructor(options: NftablesProxierOptions) {
    this.#options = options;
    this.#rules = { ...options, hash: (text) => hashName(text).slice(0, 8) };
    this.#tables = { IPv4: this.#newTable('IPv4'), IPv6: this.#newTable('IPv6') };
  }

  get nextWriteMs(): number | undefined {
    const due = ipFamilyNames.flatMap((family) => this.#tables[family].staleUntilMs ?? []);
    return due.length === 0 ? undefined : Math.min(...due);
  }

  set(service: string, ports: readonly ServicePortPlan[]): void {
    for (const family of ipFamilyNames) {
      const own = ports.filter((port) => port.family === family);
      this.#tables[family].set(service, own.length === 0 ? undefined : planRules(own, this.#rules));
    }
  }

  /** As in upstream's nftables mode, NodePorts are not served on loopback addresses, because replies could not be routed back. */
  setNodePortAddresses(addresses: readonly Address[]): void {
    for (const family of ipFamilyNames)
      this.#tables[family].setNodePortAddresses(
        addresses.filter((each) => familyOf(each) === family && !isLoopback(each)),
      );
  }

  async write(): Promise<void> {
    const { clock, nft } = this.#options;
    // IPv6 has a table only while a Service uses it, because the host may not support it.
    const { IPv6 } = this.#tables;
    const isIPv6Unused = IPv6.isEmpty && IPv6.isUnknown;
    const needed = isIPv6Unused ? (['IPv4'] as const) : ipFamilyNames;
    if (isIPv6Unused && this.#tables.IPv4.isUnknown) await nft.removeTables(['IPv6']).catch(() => undefined);
    const clients = await Promise.all(
      needed.map(async (family) => (this.#tables[family].isUnknown ? await nft.affinityClients(family) : undefined)),
    );
    await nft.run(needed.flatMap((family, i) => this.#tables[family].transaction(clock.monotonic(), clients[i])));
  }

  reset(): void {
    for (const family of ipFamilyNames) this.#tables[family].reset();
  }

  async verify(): Promise<void> {
    const { nft, logger } = this.#options;
    for (const family of ipFamilyNames) {
      const table = this.#tables[family];
      if (table.isUnknown) continue;
      const written = table.nonEmptyObjects();
      const only = written.size > VERIFIED_OBJECTS_MAX ? 'services' : undefined;
      const found = await nft.nonEmptyObjects(family, only);
      if (only === undefined ? written.isSubsetOf(found) : found.has(only)) continue;
      logger.warn({ family }, 'nftables rules are missing, restoring them');
      table.reset();
    }
  }

  async check(ports: readonly ServicePortPlan[]): Promise<void> {
    const used = ipFamilyNames.filter((family) => family === 'IPv4' || ports.some((port) => port.family === family));
    const commands = used.flatMap((family) => {
      const table = this.#newTable(family);
      const own = ports.filter((port) => port.family === family);
      table.set('', planRules(own, this.#rules));
      return table.transaction(0);
    });
    await this.#options.nft.check(commands);
  }

  #newTable(family: IpFamilyName): NftablesTable {
    return new NftablesTable({ ...this.#options, family });
  }
}
