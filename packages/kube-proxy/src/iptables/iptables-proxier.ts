import type { Cancel, Clock, Logger } from '@naru/component';
import { hashName } from '../hash-name.ts';
import type { ProxyMetrics } from '../metrics.ts';
import type { IPFamily } from '../plan/endpoints.ts';
import { planPort, type IptablesOptions } from '../plan/iptables-rules.ts';
import { IptablesTables } from '../plan/iptables-tables.ts';
import type { ServicePortPlan } from '../plan/service-plan.ts';
import { staleFlows } from '../plan/stale-flows.ts';
import type { ProxyMode } from '../proxier.ts';
import { RuleWriter } from '../rule-writer.ts';
import type { Iptables } from './iptables.ts';

/** Interval between checks that the rules still exist; another program may have flushed them. */
const CHECK_MS = 30_000;
const families = ['IPv4', 'IPv6'] as const satisfies readonly IPFamily[];

interface IptablesProxierOptions extends Omit<IptablesOptions, 'hash'> {
  readonly iptables: Iptables;
  readonly masqueradeBit: number;
  readonly metrics: ProxyMetrics;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** The iptables proxy mode: maintains the rules by which the kernel forwards Service traffic. Only changed chains are written. */
export class IptablesProxier implements ProxyMode, AsyncDisposable {
  readonly #options: IptablesProxierOptions;
  readonly #rules: IptablesOptions;
  readonly #tables: Readonly<Record<IPFamily, IptablesTables>>;
  readonly #ports = new Map<string, readonly ServicePortPlan[]>();
  readonly #writer: RuleWriter;
  #cancelCheck: Cancel | undefined;

  constructor(options: IptablesProxierOptions) {
    this.#options = options;
    this.#rules = { ...options, hash: hashName };
    const newTables = (family: IPFamily): IptablesTables => new IptablesTables({ ...options, family });
    this.#tables = { IPv4: newTables('IPv4'), IPv6: newTables('IPv6') };
    this.#writer = new RuleWriter({
      ...options,
      write: async () => {
        for (const family of families) await this.#write(family);
      },
      reset: () => {
        for (const family of families) this.#tables[family].reset();
      },
    });
    this.#checkLater();
  }

  async sync(
    changes: ReadonlyMap<string, readonly ServicePortPlan[]>,
    nodePortAddresses: readonly string[],
  ): Promise<void> {
    for (const [service, ports] of changes) {
      this.#writer.queueStaleFlows(staleFlows(this.#ports.get(service) ?? [], ports));
      if (ports.length === 0) this.#ports.delete(service);
      else this.#ports.set(service, ports);
      for (const family of families)
        this.#tables[family].set(
          service,
          ports.filter((port) => port.family === family).map((port) => planPort(port, this.#rules)),
        );
    }
    for (const family of families)
      this.#tables[family].setNodePortAddresses(
        nodePortAddresses.filter((each) => each.includes(':') === (family === 'IPv6') && !isLoopback(each)),
      );
    await this.#writer.commit();
  }

  /** Leaves the rules in place, so that traffic keeps flowing while kube-proxy restarts. */
  async [Symbol.asyncDispose](): Promise<void> {
    this.#cancelCheck?.();
    await this.#writer[Symbol.asyncDispose]();
  }

  async #write(family: IPFamily): Promise<void> {
    const { iptables } = this.#options;
    const tables = this.#tables[family];
    // Skip IPv6 until a Service uses it, because the host may not support it.
    if (family === 'IPv6' && tables.isEmpty && tables.isUnknown) return;
    await iptables.write(family, tables);
  }

  #checkLater(): void {
    const { clock, iptables, logger } = this.#options;
    this.#cancelCheck = clock.after(CHECK_MS, () => {
      void (async () => {
        for (const family of families) {
          if (this.#tables[family].isUnknown) continue;
          const present = await iptables.chains(family).catch(() => undefined);
          if (present === undefined || present.includes('nat KUBE-SERVICES')) continue;
          logger.warn({ family }, 'iptables rules are missing, restoring them');
          this.#tables[family].reset();
          await this.#writer.commit();
        }
        if (!this.#writer.isStopped) this.#checkLater();
      })();
    });
  }
}

/** NodePorts are not served on loopback addresses, as in the nftables mode. */
const isLoopback = (address: string): boolean => address.startsWith('127.') || address === '::1';
