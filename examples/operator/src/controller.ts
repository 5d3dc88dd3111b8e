import { AppsV1Api, CustomObjectsApi, makeInformer, type KubeConfig } from '@kubernetes/client-node';
import { ferries } from './ferry.ts';
import { PooledConfig } from './pooled-config.ts';
import { FERRY_LABEL, Reconciler } from './reconciler.ts';
import { WorkQueue } from './work-queue.ts';

const RECONNECT_MS = 1000;

export interface Controller {
  /** Resolves when the controller has made its last write. */
  stop(): Promise<void>;
}

/** Reconciles a Ferry whenever it or its Deployment changes. Errors go to `onError`, and the work is retried. */
export async function startController(access: KubeConfig, onError: (error: unknown) => void): Promise<Controller> {
  const config = new PooledConfig(access);
  const reconciler = new Reconciler(config);
  const queue = new WorkQueue(async (key) => {
    const [namespace = '', name = ''] = key.split('/');
    await reconciler.reconcile(namespace, name);
  }, onError);

  const apps = config.makeApiClient(AppsV1Api);
  const custom = config.makeApiClient(CustomObjectsApi);
  const informers = [
    makeInformer(
      config,
      `/apis/${ferries.group}/${ferries.version}/${ferries.plural}`,
      async () => await custom.listClusterCustomObject(ferries),
    ),
    makeInformer(
      config,
      '/apis/apps/v1/deployments',
      async () => await apps.listDeploymentForAllNamespaces({ labelSelector: FERRY_LABEL }),
      FERRY_LABEL,
    ),
  ];

  let isStopped = false;
  for (const informer of informers) {
    // A Deployment has the name of its Ferry.
    informer.on('change', ({ metadata }) => queue.add(`${metadata?.namespace}/${metadata?.name}`));
    // An informer does not restart by itself, and it reports its own stop as an error.
    const restart = (): void => {
      if (!isStopped) informer.start().catch(onError);
    };
    informer.on('error', (error) => {
      if (isStopped) return;
      onError(error);
      setTimeout(restart, RECONNECT_MS);
    });
    await informer.start();
  }

  return {
    async stop() {
      isStopped = true;
      for (const informer of informers) await informer.stop();
      await queue.stop();
    },
  };
}
