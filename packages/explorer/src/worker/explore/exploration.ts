/** The calls behind `explore()`. The caller's thread decides which trials this cluster runs. */
import assert from 'node:assert/strict';
import { ClusterError, type ExploreReport, type ExploreSettings, type Fault } from '@naru/testing-core';
import {
  arrayOf,
  checkOptions,
  checkValue,
  integer,
  oneOf,
  record,
  texts,
  textsByName,
  type Callback,
} from '@naru/testing-core/calls';
import { embeddedOf, timeoutMsOf, timeoutRule } from '@naru/testing-core/worker';
import { Patience } from '../../explore/patience.ts';
import type { Budget, RunResult } from '../../explore/schedule.ts';
import type { OperatorControl, StandInSpec } from '../../launcher.ts';
import { optionName } from '../../names.ts';
import type { ExplorerContext } from '../context.ts';
import { checkFault, faultTypes, targetRule } from '../faults/fault.ts';
import { operatorRules } from '../faults/operator-calls.ts';
import { checkDeployment, openPrograms } from '../faults/programs.ts';
import { startingPoint } from '../stand-in/starting-point.ts';
import { Comparison } from './comparison.ts';
import { compareSteps } from './equal-steps.ts';
import { Journal } from './journal.ts';
import { planTrials, type Plan } from './plan.ts';
import { WATCH_SIGNATURE } from './recovery.ts';
import { learn, type Reference } from './reference.ts';
import type { SharedOptions } from './run.ts';
import { runTrials } from './trials.ts';

/** The result of the runs without faults. */
export interface Learned
  extends Plan, Pick<ExploreReport, 'inapplicable' | 'ignored' | 'warnings' | 'missedScenario' | 'unequalSteps'> {
  /** The longest that any step has waited for progress. */
  readonly waitedMs: number;
  readonly budget: Budget;
  readonly elapsedMs: number;
}

export interface Callbacks {
  readonly control: Callback<OperatorControl>;
  readonly scenario: Callback<() => Promise<void>>;
  readonly abortScenario: Callback<(reason: string) => void>;
  readonly invariant: Callback<() => Promise<void>>;
}

function isShard(value: unknown): boolean {
  const [, index, count] = /^([1-9]\d{0,5})\/([1-9]\d{0,5})$/u.exec(typeof value === 'string' ? value : '') ?? [];
  return Number(index) <= Number(count);
}

function checkExploreOptions(options: ExploreSettings): void {
  checkOptions(options, {
    ...operatorRules,
    faults: arrayOf(oneOf(faultTypes), faultTypes.join(', ')),
    targets: arrayOf(targetRule),
    shard: { expected: "INDEX/COUNT, from '1/4' to '4/4' for four shards", accepts: isShard },
    ignore: {
      expected: 'an array of KIND or KIND/NAME, each optionally followed by :PATH',
      accepts: (value) =>
        texts.accepts(value) && (value as string[]).every((each) => /^[A-Z]\w*(?:[/:].+)?$/u.test(each)),
    },
    budget: record,
    seed: integer(Number.MIN_SAFE_INTEGER, Number.MAX_SAFE_INTEGER),
    patience: timeoutRule,
    replay: record,
    names: record,
    series: record,
    equalSteps: arrayOf(record, '{ updated, created }'),
  });
  const ms = integer(0, Number.MAX_SAFE_INTEGER);
  checkOptions(options.series ?? {}, { covered: texts, newMs: ms, restMs: ms });
  checkOptions(options.names ?? {}, { steps: texts, options: textsByName });
  const count = integer(1, Number.MAX_SAFE_INTEGER);
  for (const pair of options.equalSteps ?? []) checkOptions(pair, { updated: count, created: count });
  checkOptions(options.budget ?? {}, { trials: count, time: timeoutRule, failures: count });
  if (options.replay !== undefined) checkFault(options.replay, 'explore');
}

/** @throws ClusterError if there is nothing to try */
function planOf(reference: Reference, options: ExploreSettings): Plan & Pick<Learned, 'inapplicable'> {
  const { faults: types = faultTypes, seed = 0, targets, shard, replay, series } = options;
  if (replay !== undefined)
    return {
      trials: [{ fault: replay, priority: 'new', signature: JSON.stringify(replay) }],
      omitted: [],
      inapplicable: [],
    };
  const plan = planTrials({ ...reference, types, seed, targets, shard, covered: series?.covered });
  const all = [...plan.trials.map(({ fault }) => fault), ...plan.omitted.map((each) => each.replay)];
  if (plan.trials.length === 0 && !plan.omitted.some(({ reason }) => reason === 'shard')) {
    const known = [...new Set(all.map(({ target = '' }) => target))].toSorted().join(', ');
    throw new ClusterError(
      all.length === 0
        ? [
            `the operator makes no request in this scenario that ${types.join(', ')} could affect`,
            ...reference.warnings,
          ].join('\n')
        : `no fault matches the option ${optionName('targets', options.names)}; this scenario has ${known}`,
    );
  }
  return { ...plan, inapplicable: types.filter((type) => !all.some((each) => each.type === type)) };
}

async function beginExploration(
  context: ExplorerContext,
  callbacks: Callbacks,
  options: ExploreSettings,
  specs: readonly StandInSpec[],
): Promise<Learned> {
  checkExploreOptions(options);
  const { backend, invoke } = context;
  const cluster = embeddedOf(backend, 'explore');
  if (context.exploration !== undefined) throw new ClusterError('explore() is already running on this cluster');
  await using stack = new AsyncDisposableStack();
  context.exploration = {};
  stack.defer(() => void (context.exploration = context.scenario = undefined));
  const startMs = performance.now();
  const opened = stack.use(await openPrograms(context, options, specs, 'explore'));
  const { programs } = opened;
  if (options.replay !== undefined) checkDeployment(options.replay, programs);
  const timeoutMs = timeoutMsOf(options.timeout);
  const original = await cluster.snapshot();
  stack.defer(async () => await cluster.restore(original));
  const snapshot =
    specs.length === 0
      ? original
      : await startingPoint(cluster, { context, programs, control: callbacks.control, timeoutMs });
  const journal = new Journal(snapshot);
  stack.use(cluster.feed.subscribe((write) => journal.record(write)));
  const ownObjects = await Promise.all(programs.map(async ({ standIn }) => (await standIn?.ownObjects()) ?? []));
  const patience = new Patience(options.patience === undefined ? undefined : timeoutMsOf(options.patience));
  const comparison = new Comparison((key) => journal.initial(key), [...(options.ignore ?? []), ...ownObjects.flat()]);
  const base: SharedOptions = {
    context,
    cluster,
    programs,
    snapshot,
    journal,
    comparison,
    control: callbacks.control,
    scenario: async () => await invoke(callbacks.scenario),
    abortScenario: (reason) => void invoke(callbacks.abortScenario, reason).catch(() => undefined),
    invariant: async () => await invoke(callbacks.invariant),
    timeoutMs,
    patience,
    names: options.names,
    isPatient: patience.isGiven,
    knownIdleAfter: new Set([WATCH_SIGNATURE]),
    sleeps: { mayEndEarly: true },
  };
  const reference = await learn(base, opened.hollowWebhooks);
  const plan = planOf(reference, options);
  const pairs = options.replay === undefined ? (options.equalSteps ?? []) : [];
  const { unequalSteps, warnings } = compareSteps(pairs, reference, comparison, options.names);
  const running = stack.move();
  context.exploration = {
    async runTrials(faults) {
      const result = await runTrials(base, reference, faults, options.replay !== undefined);
      return { ...result, ignored: comparison.ignored, elapsedMs: performance.now() - startMs };
    },
    end: async () => await running.disposeAsync(),
  };
  const { time, ...counts } = options.budget ?? {};
  return {
    ...plan,
    missedScenario: reference.missedScenario,
    ignored: comparison.ignored,
    warnings: [...opened.warnings(), ...reference.warnings, ...warnings],
    unequalSteps,
    waitedMs: patience.longMs,
    budget: { ...counts, series: options.series, timeMs: time === undefined ? undefined : timeoutMsOf(time) },
    elapsedMs: performance.now() - startMs,
  };
}

export const explorationCalls = {
  beginExploration,
  runTrials: async ({ exploration }: ExplorerContext, faults: readonly Fault[]): Promise<RunResult> =>
    await (exploration?.runTrials ?? assert.fail('no exploration is running'))(faults),
  async sleepInScenario({ scenario }: ExplorerContext, duration: number | string): Promise<void> {
    checkValue('the duration', duration, timeoutRule);
    if (scenario?.sleep === undefined) throw new ClusterError('sleep() was called after its run');
    await scenario.sleep(timeoutMsOf(duration));
  },
  /** Restores the cluster. */
  endExploration: async ({ exploration }: ExplorerContext): Promise<void> => await exploration?.end?.(),
};
