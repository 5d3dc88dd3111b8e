/** Runs one test on a prepared cluster: once without faults, or through `explore()`. */
import { messageOf } from '@naru/component/message-of';
import type {
  Cluster,
  ExploreFailure,
  ExploreProgress,
  ExploreSettings,
  ExploreSubject,
  Fault,
  RunningOperator,
} from '@naru/testing-core';
import { OptionError } from '@naru/testing-core/calls';
import { Patience } from '../explore/patience.ts';
import { budgetEndMs } from '../explore/schedule.ts';
import { describeTotals, describeUnequalSteps, failurePrinter, section } from '../explore/summary.ts';
import { stepMsMax, stepsOf, type Test } from '../steps/model.ts';
import { runTest, type TestOptions } from '../steps/run-test.ts';
import type { SuiteTest } from '../steps/suite.ts';
import { flagsByOption } from './flag-names.ts';
import type { SuiteOperator } from './deployments.ts';
import { describeProgress } from './progress.ts';
import { describeFinding, type Finding, type TestResult } from './results.ts';
import { Scenario } from './scenario.ts';

const PROGRESS_INTERVAL_MS = 10_000;
const EXIT_POLL_MS = 50;
/** The library's default. */
const TIMEOUT_MS_MIN = 30_000;
const TIMEOUT_MS_MAX = 86_400_000;
/** Lets a step report its own timeout before the library does. */
const STEP_MARGIN_MS = 10_000;

export interface Settings extends ExploreSettings {
  readonly timeout?: number | undefined;
  readonly patience?: number | undefined;
  readonly budget?: { readonly trials?: number; readonly failures?: number; readonly time?: number | undefined };
}

export interface TestContext {
  readonly cluster: Cluster;
  readonly steps: Omit<TestOptions, 'endStep'>;
  /** How many fields of each sample to increase, to switch and to remove. */
  readonly changesMax: number;
  /** The number of clusters that run trials. */
  readonly clusters: number;
  /** Prepares a further cluster like the first. */
  readonly prepare: (cluster: Cluster) => Promise<Omit<TestOptions, 'endStep'>>;
  readonly print: (line: string) => void;
  readonly remark: (line: string) => void;
  readonly replayCommand: (test: Test, fault: Fault) => string;
}

export type Outcome = Omit<TestResult, 'name' | 'seconds'>;

/** The operator has failed before a test's first step, so the test is not the cause. */
export class StartError extends Error {}

/** A valid change of a sample has made the operator crash. That is a finding. */
export class UpdateCrash extends Error {}

/** Calls `work` while an operator runs, and then restores the cluster. Its signal is aborted if the operator exits. */
async function withOperator<T>(
  operator: SuiteOperator | undefined,
  { timeout }: Settings,
  { cluster, steps }: TestContext,
  work: (signal: AbortSignal, running: RunningOperator | undefined) => Promise<T>,
): Promise<T> {
  const snapshot = await cluster.snapshot();
  await using stack = new AsyncDisposableStack();
  stack.defer(async () => await cluster.restore(snapshot));
  const running = stack.use(operator && (await cluster.runOperator({ operator, timeout }).catch(failedStart)));
  const exited = new AbortController();
  const timer = setInterval(() => {
    if (running?.exit !== undefined) exited.abort(crashOf(running));
  }, EXIT_POLL_MS);
  stack.defer(() => clearInterval(timer));
  return await work(AbortSignal.any([steps.signal, exited.signal]), running);
}

function failedStart(error: unknown): never {
  throw error instanceof OptionError ? error : new StartError(messageOf(error), { cause: error });
}

const crashOf = ({ exit }: RunningOperator): Error => new Error(`the operator crashed: ${exit}`);

function withOutput(error: unknown, running: RunningOperator | undefined): string {
  const output = running?.output.trimEnd() ? running.output.trimEnd().split('\n') : [];
  return [messageOf(error), ...section("The end of the operator's output:", output, Infinity)].join('\n');
}

/** The test itself, unless its steps depend on what the operator does. */
export async function generated(
  test: SuiteTest,
  operator: SuiteOperator | undefined,
  settings: Settings,
  context: TestContext,
): Promise<Test> {
  const { generate } = test;
  if (generate === undefined) return test;
  const { steps, changesMax, remark } = context;
  const { timeout: timeoutMs = TIMEOUT_MS_MIN } = settings;
  const patience = new Patience(settings.patience);
  remark(`${test.name}: creating the samples, to see what the operator does with them`);
  return await withOperator(operator, settings, context, async (signal, running) => {
    let change: string | undefined;
    const onChange = (description: string): void => remark(`${test.name}: trying to ${(change = description)}`);
    const takeErrors = async (): Promise<string[]> => (await running?.takeErrors()) ?? [];
    return await generate({ ...steps, signal, patience, timeoutMs, changesMax, takeErrors, onChange }).catch(
      (error: unknown) => {
        if (running?.exit === undefined) throw error;
        const crash = withOutput(crashOf(running), running);
        throw change === undefined ? new Error(crash) : new UpdateCrash(`at the update "${change}", ${crash}`);
      },
    );
  });
}

/** Runs the test as kuttl or Chainsaw would, with an operator of its own. */
export async function runOnce(
  test: Test,
  operator: SuiteOperator | undefined,
  settings: Settings,
  context: TestContext,
): Promise<Outcome> {
  const { cluster, steps, remark } = context;
  return await withOperator(operator, settings, context, async (signal, running): Promise<Outcome> => {
    try {
      await runTest(test, {
        ...steps,
        signal,
        async endStep(_, asserted) {
          await asserted;
          await cluster.settle({ timeout: settings.timeout });
          if (running?.exit !== undefined) throw crashOf(running);
        },
      });
      return { status: 'passed' };
    } catch (error) {
      return { status: 'failed', message: withOutput(error, running) };
    } finally {
      const watched = await running?.watchedNamespaces();
      const { namespace = steps.namespace } = test;
      if (watched?.includes(namespace) === false)
        remark(
          `${test.name}: warning: the test's namespace is ${namespace}, but the operator watches only ${watched.join(', ')}; see --namespace`,
        );
    }
  });
}

/** The library allows a step twice its timeout, which must cover the step's own limits. */
function defaultTimeoutMs(test: Test): number {
  const longestMs = Math.max(...stepsOf(test).map(stepMsMax));
  return Math.min(Math.max(Math.ceil((longestMs + STEP_MARGIN_MS) / 2), TIMEOUT_MS_MIN), TIMEOUT_MS_MAX);
}

const MISSED_SCENARIO =
  "the operator read and wrote none of the test's objects; check that the test changes some, that the operator handles their class or labels, and if the operator watches one namespace, name that with --namespace";

/** Prints the progress, and each warning and failure when it is found. */
export async function exploreTest(
  test: Test,
  operator: SuiteOperator,
  settings: Settings,
  context: TestContext,
): Promise<Outcome> {
  const { cluster, steps, print, remark } = context;
  const { time = Infinity, trials: trialsMax = Infinity } = settings.budget ?? {};
  const startMs = performance.now();
  const findingOf = (failure: ExploreFailure): Finding => ({
    ...failure,
    replayCommand: context.replayCommand(test, failure.replay),
  });
  const first = new Scenario(cluster, test, steps);
  const describe = failurePrinter();
  let latest: { readonly progress: ExploreProgress; readonly sinceMs: number } | undefined;
  const printProgress = (): void => {
    const nowMs = performance.now();
    const { sinceMs = nowMs } = latest ?? {};
    const endMs = startMs + budgetEndMs(Math.min(time, settings.series?.newMs ?? Infinity), sinceMs - startMs);
    const pace = { trialsMs: nowMs - sinceMs, budgetLeftMs: endMs - nowMs, trialsMax };
    const phase = latest === undefined ? 'running without faults' : describeProgress(latest.progress, pace);
    remark(`${test.name}: ${phase}; ${first.position}`);
  };
  let hasStarted = false;
  let hasFailedWithoutFaults = false;
  const onStepError = (error: unknown): never => {
    hasFailedWithoutFaults ||= latest === undefined;
    throw error;
  };
  const subjectOf = (scenario: Scenario): ExploreSubject => ({
    operator,
    async scenario(run) {
      hasStarted = true;
      await scenario.run(run).catch(onStepError);
    },
  });
  const parallel = {
    clusters: context.clusters,
    setUp: async (other: Cluster) => subjectOf(new Scenario(other, test, await context.prepare(other))),
  };
  const onProgress = (progress: ExploreProgress): void => {
    const { failure, unconfirmed, warnings = [], unequalSteps = [] } = progress;
    const isFirst = latest === undefined;
    latest = { progress, sinceMs: latest?.sinceMs ?? performance.now() };
    for (const each of warnings) remark(`${test.name}: warning: ${each}`);
    for (const each of unequalSteps) print(describeUnequalSteps(each));
    if (failure !== undefined) print(describe(failure, findingOf(failure).replayCommand));
    if (unconfirmed !== undefined) print(describeFinding(findingOf(unconfirmed)));
    if (isFirst) printProgress();
  };
  printProgress();
  const timer = setInterval(printProgress, PROGRESS_INTERVAL_MS);
  const timeout = settings.timeout ?? defaultTimeoutMs(test);
  const names = { steps: stepsOf(test).map(({ name }) => name), options: flagsByOption };
  const {
    ok,
    summary: _,
    ...report
  } = await cluster
    .explore({ ...settings, timeout, names, equalSteps: test.equalSteps, ...subjectOf(first), parallel, onProgress })
    .catch((error: unknown) => {
      if (!hasStarted) failedStart(error);
      if (!hasFailedWithoutFaults) throw error;
      throw new Error(`${messageOf(error)}\nRun it with --faults none to see the operator's output.`, { cause: error });
    })
    .finally(() => clearInterval(timer));
  const exploration = {
    ...report,
    failures: report.failures.map(findingOf),
    unconfirmed: report.unconfirmed.map(findingOf),
  };
  print(
    [...describeTotals(report), ...section('Ignored, since they differ without faults too:', report.ignored)].join(
      '\n',
    ),
  );
  if (report.failures.length + report.unequalSteps.length > 0) return { status: 'failed', exploration };
  if (ok && !report.missedScenario) return { status: 'passed', exploration };
  return { status: 'error', message: report.missedScenario ? MISSED_SCENARIO : 'no fault was triggered', exploration };
}
