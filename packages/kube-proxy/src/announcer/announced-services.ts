import { nodes, rangesContain, type EndpointSlice, type IpRange, type Node, type Service } from '@naru/api';
import { getByKey, type Informer, type InformerFactory } from '@naru/client';
import { isEligible } from '../plan/announcement.ts';
import type { ServicePortPlan } from '../plan/service-plan.ts';
import { proxiedServices, proxiedSlices } from '../proxier.ts';

/** The Service ports on one load balancer address. */
export interface AnnouncedService {
  readonly service: Service;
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

  /** The addresses of the pool for which this node is eligible. A node's own address is never among them. */
  select(pool: readonly IpRange[]): ReadonlyMap<string, AnnouncedService> {
    const selected = new Map<string, AnnouncedService>();
    if (pool.length === 0) return selected;
    for (const [key, ports] of this.#ports) {
      const service = getByKey(this.#services, key);
      if (service === undefined || (service.spec?.loadBalancerClass ?? '') !== '' || !this.#isEligible(key, service))
        continue;
      for (const port of ports)
        for (const address of port.loadBalancerIPs.filter((each) => rangesContain(pool, each)))
          selected.set(address, { service, ports: [...(selected.get(address)?.ports ?? []), port] });
    }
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
