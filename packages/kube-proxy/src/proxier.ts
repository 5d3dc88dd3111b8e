import {
  endpointSlices,
  hasDefaultLoadBalancer,
  keyOf,
  nodeIPsOf,
  nodes,
  parseTime,
  serviceKeyOf,
  services,
  wellKnownAnnotations,
  wellKnownLabels,
  type EndpointSlice,
  type Node,
  type Service,
  type Stored,
} from '@naru/api';
import { getByKey, type Informer, type InformerFactory } from '@naru/client';
import type { Cancel, Clock } from '@naru/component';
import type { ProxyMetrics } from './metrics.ts';
import { interfaceAddresses, selectNodePortAddresses, type NodePortAddresses } from './node-addresses.ts';
import { AddressClaims } from './plan/address-claims.ts';
import { isBeingDeleted } from './plan/announcement.ts';
import { checkService } from './plan/checked-service.ts';
import type { Address } from './plan/checked-values.ts';
import type { PlanNode } from './plan/endpoints.ts';
import { planService, type Claim, type ServicePortPlan } from './plan/service-plan.ts';
import type { ServiceHealth } from './service-health.ts';
import type { ServiceWarnings } from './service-warnings.ts';

/** Label selector that excludes headless Services and those handled by another proxy, as upstream does. */
const NOT_PROXIED = `!${wellKnownLabels.headless},!service.kubernetes.io/service-proxy-name`;

/** The informer for the Services that this kube-proxy handles. */
export function proxiedServices(
  informers: InformerFactory,
  indexers: Readonly<Record<string, (service: Service) => readonly string[]>> = {},
): Informer<Service> {
  return informers.informer(services, { labelSelector: NOT_PROXIED, indexers });
}

/** The informer for this kube-proxy's Node. */
export function ownNode(informers: InformerFactory, nodeName: string): Informer<Node> {
  return informers.informer(nodes, { fieldSelector: `metadata.name=${nodeName}` });
}

/** The informer for their EndpointSlices, with the index `service`. */
export function proxiedSlices(informers: InformerFactory): Informer<EndpointSlice> {
  return informers.informer(endpointSlices, {
    labelSelector: NOT_PROXIED,
    indexers: { service: (slice) => [serviceKeyOf(slice)] },
  });
}

/** A proxy mode, which applies Service plans to this host. */
export interface ProxyMode {
  /**
   * Applies a batch of changes. `changes` holds the ports of each changed Service, or an empty list for a deleted one. Deletions
   * come first, because another Service may reuse their addresses. Resolves once the changes are in effect.
   */
  sync(changes: ReadonlyMap<string, readonly ServicePortPlan[]>, nodePortAddresses: readonly Address[]): Promise<void>;
}

/** Announces load balancer addresses on the LAN. */
export interface LanAnnouncer {
  /** Takes the changes that the proxy mode has applied. */
  sync(changes: ReadonlyMap<string, readonly ServicePortPlan[]>): void;
  /** Whether the host has this address only while it announces it. */
  isAnnounced(address: string): boolean;
}

/** Serves load balancers on this node's own addresses. */
export interface OwnAddresses {
  readonly hasSynced: boolean;
  /** Calls `onChange` when it has synced, and when the other methods' results for an unchanged Service and Node may have changed. */
  attach(onChange: () => void, signal: AbortSignal): void;
  /** If the Service's status lists this node, returns it with the addresses at which its traffic arrives here. */
  localize(service: Stored<Service>): Stored<Service>;
  /** Whether the port must stay with the host at those addresses. */
  withholds(service: Service, port: { readonly protocol: string; readonly port: number }): boolean;
}

interface ProxierOptions {
  readonly informers: InformerFactory;
  readonly mode: ProxyMode;
  readonly health: ServiceHealth;
  readonly announcer?: LanAnnouncer | undefined;
  readonly ownAddresses?: OwnAddresses | undefined;
  readonly nodeName: string;
  /** Overrides the addresses of the Node object. */
  readonly nodeIP: string | undefined;
  readonly secondaryNodeIP?: string | undefined;
  readonly nodePortAddresses: NodePortAddresses;
  /** Ports of the host that external IPs, load balancer IPs and health check node ports must not take. */
  readonly reservedPorts: ReadonlySet<number>;
  /** Interval between checks for new addresses of the host. */
  readonly syncPeriodMs: number;
  readonly warnings: ServiceWarnings;
  readonly metrics: ProxyMetrics;
  readonly clock: Clock;
}

/** Watches Services, EndpointSlices and this Node, and replans each Service that a change affects. */
export class Proxier {
  readonly #options: ProxierOptions;
  readonly #services: Informer<Service>;
  readonly #slices: Informer<EndpointSlice>;
  readonly #nodes: Informer<Node>;
  readonly #dirty = new Set<string>();
  /** Trigger times of the pending EndpointSlice changes, for the network programming latency metric. */
  #triggeredMs: number[] = [];
  readonly #claims = new AddressClaims();
  /** The addresses that served NodePorts in the last sync; undefined before the first. */
  #addresses: readonly Address[] | undefined;
  #cancelResync: Cancel | undefined;
  #due: NodeJS.Immediate | undefined;
  #hasApplied = false;
  #stopped = false;

  constructor(options: ProxierOptions) {
    this.#options = options;
    const { informers, nodeName } = options;
    this.#services = proxiedServices(informers);
    this.#slices = proxiedSlices(informers);
    this.#nodes = ownNode(informers, nodeName);
  }

  get hasSynced(): boolean {
    return [this.#services, this.#slices, this.#nodes, this.#options.ownAddresses].every(
      (each) => each?.hasSynced ?? true,
    );
  }

  /** Whether the first sync is in effect. Until then, the kube-proxy that this one replaces must keep serving. */
  get hasApplied(): boolean {
    return this.#hasApplied;
  }

  /** Whether load balancers should send traffic to this node. A host without a Node object is eligible. */
  get isNodeEligible(): boolean {
    const node = this.#nodes.get('', this.#options.nodeName);
    return node === undefined || !isBeingDeleted(node);
  }

  /**
   * Handles informer events until `signal` aborts. Syncing waits for all caches, so that the rules of the previous process
   * stay until they can be replaced.
   */
  attach(signal: AbortSignal): void {
    signal.addEventListener('abort', () => this.#stop(), { once: true });
    const { metrics } = this.#options;
    const serviceChanged = (service: Service): void => {
      metrics.serviceChanges.inc();
      this.#mark(keyOf(service));
    };
    this.#services.addHandlers({ added: serviceChanged, updated: serviceChanged, deleted: serviceChanged });
    const sliceChanged = (slice: EndpointSlice): void => {
      metrics.endpointChanges.inc();
      this.#mark(serviceKeyOf(slice));
    };
    const triggerOf = (slice?: EndpointSlice): number =>
      parseTime(slice?.metadata.annotations?.[wellKnownAnnotations.lastChangeTriggerTime]);
    // The trigger time of a deleted slice, or an unchanged one, belongs to an earlier change.
    const sliceWritten = (slice: EndpointSlice, old?: EndpointSlice): void => {
      const triggeredMs = triggerOf(slice);
      if (this.hasSynced && !Number.isNaN(triggeredMs) && triggeredMs !== triggerOf(old))
        this.#triggeredMs.push(triggeredMs);
      sliceChanged(slice);
    };
    this.#slices.addHandlers({ added: (slice) => sliceWritten(slice), updated: sliceWritten, deleted: sliceChanged });
    const nodeChanged = (node: Node, old?: Node): void => {
      if (old !== undefined && nodeFingerprint(node) === nodeFingerprint(old)) return;
      for (const service of this.#services.list()) this.#mark(keyOf(service));
    };
    this.#nodes.addHandlers({
      added: (node) => nodeChanged(node),
      updated: nodeChanged,
      deleted: (node) => nodeChanged(node),
    });
    this.#options.ownAddresses?.attach(() => {
      for (const service of this.#services.list()) if (hasDefaultLoadBalancer(service)) this.#dirty.add(keyOf(service));
      this.#schedule();
    }, signal);
    for (const informer of [this.#services, this.#slices, this.#nodes])
      informer.synced({ signal }).then(
        () => this.#schedule(),
        () => undefined,
      );
  }

  #mark(service: string): void {
    this.#dirty.add(service);
    this.#schedule();
  }

  /** Schedules one sync for all changes that arrive in the same event loop turn. */
  #schedule(): void {
    if (this.#due !== undefined || this.#stopped || !this.hasSynced) return;
    this.#due = setImmediate(() => {
      this.#due = undefined;
      void this.#sync();
    });
  }

  async #sync(): Promise<void> {
    const { clock, metrics, mode, health, announcer } = this.#options;
    const startMs = clock.monotonic();
    const addresses = this.#nodePortAddresses();
    if (addresses.join() !== this.#addresses?.join())
      for (const service of this.#services.list()) this.#dirty.add(keyOf(service));
    this.#addresses = addresses;
    this.#resyncLater();
    const changes = this.#planChanges();
    const triggered = this.#triggeredMs.splice(0);
    await mode.sync(changes, addresses);
    if (this.#stopped) return;
    health.sync(changes, addresses);
    announcer?.sync(changes);
    this.#hasApplied = true;
    metrics.syncDuration.observe((clock.monotonic() - startMs) / 1000);
    metrics.syncTimestamp.set(clock.now() / 1000);
    for (const triggeredMs of triggered)
      metrics.networkProgrammingDuration.observe(Math.max(0, clock.now() - triggeredMs) / 1000);
  }

  /** Syncs even without a change, which picks up new addresses of the host and retries the health check node ports. */
  #resyncLater(): void {
    const { clock, syncPeriodMs } = this.#options;
    this.#cancelResync?.();
    this.#cancelResync = clock.after(syncPeriodMs, () => this.#schedule());
  }

  /** Plans the changed Services, and those that compete with them for an address. A failure affects only its own Service. */
  #planChanges(): ReadonlyMap<string, readonly ServicePortPlan[]> {
    const { warnings, ownAddresses } = this.#options;
    const guarded = <T>(key: string, fallback: T, action: (service: Stored<Service>) => T): T => {
      const service = getByKey(this.#services, key);
      try {
        return service === undefined ? fallback : action(service);
      } catch (error) {
        warnings.fail(key, 'FailedToSyncRules', error);
        return fallback;
      }
    };
    const keys = new Set(this.#dirty);
    for (const key of this.#dirty) {
      const claimant = guarded(key, undefined, (service) => ({
        ...checkService(ownAddresses?.localize(service) ?? service),
        created: service.metadata.creationTimestamp ?? '',
      }));
      for (const rival of this.#claims.set(key, claimant)) keys.add(rival);
    }
    this.#dirty.clear();
    const { gone = [], present = [] } = Object.groupBy(keys, (key) =>
      getByKey(this.#services, key) === undefined ? 'gone' : 'present',
    );
    for (const key of gone) warnings.forget(key);
    return new Map([...gone, ...present].map((key) => [key, guarded(key, [], (service) => this.#plan(service))]));
  }

  #plan(service: Stored<Service>): readonly ServicePortPlan[] {
    const { ownAddresses } = this.#options;
    const key = keyOf(service);
    const [problems, conflicts] = [new Set<string>(), new Set<string>()];
    const ports = planService({
      service: ownAddresses?.localize(service) ?? service,
      slices: this.#slices.byIndex('service', key),
      node: this.#planNode(),
      report: (problem) => problems.add(problem),
      grants: (claim) => {
        // The controller manager's event gives the reason.
        if (claim.kind === 'loadBalancer' && ownAddresses?.withholds(service, claim) === true) return false;
        const conflict = this.#conflictOf(key, claim);
        const address = 'address' in claim ? ` ${claim.address}` : '';
        if (conflict !== undefined) conflicts.add(`${claim.kind}${address} port ${claim.port} ${conflict}`);
        return conflict === undefined;
      },
    });
    this.#options.warnings.set(key, 'InvalidValueIgnored', [...problems]);
    this.#options.warnings.set(key, 'AddressConflict', [...conflicts]);
    return ports;
  }

  /** Why a Service may not serve an address; undefined if it may. */
  #conflictOf(service: string, claim: Claim): string | undefined {
    const isNodeAddress = 'address' in claim && (this.#addresses ?? []).includes(claim.address);
    // A load balancer's own address may use any port, because the cluster's components are not reached there.
    const isOnHost = (): boolean =>
      claim.kind !== 'loadBalancer' || isNodeAddress || this.#hostAddresses().includes(claim.address);
    if (this.#options.reservedPorts.has(claim.port) && isOnHost()) return "is reserved for the cluster's components";
    return claim.kind === 'healthCheckNodePort' ? undefined : this.#claims.conflict(service, claim, { isNodeAddress });
  }

  #planNode(): PlanNode {
    const { nodeName } = this.#options;
    return { name: nodeName, zone: this.#nodes.get('', nodeName)?.metadata.labels?.[wellKnownLabels.zone] };
  }

  #nodePortAddresses(): readonly Address[] {
    const { nodeName, nodeIP, secondaryNodeIP, nodePortAddresses } = this.#options;
    const nodeIPs =
      nodeIP === undefined ? internalIPs(this.#nodes.get('', nodeName)) : [nodeIP, secondaryNodeIP ?? nodeIP];
    return selectNodePortAddresses(nodePortAddresses, nodeIPs, () => this.#hostAddresses());
  }

  /** An announced address is on an interface too, but belongs to its Service. */
  #hostAddresses(): readonly Address[] {
    return interfaceAddresses().filter((each) => this.#options.announcer?.isAnnounced(each) !== true);
  }

  #stop(): void {
    this.#stopped = true;
    this.#cancelResync?.();
    if (this.#due !== undefined) clearImmediate(this.#due);
    this.#due = undefined;
  }
}

const internalIPs = (node: Node | undefined): readonly string[] => nodeIPsOf(node, ['InternalIP']);

/** A comparable summary of the Node fields that affect Service plans: the zone and the IPs. */
function nodeFingerprint(node: Node): string {
  return JSON.stringify([node.metadata.labels?.[wellKnownLabels.zone], internalIPs(node), nodeIPsOf(node)]);
}
