import { runProgram } from './process-cluster.ts';
import { StoreCluster } from './store-cluster.ts';

/** Three members of etcd, restored from a snapshot. They require TLS client certificates. */
export class RealEtcdCluster implements AsyncDisposable {
  /** Paths of the CA certificate, the client certificate and the client key. */
  readonly tls: StoreCluster['tls'];
  readonly clientUrls: readonly string[];
  readonly #cluster: StoreCluster;

  private constructor(cluster: StoreCluster) {
    this.#cluster = cluster;
    this.tls = cluster.tls;
    this.clientUrls = cluster.urls;
  }

  /** Resolves when the members agree on a leader. */
  static async restore(snapshot: string): Promise<RealEtcdCluster> {
    await using stack = new AsyncDisposableStack();
    const cluster = stack.use(await StoreCluster.prepare({ kind: 'etcd', tlsUser: 'client' }));
    for (const member of cluster.members)
      await runProgram('etcdctl', ['snapshot', 'restore', snapshot, ...cluster.identityFlags(member)]);
    await cluster.startAll();
    stack.move();
    return new RealEtcdCluster(cluster);
  }

  /** Runs etcdctl against the running members; resolves with its output. */
  async etcdctl(...args: readonly string[]): Promise<string> {
    return (await this.#cluster.etcdctl(args)).stdout;
  }

  /** Kills the leader with SIGKILL. @returns its client URL */
  async killLeader(): Promise<string> {
    const leader = await this.#cluster.leader();
    await this.#cluster.stopMember(leader, 'SIGKILL');
    return leader.clientUrl;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#cluster[Symbol.asyncDispose]();
  }
}
