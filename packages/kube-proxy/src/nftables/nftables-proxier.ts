import type { Cancel, Clock, Logger } from '@naru/component';
import { hashName } from '../hash-name.ts';
import type { ProxyMetrics } from '../metrics.ts';
import type { IPFamily } from '../plan/endpoints.ts';
import { planRules, type RuleOptions } from '../plan/nftables-rules.ts';
import { NftablesTable } from '../plan/nftables-table.ts';
import type { ServicePortPlan } from '../plan/service-plan.ts';
import { staleFlows } from '../plan/stale-flows.ts';
import type { ProxyMode } from '../proxier.ts';
import { RuleWriter } from '../rule-writer.ts';
import type { Nft } from './nft.ts';

/** Interval between checks that the table still exists; another program may have flushed the ruleset. */
const CHECK_MS = 30_000;
const families = ['IPv4', 'IPv6'] as const satisfies readonly IPFamily[];

export interface NftablesProxierOptions extends Omit<RuleOptions, 'hash'> {
  readonly nft: Nft;
  readonly masqueradeBit: number;
  readonly metrics: ProxyMetrics;
  readonly clock: Clock;
  readonly logger: Logger;
}

/**
 * The nftables proxy mode: maintains the rules by which the kernel forwards Service traffic. Each sync is one transaction. If it
 * fails or the table disappears, the table is rebuilt atomically, without disrupting traffic.
 */
export class NftablesProxier implements ProxyMode, AsyncDisposable {
  readonly #options: NftablesProxierOptions;
  readonly #rules: RuleOptions;
  readonly #tables: Readonly<Record<IPFamily, NftablesTable>>;
  readonly #ports = new Map<string, readonly ServicePortPlan[]>();
  readonly #writer: RuleWriter;
  #cancelLater: Cancel | undefined;
  #cancelCheck: Cancel | undefined;

  constructor(options: NftablesProxierOptions) {
    this.#options = options;
    this.#rules = { ...options, hash: (text) => hashName(text).slice(0, 8) };
    const newTable = (family: IPFamily): NftablesTable => new NftablesTable({ ...options, family });
    this.#tables = { IPv4: newTable('IPv4'), IPv6: newTable('IPv6') };
    this.#writer = new RuleWriter({
      ...options,
      write: async () => {
        this.#cancelLater?.();
        await options.nft.run(await this.#transaction());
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
      for (const family of families) {
        const own = ports.filter((port) => port.family === family);
        this.#tables[family].set(service, own.length === 0 ? undefined : planRules(own, this.#rules));
      }
    }
    for (const family of families)
      this.#tables[family].setNodePortAddresses(
        nodePortAddresses.filter((each) => each.includes(':') === (family === 'IPv6') && !isLoopback(each)),
      );
    await this.#commit();
  }

  /** Leaves the rules in place, so that traffic keeps flowing while kube-proxy restarts. */
  async [Symbol.asyncDispose](): Promise<void> {
    this.#cancelLater?.();
    this.#cancelCheck?.();
    await this.#writer[Symbol.asyncDispose]();
  }

  async #commit(): Promise<void> {
    await this.#writer.commit();
    this.#scheduleCleanup();
  }

  async #transaction(): Promise<readonly string[]> {
    const { clock, nft } = this.#options;
    // Skip IPv6 until a Service uses it, because the host may not support it.
    const needed = families.filter((family) => {
      const table = this.#tables[family];
      return family === 'IPv4' || !table.isEmpty || table.isApplied;
    });
    const clients = await Promise.all(
      needed.map(async (family) => (this.#tables[family].isUnknown ? await nft.affinityClients(family) : undefined)),
    );
    return needed.flatMap((family, i) => this.#tables[family].transaction(clock.monotonic(), clients[i]));
  }

  #scheduleCleanup(): void {
    const { clock } = this.#options;
    const due = families.flatMap((family) => this.#tables[family].staleUntilMs ?? []);
    if (due.length === 0 || this.#writer.isStopped) return;
    this.#cancelLater = clock.after(Math.max(1, Math.min(...due) - clock.monotonic()), () => void this.#commit());
  }

  #checkLater(): void {
    const { clock, nft, logger } = this.#options;
    this.#cancelCheck = clock.after(CHECK_MS, () => {
      void (async () => {
        const applied = await Promise.all(
          families.map(async (family) => !this.#tables[family].isApplied || (await nft.hasTable(family))),
        );
        for (const [i, family] of families.entries())
          if (applied[i] === false) {
            logger.warn({ family }, 'nftables table is missing, restoring it');
            this.#tables[family].reset();
          }
        if (applied.includes(false)) await this.#commit();
        if (!this.#writer.isStopped) this.#checkLater();
      })();
    });
  }
}

/** As in upstream's nftables mode, NodePorts are not served on loopback addresses, because replies could not be routed back. */
const isLoopback = (address: string): boolean => address.startsWith('127.') || address === '::1';
