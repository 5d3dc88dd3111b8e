import { nodes, rangesContain, type EndpointSlice, type IpRange, type Node, type Service } from '@naru/api';
import { getByKey, type Informer, type InformerFactory } from '@naru/client';
import { isEligible } from '../plan/announcement.ts';
import type { ServicePortPlan } from '../plan/service-plan.ts';
import { proxiedServices, proxiedSlices } from '../proxier.ts';

/** The Services that share one load balancer address, and their ports. */
export interface AnnouncedService {
  readonly services: readonly Service[];
  readonly ports: readonly ServicePortPlan[];
}

/** Tracks the Services with load balancer addresses, and selects those that this node may announce. */
export class AnnouncedServices {
  readonly #nodeNames: readonly string[];
  readonly #services: Informer<Service>;
  readonly #slices: Informer<EndpointSlice>;
  readonly #nodes: Informer<Node>;
  readonly #ports = new Map<string, readonly ServicePortPlan[]>();
  #hasRules = false;

  /** `nodeNames` are the nodes whose labels and endpoints count as this host's. */
  constructor(informers: InformerFactory, nodeNames: readonly string[]) {
    this.#nodeNames = nodeNames;
    this.#services = proxiedServices(informers);
    this.#slices = proxiedSlices(informers);
    this.#nodes = informers.informer(nodes);
  }

  attach(onChange: () => void, signal: AbortSignal): void {
    this.#nodes.addHandlers({ added: onChange, updated: onChange, deleted: onChange });
    this.#nodes.synced({ signal }).then(onChange, () => undefined);
  }

  get hasSynced(): boolean {
    return this.#hasRules && this.#nodes.hasSynced;
  }

  /** Whether all nodes of the cluster are this host's. */
  get hasAllNodes(): boolean {
    return this.#nodes.list().every(({ metadata }) => this.#nodeNames.includes(metadata.name));
  }

  /** Records the plans that the proxy mode has applied. */
  sync(changes: ReadonlyMap<string, readonly ServicePortPlan[]>): void {
    this.#hasRules = true;
    for (const [key, ports] of changes)
      if (ports.some(({ loadBalancerIPs }) => loadBalancerIPs.length > 0)) this.#ports.set(key, ports);
      else this.#ports.delete(key);
  }

  /** The addresses of the pool for which this node is eligible, for all of their Services. A node's own address is never among them. */
  select(pool: readonly IpRange[]): ReadonlyMap<string, AnnouncedService> {
    const selected = new Map<string, AnnouncedService>();
    if (pool.length === 0) return selected;
    const refused: string[] = [];
    for (const [key, ports] of this.#ports) {
      const service = getByKey(this.#services, key);
      if (service === undefined || (service.spec?.loadBalancerClass ?? '') !== '') continue;
      const addresses = [...new Set(ports.flatMap(({ loadBalancerIPs }) => loadBalancerIPs))];
      if (!this.#isEligible(key, service)) refused.push(...addresses);
      for (const address of addresses.filter((each) => rangesContain(pool, each))) {
        const others = selected.get(address) ?? { services: [], ports: [] };
        const own = ports.filter(({ loadBalancerIPs }) => loadBalancerIPs.includes(address));
        selected.set(address, { services: [...others.services, service], ports: [...others.ports, ...own] });
      }
    }
    for (const address of refused) selected.delete(address);
    for (const { status } of this.#nodes.list())
      for (const { address } of status?.addresses ?? []) selected.delete(address);
    return selected;
  }

  #isEligible(key: string, { spec }: Service): boolean {
    const readyNodes = (): readonly string[] =>
      this.#slices
        .byIndex('service', key)
        .flatMap(({ addressType, endpoints }) => (addressType === 'IPv4' ? (endpoints ?? []) : []))
        .flatMap(({ conditions, nodeName }) => (conditions?.ready === false ? [] : (nodeName ?? [])));
    return isEligible({
      names: this.#nodeNames,
      nodeOf: (name) => this.#nodes.get('', name),
      endpointNodes: spec?.externalTrafficPolicy === 'Local' ? new Set(readyNodes()) : undefined,
    });
  }
}
