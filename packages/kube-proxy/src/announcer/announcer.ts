import { formatIp, isConflict, isNotFound, rangesContain } from '@naru/api';
import type { Client, EventRecorder, InformerFactory } from '@naru/client';
import type { Cancel, Clock, Logger } from '@naru/component';
import type { InterfaceAddress } from '@naru/node';
import { networkOf, type HostNetwork } from '../plan/announcement.ts';
import type { AnnouncedPorts } from '../plan/announcement-filter.ts';
import type { ServicePortPlan } from '../plan/service-plan.ts';
import type { LanAnnouncer } from '../proxier.ts';
import { AnnouncedServices, type AnnouncedService } from './announced-services.ts';
import { AnnouncerLease } from './announcer-lease.ts';

const RENEW_PERIOD_MS = 2000;
/** How long an address stays after the start of the last successful renewal. It outlasts a failover of the API. */
const LIFETIME_SECONDS = 10;
/** The same after SIGTERM, for the next process to start in. */
const RESTART_LIFETIME_SECONDS = 15;
/** How much longer other nodes wait. The kernel removes an expired address up to 1.25 s late. */
const MARGIN_SECONDS = 2;
const RETRY_MS = 250;
/** Attempts of a write that conflicts with the writes of other nodes. */
const WRITE_ATTEMPTS = 5;
/** How long a node that failed to set up an address leaves all addresses to other nodes. */
const FAILURE_PAUSE_MS = 10_000;
/** A broadcast may be lost, so it is repeated with the next renewals. */
const GRATUITOUS_ARPS = 3;

/** The host's interfaces and firewall. */
export interface AnnouncingHost {
  /** All IPv4 addresses of the interfaces that are up, including announced ones. */
  networks(): readonly HostNetwork[];
  /** The addresses that this kube-proxy, or another process of the same node, has assigned. */
  list(): Promise<readonly InterfaceAddress[]>;
  /** Adds the addresses or renews their lifetime, after which the kernel removes them. */
  assign(addresses: readonly InterfaceAddress[], lifetimeSeconds: number): Promise<void>;
  remove(addresses: readonly InterfaceAddress[]): Promise<void>;
  sendGratuitousArp(addresses: readonly InterfaceAddress[]): Promise<void>;
  setFilter(ports: AnnouncedPorts): Promise<void>;
  /** Removes the addresses and the filter. */
  removeAll(): Promise<void>;
}

/** The sockets of the userspace mode, which can be bound only once the host has their address. */
export interface AnnouncedSockets {
  openWaiting(): Promise<void>;
  isListening(protocol: string, address: string, port: number): boolean;
}

export interface AnnounceOptions {
  /** Set on a machine that is not a Node itself: the nodes on it, whose labels and endpoints count as its own. */
  readonly forNodes?: readonly string[] | undefined;
  /** Asked on disposal. If true, the addresses are released; otherwise they are kept for the next process. */
  readonly isLeaving?: () => boolean;
}

interface AnnouncerOptions extends AnnounceOptions {
  readonly nodeName: string;
  readonly nodeIP: string | undefined;
  readonly host: AnnouncingHost;
  /** Undefined in the kernel modes. */
  readonly sockets: AnnouncedSockets | undefined;
  /** Called before the first reconciliation. */
  readonly prepare?: (() => Promise<void>) | undefined;
  /** A dedicated client with a short timeout. */
  readonly client: Pick<Client, 'get' | 'patch'>;
  readonly informers: InformerFactory;
  readonly recorder: Pick<EventRecorder, 'event'>;
  /** Interval at which a flushed filter is restored. */
  readonly syncPeriodMs: number;
  readonly clock: Clock;
  readonly logger: Logger;
}

type Announcement = InterfaceAddress & AnnouncedService & { readonly hostAddress: string };

const isSame = (a: InterfaceAddress, b: InterfaceAddress | undefined): boolean =>
  a.device === b?.device && a.prefixLength === b.prefixLength;

/**
 * Answers ARP for the load balancer addresses that this node holds in the Lease, by assigning them to its interface.
 *
 * Invariant: an address is on the interface only while no other node may claim it. It is removed before it is released, and its
 * lifetime in the kernel ends before the Lease's entry expires, so this also holds for a node that is cut off or killed.
 */
export class Announcer implements LanAnnouncer, AsyncDisposable {
  readonly #options: AnnouncerOptions;
  readonly #lease: AnnouncerLease;
  readonly #services: AnnouncedServices;
  /** The addresses that may be on the host. */
  #assigned = new Map<string, InterfaceAddress>();
  /** Set by the first reconciliation. In a cluster that never has a pool, there is none. */
  #isActive = false;
  /** The number of gratuitous ARPs sent for each address that this process announces. */
  readonly #arpsSent = new Map<string, number>();
  /** The UIDs of the Services that have had the event which names this node, by address. */
  readonly #reported = new Map<string, readonly (string | undefined)[]>();
  /** Undefined if the host has no filter. At first it may have that of an earlier process. */
  #filter: { readonly text: string; readonly writtenMs: number } | undefined = { text: '', writtenMs: -Infinity };
  #renewAtMs = -Infinity;
  #pausedUntilMs = -Infinity;
  #isFailing = false;
  #isDue = false;
  #isStopped = false;
  #running: Promise<void> | undefined;
  #cancelTimer: Cancel | undefined;

  constructor(options: AnnouncerOptions) {
    this.#options = options;
    const { nodeName, nodeIP, forNodes = [nodeName] } = options;
    const identity = nodeIP === undefined ? nodeName : `${nodeName}_${nodeIP}`;
    this.#lease = new AnnouncerLease({ ...options, identity, onChange: () => this.wake() });
    this.#services = new AnnouncedServices(options.informers, forNodes);
  }

  /** Adopts the addresses of an earlier process, and handles informer events. Call it before the informers start. */
  async attach(signal: AbortSignal): Promise<void> {
    // If this fails, so does any announcement, which reports it.
    await this.#listAssigned().catch(() => undefined);
    this.#lease.attach(signal);
    this.#services.attach(() => this.wake(), signal);
  }

  isAnnounced(address: string): boolean {
    return this.#assigned.has(address) || rangesContain(this.#lease.pool, address);
  }

  sync(changes: ReadonlyMap<string, readonly ServicePortPlan[]>): void {
    this.#services.sync(changes);
    this.wake();
  }

  /** Schedules a reconciliation. */
  wake(): void {
    if (this.#isStopped || !this.#lease.hasSynced || !this.#services.hasSynced) return;
    if (!this.#isActive && this.#lease.pool.length === 0 && this.#assigned.size === 0) return;
    this.#isDue = true;
    this.#running ??= this.#run();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#isStopped = true;
    await this.#running;
    this.#cancelTimer?.();
    if (!this.#isActive) return;
    const { isLeaving, sockets, host, logger } = this.#options;
    try {
      if (isLeaving?.() === true) {
        await host.removeAll();
        if (this.#lease.claimed.length > 0) await this.#claim(new Map(), LIFETIME_SECONDS);
        // Kernel rules keep forwarding without this process. A userspace proxy's successor is already running.
      } else if (sockets === undefined && this.#lease.claimed.length > 0) {
        const held = this.#held(await this.#wanted());
        await this.#renew(new Map(held.map((each) => [each.address, each])), RESTART_LIFETIME_SECONDS);
      }
    } catch (error) {
      logger.warn({ err: error }, 'failed to hand over the load balancer addresses; they will expire');
    }
  }

  async #run(): Promise<void> {
    const { clock, logger } = this.#options;
    while (this.#isDue && !this.#isStopped) {
      this.#isDue = false;
      this.#cancelTimer?.();
      let delayMs = RETRY_MS;
      try {
        await this.#reconcile();
        this.#isFailing = false;
        const nextMs = Math.min(this.#lease.nextExpiryMs, this.#lease.claimed.length > 0 ? this.#renewAtMs : Infinity);
        // No event tells of an interface that comes up.
        delayMs = Math.max(0, Math.min(nextMs - clock.monotonic(), RENEW_PERIOD_MS));
      } catch (error) {
        logger[this.#isFailing ? 'debug' : 'warn'](
          { err: error },
          'failed to announce load balancer addresses, retrying',
        );
        this.#isFailing = true;
        this.#isDue = false;
      }
      if (this.#isFailing || this.#lease.pool.length > 0) this.#cancelTimer = clock.after(delayMs, () => this.wake());
    }
    this.#running = undefined;
  }

  async #reconcile(): Promise<void> {
    const { clock, prepare } = this.#options;
    if (!this.#isActive) await prepare?.();
    this.#isActive = true;
    const wanted = await this.#wanted();
    await this.#removeUnheld(wanted);
    const { claimed } = this.#lease;
    const isChanged = this.#lease.available(wanted.keys()).join() !== claimed.join();
    if (isChanged || (claimed.length > 0 && clock.monotonic() >= this.#renewAtMs))
      await this.#renew(wanted, LIFETIME_SECONDS);
    else await this.#writeFilter(this.#held(wanted));
  }

  async #listAssigned(): Promise<void> {
    this.#assigned = new Map((await this.#options.host.list()).map((each) => [each.address, each]));
  }

  /** The addresses that this node could announce, each with the interface for it. */
  async #wanted(): Promise<ReadonlyMap<string, Announcement>> {
    const { host, clock } = this.#options;
    const wanted = new Map<string, Announcement>();
    const selected = this.#services.select(this.#lease.pool);
    if (selected.size === 0 || clock.monotonic() < this.#pausedUntilMs) return wanted;
    const isOwn = (address: string): boolean => !this.#assigned.has(address);
    // A process that overlaps with this one may have assigned an address.
    if (host.networks().some((each) => selected.has(formatIp(each)) && isOwn(formatIp(each))))
      await this.#listAssigned();
    const networks = host.networks().filter((each) => isOwn(formatIp(each)));
    const ownAddresses = new Set(networks.map(formatIp));
    for (const [address, service] of selected) {
      const network = ownAddresses.has(address) ? undefined : networkOf(address, networks);
      if (network === undefined) continue;
      const { device, prefixLength } = network;
      wanted.set(address, { ...service, address, device, prefixLength, hostAddress: formatIp(network) });
    }
    return wanted;
  }

  #held(wanted: ReadonlyMap<string, Announcement>): readonly Announcement[] {
    return this.#lease.claimed.flatMap((address) => wanted.get(address) ?? []);
  }

  async #removeUnheld(wanted: ReadonlyMap<string, Announcement>): Promise<void> {
    const { host, logger } = this.#options;
    const claimed = new Set(this.#lease.claimed);
    const unheld = [...this.#assigned.values()].filter(
      (each) => !claimed.has(each.address) || !isSame(each, wanted.get(each.address)),
    );
    await host.remove(unheld);
    for (const { address } of unheld) {
      this.#assigned.delete(address);
      this.#arpsSent.delete(address);
      this.#reported.delete(address);
      logger.info({ address }, 'stopped announcing');
    }
  }

  /** Writes this node's entry, and extends the lifetime of the addresses that it then has. */
  async #renew(wanted: ReadonlyMap<string, Announcement>, lifetimeSeconds: number): Promise<void> {
    const { clock, forNodes } = this.#options;
    const startMs = clock.monotonic();
    // Adopted addresses have the longer lifetime until this process has replaced it.
    const isAdopting = this.#renewAtMs === -Infinity && this.#assigned.size > 0;
    try {
      await this.#claim(wanted, isAdopting ? RESTART_LIFETIME_SECONDS : lifetimeSeconds);
    } catch (error) {
      // If the whole cluster is on this machine, no other could take the addresses, so they outlast an outage of the API.
      if (forNodes !== undefined && this.#services.hasAllNodes)
        await this.#announce(wanted, startMs + lifetimeSeconds * 1000);
      throw error;
    }
    this.#renewAtMs = startMs + RENEW_PERIOD_MS;
    await this.#announce(wanted, startMs + lifetimeSeconds * 1000);
  }

  async #claim(wanted: ReadonlyMap<string, Announcement>, lifetimeSeconds: number): Promise<void> {
    for (let attempt = 1; ; attempt++)
      try {
        await this.#lease.claim(wanted.keys(), lifetimeSeconds + MARGIN_SECONDS);
        return;
      } catch (error) {
        if (!(isConflict(error) || isNotFound(error)) || attempt === WRITE_ATTEMPTS) throw error;
        await this.#lease.refresh();
        if (this.#lease.claimed.length === 0 && this.#lease.available(wanted.keys()).length === 0) return;
      }
  }

  async #announce(wanted: ReadonlyMap<string, Announcement>, untilMs: number): Promise<void> {
    const { host, sockets, clock } = this.#options;
    await this.#removeUnheld(wanted);
    const held = this.#held(wanted);
    try {
      await this.#writeFilter(held);
      const lifetimeSeconds = Math.round((untilMs - clock.monotonic()) / 1000);
      if (lifetimeSeconds < 1) return;
      const present = new Set(host.networks().map(formatIp));
      for (const each of held) {
        this.#assigned.set(each.address, each);
        if (!present.has(each.address)) this.#arpsSent.delete(each.address);
      }
      await host.assign(held, lifetimeSeconds);
      await sockets?.openWaiting();
      await this.#writeFilter(held);
    } catch (error) {
      this.#pausedUntilMs = clock.monotonic() + FAILURE_PAUSE_MS;
      const message = `node "${this.#options.nodeName}" cannot announce the address: ${String(error)}`;
      for (const service of held.flatMap(({ services }) => services))
        this.#options.recorder.event(service, { type: 'Warning', reason: 'FailedToAnnounce', message });
      throw error;
    }
    await this.#tellNeighbours(held);
    this.#tellServices(held);
  }

  async #tellNeighbours(held: readonly Announcement[]): Promise<void> {
    const { host, logger } = this.#options;
    const due = held.filter(({ address }) => (this.#arpsSent.get(address) ?? 0) < GRATUITOUS_ARPS);
    await host
      .sendGratuitousArp(due)
      .catch((error: unknown) => logger.warn({ err: error }, 'failed to send gratuitous ARP'));
    for (const { address, device } of due) {
      const sent = this.#arpsSent.get(address) ?? 0;
      this.#arpsSent.set(address, sent + 1);
      if (sent === 0) logger.info({ address, device }, 'announcing');
    }
  }

  #tellServices(held: readonly Announcement[]): void {
    const { recorder, nodeName } = this.#options;
    for (const { address, device, hostAddress, services } of held) {
      const message = `announcing ${address} from node "${nodeName}" (${hostAddress} on ${device})`;
      for (const service of services)
        if (this.#reported.get(address)?.includes(service.metadata.uid) !== true)
          recorder.event(service, { type: 'Normal', reason: 'NodeAssigned', message });
      this.#reported.set(
        address,
        services.map(({ metadata }) => metadata.uid),
      );
    }
  }

  async #writeFilter(held: readonly Announcement[]): Promise<void> {
    const { host, sockets, clock, syncPeriodMs } = this.#options;
    if (held.length === 0) {
      if (this.#filter !== undefined) await host.removeAll();
      this.#filter = undefined;
      return;
    }
    const ports: AnnouncedPorts = new Map(
      held.map(({ address, ports: plans }) => [
        address,
        plans.map(({ protocol, port }) => ({
          protocol,
          port,
          isServed: sockets?.isListening(protocol, address, port) ?? true,
        })),
      ]),
    );
    const text = JSON.stringify([...ports]);
    if (text === this.#filter?.text && clock.monotonic() < this.#filter.writtenMs + syncPeriodMs) return;
    await host.setFilter(ports);
    this.#filter = { text, writtenMs: clock.monotonic() };
  }
}
