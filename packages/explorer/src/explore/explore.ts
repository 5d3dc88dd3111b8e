/** `explore()` in the caller's thread: it hands the plan's trials to the workers of one or more clusters. */
import { EventEmitter, once } from 'node:events';
import { rmSync } from 'node:fs';
import type {
  Cluster,
  ExploreOptions,
  ExploreProgress,
  ExploreReport,
  ExploreSettings,
  ExploreSubject,
  Fault,
} from '@naru/testing-core';
import {
  callable,
  checkedLater,
  checkOptions,
  checkValue,
  integer,
  record,
  type Connection,
} from '@naru/testing-core/calls';
import { guardTemporary } from '@naru/node';
import { Launcher, type OperatorControl } from '../launcher.ts';
import type { explorationCalls, Learned } from '../worker/explore/exploration.ts';
import { AbortableScenario } from './abortable-scenario.ts';
import { describeNotTried } from './not-tried.ts';
import { Schedule, type RunResult } from './schedule.ts';
import { describeTotals, describeUnequalSteps, failurePrinter, summaryOf } from './summary.ts';

const PROGRESS_INTERVAL_MS = 5000;
const CLUSTERS_MAX = 64;

export interface ConnectedCluster {
  readonly cluster: Cluster;
  readonly connection: Connection<typeof explorationCalls>;
}

/** A cluster that has had its runs without faults. */
interface Runner {
  readonly learned: Learned;
  run(faults: readonly Fault[]): Promise<RunResult>;
}

async function withCleanups<T>(work: (cleanups: AsyncDisposableStack) => Promise<T>): Promise<T> {
  await using cleanups = new AsyncDisposableStack();
  return await work(cleanups);
}

async function begin(
  connection: Connection<typeof explorationCalls>,
  { operator, scenario, invariant }: ExploreSubject,
  options: ExploreSettings,
  cleanups: AsyncDisposableStack,
): Promise<Runner> {
  checkValue('the option "scenario"', scenario, callable);
  checkOptions({ invariant }, { invariant: callable });
  const launcher = new Launcher(operator);
  // The worker deletes those that no failure names, unless the cluster is stopped during a run.
  const outputFiles = new Map<string, Disposable>();
  const forgetOutputFiles = (): void => {
    for (const guard of outputFiles.values()) guard[Symbol.dispose]();
    outputFiles.clear();
  };
  const control: OperatorControl = async (index, order) => {
    const file = order.type === 'start' ? order.outputFile : undefined;
    if (file !== undefined && !outputFiles.has(file)) outputFiles.set(file, guardTemporary(file));
    return await launcher.control(index, order);
  };
  cleanups.defer(() => {
    for (const file of outputFiles.keys()) rmSync(file, { force: true });
    forgetOutputFiles();
  });
  const abortable = cleanups.use(
    new AbortableScenario(scenario, async (duration) => await connection.call('sleepInScenario', duration)),
  );
  const callbacks = {
    control: connection.register(control),
    scenario: connection.register(async () => await abortable.run()),
    abortScenario: connection.register((reason: string) => abortable.abort(reason)),
    invariant: connection.register(async () => {
      await invariant?.();
    }),
  };
  cleanups.defer(async () => {
    for (const callback of Object.values(callbacks)) connection.release(callback);
    await launcher.stop();
  });
  const learned = await connection.call('beginExploration', callbacks, options, launcher.standIns);
  cleanups.defer(async () => {
    if (!connection.isClosed) await connection.call('endExploration');
  });
  const run: Runner['run'] = async (faults) => {
    const result = await connection.call('runTrials', faults);
    forgetOutputFiles();
    return result;
  };
  return { learned, run };
}

const print = (text: string): unknown => process.stderr.write(`explore: ${text}\n`);

function printProgress(): (progress: ExploreProgress, elapsedMs: number) => unknown {
  const describe = failurePrinter();
  let printedMs = 0;
  return ({ done, planned, failed, failure, warnings = [], unequalSteps = [] }, elapsedMs) => {
    for (const each of warnings) print(`warning: ${each}`);
    for (const each of unequalSteps) print(describeUnequalSteps(each));
    if (failure !== undefined) print(describe(failure));
    if (elapsedMs < printedMs + PROGRESS_INTERVAL_MS) return;
    printedMs = elapsedMs;
    print(`${done} of ${planned} trials, ${failed} failed`);
  };
}

function checkParallel(parallel: ExploreOptions['parallel']): void {
  if (parallel === undefined) return;
  const clusters = integer(1, CLUSTERS_MAX);
  checkOptions(parallel, { clusters, setUp: callable });
  checkValue('the option "clusters"', parallel.clusters, clusters);
  checkValue('the option "setUp"', parallel.setUp, callable);
}

/** @param startAnother starts a cluster with the options of the first */
export async function explore(
  connection: Connection<typeof explorationCalls>,
  options: ExploreOptions,
  startAnother: () => Promise<ConnectedCluster>,
): Promise<ExploreReport> {
  checkOptions(options, {
    operator: checkedLater,
    scenario: callable,
    invariant: callable,
    onProgress: callable,
    parallel: record,
    identity: checkedLater,
    timeout: checkedLater,
    faults: checkedLater,
    targets: checkedLater,
    shard: checkedLater,
    ignore: checkedLater,
    budget: checkedLater,
    seed: checkedLater,
    patience: checkedLater,
    replay: checkedLater,
    names: checkedLater,
    series: checkedLater,
    equalSteps: checkedLater,
  });
  const { operator, scenario, invariant, onProgress, parallel, ...shared } = options;
  checkParallel(parallel);
  const report = onProgress === undefined ? printProgress() : (progress: ExploreProgress) => onProgress(progress);
  const planned = Promise.withResolvers<Schedule>();
  planned.promise.catch(() => undefined);
  const events = new EventEmitter().setMaxListeners(CLUSTERS_MAX);
  const ignored = new Set<string>();
  const errors: unknown[] = [];

  /** Each cluster compares with its own runs without faults, and all follow the plan of the first. */
  async function work(runner: Runner): Promise<void> {
    for (const each of runner.learned.ignored) ignored.add(each);
    const schedule = await planned.promise;
    while (errors.length === 0 && !schedule.isFinished) {
      const faults = schedule.take();
      // Another cluster may yet return a fault that it has not reached.
      if (faults.length === 0) await once(events, 'change');
      else {
        const result = await runner.run(faults);
        for (const each of result.ignored ?? []) ignored.add(each);
        const progress = schedule.finish(faults, result);
        events.emit('change');
        for (const each of progress) await report(each, result.elapsedMs);
      }
    }
  }

  async function lead(cleanups: AsyncDisposableStack): Promise<Learned> {
    const runner = await begin(connection, { operator, scenario, invariant }, shared, cleanups);
    const { trials, budget, elapsedMs, warnings, unequalSteps } = runner.learned;
    const schedule = new Schedule(trials, budget, elapsedMs);
    await report(
      {
        ...schedule.progress,
        ...(warnings.length > 0 && { warnings }),
        ...(unequalSteps.length > 0 && { unequalSteps }),
      },
      elapsedMs,
    );
    planned.resolve(schedule);
    await work(runner);
    return runner.learned;
  }

  async function assist(cleanups: AsyncDisposableStack): Promise<undefined> {
    const other = await startAnother();
    cleanups.defer(async () => await other.cluster.stop());
    const subject = await parallel?.setUp(other.cluster);
    checkValue('the result of setUp', subject, { ...record, expected: '{ operator, scenario }' });
    await work(await begin(other.connection, subject as ExploreSubject, shared, cleanups));
    return undefined;
  }

  const others = shared.replay === undefined ? (parallel?.clusters ?? 1) - 1 : 0;
  const [learned] = await Promise.all(
    [lead, ...Array.from({ length: others }, () => assist)].map(
      async (each) =>
        await withCleanups<Learned | undefined>(each).catch((error: unknown) => {
          errors.push(error);
          planned.reject(error);
          events.emit('change');
        }),
    ),
  );
  if (learned === undefined || errors.length > 0) throw errors[0];
  const { notReached, ...outcomes } = (await planned.promise).results();
  const { trials, omitted, inapplicable, warnings, missedScenario, unequalSteps, waitedMs } = learned;
  const coverage = { ...outcomes, notReached: [...notReached, ...omitted], inapplicable };
  const results = {
    ...coverage,
    notTried: describeNotTried(coverage, shared, waitedMs),
    unequalSteps,
    missedScenario,
    warnings,
    ignored: [...ignored].toSorted(),
  };
  if (onProgress === undefined) print(describeTotals(results).join('\n'));
  const ok =
    results.failures.length + unequalSteps.length === 0 &&
    (results.trials > 0 || trials.every(({ priority }) => priority === 'merged'));
  return { ok, summary: summaryOf(results), ...results };
}
