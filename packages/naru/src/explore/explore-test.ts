/** Runs one test on a prepared cluster: once without faults, or through `explore()`. */
import { messageOf } from '@naru/component/message-of';
import type {
  Cluster,
  ExploreFailure,
  ExploreProgress,
  ExploreSettings,
  ExploreSubject,
  Fault,
  OperatorCommand,
} from '@naru/testing';
import { describeTotals, section } from '@naru/testing/command';
import type { Test } from '../kuttl/load-suite.ts';
import { runTest, stepMsMax, type TestOptions } from '../kuttl/run-test.ts';
import { describeProgress } from './progress.ts';
import { describeFinding, describeUnconfirmed, type Finding, type TestResult } from './results.ts';
import { Scenario } from './scenario.ts';

const PROGRESS_INTERVAL_MS = 10_000;
const EXIT_POLL_MS = 50;
/** The library's default. */
const TIMEOUT_MS_MIN = 30_000;
const TIMEOUT_MS_MAX = 86_400_000;
/** Lets a step report its own timeout before the library does. */
const STEP_MARGIN_MS = 10_000;

const flagsByOption: Readonly<Record<string, string>> = {
  allowedExitCodes: '--allowed-exit-code',
  container: '--container',
  deployment: '--deployment',
  faults: '--faults',
  ignore: '--ignore',
  patience: '--patience',
  replay: '--replay',
  shard: '--shard',
  targets: '--target',
  time: '--budget',
  timeout: '--timeout',
};

/** Names flags instead of the library's options, and no scenario. */
export function inFlagTerms(message: string): string {
  return message
    .replace('the scenario threw: ', '')
    .replaceAll(/(the option|set|raise) "(\w+)"/gu, (all, before: string, name: string) =>
      Object.hasOwn(flagsByOption, name) ? `${before === 'the option' ? '' : `${before} `}${flagsByOption[name]}` : all,
    );
}

/** The library counts the steps from 1, whatever their files are named. */
function withStepNames(message: string, { steps }: Test): string {
  return message.replaceAll(/(?<=\b(?:after|in) step )\d+/gu, (number) => {
    const step = steps[Number(number) - 1];
    return step === undefined ? number : `${number} (${step.name})`;
  });
}

export interface Settings extends ExploreSettings {
  readonly timeout?: number | undefined;
  readonly budget?: { readonly trials?: number; readonly failures?: number; readonly time?: number | undefined };
}

export interface TestContext {
  readonly cluster: Cluster;
  readonly steps: Omit<TestOptions, 'endStep'>;
  /** The number of clusters that run trials. */
  readonly clusters: number;
  /** Prepares a further cluster like the first. */
  readonly prepare: (cluster: Cluster) => Promise<Omit<TestOptions, 'endStep'>>;
  readonly print: (line: string) => void;
  readonly remark: (line: string) => void;
  readonly replayCommand: (test: Test, fault: Fault) => string;
}

export type Outcome = Omit<TestResult, 'name' | 'seconds'>;

/** Runs the test as kuttl would, with an operator of its own. */
export async function runOnce(
  test: Test,
  operator: OperatorCommand | undefined,
  { timeout }: Settings,
  { cluster, steps }: TestContext,
): Promise<Outcome> {
  const snapshot = await cluster.snapshot();
  const running = operator === undefined ? undefined : await cluster.runOperator({ operator, timeout });
  const exited = new AbortController();
  const checkExit = (): void => {
    if (running?.exit !== undefined) exited.abort(new Error(`the operator crashed: ${running.exit}`));
  };
  const timer = setInterval(checkExit, EXIT_POLL_MS);
  try {
    await runTest(test, {
      ...steps,
      signal: AbortSignal.any([steps.signal, exited.signal]),
      async endStep(_, asserted) {
        await asserted;
        await cluster.settle({ timeout });
        checkExit();
        exited.signal.throwIfAborted();
      },
    });
    return { status: 'passed' };
  } catch (error) {
    const output = running?.output.trimEnd() ? running.output.trimEnd().split('\n') : [];
    return {
      status: 'failed',
      message: [messageOf(error), ...section("The end of the operator's output:", output, Infinity)].join('\n'),
    };
  } finally {
    clearInterval(timer);
    await running?.stop();
    await cluster.restore(snapshot);
  }
}

/** The library allows a step twice its timeout, which must cover the step's own limits. */
function defaultTimeoutMs({ steps }: Test, suiteTimeoutMs: number): number {
  const longestMs = Math.max(...steps.map((each) => stepMsMax(each, suiteTimeoutMs)));
  return Math.min(Math.max(Math.ceil((longestMs + STEP_MARGIN_MS) / 2), TIMEOUT_MS_MIN), TIMEOUT_MS_MAX);
}

/** Prints the progress, and each warning and failure when it is found. */
export async function exploreTest(
  test: Test,
  operator: OperatorCommand,
  settings: Settings,
  context: TestContext,
): Promise<Outcome> {
  const { cluster, steps, print, remark } = context;
  const { time = Infinity, trials: trialsMax = Infinity } = settings.budget ?? {};
  const endMs = performance.now() + time;
  const findingOf = (failure: ExploreFailure): Finding => ({
    ...failure,
    fault: withStepNames(failure.fault, test),
    reason: withStepNames(inFlagTerms(failure.reason), test),
    differences: failure.differences.map((each) => withStepNames(each, test)),
    replayCommand: context.replayCommand(test, failure.replay),
  });
  let latest: { readonly progress: ExploreProgress; readonly sinceMs: number } | undefined;
  const printProgress = (): void => {
    const nowMs = performance.now();
    const pace = { trialsMs: nowMs - (latest?.sinceMs ?? 0), budgetLeftMs: endMs - nowMs, trialsMax };
    remark(
      `${test.name}: ${latest === undefined ? 'running without faults' : describeProgress(latest.progress, pace)}`,
    );
  };
  const subjectOf = (each: Cluster, options: TestContext['steps']): ExploreSubject => {
    const scenario = new Scenario(each, test, options);
    return { operator, scenario: async () => await scenario.run() };
  };
  const parallel = {
    clusters: context.clusters,
    setUp: async (other: Cluster) => subjectOf(other, await context.prepare(other)),
  };
  const onProgress = (progress: ExploreProgress): void => {
    const { failure, unconfirmed, warnings = [] } = progress;
    const isFirst = latest === undefined;
    latest = { progress, sinceMs: latest?.sinceMs ?? performance.now() };
    for (const each of warnings) remark(`${test.name}: warning: ${inFlagTerms(each)}`);
    if (failure !== undefined) print(describeFinding(findingOf(failure)));
    if (unconfirmed !== undefined) print(describeUnconfirmed(findingOf(unconfirmed)));
    if (isFirst) printProgress();
  };
  printProgress();
  const timer = setInterval(printProgress, PROGRESS_INTERVAL_MS);
  const timeout = settings.timeout ?? defaultTimeoutMs(test, steps.timeoutMs);
  const {
    ok,
    summary: _,
    ...report
  } = await cluster
    .explore({ ...settings, timeout, ...subjectOf(cluster, steps), parallel, onProgress })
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
  if (ok || report.failures.length > 0) return { status: ok ? 'passed' : 'failed', exploration };
  const isLate = report.notReached.some(({ reason }) => reason === 'budget') && performance.now() >= endMs;
  return {
    status: 'error',
    message: isLate ? 'the time of --budget ended before the first trial' : 'no fault was triggered',
    exploration,
  };
}
