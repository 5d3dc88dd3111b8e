/** The components that are clients of the API server: the controller manager, the scheduler and the kubelets. */
import type { RestClientOptions } from '@naru/client';
import { messageOf, type Component, type Environment } from '@naru/component';
import {
  start as startControllerManager,
  type ServerOptions as ControllerManagerOptions,
} from '@naru/controller-manager';
import { start as startKubelet } from '@naru/kubelet';
import { start as startScheduler } from '@naru/scheduler';
import type { ClusterCredentials } from './cluster-credentials.ts';
import { LOOPBACK, nodeName } from './cluster-defaults.ts';
import type { ClusterShape } from './cluster-shape.ts';
import { controllerManagerOptions, kubeletOptions, schedulerOptions } from './component-options.ts';
import { Restartable } from './restartable.ts';

type ControllerManager = Awaited<ReturnType<typeof startControllerManager>>;
type Scheduler = Awaited<ReturnType<typeof startScheduler>>;
type Kubelet = Awaited<ReturnType<typeof startKubelet>>;

export interface ClientTokens {
  readonly controllerManager: string;
  readonly scheduler: string;
  readonly nodes: readonly string[];
}

export interface ClusterClients extends Component {
  readonly controllerManager: Restartable<ControllerManager>;
  readonly scheduler: Restartable<Scheduler>;
  /** By node name. */
  readonly kubelets: ReadonlyMap<string, Restartable<Kubelet>>;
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
}

/** Creates a token for each client's usual identity. Call it before the API server starts. */
export function newClientTokens(credentials: ClusterCredentials, nodes: number): ClientTokens {
  return {
    controllerManager: credentials.newToken({ user: 'system:kube-controller-manager' }),
    scheduler: credentials.newToken({ user: 'system:kube-scheduler' }),
    nodes: Array.from({ length: nodes }, (_, i) =>
      credentials.newToken({ user: `system:node:${nodeName(i + 1)}`, groups: ['system:nodes'] }),
    ),
  };
}

export function componentFailure(component: string, cause: unknown): Error {
  return new Error(`${component} failed: ${messageOf(cause)}`, { cause });
}

/** Starts the clients. The nodes may not have registered when it resolves. */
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
    bearerToken: string,
    launch: (api: RestClientOptions, environment: Environment) => Promise<T>,
  ): Restartable<T> =>
    new Restartable(
      async () => await launch({ ...access, bearerToken }, { ...environmentOf(name), signal }),
      (cause) => failure.reject(componentFailure(name, cause)),
    );

  const controllerManager = restartable(
    'controller-manager',
    tokens.controllerManager,
    async (api, own) =>
      await startControllerManager(
        { ...controllerManagerOptions(api, credentials, options), ...options.serviceAccounts },
        own,
      ),
  );
  const scheduler = restartable(
    'scheduler',
    tokens.scheduler,
    async (api, own) => await startScheduler(schedulerOptions(api), own),
  );
  const serving = credentials.issue({ hosts: [LOOPBACK] });
  const kubelets = new Map(
    tokens.nodes.map((token, i) => {
      // A restarted kubelet takes its former port if that is still free, so that its Node does not change.
      let port = 0;
      const kubelet = restartable(`kubelet-${i + 1}`, token, async (api, own) => {
        const node = kubeletOptions(api, i + 1, serving, options);
        const started = await startKubelet({ ...node, port }, own).catch(async (error: unknown) => {
          if ((error as NodeJS.ErrnoException).code !== 'EADDRINUSE') throw error;
          return await startKubelet(node, own);
        });
        ({ port } = started);
        return started;
      });
      return [nodeName(i + 1), kubelet];
    }),
  );

  const all = [controllerManager, scheduler, ...kubelets.values()];
  const dispose = async (): Promise<void> => {
    await Promise.all(all.map(async (each) => await each[Symbol.asyncDispose]()));
  };
  try {
    await Promise.all(all.map(async (each) => await each.start()));
  } catch (error) {
    await dispose();
    throw error;
  }
  return { controllerManager, scheduler, kubelets, failed: failure.promise, [Symbol.asyncDispose]: dispose };
}
