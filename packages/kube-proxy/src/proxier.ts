import {
  endpointSlices,
  keyOf,
  nodes,
  parseTime,
  serviceKeyOf,
  services,
  splitKey,
  wellKnownAnnotations,
  wellKnownLabels,
  type EndpointSlice,
  type Node,
  type Service,
  type Stored,
} from '@naru/api';
import type { Informer, InformerFactory } from '@naru/client';
import type { Clock } from '@naru/component';
import type { ProxyMetrics } from './metrics.ts';
import { selectNodePortAddresses, type NodePortAddresses } from './node-addresses.ts';
import type { PlanNode } from './plan/endpoints.ts';
import type { ServiceHealth } from './service-health.ts';
import { planService, type ServicePortPlan } from './plan/service-plan.ts';

/** Label selector that excludes headless Services and those handled by another proxy, as upstream does. */
const NOT_PROXIED = `!${wellKnownLabels.headless},!service.kubernetes.io/service-proxy-name`;

/** The informer for the Services that this kube-proxy handles. */
export function proxiedServices(informers: InformerFactory): Informer<Service> {
  return informers.informer(services, { labelSelector: NOT_PROXIED });
}

/** A proxy mode, which applies Service plans to this host. */
export interface ProxyMode {
  /**
   * Applies a batch of changes. `changes` holds the ports of each changed Service, or an empty list for a deleted one. Deletions
   * come first, because another Service may reuse their addresses. Resolves once the changes are in effect.
   */
  sync(changes: ReadonlyMap<string, readonly ServicePortPlan[]>, nodePortAddresses: readonly string[]): Promise<void>;
}

interface ProxierOptions {
  readonly informers: InformerFactory;
  readonly mode: ProxyMode;
  readonly health: ServiceHealth;
  readonly nodeName: string;
  /** Overrides the addresses of the Node object. */
  readonly nodeIP: string | undefined;
  readonly nodePortAddresses: NodePortAddresses;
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
  #due: NodeJS.Immediate | undefined;
  #stopped = false;

  constructor(options: ProxierOptions) {
    this.#options = options;
    const { informers, nodeName } = options;
    this.#services = proxiedServices(informers);
    this.#slices = informers.informer(endpointSlices, {
      labelSelector: NOT_PROXIED,
      indexers: { service: (slice) => [serviceKeyOf(slice)] },
    });
    this.#nodes = informers.informer(nodes, {
      fieldSelector: `metadata.name=${nodeName}`,
    });
  }

  get hasSynced(): boolean {
    return this.#services.hasSynced && this.#slices.hasSynced;
  }

  /**
   * Handles informer events until `signal` aborts. Syncing waits for the Service and EndpointSlice caches, so no Service looks
   * empty.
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
      const triggeredMs = parseTime(slice.metadata.annotations?.[wellKnownAnnotations.lastChangeTriggerTime]);
      if (this.hasSynced && !Number.isNaN(triggeredMs)) this.#triggeredMs.push(triggeredMs);
      this.#mark(serviceKeyOf(slice));
    };
    this.#slices.addHandlers({ added: sliceChanged, updated: sliceChanged, deleted: sliceChanged });
    const nodeChanged = (node: Node, old?: Node): void => {
      if (old !== undefined && nodeFingerprint(node) === nodeFingerprint(old)) return;
      for (const service of this.#services.list()) this.#mark(keyOf(service));
    };
    this.#nodes.addHandlers({
      added: (node) => nodeChanged(node),
      updated: nodeChanged,
      deleted: (node) => nodeChanged(node),
    });
    for (const informer of [this.#services, this.#slices])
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
    if (this.#due !== undefined || this.#stopped || !this.hasSynced || this.#dirty.size === 0) return;
    this.#due = setImmediate(() => {
      this.#due = undefined;
      void this.#sync();
    });
  }

  async #sync(): Promise<void> {
    const { clock, metrics, mode, health } = this.#options;
    const startMs = clock.monotonic();
    const node = this.#planNode();
    const changes = new Map<string, readonly ServicePortPlan[]>();
    const [gone, present] = partition([...this.#dirty], (key) => this.#service(key) === undefined);
    this.#dirty.clear();
    for (const key of gone) changes.set(key, []);
    for (const key of present) {
      const service = this.#service(key);
      if (service === undefined) continue;
      changes.set(key, planService({ service, slices: this.#slices.byIndex('service', key), node }));
    }
    const triggered = this.#triggeredMs.splice(0);
    const addresses = this.#nodePortAddresses();
    health.sync(changes, addresses);
    await mode.sync(changes, addresses);
    metrics.syncDuration.observe((clock.monotonic() - startMs) / 1000);
    metrics.syncTimestamp.set(clock.now() / 1000);
    for (const triggeredMs of triggered)
      metrics.networkProgrammingDuration.observe(Math.max(0, clock.now() - triggeredMs) / 1000);
  }

  #service(key: string): Stored<Service> | undefined {
    const { namespace, name } = splitKey(key);
    return this.#services.get(namespace, name);
  }

  #planNode(): PlanNode {
    const { nodeName } = this.#options;
    return { name: nodeName, zone: this.#nodes.get('', nodeName)?.metadata.labels?.[wellKnownLabels.zone] };
  }

  #nodePortAddresses(): readonly string[] {
    const { nodeName, nodeIP, nodePortAddresses } = this.#options;
    const nodeIPs = nodeIP === undefined ? internalIPs(this.#nodes.get('', nodeName)) : [nodeIP];
    return selectNodePortAddresses(nodePortAddresses, nodeIPs);
  }

  #stop(): void {
    this.#stopped = true;
    if (this.#due !== undefined) clearImmediate(this.#due);
    this.#due = undefined;
  }
}

function internalIPs(node: Node | undefined): readonly string[] {
  return (node?.status?.addresses ?? []).filter(({ type }) => type === 'InternalIP').map(({ address }) => address);
}

/** A comparable summary of the Node fields that affect Service plans: the zone and the InternalIPs. */
function nodeFingerprint(node: Node): string {
  return JSON.stringify([node.metadata.labels?.[wellKnownLabels.zone], internalIPs(node)]);
}

function partition<T>(items: readonly T[], test: (item: T) => boolean): [T[], T[]] {
  const [yes, no]: [T[], T[]] = [[], []];
  for (const item of items) (test(item) ? yes : no).push(item);
  return [yes, no];
}
