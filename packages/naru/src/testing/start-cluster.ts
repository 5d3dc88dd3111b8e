import { ClusterError } from './cluster-error.ts';
import type { Cluster, StartClusterOptions } from './cluster.ts';
import { KubeconfigFile } from './kubeconfig-file.ts';
import { cloneableReference, objectMethods } from './object-methods.ts';
import { boolean, checkOptions, integer, oneOf, texts } from './option-rules.ts';
import { timeMethods } from './time-methods.ts';
import { snapshotMethods } from './snapshot-methods.ts';
import { WorkerConnection } from './worker-connection.ts';

/** The same limit as `naru up --nodes`. */
const NODES_MAX = 500;

function checkStartOptions(options: StartClusterOptions): void {
  checkOptions(options, {
    nodes: integer(0, NODES_MAX),
    controllers: texts,
    processes: boolean,
    time: oneOf(['flowing', 'frozen']),
    seed: integer(Number.MIN_SAFE_INTEGER, Number.MAX_SAFE_INTEGER),
    log: oneOf(['fatal', 'error', 'warn', 'info', 'debug', 'trace', 'silent']),
    signal: {
      expected: 'an AbortSignal',
      accepts: (value) => typeof (value as Partial<AbortSignal> | null)?.addEventListener === 'function',
    },
  });
  if (options.processes === true && (options.time === 'frozen' || options.seed !== undefined))
    throw new ClusterError('frozen time and the option "seed" are not available with { processes: true }');
  if (options.processes === true && process.platform !== 'linux')
    throw new ClusterError(`the option "processes" requires Linux, but this host runs ${process.platform}`);
}

/**
 * Starts a cluster for a test: the store, the API server, the controllers, the scheduler and hollow nodes, in a worker thread.
 * Resolves when the nodes are Ready.
 * @throws ClusterError, or the signal's reason
 */
export async function startCluster(options: StartClusterOptions = {}): Promise<Cluster> {
  checkStartOptions(options);
  const { signal, ...rest } = options;
  if (signal?.aborted === true) throw signal.reason;
  const connection = new WorkerConnection({ ...rest, nodes: rest.nodes ?? 1 });
  let file: KubeconfigFile | undefined;
  const stop = async (): Promise<void> => {
    signal?.removeEventListener('abort', onAbort);
    file?.remove();
    await connection.stop();
  };
  const onAbort = (): void => void stop();
  signal?.addEventListener('abort', onAbort);

  const { kubeconfig, server, clock } = await connection.call('start').catch(async (error: unknown) => {
    await stop();
    throw signal?.aborted === true ? signal.reason : error;
  });
  const kubeconfigFile = (file = new KubeconfigFile(kubeconfig));
  return {
    kubeconfig,
    server,
    get kubeconfigPath() {
      return kubeconfigFile.path;
    },
    ...objectMethods(connection),
    ...timeMethods(connection, clock),
    failPod: async (reference, more = {}) => await connection.call('failPod', cloneableReference(reference), more),
    ...snapshotMethods(connection),
    failNode: async (name) => await connection.call('failNode', name),
    recoverNode: async (name) => await connection.call('recoverNode', name),
    kubeconfigFor: async (identity) => await connection.call('kubeconfigFor', identity),
    webhookCertificate: async () => await connection.call('webhookCertificate'),
    kill: async (name) => await connection.call('kill', name),
    restart: async (name) => await connection.call('restart', name),
    stop,
    [Symbol.asyncDispose]: stop,
  };
}
