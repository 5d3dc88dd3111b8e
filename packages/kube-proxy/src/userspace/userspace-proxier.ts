import { backoffMs, formatHostPort, type Cancel, type Clock, type Logger } from '@naru/component';
import { until } from '@naru/component/poll';
import type { Backend } from '../plan/endpoints.ts';
import { planListeners, type ListenerPlan } from '../plan/listener-plan.ts';
import type { ServicePortPlan } from '../plan/service-plan.ts';
import type { ProxyMode } from '../proxier.ts';
import { requireFree } from './node-port-claim.ts';
import type { ServiceSocket } from './service-socket.ts';
import { TcpService } from './tcp-service.ts';
import { UdpService } from './udp-service.ts';

const DRAIN_TIMEOUT_MS = 5000;
const DRAIN_POLL_MS = 20;
/** Bind retries start fast, because the previous kube-proxy may be about to release the port. */
const RETRY = { baseMs: 50, factor: 1.25, maxMs: 30_000 } as const;
/** Consecutive bind failures (about 3 s) after which the failure is reported. */
const FAILURES_BEFORE_REPORT = 12;

interface UserspaceProxierOptions {
  readonly clock: Clock;
  readonly logger: Logger;
  /** Called once per series of failures when an address cannot be bound. The proxier keeps retrying. */
  readonly onBindFailure: (owner: string, plan: ListenerPlan, error: Error) => void;
  /** Called when the listeners of a Service cannot be set up. The other Services are not affected. */
  readonly onRejected: (service: string, error: unknown) => void;
  /** Whether the kube-proxy that this one replaces listens on an address. */
  readonly isInherited?: ((plan: ListenerPlan) => boolean) | undefined;
  /** Whether the host has this address only while it announces it. Its listeners wait for `openWaiting`. */
  readonly isAnnounced?: (address: string) => boolean;
  /** Called when a bind has succeeded or failed. */
  readonly onBind?: () => void;
}

interface Listener {
  readonly owner: string;
  plan: ListenerPlan;
  socket: ServiceSocket | undefined;
  failures: number;
  cancelRetry: Cancel | undefined;
}

/**
 * The userspace proxy mode: listens on each address of each Service. A socket is open only while it has backends, so the kernel
 * refuses connections to a Service without any.
 */
export class UserspaceProxier implements ProxyMode, AsyncDisposable {
  readonly #options: UserspaceProxierOptions;
  readonly #listeners = new Map<string, Listener>();
  readonly #keysByOwner = new Map<string, ReadonlySet<string>>();
  /** Sockets that have stopped listening but still serve established connections. */
  readonly #draining = new Set<ServiceSocket>();
  /** The inherited NodePorts that have been bound. Only the first listener on a port inherits it. */
  readonly #takenOver = new Set<string>();
  /** Resolves once every bind that has started has succeeded or failed. */
  #binds = Promise.resolve();
  #stopped = false;

  constructor(options: UserspaceProxierOptions) {
    this.#options = options;
  }

  /** Whether the address has a socket. After a failed bind, it has none until a retry succeeds. */
  isListening(protocol: string, address: string, port: number): boolean {
    const listener = this.#listeners.get(`${protocol}/${formatHostPort({ host: address, port })}`);
    return listener?.socket !== undefined && listener.failures === 0;
  }

  /** Tries to bind the listeners that wait for their address. */
  async openWaiting(): Promise<void> {
    const waiting = [...this.#listeners.values()].filter(
      ({ socket, cancelRetry, plan }) => socket === undefined && cancelRetry === undefined && plan.backends.length > 0,
    );
    for (const listener of waiting) this.#open(listener);
    await this.#binds;
  }

  async sync(
    changes: ReadonlyMap<string, readonly ServicePortPlan[]>,
    nodePortAddresses: readonly string[],
  ): Promise<void> {
    for (const [service, ports] of changes)
      try {
        this.apply(service, planListeners(ports, nodePortAddresses));
      } catch (error) {
        this.#options.onRejected(service, error);
      }
    await this.#binds;
  }

  /** Replaces the listeners of the Service `owner`; an empty list removes them. Backend changes take effect immediately. */
  apply(owner: string, plans: readonly ListenerPlan[]): void {
    if (this.#stopped) return;
    const keys = new Set(plans.map(({ key }) => key));
    for (const key of this.#keysByOwner.get(owner) ?? []) {
      const listener = this.#listeners.get(key);
      // Another Service may have taken over the address.
      if (keys.has(key) || listener?.owner !== owner) continue;
      this.#close(listener);
      this.#listeners.delete(key);
    }
    if (keys.size === 0) this.#keysByOwner.delete(owner);
    else this.#keysByOwner.set(owner, keys);
    for (const plan of plans) this.#set(owner, plan);
  }

  /** Closes all listeners and drains their connections for up to DRAIN_TIMEOUT_MS. */
  async [Symbol.asyncDispose](): Promise<void> {
    this.#stopped = true;
    for (const listener of this.#listeners.values()) this.#close(listener);
    this.#listeners.clear();
    // An I/O deadline, so it uses real time: on a stopped virtual clock, disposal would never finish.
    const isDrained = (): boolean => this.#draining.values().every(({ connections }) => connections === 0);
    await until(isDrained, DRAIN_TIMEOUT_MS, { intervalMs: DRAIN_POLL_MS });
    for (const socket of this.#draining) socket.destroy();
    this.#draining.clear();
  }

  #set(owner: string, plan: ListenerPlan): void {
    let listener = this.#listeners.get(plan.key);
    if (listener !== undefined && listener.owner !== owner) {
      this.#close(listener);
      listener = undefined;
    }
    if (listener === undefined) {
      listener = { owner, plan, socket: undefined, failures: 0, cancelRetry: undefined };
      this.#listeners.set(plan.key, listener);
    }
    listener.plan = plan;
    if (plan.backends.length === 0) this.#close(listener);
    else if (listener.socket !== undefined) listener.socket.update(plan);
    else if (listener.cancelRetry === undefined) this.#open(listener);
  }

  #open(listener: Listener): void {
    const { plan } = listener;
    const options = { ...this.#options, isLoop: (backend: Backend) => this.#leadsTo(plan, backend) };
    const socket = plan.protocol === 'TCP' ? new TcpService(plan, options) : new UdpService(plan, options);
    socket.update(plan);
    listener.socket = socket;
    const { address, port } = plan;
    const isTakeover = !this.#takenOver.has(plan.key) && this.#options.isInherited?.(plan) === true;
    const listen = async (): Promise<void> => {
      if (plan.kind === 'nodePort' && !isTakeover) await requireFree(plan);
      if (listener.socket === socket) await socket.listen({ address, port, reusePort: true });
    };
    const bound = listen().then(
      () => {
        if (isTakeover) this.#takenOver.add(plan.key);
        listener.failures = 0;
        // The listener was closed while the bind was in progress, so release the address.
        if (listener.socket !== socket) socket.close();
        else
          this.#options.logger.info(
            { host: address, port, protocol: plan.protocol, servicePort: plan.servicePort },
            'listening',
          );
      },
      (error: NodeJS.ErrnoException) => {
        socket.close();
        if (listener.socket !== socket) return;
        listener.socket = undefined;
        if (error.code === 'EADDRNOTAVAIL' && this.#options.isAnnounced?.(address) === true) return;
        this.#retry(listener, this.#failed(listener, error));
      },
    );
    this.#binds = Promise.all([this.#binds, bound]).then(this.#options.onBind);
  }

  /** Whether traffic to `backend` would come back to the listener `to`, and use up the sockets that all Services share. */
  #leadsTo(to: ListenerPlan, backend: Backend): boolean {
    const keys = new Set([`${to.protocol}/${backend.key}`]);
    for (const key of keys) {
      const { socket, plan } = this.#listeners.get(key) ?? {};
      if (socket !== undefined) for (const next of plan?.backends ?? []) keys.add(`${to.protocol}/${next.key}`);
    }
    return keys.has(to.key);
  }

  /** @returns the delay before the next attempt */
  #failed(listener: Listener, error: NodeJS.ErrnoException): number {
    const { logger, onBindFailure } = this.#options;
    const { plan, owner } = listener;
    const delayMs = backoffMs(listener.failures++, RETRY);
    // The address of another load balancer, such as MetalLB, is not expected on this host.
    const isElsewhere = plan.kind === 'loadBalancer' && error.code === 'EADDRNOTAVAIL';
    const isReported = listener.failures === FAILURES_BEFORE_REPORT && !isElsewhere;
    logger[isReported ? 'error' : 'debug'](
      {
        err: error,
        servicePort: plan.servicePort,
        address: formatHostPort({ host: plan.address, port: plan.port }),
        delayMs,
      },
      'failed to open port, retrying',
    );
    if (isReported) onBindFailure(owner, plan, error);
    return delayMs;
  }

  #retry(listener: Listener, delayMs: number): void {
    listener.cancelRetry = this.#options.clock.after(delayMs, () => {
      listener.cancelRetry = undefined;
      if (this.#listeners.get(listener.plan.key) === listener && listener.plan.backends.length > 0)
        this.#open(listener);
    });
  }

  #close(listener: Listener): void {
    listener.cancelRetry?.();
    listener.cancelRetry = undefined;
    const { socket } = listener;
    if (socket === undefined) return;
    listener.socket = undefined;
    socket.close();
    for (const each of this.#draining) if (each.connections === 0) this.#draining.delete(each);
    if (socket.connections > 0) this.#draining.add(socket);
  }
}
