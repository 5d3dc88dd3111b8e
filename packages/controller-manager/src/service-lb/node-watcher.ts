import {
  endpointSlices,
  equalJson,
  keyOf,
  nodeIPsOf,
  nodes,
  pods,
  reportOf,
  serviceKeyOf,
  services,
  type Cidr,
  type EndpointSlice,
  type KubeObject,
  type Lease,
  type Node,
  type Pod,
  type Service,
} from '@naru/api';
import { getByKey, type Informer, type InformerFactory, type InformerHandlers } from '@naru/client';
import { hostPortsOf, isCandidate, servicePortsOf, type NodeCluster } from './plan/node-addresses.ts';

const BY_PORT = 'port-on-node';
const BY_SERVICE = 'balanced-service';

/** Handlers that pass on the old and the new object if their `facts` differ. */
function onChangeOf<T extends KubeObject>(
  facts: (object: T) => unknown,
  changed: (object: T) => void,
): InformerHandlers<T> {
  return {
    added: changed,
    updated(object, old) {
      if (!equalJson(facts(object), facts(old))) for (const each of [old, object]) changed(each);
    },
    deleted: changed,
  };
}

/** Watches the objects that decide which nodes serve a Service on their own addresses. */
export class NodeWatcher {
  readonly #nodes: Informer<Node>;
  readonly #services: Informer<Service>;
  readonly #pods: Informer<Pod>;
  readonly #slices: Informer<EndpointSlice>;

  constructor(informers: InformerFactory, enqueue: { service(key: string): void; all(): void }) {
    const podPortsOf = (pod: Pod): readonly string[] => hostPortsOf(pod).map(({ key }) => key);
    this.#nodes = informers.informer(nodes);
    this.#services = informers.informer(services, { indexers: { [BY_PORT]: servicePortsOf } });
    this.#pods = informers.informer(pods, { indexers: { [BY_PORT]: podPortsOf } });
    this.#slices = informers.informer(endpointSlices, { indexers: { [BY_SERVICE]: (each) => [serviceKeyOf(each)] } });
    const portsChanged = (ports: readonly string[]): void => {
      for (const port of ports) for (const each of this.#services.byIndex(BY_PORT, port)) enqueue.service(keyOf(each));
    };
    this.#nodes.addHandlers(
      onChangeOf<Node>(
        (node) => [isCandidate(node), nodeIPsOf(node), nodeIPsOf(node, ['ExternalIP'])],
        () => enqueue.all(),
      ),
    );
    this.#services.addHandlers(
      onChangeOf<Service>(
        ({ metadata, spec, status }) => [metadata.annotations, spec, status],
        (service) => portsChanged(servicePortsOf(service)),
      ),
    );
    this.#pods.addHandlers(
      onChangeOf<Pod>(
        (pod) => [pod.spec?.nodeName, podPortsOf(pod)],
        (pod) => portsChanged(podPortsOf(pod)),
      ),
    );
    this.#slices.addHandlers(
      onChangeOf<EndpointSlice>(
        (slice) => slice.metadata.resourceVersion,
        (slice) => {
          const key = serviceKeyOf(slice);
          if (getByKey(this.#services, key)?.spec?.externalTrafficPolicy === 'Local') enqueue.service(key);
        },
      ),
    );
  }

  /** The input for the plan of the Service with this key. */
  clusterFor(key: string, cidrs: readonly Cidr[], lease: Lease | undefined): NodeCluster {
    const all = this.#nodes.list();
    const reports = new Map(all.map(({ metadata: { name } }) => [name, reportOf(lease, name)]));
    return {
      cidrs,
      nodes: all,
      slices: this.#slices.byIndex(BY_SERVICE, key),
      reportOf: (name) => reports.get(name) ?? new Map(),
      servicesAt: (port) => this.#services.byIndex(BY_PORT, port),
      podsAt: (port) => this.#pods.byIndex(BY_PORT, port),
    };
  }
}
