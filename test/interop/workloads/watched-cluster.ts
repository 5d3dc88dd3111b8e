import {
  controllerRevisions,
  endpointSlices,
  nodes,
  persistentVolumeClaims,
  podDisruptionBudgets,
  pods,
  replicaSets,
  type KubeObject,
  type Resource,
  type Stored,
} from '@naru/api';
import { RestClient, SharedInformerFactory, withoutManagedFields, type RestClientOptions } from '@naru/client';
import { silentLogger, systemClock } from '@naru/component';
import { SCRIPT_LABEL, workloadResources } from './manifests.ts';

const watched = [
  ...Object.values(workloadResources),
  ...([replicaSets, controllerRevisions, pods, persistentVolumeClaims] as readonly Resource[]),
  ...([podDisruptionBudgets, endpointSlices, nodes] as readonly Resource[]),
];

const scriptOf = ({ metadata }: KubeObject): string => metadata.namespace ?? metadata.labels?.[SCRIPT_LABEL] ?? '';

/** The time of a cluster, which is real or virtual. */
export interface ClusterTime {
  now(): number;
  pass(ms: number): Promise<void>;
  /** For how long in total the control plane has been behind with its work. Its silence during that time means nothing. */
  behindMs?(): number;
}

/** A cluster that many scripts share, with a cache of their objects. */
export class WatchedCluster implements AsyncDisposable {
  readonly client: RestClient;
  readonly time: ClusterTime;
  readonly #informers: SharedInformerFactory;
  readonly #stop = new AbortController();
  readonly #changedAt = new Map<string, number>();

  private constructor(api: RestClientOptions, time: ClusterTime) {
    this.client = new RestClient(api);
    this.time = time;
    const dependencies = { clock: systemClock, logger: silentLogger(), transform: withoutManagedFields };
    this.#informers = new SharedInformerFactory({ client: this.client, ...dependencies });
  }

  static async connect(api: RestClientOptions, time: ClusterTime): Promise<WatchedCluster> {
    const cluster = new WatchedCluster(api, time);
    const changed = (object: KubeObject): void => cluster.touch(scriptOf(object));
    for (const resource of watched)
      cluster.#informers
        .informer(resource, { indexers: { script: (object) => [scriptOf(object)] } })
        .addHandlers({ added: changed, updated: changed, deleted: changed });
    cluster.#informers.start(cluster.#stop.signal);
    await cluster.#informers.synced();
    return cluster;
  }

  list<T extends KubeObject>(resource: Resource<T>, namespace: string): readonly Stored<T>[] {
    return this.#informers.informer(resource).byIndex('script', namespace);
  }

  /** Counts as a change of the script's objects. */
  touch(namespace: string): void {
    this.#changedAt.set(namespace, this.#responsiveMs());
  }

  quietMs(namespace: string): number {
    return this.#responsiveMs() - (this.#changedAt.get(namespace) ?? 0);
  }

  /** A clock that stands still while the control plane is behind. A busy machine thus delays a quiet period, but does not restart it. */
  #responsiveMs(): number {
    return this.time.now() - (this.time.behindMs?.() ?? 0);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#stop.abort();
    await this.#informers[Symbol.asyncDispose]();
    await this.client[Symbol.asyncDispose]();
  }
}
