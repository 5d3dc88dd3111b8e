import { resolve } from 'node:path';
import { HealthServer, parseFlags, parseHostPort, silentLogger, UsageError, type FlagTable } from '@naru/component';
import type { CommandContext } from '../base/terminal.ts';
import { waitUntilReady, type Readiness } from '../daemon/readiness.ts';
import { memberHealthUrl } from '../spec/topology.ts';
import { findCluster, findComposeCluster } from '../state/find-cluster.ts';
import type { ClusterEndpoints } from '../store/cluster-access.ts';
import { StoreObserver } from '../store/observer/store-observer.ts';
import { StoreReport, type StoreView } from '../store/observer/store-view.ts';
import { ControlClient } from '../supervisor/control-client.ts';
import { dataDirFlag, type Command } from './command.ts';

const watchFlags = {
  ...dataDirFlag,
  output: {
    type: 'string',
    values: ['words', 'json'],
    default: 'words',
    description: 'Output format: words (plain text) or json. Each change is one line.',
  },
  server: {
    type: 'string',
    description: 'URL of the API server, for a cluster not started by `naru up` or Compose. Requires --endpoints.',
  },
  endpoints: {
    type: 'list',
    default: [],
    description: 'Client URLs of the store members, in the order kv-1, kv-2 and so on. Requires --server.',
  },
  'pki-dir': { type: 'string', description: 'Directory of the certificates. Only with --server. (default --data-dir)' },
  nodes: {
    type: 'integer',
    min: 0,
    max: 500,
    default: 0,
    description: 'Number of Ready nodes to wait for. Only with --server.',
  },
  'healthz-bind-address': {
    type: 'string',
    description: 'HOST:PORT on which to serve /readyz, which succeeds once the cluster has become ready.',
  },
  'when-ready': { type: 'string', description: 'Text to print when the cluster has become ready.' },
} as const satisfies FlagTable;

/** Returns a callback that prints a timestamped line whenever the store's state changes. */
export function printStore(print: (line: string) => void): (view: StoreView) => void {
  const report = new StoreReport();
  return (view) => {
    const text = report.next(view);
    if (text !== undefined) print(`${new Date().toLocaleTimeString('en-GB')} ${text}`);
  };
}

function healthServer(address: string | undefined, isReady: () => boolean): HealthServer | undefined {
  if (address === undefined) return undefined;
  const cluster = (): void => {
    if (!isReady()) throw new Error('not ready');
  };
  return new HealthServer({
    ...parseHostPort('healthz-bind-address', address),
    liveChecks: {},
    readyChecks: { cluster },
    logger: silentLogger(),
  });
}

interface FollowOptions {
  /** The readiness conditions to wait for first. By default the cluster is assumed to be running. */
  readonly waitFor?: Readiness;
  readonly healthAddress: string | undefined;
  readonly whenReady: string | undefined;
  readonly json?: boolean;
  /** Starts what shares the observer, before the cluster is reported as ready. */
  readonly onObserver?: (observer: StoreObserver) => Promise<AsyncDisposable>;
}

/** Reports the state of the store until the signal aborts. @returns the exit status */
export async function followCluster(
  endpoints: ClusterEndpoints,
  context: CommandContext,
  { waitFor, healthAddress, whenReady, json = false, onObserver }: FollowOptions,
): Promise<number> {
  let ready = false;
  await using health = healthServer(healthAddress, () => ready);
  await health?.start();
  if (waitFor !== undefined) await waitUntilReady(endpoints, waitFor, context);
  if (context.signal.aborted) return 0;
  const print = json ? (view: StoreView) => context.print(JSON.stringify(view)) : printStore(context.print);
  await using observer = await StoreObserver.start(endpoints, print);
  await using _shared = await onObserver?.(observer);
  ready = true;
  if (whenReady !== undefined) context.print(whenReady.trimEnd());
  if (!context.signal.aborted)
    await new Promise((done) => context.signal.addEventListener('abort', done, { once: true }));
  return 0;
}

async function watch(context: CommandContext): Promise<number> {
  const values = parseFlags(watchFlags, context.argv);
  const dataDir = resolve(context.cwd, values['data-dir']);
  const { server, endpoints: storeEndpoints } = values;
  if ((server === undefined) !== (storeEndpoints.length === 0))
    throw new UsageError('--server and --endpoints must be given together');
  const options = {
    healthAddress: values['healthz-bind-address'],
    whenReady: values['when-ready'],
    json: values.output === 'json',
  };
  if (server === undefined) {
    // Throws if no cluster runs.
    if ((await findComposeCluster(dataDir)) === undefined) await new ControlClient(dataDir).status();
    return await followCluster(await findCluster(dataDir), context, options);
  }
  const processes = [
    ...storeEndpoints.map((url, i) => ({ name: `kv-${i + 1}`, role: 'kv', healthUrl: memberHealthUrl(url) }) as const),
    { name: 'the API', role: 'apiserver', healthUrl: `${server}/readyz` } as const,
  ];
  const endpoints = { server, storeEndpoints, pki: resolve(context.cwd, values['pki-dir'] ?? dataDir) };
  return await followCluster(endpoints, context, { ...options, waitFor: { processes, nodes: values.nodes } });
}

export const watchCommand: Command = {
  summary: "Watch the store's leader elections, member failures and write availability",
  details: `Prints one line for each change until interrupted. During a failure or an election, the command writes the
Lease kube-system/naru-watch through the API, and reports the longest gap between successful writes.`,
  usage: 'naru watch [flags]',
  flags: watchFlags,
  run: watch,
};
