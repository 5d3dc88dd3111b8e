import { networkInterfaces } from 'node:os';
import type { NodeGroup } from '@naru/api';
import { RestClient, type RestClientOptions } from '@naru/client';
import {
  UsageError,
  type Component,
  type Environment,
  type HostPort,
  type Restartable,
  type Suspendable,
} from '@naru/component';
import { admin, startComponents } from './cluster-components.ts';
import type { CertificateSubject, Identity, IssuedCertificate } from './cluster-credentials.ts';
import { LOOPBACK, type IpFamilyMode } from './cluster-defaults.ts';
import { shapeOf } from './cluster-shape.ts';
import { adminKubeconfig, kubeconfigOf } from './kubeconfig.ts';
import { OperationQueue } from './operation-queue.ts';
import { untilUsable } from './readiness.ts';
import { Snapshots, type EmbeddedSnapshot } from './snapshot/snapshots.ts';
import type { StoreFeed } from './store-feed.ts';
import { ClusterTime, type SettleOptions, type TimeOptions } from './time/cluster-time.ts';

export interface EmbeddedOptions extends TimeOptions {
  /** The number of hollow nodes, named `node-1` and so on. */
  readonly nodes: number;
  /** More hollow nodes. */
  readonly nodeGroups?: readonly NodeGroup[] | undefined;
  /** As the controller manager's `--controllers`. Default: those of `naru up`. */
  readonly controllers?: readonly string[] | undefined;
  /** The IP families of pods and Services. Default: `ipv4`. */
  readonly ipFamily?: IpFamilyMode | undefined;
}

export interface EmbeddedCluster extends Component {
  /** The API server's HTTPS URL. */
  readonly server: string;
  /** A kubeconfig with the administrator's client certificate. */
  readonly kubeconfig: string;
  /** For an in-process connection as the administrator. */
  readonly api: RestClientOptions;
  /** Rejects when a component fails. The caller must still dispose of the cluster. */
  readonly failed: Promise<never>;
  /** Issues a certificate that never expires, signed by the cluster's CA. */
  issueCertificate(subject: CertificateSubject): Promise<IssuedCertificate>;
  /** Returns a kubeconfig with a new client certificate. */
  kubeconfigFor(identity: Identity): Promise<string>;
  /** Stops a node's kubelet, as if its machine had failed. @throws UsageError if there is no such node. */
  stopNode(name: string): Promise<void>;
  /** Starts a stopped node's kubelet. @throws UsageError if there is no such node. */
  startNode(name: string): Promise<void>;
  /** The cluster's time, in milliseconds since the epoch. */
  now(): number;
  /** Resolves when the cluster has nothing left to do at the current time. */
  settle(options?: SettleOptions): Promise<void>;
  /** Moves time forward by milliseconds or a duration such as `3h`, and fires each timer on the way. */
  advance(duration: number | string, options?: SettleOptions): Promise<void>;
  /** Waits for the cluster to settle, and returns its objects and failed nodes. */
  snapshot(): Promise<EmbeddedSnapshot>;
  /** Returns the cluster to a snapshot. Time does not go back. @throws UsageError for a snapshot of another cluster. */
  restore(snapshot: EmbeddedSnapshot): Promise<void>;
  /** Suspends a further controller during each restore, until the result is disposed. */
  addController(controller: Suspendable): Disposable;
  /** By an endpoint's `HOST:PORT`, the address that the API server calls instead, for webhooks and APIServices. */
  readonly redirects: Map<string, HostPort>;
  /** Follows the store without reading it. */
  readonly feed: Readonly<Pick<StoreFeed, 'revision' | 'subscribe'>>;
  /** The less common operations on time. `environmentOf` puts a further component in this thread on cluster time. */
  readonly time: Pick<
    ClusterTime,
    'advanceToNextTimer' | 'attach' | 'environmentOf' | 'fireRetries' | 'onChange' | 'settle'
  >;
}

/**
 * Starts a cluster in this thread. Resolves when the nodes are Ready and the default ServiceAccount exists.
 * @throws UsageError for an invalid option, or the reason of `environment.signal`. Nothing is left running then.
 */
export async function start(options: EmbeddedOptions, environment: Environment): Promise<EmbeddedCluster> {
  const shape = shapeOf(options);
  // The API server connects to the kubelets at their primary address.
  if (
    shape.ipFamily === 'ipv6' &&
    !Object.values(networkInterfaces()).some((all) => all?.some(({ address }) => address === '::1'))
  )
    throw new UsageError(
      "ipFamily 'ipv6' requires the address ::1, but this host has IPv6 disabled; 'dual' works without it",
    );
  await using stack = new AsyncDisposableStack();
  const operations = new OperationQueue();
  const time = stack.use(new ClusterTime(options, environment, operations));
  const components = stack.use(await startComponents({ ...shape, time }, environment));
  const { api, credentials, kubelets, failed } = components;
  const client = stack.use(new RestClient(api));
  const snapshots = stack.use(new Snapshots({ components, operations, time, clock: environment.clock }));
  stack.use(operations);
  stack.defer(() => time.stop());
  // The nodes were seeded as Ready.
  await Promise.race([untilUsable(client, { ...shape, hollowNodes: [] }, environment.signal), failed]);

  const server = `https://${LOOPBACK}:${components.apiserver.port}`;
  // JSON, which every YAML parser reads.
  const kubeconfigFor = (identity: Identity, build = kubeconfigOf): string =>
    `${JSON.stringify(build(server, identity.user, credentials.issue(identity)), undefined, 2)}\n`;
  const kubeletOf = (name: string): Restartable => {
    const kubelet = kubelets.byName.get(name);
    if (kubelet === undefined) throw new UsageError(`the cluster has no node ${JSON.stringify(name)}`);
    return kubelet;
  };
  const kubeconfig = kubeconfigFor(admin, adminKubeconfig);
  await time.start((name) => kubelets.byName.get(name)?.current !== undefined);
  const changeNode = async (change: () => Promise<void>): Promise<void> =>
    await operations.run(async () => await change().finally(() => time.nodeChanged()));
  const running = stack.move();
  return {
    server,
    kubeconfig,
    api,
    failed,
    issueCertificate: async (subject) => await Promise.resolve(credentials.issue(subject)),
    kubeconfigFor: async (identity) => await Promise.resolve(kubeconfigFor(identity)),
    stopNode: async (name) => await changeNode(async () => await kubeletOf(name).stop()),
    startNode: async (name) => await changeNode(async () => await kubeletOf(name).start()),
    now: () => time.now(),
    settle: async (limit) => await time.settle(limit),
    advance: async (duration, limit) => await time.advance(duration, limit),
    snapshot: async () => await snapshots.take(),
    restore: async (snapshot) => await snapshots.restore(snapshot),
    addController: (controller) => snapshots.addController(controller),
    redirects: components.redirects,
    feed: components.feed,
    time,
    [Symbol.asyncDispose]: async () => await running.disposeAsync(),
  };
}
