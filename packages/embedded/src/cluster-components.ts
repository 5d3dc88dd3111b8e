import { start as startApiserver, type KubeApiserver } from '@naru/apiserver';
import type { RestClientOptions } from '@naru/client';
import type { Environment, HostPort } from '@naru/component';
import type { EtcdClientOptions } from '@naru/etcd-client';
import { startInMemory } from '@naru/kv-raft';
import { componentFailure, newClientTokens, startClients, type ClusterClients } from './cluster-clients.ts';
import { ClusterCredentials, type Identity } from './cluster-credentials.ts';
import { LOOPBACK } from './cluster-defaults.ts';
import type { ClusterShape } from './cluster-shape.ts';
import { apiserverOptions, STORE_URL } from './component-options.ts';
import { InProcessNetwork } from './in-process-network.ts';
import { NodeSeeder } from './node-seeder.ts';
import { StoreFeed } from './store-feed.ts';
import type { ClusterTime } from './time/cluster-time.ts';

export const admin = { user: 'admin', groups: ['system:masters'] } as const satisfies Identity;

/** The running components of a cluster. Disposal stops the clients first, then the API server, then the store. */
export interface ClusterComponents extends ClusterClients {
  readonly network: InProcessNetwork;
  readonly credentials: ClusterCredentials;
  /** For a direct connection to the store. */
  readonly store: EtcdClientOptions;
  readonly feed: StoreFeed;
  readonly apiserver: KubeApiserver;
  /** By an endpoint's `HOST:PORT`, the address that the API server calls instead. */
  readonly redirects: Map<string, HostPort>;
  /** For an in-process connection as the administrator. */
  readonly api: RestClientOptions;
}

/** Starts every component. The API server and the nodes are then ready. */
export async function startComponents(
  options: ClusterShape & { readonly time: ClusterTime },
  environment: Environment,
): Promise<ClusterComponents> {
  environment.signal.throwIfAborted();
  await using stack = new AsyncDisposableStack();
  const environmentOf = (component: string): Environment => ({
    ...environment,
    ...options.time.environmentOf(component),
    logger: environment.logger.child({ component }),
  });
  const credentials = new ClusterCredentials();
  const adminToken = credentials.newToken(admin);
  const tokens = newClientTokens(credentials);

  const feed = new StoreFeed();
  const kv = stack.use(
    await startInMemory(environmentOf('kv'), (writes) => {
      options.time.stored(writes);
      feed.publish(writes);
    }),
  );
  const network = stack.use(new InProcessNetwork());
  const store = { endpoints: [STORE_URL], connect: network.connectTo(kv), random: environment.random };
  const redirects = new Map<string, HostPort>();
  const apiserver = stack.use(
    await startApiserver(
      await apiserverOptions(credentials, store.connect, options, redirects),
      environmentOf('apiserver'),
    ),
  );
  environment.signal.throwIfAborted();
  const access = { server: `http://${LOOPBACK}:${apiserver.port}`, connect: network.connectTo(apiserver) };
  const caughtUp = async (): Promise<void> => await apiserver.caughtUp();
  const seeder = new NodeSeeder({ shape: options, store, caughtUp }, environmentOf('node-seeder'));
  const clients = stack.use(await startClients({ ...options, credentials, tokens, access, seeder }, environmentOf));

  const storeFailed = kv.failed.catch((cause: unknown) => {
    throw componentFailure('kv', cause);
  });
  const failed = Promise.race([storeFailed, clients.failed]);
  failed.catch(() => {});
  const running = stack.move();
  return {
    ...clients,
    network,
    credentials,
    store,
    feed,
    apiserver,
    redirects,
    api: { ...access, bearerToken: adminToken },
    failed,
    [Symbol.asyncDispose]: async () => await running.disposeAsync(),
  };
}
