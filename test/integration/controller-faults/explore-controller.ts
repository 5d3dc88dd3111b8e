/** Runs `explore` with one of naru's controllers as the operator. */
import { defaultLeaderElection, loadKubeconfig } from '@naru/client';
import { systemClock, type Clock } from '@naru/component';
import { start } from '@naru/controller-manager';
import { startCluster, type Cluster, type ExploreOptions, type ExploreReport } from '@naru/naru';
import { testEnvironment } from '@naru/testkit';

/** Retries and batches take this fraction of their delay, in real time. */
const RETRY_SCALE = 1 / 100;
/** Enough for retries of 25 seconds. */
const PATIENCE_MS = 250;

export interface Scenario {
  readonly name: string;
  readonly controller: string;
  /** Whether it depends on the controller of another main scenario. */
  readonly needsOthers?: true;
  /** Its assertions hold with and without a fault. */
  readonly run: (cluster: Cluster) => Promise<void>;
  readonly ignore?: readonly string[];
}

/** A clock that shows cluster time. Its timers fire when the cluster advances, except retries, which must not wait for that. */
async function attachClock(cluster: Cluster): Promise<Clock> {
  const { now } = cluster.clock;
  const timers = new Set<{ readonly atMs: number; readonly fn: () => void }>();
  await cluster.attach({
    nextTimer: () => Math.min(...Array.from(timers, ({ atMs }) => atMs)),
    advanceTo(ms) {
      for (const timer of timers) if (timer.atMs <= ms && timers.delete(timer)) timer.fn();
    },
  });
  const clock: Clock = {
    now,
    monotonic: now,
    after(ms, fn, { kind } = {}) {
      if (kind === 'retry') return systemClock.after(ms * RETRY_SCALE, fn);
      const timer = { atMs: now() + ms, fn };
      timers.add(timer);
      return () => void timers.delete(timer);
    },
    // Controllers sleep only before a retry.
    sleep: async (ms, options) => await systemClock.sleep(ms * RETRY_SCALE, options),
    get virtual() {
      return { cluster: clock, real: systemClock, begin: () => new DisposableStack() };
    },
  };
  return clock;
}

export interface Explorer extends AsyncDisposable {
  explore(scenario: Scenario, options?: Omit<ExploreOptions, 'operator' | 'scenario'>): Promise<ExploreReport>;
}

/** Starts a cluster without the controllers of these scenarios, so none of the scenarios may depend on another's controller. */
export async function startExplorer(scenarios: readonly Scenario[]): Promise<Explorer> {
  const controllers = ['*', ...scenarios.map(({ controller }) => `-${controller}`)];
  const cluster = await startCluster({ time: 'frozen', controllers });
  const clock = await attachClock(cluster);
  const leaderElection = { ...defaultLeaderElection('kube-controller-manager'), leaderElect: false };
  return {
    explore: async ({ controller, run, ignore }, options = {}) =>
      await cluster.explore({
        identity: { user: 'system:kube-controller-manager' },
        async operator({ kubeconfigPath }) {
          const api = await loadKubeconfig(kubeconfigPath);
          const manager = await start({ api, controllers: [controller], leaderElection }, testEnvironment({ clock }));
          return { stop: async () => await manager[Symbol.asyncDispose]() };
        },
        scenario: async () => await run(cluster),
        ignore,
        patience: PATIENCE_MS,
        ...options,
      }),
    [Symbol.asyncDispose]: async () => await cluster.stop(),
  };
}
