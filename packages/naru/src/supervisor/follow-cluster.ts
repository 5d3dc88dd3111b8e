/** Observes a cluster from outside its supervisor: `naru watch`, and the wait until a Compose cluster can run pods. */
import { HealthServer, parseHostPort, silentLogger, systemClock, type Clock } from '@naru/component';
import type { CommandContext } from '../base/terminal.ts';
import { HealthProbe } from '../health/health-probe.ts';
import type { ProcessSpec } from '../spec/process-spec.ts';
import type { ClusterEndpoints } from '../store/cluster-access.ts';
import { StoreObserver } from '../store/observer/store-observer.ts';
import { printStore, type StoreView } from '../store/observer/store-view.ts';
import { quorumOf } from '../store/store-status.ts';
import { MEMBER_GRACE_MS } from './readiness.ts';

export interface Readiness {
  readonly processes: readonly Pick<ProcessSpec, 'name' | 'role' | 'healthUrl'>[];
  readonly nodes: number;
  /** Called if the cluster is ready except for a minority of store members. */
  readonly onDegraded?: (down: readonly string[]) => void;
}

/** Minimum delay before a "waiting for" message is printed. */
const REPORT_AFTER_MS = 5_000;
/** Nodes are briefly unreachable at every start, so the reasons are printed only after this long. */
const EXPLAIN_AFTER_MS = 30_000;
const PAUSE_MS_MIN = 250;
const PAUSE_MS_MAX = 5_000;
/**
 * The pause after a check, as a multiple of its duration. Under Compose, this process, the store and the API servers have priority
 * over the nodes. On a busy host, frequent checks would take the CPU from the nodes that they wait for.
 */
const PAUSE_FACTOR = 5;

interface Missing {
  /** The unready parts that the cluster needs in order to serve. */
  readonly required: readonly string[];
  /** Store members that are down while the others have a quorum. */
  readonly members: readonly string[];
  /** What is wrong with each missing node. */
  readonly reasons?: readonly string[];
}

/** Checks the store and the API server first, since everything else depends on them. */
async function findMissing(probe: HealthProbe, { processes, nodes }: Readiness): Promise<Missing> {
  const unhealthy = async (group: Readiness['processes']): Promise<readonly string[]> => {
    const healthy = await Promise.all(group.map(async (each) => await probe.isHealthy(each)));
    return [...new Set(group.filter((_, i) => healthy[i] !== true).map(({ name }) => name))];
  };
  const store = processes.filter(({ role }) => role === 'kv');
  const [members, api] = await Promise.all([
    unhealthy(store),
    unhealthy(processes.filter(({ role }) => role === 'apiserver')),
  ]);
  if (store.length - members.length < quorumOf(store.length)) return { required: [...members, ...api], members: [] };
  if (api.length > 0) return { required: api, members };
  const others = await unhealthy(processes.filter(({ role }) => role !== 'kv' && role !== 'apiserver'));
  return others.length > 0 ? { required: others, members } : { ...(await missingNodes(probe, nodes)), members };
}

async function missingNodes(probe: HealthProbe, nodes: number): Promise<Omit<Missing, 'members'>> {
  const states = await probe.nodeStates();
  const reasons = states.flatMap(({ name, reason }) => (reason === undefined ? [] : `${name}: ${reason}`));
  const ready = states.length - reasons.length;
  if (ready < nodes) return { required: [`${nodes - ready} of ${nodes} nodes`], reasons };
  return { required: nodes === 0 || (await probe.admitsPods()) ? [] : ['the default ServiceAccount'] };
}

/** Resolves when the cluster is ready, or the signal aborts. */
export async function waitUntilReady(
  endpoints: ClusterEndpoints,
  readiness: Readiness,
  { print, signal }: { readonly print: (line: string) => void; readonly signal: AbortSignal },
  clock: Pick<Clock, 'monotonic' | 'sleep'> = systemClock,
): Promise<void> {
  let since = clock.monotonic();
  let said = '';
  let explained = '';
  let servingSince: number | undefined;
  await using opened = new AsyncDisposableStack();
  let probe: HealthProbe | undefined;
  const check = async (): Promise<Missing> => {
    // The certificates may not exist yet.
    probe ??= opened.use(await HealthProbe.open(endpoints).catch(() => undefined));
    return probe === undefined ? { required: ['the certificates'], members: [] } : await findMissing(probe, readiness);
  };
  while (!signal.aborted) {
    const startedMs = clock.monotonic();
    const { required, members, reasons = [] } = await check();
    if (required.length === 0) {
      if (members.length === 0) return;
      servingSince ??= clock.monotonic();
      if (clock.monotonic() - servingSince > MEMBER_GRACE_MS) return readiness.onDegraded?.(members);
    }
    const text = `waiting for ${[...members, ...required].join(', ')}`;
    if (clock.monotonic() - since > REPORT_AFTER_MS && text !== said) {
      print(text);
      said = text;
      since = clock.monotonic();
    }
    const explanation = reasons.map((each) => `  ${each}`).join('\n');
    if (clock.monotonic() - since > EXPLAIN_AFTER_MS && explanation !== '' && explanation !== explained) {
      print(explanation);
      explained = explanation;
      since = clock.monotonic();
    }
    const pauseMs = Math.max(PAUSE_MS_MIN, Math.min(PAUSE_FACTOR * (clock.monotonic() - startedMs), PAUSE_MS_MAX));
    await clock.sleep(pauseMs, { signal }).catch(() => undefined);
  }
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

export interface WatchOptions {
  readonly json?: boolean;
}

interface FollowOptions extends WatchOptions {
  /** HOST:PORT of the health server. */
  readonly healthAddress?: string;
  readonly whenReady?: string;
  /** The readiness conditions to wait for first. By default the cluster is assumed to be running. */
  readonly waitFor?: Readiness;
  /** Starts the services that share the observer, before the cluster is reported as ready. */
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
