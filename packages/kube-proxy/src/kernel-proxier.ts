import type { Cancel, Clock, Logger } from '@naru/component';
import { ConntrackCleaner } from './conntrack.ts';
import type { ProxyMetrics } from './metrics.ts';
import type { Address } from './plan/checked-values.ts';
import type { ServicePortPlan } from './plan/service-plan.ts';
import { udpFrontends } from './plan/stale-flows.ts';
import type { ProxyMode } from './proxier.ts';
import type { SyncStatus } from './proxy-health.ts';
import { RuleWriter } from './rule-writer.ts';

type Ports = readonly ServicePortPlan[];

/** The kernel state of the nftables, iptables or ipvs mode. At most one of the asynchronous methods runs at a time. */
export interface KernelRules {
  /** Replaces the rules of a Service; an empty list removes them. */
  set(service: string, ports: Ports): void;
  /** `set` is then called again for each Service. */
  setNodePortAddresses(addresses: readonly Address[]): void;
  /** Applies the pending changes. */
  write(): Promise<void>;
  /** Makes the next write a full sync. */
  reset(): void;
  /** Prepares the next write to restore whatever other programs have removed since the last one. */
  verify(): Promise<void>;
  /** Submits the rules of these ports without affecting traffic. Rejects with the kernel's reason. */
  check(ports: Ports): Promise<void>;
  /** The monotonic time at which another write is needed, even without a change. */
  readonly nextWriteMs?: number | undefined;
}

interface KernelProxierOptions {
  readonly rules: KernelRules;
  /** Interval between checks that the rules are intact. */
  readonly syncPeriodMs: number;
  /** Removes the rules of other modes. Called once the first write has succeeded, because they carry the traffic until then. */
  readonly takeOver: () => Promise<void>;
  /** Called when the kernel refuses the rules of a Service, which is then left out until it changes. */
  readonly onRejected: (service: string, error: unknown) => void;
  readonly status: SyncStatus;
  readonly metrics: ProxyMetrics;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** The logic that the kernel modes share: writes and their retries, periodic repair, and the cleanup of UDP flows. */
export class KernelProxier implements ProxyMode, AsyncDisposable {
  readonly #options: KernelProxierOptions;
  readonly #services = new Map<string, Ports>();
  readonly #writer: RuleWriter;
  readonly #conntrack: ConntrackCleaner;
  #nodePortAddresses: readonly Address[] = [];
  /** Consecutive failed writes. */
  #failures = 0;
  #hasTakenOver = false;
  #isVerifyDue = false;
  #cancelVerify: Cancel | undefined;
  #cancelWrite: Cancel | undefined;

  constructor(options: KernelProxierOptions) {
    this.#options = options;
    this.#conntrack = new ConntrackCleaner(options.logger);
    this.#writer = new RuleWriter({
      ...options,
      write: async () => await this.#conntrack.cleanAfter(async () => await this.#write()),
      reset: () => {
        this.#failures++;
        options.rules.reset();
      },
    });
  }

  async sync(changes: ReadonlyMap<string, Ports>, nodePortAddresses: readonly Address[]): Promise<void> {
    const isMoved = nodePortAddresses.join() !== this.#nodePortAddresses.join();
    this.#nodePortAddresses = nodePortAddresses;
    if (isMoved) this.#options.rules.setNodePortAddresses(nodePortAddresses);
    for (const [service, ports] of isMoved ? new Map([...this.#services, ...changes]) : changes)
      try {
        this.#set(service, ports);
      } catch (error) {
        this.#reject(service, error);
      }
    // Periodic writes start only now, when all Services are known.
    if (this.#cancelVerify === undefined) this.#verifyLater();
    await this.#writer.commit();
  }

  /** Leaves the rules in place, so that traffic keeps flowing while kube-proxy restarts. */
  async [Symbol.asyncDispose](): Promise<void> {
    await this.#writer[Symbol.asyncDispose]();
    this.#cancelVerify?.();
    this.#cancelWrite?.();
    await this.#conntrack[Symbol.asyncDispose]();
  }

  #set(service: string, ports: Ports): void {
    if (ports.length === 0) this.#services.delete(service);
    else this.#services.set(service, ports);
    this.#options.rules.set(service, ports);
    this.#conntrack.set(service, udpFrontends(ports, this.#nodePortAddresses));
  }

  #reject(service: string, error: unknown): void {
    this.#set(service, []);
    this.#options.onRejected(service, error);
  }

  async #write(): Promise<void> {
    const { rules, takeOver, clock } = this.#options;
    this.#cancelWrite?.();
    // One failure usually means that another program has changed the rules, which a full sync repairs.
    if (this.#failures >= 2 && (await this.#errorOf([])) === undefined) await this.#isolate([...this.#services]);
    if (this.#isVerifyDue) {
      this.#isVerifyDue = false;
      await rules.verify();
    }
    await rules.write();
    this.#failures = 0;
    if (!this.#hasTakenOver) await takeOver();
    this.#hasTakenOver = true;
    const { nextWriteMs } = rules;
    if (nextWriteMs !== undefined)
      this.#cancelWrite = clock.after(Math.max(1, nextWriteMs - clock.monotonic()), () => void this.#writer.commit());
  }

  /** Finds by bisection the Services whose rules the kernel refuses, and leaves them out so that the others can be written. */
  async #isolate(services: readonly (readonly [string, Ports])[]): Promise<void> {
    const [first] = services;
    if (first === undefined || this.#writer.isStopped) return;
    const error = await this.#errorOf(services.flatMap(([, ports]) => ports));
    if (error === undefined) return;
    if (services.length > 1) {
      const half = services.length >> 1;
      await this.#isolate(services.slice(0, half));
      await this.#isolate(services.slice(half));
      return;
    }
    // The Service is not to blame if the kernel now refuses everything, and it may have changed meanwhile.
    const [service, ports] = first;
    if ((await this.#errorOf([])) === undefined && this.#services.get(service) === ports) this.#reject(service, error);
  }

  async #errorOf(ports: Ports): Promise<unknown> {
    return await this.#options.rules.check(ports).catch((error: unknown) => error);
  }

  #verifyLater(): void {
    const { clock, syncPeriodMs } = this.#options;
    if (this.#writer.isStopped) return;
    this.#cancelVerify = clock.after(syncPeriodMs, () => {
      this.#isVerifyDue = true;
      this.#verifyLater();
      void this.#writer.commit();
    });
  }
}
