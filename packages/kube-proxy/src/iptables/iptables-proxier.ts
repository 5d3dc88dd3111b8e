import { writeFile } from 'node:fs/promises';
import { familyOf, ipFamilyNames, isLoopback, type IpFamilyName } from '@naru/api';
import type { Logger } from '@naru/component';
import { hashName } from '../hash-name.ts';
import type { KernelRules } from '../kernel-proxier.ts';
import type { Address } from '../plan/checked-values.ts';
import { planPort } from '../plan/iptables-rules.ts';
import { IptablesTables } from '../plan/iptables-tables.ts';
import type { RuleOptions } from '../plan/nftables-rules.ts';
import type { ServicePortPlan } from '../plan/service-plan.ts';
import type { Iptables } from './iptables.ts';

const ROUTE_LOCALNET = '/proc/sys/net/ipv4/conf/all/route_localnet';

interface IptablesProxierOptions extends Omit<RuleOptions, 'hash'> {
  readonly iptables: Iptables;
  readonly masqueradeBit: number;
  /** The IP families in which every local address serves NodePorts. */
  readonly wildcardFamilies: readonly IpFamilyName[];
  /** Whether IPv4 loopback addresses may serve NodePorts. */
  readonly localhostNodePorts: boolean;
  readonly logger: Logger;
}

/** The iptables proxy mode: maintains the rules by which the kernel forwards Service traffic. Only changed chains are written. */
export class IptablesProxier implements KernelRules {
  readonly #options: IptablesProxierOptions;
  readonly #rules: RuleOptions;
  readonly #tables: Readonly<Record<IpFamilyName, IptablesTables>>;

  constructor(options: IptablesProxierOptions) {
    this.#options = options;
    this.#rules = { ...options, hash: hashName };
    const newTables = (family: IpFamilyName): IptablesTables => new IptablesTables({ ...options, family });
    this.#tables = { IPv4: newTables('IPv4'), IPv6: newTables('IPv6') };
    this.setNodePortAddresses([]);
  }

  set(service: string, ports: readonly ServicePortPlan[]): void {
    for (const family of ipFamilyNames)
      this.#tables[family].set(
        service,
        ports.filter((port) => port.family === family).map((port) => planPort(port, this.#rules)),
      );
  }

  setNodePortAddresses(addresses: readonly Address[]): void {
    const { wildcardFamilies, localhostNodePorts } = this.#options;
    for (const family of ipFamilyNames) {
      // IPv6 has no equivalent of route_localnet.
      const allowsLoopback = localhostNodePorts && family === 'IPv4';
      const own = addresses.filter((each) => familyOf(each) === family && (allowsLoopback || !isLoopback(each)));
      this.#tables[family].setNodePortAddresses(
        wildcardFamilies.includes(family)
          ? { addresses: 'all', hasLoopback: allowsLoopback }
          : { addresses: own, hasLoopback: own.some(isLoopback) },
      );
    }
  }

  async write(): Promise<void> {
    const { iptables, logger } = this.#options;
    const { IPv4, IPv6 } = this.#tables;
    const isFullSync = IPv4.isUnknown;
    await iptables.write('IPv4', IPv4);
    const needsLocalnet = isFullSync && !IPv4.isUnknown && IPv4.servesLoopback;
    // IPv6 has chains only while a Service uses it, because the host may not support it.
    if (!IPv6.isEmpty || !IPv6.isUnknown) await iptables.write('IPv6', IPv6);
    else if (isFullSync) await iptables.removeAll(['IPv6']);
    // Only now, because the rules include the one that keeps other hosts from reaching loopback addresses.
    if (needsLocalnet)
      await writeFile(ROUTE_LOCALNET, '1').catch((error: unknown) =>
        logger.warn({ err: error }, 'failed to set route_localnet, node ports do not answer on 127.0.0.1'),
      );
  }

  reset(): void {
    for (const family of ipFamilyNames) this.#tables[family].reset();
  }

  async verify(): Promise<void> {
    const { iptables, logger } = this.#options;
    for (const family of ipFamilyNames) {
      const tables = this.#tables[family];
      if (tables.isUnknown || tables.isIntact(await iptables.save(family))) continue;
      logger.warn({ family }, 'iptables rules are missing, restoring them');
      tables.reset();
    }
  }

  async check(ports: readonly ServicePortPlan[]): Promise<void> {
    for (const family of ipFamilyNames) {
      const own = ports.filter((port) => port.family === family).map((port) => planPort(port, this.#rules));
      if (family === 'IPv4' || own.length > 0) await this.#options.iptables.check(family, own);
    }
  }
}
