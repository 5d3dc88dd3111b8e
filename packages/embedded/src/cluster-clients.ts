/** The components that are clients of the API server: the controller manager, the scheduler and the kubelets. */
import type { RestClientOptions } from '@naru/client';
import { messageOf, Restartable, type Component, type Environment } from '@naru/component';
import {
  start as startControllerManager,
  type ServerOptions as ControllerManagerOptions,
} from '@naru/controller-manager';
import { HollowKubelets, HollowNodes } from '@naru/kubelet';
import { start as startScheduler } from '@naru/scheduler';
import type { ClusterCredentials } from './cluster-credentials.ts';
import { hollowNodesIdentity } from './cluster-defaults.ts';
import { runsController, type ClusterShape } from './cluster-shape.ts';
import {
  controllerManagerOptions,
  hollowNodesOptions,
  podCidrAllocator,
  schedulerOptions,
} from './component-options.ts';
import type { NodeSeeder } from './node-seeder.ts';
import type { ClusterTime } from './time/cluster-time.ts';

type ControllerManager = Awaited<ReturnType<typeof startControllerManager>>;
type Scheduler = Awaited<ReturnType<typeof startScheduler>>;

export interface ClientTokens {
  readonly controllerManager: string;
  readonly scheduler: string;
  readonly nodes: string;
}

export interface ClusterClients extends Component {
  readonly controllerManager: Restartable<ControllerManager>;
  readonly scheduler: Restartable<Scheduler>;
  readonly kubelets: HollowKubelets;
  /** Rejects with an error that names the component. */
  readonly failed: Promise<never>;
}

export interface ClientsOptions extends ClusterShape {
  readonly credentials: ClusterCredentials;
  readonly tokens: ClientTokens;
  /** How to reach the API server. */
  readonly access: RestClientOptions;
  /** For an API server whose serving certificate and signing key are not those of `credentials`. */
  readonly serviceAccounts?: Pick<ControllerManagerOptions, 'rootCa' | 'serviceAccountKey'>;
  /** Default: the nodes register through the API. */
  readonly seeder?: NodeSeeder;
  readonly time?: Pick<ClusterTime, 'nodeChanged'>;
}

/** Creates a token for each client's usual identity. Call it before the API server starts. */
export function newClientTokens(credentials: ClusterCredentials): ClientTokens {
  return {
    controllerManager: credentials.newToken({ user: 'system:kube-controller-manager' }),
    scheduler: credentials.newToken({ user: 'system:kube-scheduler' }),
    nodes: credentials.newToken(hollowNodesIdentity),
  };
}

export function componentFailure(component: string, cause: unknown): Error {
  return new Error(`${component} failed: ${messageOf(cause)}`, { cause });
}

/** As in `naru up`, the kubelet of `node-1` is `kubelet-1`. */
const kubeletName = (node: string): string => `kubelet-${node.replace(/^node-/u, '')}`;

/** Starts the clients. Without a seeder, the nodes may not have registered when it resolves. */
export async function startClients(
  options: ClientsOptions,
  environmentOf: (component: string) => Environment,
): Promise<ClusterClients> {
  const { credentials, tokens, access } = options;
  const failure = Promise.withResolvers<never>();
  failure.promise.catch(() => {});
  // These components start without waiting for anything, and the caller's signal must not affect later restarts.
  const { signal } = new AbortController();
  const restartable = <T extends Component>(
    name: string,
    launch: (environment: Environment) => Promise<T>,
  ): Restartable<T> =>
    new Restartable(
      async () => await launch({ ...environmentOf(name), signal }),
      (cause) => failure.reject(componentFailure(name, cause)),
    );
  const apiAs = (bearerToken: string): RestClientOptions => ({ ...access, bearerToken });

  const controllerManager = restartable(
    'controller-manager',
    async (own) =>
      await startControllerManager(
        {
          ...controllerManagerOptions(apiAs(tokens.controllerManager), credentials, options),
          ...options.serviceAccounts,
        },
        own,
      ),
  );
  const scheduler = restartable(
    'scheduler',
    async (own) => await startScheduler(schedulerOptions(apiAs(tokens.scheduler)), own),
  );
  await using stack = new AsyncDisposableStack();
  const hollowNodes = stack.use(
    await HollowNodes.start(hollowNodesOptions(apiAs(tokens.nodes), credentials, options), environmentOf('kubelet')),
  );
  // Without the controller, a node would never get a pod CIDR. With it, a CIDR in the registration saves two writes per node.
  const cidrOption = runsController(options, 'node-ipam-controller') ? 'initialPodCIDR' : 'podCIDR';
  const allocate = podCidrAllocator(options);
  const kubelets = new HollowKubelets(hollowNodes, {
    nodes: options.hollowNodes.map((node) => ({ ...node, [cidrOption]: allocate(node), seed: options.seeder?.seed })),
    environmentOf: (node) => ({ ...environmentOf(kubeletName(node)), signal }),
    onFailure: (node, cause) => failure.reject(componentFailure(kubeletName(node), cause)),
    onRelease: () => options.time?.nodeChanged(),
  });

  const all = [controllerManager, scheduler, kubelets];
  stack.defer(async () => {
    await Promise.all(all.map(async (each) => await each[Symbol.asyncDispose]()));
  });
  await kubelets.start();
  // The controllers must see all nodes at once, or they would annotate the first ones for a smaller cluster.
  await options.seeder?.flush();
  await Promise.all([controllerManager.start(), scheduler.start()]);
  const running = stack.move();
  const dispose = async (): Promise<void> => await running.disposeAsync();
  return { controllerManager, scheduler, kubelets, failed: failure.promise, [Symbol.asyncDispose]: dispose };
}
