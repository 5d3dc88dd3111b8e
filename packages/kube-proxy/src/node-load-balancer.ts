import {
  balancedPortsOf,
  familyOf,
  formatReport,
  hasDefaultLoadBalancer,
  leases,
  LOAD_BALANCER_LEASE,
  LOAD_BALANCER_ON_NODES_ANNOTATION,
  nodeIPsOf,
  portKeyOf,
  reportAnnotationOf,
  reportOf,
  type HostPortReport,
  type HostPortState,
  type Lease,
  type Node,
  type Service,
  type Stored,
} from '@naru/api';
import type { Client, Informer, InformerFactory } from '@naru/client';
import type { Cancel, Clock, Logger } from '@naru/component';
import type { ListeningSocket } from '@naru/node';
import { ownNode, proxiedServices, type OwnAddresses } from './proxier.ts';

const { namespace, name } = LOAD_BALANCER_LEASE;
const BALANCED = 'balanced';
/** No event tells of a new listener or address, so the host is polled while the cluster has a load balancer. */
const CHECK_PERIOD_MS = 5000;
/** How long a port stays with a program that has closed it, so that a restart of sshd does not hand it to a Service. */
const RELEASE_DELAY_MS = 15_000;
/** While other sockets open and close, a read of the kernel's table may skip an entry, so a port's first check takes several. */
const FIRST_READS = 3;

export interface NodeHost {
  addresses(): readonly string[];
  /** The listeners of other programs. */
  sockets(protocol: 'TCP' | 'UDP'): Promise<readonly Pick<ListeningSocket, 'address' | 'port'>[]>;
}

interface NodeLoadBalancerOptions {
  readonly nodeName: string;
  readonly host: NodeHost;
  /** The ports of the cluster's components, which need not be listening at all times. */
  readonly reservedPorts: ReadonlySet<number>;
  readonly client: Pick<Client, 'patch'>;
  readonly informers: InformerFactory;
  readonly clock: Clock;
  readonly logger: Logger;
}

/**
 * Serves the load balancers whose status lists this node, and reports to the controller manager which of their ports are free here.
 *
 * Invariant: a port is served only if the last check found it free, whatever the status says. A program on the host therefore gets
 * its port back even while the API is down.
 */
export class NodeLoadBalancer implements OwnAddresses, AsyncDisposable {
  readonly #options: NodeLoadBalancerOptions;
  readonly #services: Informer<Service>;
  readonly #nodes: Informer<Node>;
  readonly #leases: Informer<Lease>;
  /** The result of the last check; undefined before the first. */
  #ports: HostPortReport | undefined;
  /** The Node's IPs that the host has. Behind NAT, it lacks the ExternalIP. */
  #addresses: readonly string[] = [];
  /** When a program last had each port. */
  readonly #usedAtMs = new Map<string, number>();
  #onChange: () => void = () => undefined;
  #signal: AbortSignal | undefined;
  #isDue = false;
  #checking: Promise<void> | undefined;
  #reporting: Promise<void> | undefined;
  #cancelTimer: Cancel | undefined;

  constructor(options: NodeLoadBalancerOptions) {
    this.#options = options;
    const { informers, nodeName } = options;
    this.#services = proxiedServices(informers, {
      [BALANCED]: (service) => (hasDefaultLoadBalancer(service) ? ['true'] : []),
    });
    this.#nodes = ownNode(informers, nodeName);
    // Nothing waits for this informer, which is forbidden if the built-in load balancer is disabled.
    this.#leases = informers.informer(leases, { namespace, fieldSelector: `metadata.name=${name}` });
  }

  get hasSynced(): boolean {
    return this.#ports !== undefined;
  }

  attach(onChange: () => void, signal: AbortSignal): void {
    this.#onChange = onChange;
    this.#signal = signal;
    const wake = (): void => this.#wake();
    const serviceChanged = (service: Service, old = service): void => {
      if (hasDefaultLoadBalancer(service) || hasDefaultLoadBalancer(old)) wake();
    };
    const wakeFor = (service: Service): void => serviceChanged(service);
    this.#services.addHandlers({ added: wakeFor, updated: serviceChanged, deleted: wakeFor });
    this.#nodes.addHandlers({ added: wake, updated: wake, deleted: wake });
    this.#leases.addHandlers({ added: wake, updated: wake });
    for (const informer of [this.#services, this.#nodes]) informer.synced({ signal }).then(wake, () => undefined);
  }

  localize(service: Stored<Service>): Stored<Service> {
    const families = this.#listedAddresses(service).map(familyOf);
    if (families.length === 0) return service;
    const ingress = this.#addresses.filter((each) => families.includes(familyOf(each))).map((ip) => ({ ip }));
    return { ...service, status: { loadBalancer: { ingress } } };
  }

  withholds(service: Service, port: { readonly protocol: string; readonly port: number }): boolean {
    return this.#listedAddresses(service).length > 0 && this.#ports?.get(portKeyOf(port)) !== 'free';
  }

  /** Call it after the signal has aborted. */
  async [Symbol.asyncDispose](): Promise<void> {
    await this.#checking;
    await this.#reporting;
    this.#cancelTimer?.();
  }

  get #node(): Node | undefined {
    return this.#nodes.get('', this.#options.nodeName);
  }

  /** The Lease, if it asks this node for a report. */
  get #lease(): Lease | undefined {
    const lease = this.#leases.get(namespace, name);
    const isOnNodes = lease?.metadata.annotations?.[LOAD_BALANCER_ON_NODES_ANNOTATION] !== undefined;
    return isOnNodes && this.#node !== undefined ? lease : undefined;
  }

  /** This node's addresses in the status of a Service. Their ipMode keeps the other nodes from intercepting them. */
  #listedAddresses(service: Service): readonly string[] {
    const ingress = hasDefaultLoadBalancer(service) ? (service.status?.loadBalancer?.ingress ?? []) : [];
    return ingress.flatMap(({ ip = '', ipMode }) =>
      ipMode === 'Proxy' && nodeIPsOf(this.#node).includes(ip) ? ip : [],
    );
  }

  #wake(): void {
    if (this.#signal?.aborted !== false || !this.#services.hasSynced || !this.#nodes.hasSynced) return;
    this.#isDue = true;
    this.#checking ??= this.#run();
  }

  async #run(): Promise<void> {
    const { clock } = this.#options;
    while (this.#isDue) {
      this.#isDue = false;
      this.#cancelTimer?.();
      const ports = await this.#check();
      const lease = this.#lease;
      const isStale =
        lease !== undefined && formatReport(ports) !== formatReport(reportOf(lease, this.#options.nodeName));
      // A request may hang, and must not delay the next check.
      if (isStale) this.#reporting ??= this.#report(ports);
      if (ports.size > 0 || isStale) this.#cancelTimer = clock.after(CHECK_PERIOD_MS, () => this.#wake());
    }
    this.#checking = undefined;
  }

  async #check(): Promise<HostPortReport> {
    const { host, nodeName, reservedPorts, clock } = this.#options;
    const lease = this.#lease;
    const services = this.#services
      .byIndex(BALANCED, 'true')
      .filter((each) => lease !== undefined || this.#listedAddresses(each).length > 0);
    const wanted = new Set(services.flatMap(balancedPortsOf));
    const ofHost = wanted.size === 0 ? [] : host.addresses();
    const addresses = [...new Set(nodeIPsOf(this.#node))].filter((each) => ofHost.includes(each));
    const unchecked = [...wanted].filter((port) => this.#ports?.has(port) !== true);
    const used = await this.#listeningPorts(wanted, unchecked.length > 0 ? FIRST_READS : 1);
    // After a reboot, the program that had a port may start later than kube-proxy.
    const reported = reportOf(lease, nodeName);
    for (const port of unchecked) if (reported.get(port) === 'used') used.add(port);
    const nowMs = clock.monotonic();
    for (const port of used.intersection(wanted)) this.#usedAtMs.set(port, nowMs);
    for (const [port, usedAtMs] of this.#usedAtMs) if (usedAtMs + RELEASE_DELAY_MS < nowMs) this.#usedAtMs.delete(port);
    const stateOf = (port: string): HostPortState => {
      const [protocol, number] = port.split('/');
      // Of the components, only cluster-dns uses UDP, and it always listens. HTTP/3 may have UDP port 443.
      if (protocol === 'TCP' && reservedPorts.has(Number(number))) return 'reserved';
      return this.#usedAtMs.has(port) ? 'used' : 'free';
    };
    const ports = new Map([...wanted].map((port) => [port, stateOf(port)]));
    const isChanged =
      this.#ports === undefined ||
      formatReport(ports) !== formatReport(this.#ports) ||
      addresses.join() !== this.#addresses.join();
    this.#ports = ports;
    this.#addresses = addresses;
    if (isChanged) this.#onChange();
    return ports;
  }

  /** A listener on another address, such as that of systemd-resolved on 127.0.0.53, is not in a Service's way. */
  async #listeningPorts(wanted: ReadonlySet<string>, reads: number): Promise<Set<string>> {
    const addresses = new Set(['0.0.0.0', '::', ...nodeIPsOf(this.#node)]);
    const ports = new Set<string>();
    for (const protocol of ['TCP', 'UDP'] as const) {
      if (!wanted.values().some((port) => port.startsWith(protocol))) continue;
      for (let i = 0; i < reads; i++)
        for (const { address, port } of await this.#options.host.sockets(protocol))
          if (addresses.has(address)) ports.add(portKeyOf({ protocol, port }));
    }
    return ports;
  }

  async #report(ports: HostPortReport): Promise<void> {
    const { client, nodeName, logger } = this.#options;
    const annotations = { [reportAnnotationOf(nodeName)]: ports.size === 0 ? null : formatReport(ports) };
    const signal = this.#signal;
    try {
      await client.patch(
        leases,
        name,
        'merge',
        { metadata: { annotations } },
        { namespace, ...(signal && { signal }) },
      );
    } catch (error) {
      if (signal?.aborted !== true)
        logger.warn({ err: error }, 'failed to report the ports of load balancers, retrying');
    }
    this.#reporting = undefined;
    if (this.#ports !== undefined && formatReport(this.#ports) !== formatReport(ports)) this.#wake();
  }
}
