import {
  BoundedMap,
  type GroupedNode,
  HOLLOW_NODES_MAX,
  type KubeObject,
  type Node,
  nodes,
  type Pod,
  pods,
  type Resource,
} from '@naru/api';
import {
  InformerPartitions,
  newCompactingTransform,
  RestClient,
  SharedInformerFactory,
  type Informer,
  type RestClientOptions,
} from '@naru/client';
import { concurrencyLimit, DynamicTls, type Environment, type TlsMaterial } from '@naru/component';
import { heartbeatTimeoutMs } from './node/node-agent.ts';
import type { KubeletSettings, SharedParts } from './kubelet-options.ts';
import { Kubelet } from './kubelet.ts';
import type { RunningKubelet } from './server.ts';
import { serverOptions } from './server/server-options.ts';
import { SharedKubeletServer } from './server/shared-kubelet-server.ts';

/** The concurrent requests of all nodes. The API server batches concurrent writes, so more of them cost less each. */
const REQUESTS_MAX = 128;
/** The concurrent Lease renewals. 5,000 nodes stay within the default grace period while the API server takes up to 1.5 s for each. */
const LEASE_RENEWALS_MAX = 160;
/** Status updates have their own queue, because all nodes report at about the same time, and would delay the Leases. */
const STATUS_UPDATES_MAX = 32;
/** The most ports that are remembered, including those of deleted nodes. */
const PORTS_MAX = 2 * HOLLOW_NODES_MAX;
/** An adopted Node is not shaped by the options of the others. Without a pod capacity, it gets upstream's default. */
const adoptedDefaults = { labels: {}, capacity: {}, maxPods: 110 };

export interface HollowNodesOptions extends KubeletSettings {
  /** An identity that can list Nodes, pods, ConfigMaps and Secrets, register Nodes, and impersonate them. */
  readonly api: RestClientOptions;
  /** The serving certificate of all nodes. Default: a self-signed one. */
  readonly tls?: TlsMaterial | DynamicTls | undefined;
  /** Its `ca` verifies the client certificates of callers of the kubelet API. */
  readonly clientCA?: TlsMaterial | DynamicTls | undefined;
}

/** The settings that differ between the nodes. */
export type HollowNode = GroupedNode &
  Pick<KubeletSettings['network'], 'podCIDR' | 'initialPodCIDR'> &
  Pick<KubeletSettings['node'], 'isAdopted' | 'seed'>;

/**
 * Runs the kubelets of many hollow nodes. They share the connections, one watch per resource, and the server of the kubelet API.
 * Each writes as its own user, by impersonation, so admission and authorization apply as to a separate kubelet.
 */
export class HollowNodes implements AsyncDisposable {
  /** All Nodes of the cluster. */
  readonly nodes: Informer<Node>;
  readonly client: RestClient;
  readonly #options: Omit<HollowNodesOptions, 'tls' | 'clientCA'>;
  readonly #heartbeatClient: RestClient;
  readonly #shared: SharedParts;
  readonly #resources: AsyncDisposableStack;
  /** The latest port of each node. */
  readonly #ports = new BoundedMap<string, number>(PORTS_MAX);

  static async start(options: HollowNodesOptions, environment: Environment): Promise<HollowNodes> {
    await using stack = new AsyncDisposableStack();
    const api = { ...options.api, userAgent: 'kubelet', clock: environment.clock };
    const client = stack.use(new RestClient({ ...api, connections: REQUESTS_MAX }));
    // Unlike a single kubelet's heartbeats, these use HTTP/2: one failure would otherwise replace hundreds of connections.
    const heartbeatClient = stack.use(
      new RestClient({
        ...api,
        timeoutMs: heartbeatTimeoutMs(options.node),
        connections: LEASE_RENEWALS_MAX + STATUS_UPDATES_MAX,
      }),
    );
    const [tls, clientCA] = [options.tls, options.clientCA].map((each) => each && DynamicTls.of(each));
    const server = stack.use(
      new SharedKubeletServer(await serverOptions({ ...options, ...environment, client, tls, clientCA })),
    );
    await server.start();
    return new HollowNodes(options, { client, heartbeatClient, server, resources: stack.move() }, environment);
  }

  private constructor(
    { tls: _tls, clientCA: _clientCA, ...options }: HollowNodesOptions,
    parts: {
      readonly client: RestClient;
      readonly heartbeatClient: RestClient;
      readonly server: SharedKubeletServer;
      readonly resources: AsyncDisposableStack;
    },
    { clock, random, logger }: Environment,
  ) {
    const { client, server, resources } = parts;
    this.#options = options;
    this.client = client;
    this.#heartbeatClient = parts.heartbeatClient;
    this.#resources = resources;
    const { signal } = resources.adopt(new AbortController(), (stop) => stop.abort());
    const informers = resources.use(
      new SharedInformerFactory({ client, clock, random, logger, transform: newCompactingTransform() }),
    );
    const watchPods = (): InformerPartitions<Pod> => {
      const bound = informers.informer(pods, {
        fieldSelector: 'spec.nodeName!=',
        indexers: { node: ({ spec }) => [spec?.nodeName ?? ''] },
      });
      informers.start(signal);
      return new InformerPartitions(bound, {
        partitionOf: ({ spec }) => spec?.nodeName ?? '',
        members: (name) => bound.byIndex('node', name),
        logger,
      });
    };
    let podsByNode: InformerPartitions<Pod> | undefined;
    const byKey = new Map<Resource, InformerPartitions<KubeObject>>();
    this.nodes = informers.informer(nodes);
    this.#shared = {
      pods: (nodeName) => (podsByNode ??= watchPods()).partition(nodeName),
      // A resource is watched from its first use on, since many clusters have no pod with a ConfigMap or a Secret.
      object<T extends KubeObject>(resource: Resource<T>, key: string): Informer<T> {
        let partitions = byKey.get(resource);
        if (partitions === undefined) {
          partitions = InformerPartitions.byKey(informers.informer<KubeObject>(resource), logger);
          byKey.set(resource, partitions);
          informers.start(signal);
        }
        return partitions.partition(key) as Informer<T>;
      },
      listen: async (port, api) => await server.listen(port, api),
      registrationClient: client,
      heartbeatLimits: { lease: concurrencyLimit(LEASE_RENEWALS_MAX), status: concurrencyLimit(STATUS_UPDATES_MAX) },
    };
    informers.start(signal);
  }

  /** Starts one node's kubelet. Its labels, taints and capacity add to those of the options. Dispose of it before this object. */
  async startNode(node: HollowNode, environment: Environment): Promise<RunningKubelet> {
    // A restarted kubelet takes its former port if that is still free, so that its Node does not change.
    const port = this.#ports.get(node.name) ?? 0;
    const kubelet = await this.#start(node, port, environment).catch(async (error: unknown) => {
      if ((error as NodeJS.ErrnoException).code !== 'EADDRINUSE') throw error;
      return await this.#start(node, 0, environment);
    });
    this.#ports.set(node.name, kubelet.port);
    return kubelet;
  }

  async #start(
    { name, podCIDR, initialPodCIDR, ...node }: HollowNode,
    port: number,
    { clock, random, logger }: Environment,
  ): Promise<Kubelet> {
    const { network, server } = this.#options;
    const common = { ...this.#options.node, ...(node.isAdopted === true && adoptedDefaults) };
    const user = { name: `system:node:${name}`, group: 'system:nodes' };
    const kubelet = new Kubelet({
      ...this.#options,
      nodeName: name,
      node: {
        ...common,
        ...node,
        labels: { ...common.labels, ...node.labels },
        taints: [...common.taints, ...node.taints],
        capacity: { ...common.capacity, ...node.capacity },
      },
      network: { ...network, podCIDR: podCIDR ?? network.podCIDR, initialPodCIDR },
      server: { ...server, port },
      client: this.client.impersonating(user),
      heartbeatClient: this.#heartbeatClient.impersonating(user),
      shared: this.#shared,
      clock,
      random,
      logger,
    });
    try {
      await kubelet.start();
    } catch (error) {
      await kubelet[Symbol.asyncDispose]();
      throw error;
    }
    return kubelet;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#resources.disposeAsync();
  }
}
