import { explore, runOperator, type ConnectedCluster } from '@naru/explorer';
import {
  ClusterError,
  type Cluster,
  type NodeGroup,
  type Snapshot,
  type StartClusterOptions,
} from '@naru/testing-core';
import {
  arrayOf,
  boolean,
  checkOptions,
  checkValue,
  integer,
  KubeconfigFile,
  oneOf,
  record,
  text,
  texts,
  textsByName,
  WorkerConnection,
} from '@naru/testing-core/calls';
import { cloneableReference, objectMethods } from './object-methods.ts';
import { timeMethods } from './time-methods.ts';
import type { calls, ClusterConnection } from './worker/calls.ts';

/** The same limit as `naru up --nodes`. This module is loaded in the caller's thread, so it does not import the API package. */
const NODES_MAX = 5000;

const records = arrayOf(record, 'objects');

/** Checks the types; the worker checks the values. */
function checkNodeGroup(group: NodeGroup): void {
  const count = integer(0, NODES_MAX);
  checkOptions(group, { count, name: text, zones: texts, labels: textsByName, taints: records, capacity: textsByName });
  checkValue('the count of a node group', group.count, count);
  for (const taint of group.taints ?? []) {
    checkOptions(taint, {
      key: text,
      value: { expected: 'a string', accepts: (value) => typeof value === 'string' },
      effect: text,
    });
    checkValue('the key of a taint', taint.key, text);
  }
}

function checkStartOptions(options: StartClusterOptions): void {
  checkOptions(options, {
    nodes: integer(0, NODES_MAX),
    nodeGroups: records,
    ipFamily: oneOf(['ipv4', 'ipv6', 'dual']),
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
  for (const group of options.nodeGroups ?? []) checkNodeGroup(group);
  if (options.processes === true && (options.time === 'frozen' || options.seed !== undefined))
    throw new ClusterError('frozen time and the option "seed" are not available with { processes: true }');
  if (options.processes === true && process.platform !== 'linux')
    throw new ClusterError(`the option "processes" requires Linux, but this host runs ${process.platform}`);
}

/** The worker keeps nothing of a snapshot. Its data stays in this thread, and is freed with the `Snapshot`. */
function snapshotMethods(connection: ClusterConnection): Pick<Cluster, 'snapshot' | 'restore'> {
  const taken = new WeakMap<Snapshot, Uint8Array>();
  return {
    async snapshot() {
      const snapshot: Snapshot = Object.freeze({ [Symbol.toStringTag]: 'Snapshot' as const });
      taken.set(snapshot, await connection.call('snapshot'));
      return snapshot;
    },
    async restore(snapshot) {
      const data = taken.get(snapshot);
      if (data === undefined) throw new ClusterError(whyInvalid(snapshot));
      await connection.call('restore', data);
    },
  };
}

function whyInvalid(value: unknown): string {
  switch (Object.prototype.toString.call(value)) {
    case '[object Snapshot]':
      return 'the snapshot belongs to another cluster';
    case '[object Promise]':
      return 'restore() got a promise; await the result of snapshot()';
    default:
      return 'restore() takes a result of snapshot()';
  }
}

/** Starts a cluster in a worker thread, whose entry point `workerFile` must call `serve`. */
export async function startCluster(workerFile: string, options: StartClusterOptions): Promise<Cluster> {
  return (await connect(workerFile, options)).cluster;
}

async function connect(workerFile: string, options: StartClusterOptions): Promise<ConnectedCluster> {
  // npm only warns of `engines`, and the worker would fail with an obscure error.
  if (Number.parseInt(process.versions.node, 10) < 22)
    throw new ClusterError(`startCluster() requires Node 22.19 or later, but found ${process.versions.node}`);
  checkStartOptions(options);
  const { signal, ...rest } = options;
  if (signal?.aborted === true) throw signal.reason;
  const connection = new WorkerConnection<typeof calls>(workerFile, {
    ...rest,
    nodes: rest.nodes ?? (rest.nodeGroups === undefined ? 1 : 0),
  });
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
  const cluster: Cluster = {
    kubeconfig,
    server,
    get kubeconfigPath() {
      return kubeconfigFile.path;
    },
    ...objectMethods(connection),
    ...timeMethods(connection, clock),
    failPod: async (reference, more = {}) => await connection.call('failPod', cloneableReference(reference), more),
    ...snapshotMethods(connection),
    runOperator: async (more) => await runOperator(connection, more),
    explore: async (more) => await explore(connection, more, async () => await connect(workerFile, options)),
    failNode: async (name) => await connection.call('failNode', name),
    recoverNode: async (name) => await connection.call('recoverNode', name),
    kubeconfigFor: async (identity) => await connection.call('kubeconfigFor', identity),
    webhookCertificate: async () => await connection.call('webhookCertificate'),
    kill: async (name) => await connection.call('kill', name),
    restart: async (name) => await connection.call('restart', name),
    stop,
    [Symbol.asyncDispose]: stop,
  };
  return { cluster, connection };
}
