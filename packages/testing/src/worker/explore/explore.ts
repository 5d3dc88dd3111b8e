/** `explore()`: learns from runs without faults, and then runs the planned trials. */
import type { Stored } from '@naru/api';
import { decodeBody } from '@naru/embedded';
import { ClusterError } from '../../cluster-error.ts';
import type { Callback } from '../../messages.ts';
import type { ExploreFailure, ExploreOptions, ExploreProgress, ExploreReport, Fault } from '../../operators.ts';
import { checkOptions, integer, oneOf, record, texts } from '../../option-rules.ts';
import { embeddedOf, type CallContext } from '../backend.ts';
import { checkFault, faultTypes } from '../faults/fault.ts';
import { operatorRules, proxyFor } from '../faults/operator-calls.ts';
import type { OperatorControl } from '../faults/operator.ts';
import { timeoutMsOf, timeoutRule } from '../wait.ts';
import { Comparison, type Observed } from './comparison.ts';
import { planTrials } from './plan.ts';
import { failureOf, reportOf, section } from './report.ts';
import { INITIALLY, runTrial, type Run, type TrialOptions } from './trial.ts';

const DEFAULT_PATIENCE_MS = 3000;
const DEFAULT_FAILURES = 3;
const FAULT_FREE_RUNS_MAX = 6;
/** How often a trial is run to confirm or replay a failure. Within a step, the order of requests depends on timing. */
const REPETITIONS_MAX = 3;
/** The bounds of the silence after which an operator has reacted to a fault. Between them, it is twice its slowest reaction. */
const SILENCE_MS_MIN = 30;
const SILENCE_MS_MAX = 500;

type Options = Omit<ExploreOptions, 'operator' | 'scenario' | 'invariant' | 'onProgress'>;

interface Callbacks {
  readonly control: Callback<OperatorControl>;
  readonly scenario: Callback<() => Promise<void>>;
  readonly invariant: Callback<() => Promise<void>>;
  readonly progress: Callback<(progress: ExploreProgress, elapsedMs: number) => Promise<void>>;
}

function checkExploreOptions(options: Options): void {
  checkOptions(options, {
    ...operatorRules,
    faults: {
      expected: `an array of ${faultTypes.join(', ')}`,
      accepts: (value) => Array.isArray(value) && value.every(oneOf(faultTypes).accepts),
    },
    ignore: {
      expected: 'an array of KIND or KIND/NAME, each optionally followed by :PATH',
      accepts: (value) =>
        texts.accepts(value) && (value as string[]).every((each) => /^[A-Z]\w*(?:[/:].+)?$/u.test(each)),
    },
    budget: record,
    seed: integer(Number.MIN_SAFE_INTEGER, Number.MAX_SAFE_INTEGER),
    patience: timeoutRule,
    replay: record,
  });
  const count = integer(1, Number.MAX_SAFE_INTEGER);
  checkOptions(options.budget ?? {}, { trials: count, time: timeoutRule, failures: count });
  if (options.replay !== undefined) checkFault(options.replay, 'explore');
}

const silenceMsOf = (run: Run | undefined): number =>
  Math.min(Math.max(2 * (run?.reactionMs ?? 0), SILENCE_MS_MIN), SILENCE_MS_MAX);

/** Runs without faults until two runs in a row agree. @throws ClusterError if one fails, or they never do */
async function learn(options: TrialOptions): Promise<Run & { readonly names: ReadonlySet<string> }> {
  const { comparison } = options;
  let reference: Run | undefined;
  let names: ReadonlySet<string> | undefined;
  let problems: readonly string[] = [];
  for (let runs = 0; runs < FAULT_FREE_RUNS_MAX; runs++) {
    const run = await runTrial({ ...options, reference, silenceMs: silenceMsOf(reference) });
    if (run.failure !== undefined) throw new ClusterError(`without any fault, ${run.failure.reason}`, run.failure);
    comparison.learnNames(run.states);
    const own = new Set(run.calls.map(({ name }) => name));
    names = names?.intersection(own) ?? own;
    if (reference?.states.length === run.states.length) {
      const differences = reference.states.flatMap((state, i) => comparison.differences(state, run.states[i] ?? state));
      if (differences.length === 0) return { ...run, names };
      // If an object is missing, one of the runs may have been cut short, and its fields mean nothing.
      if (differences.every(({ path }) => path !== undefined)) comparison.learnFields(differences);
      problems = [...new Set(differences.map(({ text }) => text))];
    } else problems = ['the scenario calls settle() a varying number of times'];
    reference = run;
  }
  throw new ClusterError(
    section('runs without faults differ; use the option "ignore", or raise "patience":', problems).join('\n'),
  );
}

const hasHappened = (run: Run | undefined): boolean => run?.armed?.hasHappened === true;

/** Runs a trial until it fails. It waits longer than the first time, which on a busy machine may have been too short. */
async function repeat(options: TrialOptions): Promise<Run> {
  const { patienceMs, silenceMs = 0 } = options;
  let best: Run | undefined;
  for (let runs = 1; ; runs++) {
    const run = await runTrial({ ...options, patienceMs: 2 * patienceMs, silenceMs: 2 * runs * silenceMs });
    if (run.failure !== undefined) return run;
    if (hasHappened(run) || best === undefined) best = run;
    if (runs === REPETITIONS_MAX) return best;
  }
}

async function runTrials(
  base: TrialOptions,
  { faults: types = faultTypes, budget = {}, seed = 0, replay }: Options,
  onProgress: (progress: ExploreProgress) => Promise<void>,
): Promise<ExploreReport> {
  let endMs = performance.now() + (budget.time === undefined ? Infinity : timeoutMsOf(budget.time));
  const reference = await learn(base);
  const { calls, states, names } = reference;
  const isStable = (name: string): boolean => name !== '' && names.has(name);
  const plan: readonly Fault[] =
    replay === undefined ? planTrials({ calls, lastStep: states.length - 1, isStable, types, seed }) : [replay];
  if (plan.length === 0)
    throw new ClusterError(`the operator makes no request in this scenario that ${types.join(', ')} could affect`);
  const silenceMs = silenceMsOf(reference);
  const [failures, unconfirmed]: [ExploreFailure[], ExploreFailure[]] = [[], []];
  const notReached: ExploreReport['notReached'] = [];
  let trials = 0;
  await onProgress({ done: 0, planned: plan.length, failed: 0 });
  for (const [done, fault] of plan.entries()) {
    const isSpent = done >= (budget.trials ?? Infinity) || failures.length >= (budget.failures ?? DEFAULT_FAILURES);
    if (isSpent || performance.now() >= endMs) {
      notReached.push({ reason: 'budget', replay: fault });
      continue;
    }
    const options = { ...base, reference, fault, silenceMs };
    const first = replay === undefined ? await runTrial(options) : undefined;
    const last =
      first === undefined || (first.failure !== undefined && !first.isAbandoned) ? await repeat(options) : first;
    const failed = [last, first].find((each) => each?.failure !== undefined);
    // A repetition that the fault has missed refutes nothing.
    const isRefuted = failed !== last && (hasHappened(last) || !hasHappened(first));
    if (failed !== undefined) (isRefuted ? unconfirmed : failures).push(failureOf(fault, failed, { calls, isStable }));
    if (last.isAbandoned) endMs = 0;
    if (failed !== undefined || hasHappened(last)) trials++;
    else notReached.push({ reason: 'not triggered', replay: fault });
    await onProgress({ done: done + 1, planned: plan.length, failed: failures.length });
  }
  const inapplicable = replay === undefined ? types.filter((type) => !plan.some((each) => each.type === type)) : [];
  return reportOf({
    inapplicable,
    trials,
    failures,
    unconfirmed,
    notReached,
    ignored: [...base.comparison.learned].toSorted(),
  });
}

export async function explore(context: CallContext, callbacks: Callbacks, options: Options): Promise<ExploreReport> {
  checkExploreOptions(options);
  const { backend, invoke } = context;
  const cluster = embeddedOf(backend, 'explore');
  if (context.exploration !== undefined) throw new ClusterError('explore() is already running on this cluster');
  await using stack = new AsyncDisposableStack();
  context.exploration = {};
  stack.defer(() => void (context.exploration = undefined));
  const startMs = performance.now();
  const proxy = stack.use(await proxyFor(context, options, 'explore'));
  const snapshot = await cluster.snapshot();
  stack.defer(async () => await cluster.restore(snapshot));
  const initial = new Map(snapshot.entries.map(({ key, value }) => [key, value]));
  const initialObject = (key: string): Observed | undefined => {
    const value = initial.get(key);
    return value && { object: decodeBody(value) as Stored, created: INITIALLY };
  };
  const base: TrialOptions = {
    context,
    cluster,
    proxy,
    snapshot,
    initial,
    control: callbacks.control,
    comparison: new Comparison(initialObject, options.ignore ?? []),
    scenario: async () => await invoke(callbacks.scenario),
    invariant: async () => await invoke(callbacks.invariant),
    timeoutMs: timeoutMsOf(options.timeout),
    patienceMs: timeoutMsOf(options.patience ?? DEFAULT_PATIENCE_MS),
  };
  return await runTrials(
    base,
    options,
    async (each) => await invoke(callbacks.progress, each, performance.now() - startMs),
  );
}
