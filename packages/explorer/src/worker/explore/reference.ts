/** Learns from runs without faults what the trials are compared with. */
import { rmSync } from 'node:fs';
import { ClusterError } from '@naru/testing-core';
import { section } from '../../explore/summary.ts';
import { optionName } from '../../names.ts';
import { isIncidental } from '../faults/fault.ts';
import { FirstRun } from './first-run.ts';
import { History } from './history.ts';
import { runScenario, type Run, type SharedOptions } from './run.ts';
import { changesBetween, hasMissed, namespaceWarnings } from './visibility.ts';
import { warningsOf } from './warnings.ts';

const FAULT_FREE_RUNS_MAX = 6;
/** The bounds of the silence after which an operator has reacted to a fault. Between them, it is twice its slowest reaction. */
const SILENCE_MS_MIN = 30;
const SILENCE_MS_MAX = 500;
const MISSED = 'no request of the operator concerned an object that the steps changed';

export interface Reference extends Run {
  /** Whether an object has this name in every run, also in another cluster. */
  readonly isStable: (name: string) => boolean;
  readonly history: History;
  readonly missedScenario: boolean;
  readonly warnings: string[];
}

export function silenceMsOf(run: Run | undefined): number {
  const calls = run?.calls.filter(({ kind }) => !isIncidental(kind)) ?? [];
  const slowestMs = calls.reduce((longest, { pauseMs = 0 }) => Math.max(longest, pauseMs), 0);
  return Math.min(Math.max(2 * slowestMs, SILENCE_MS_MIN), SILENCE_MS_MAX);
}

/** @param run the last of the `runs`, which agrees with the one before it */
async function referenceOf(run: Run, runs: readonly Run[], options: SharedOptions): Promise<Reference> {
  const names = runs.map(({ calls }) => new Set(calls.map(({ name }) => name))).reduce((a, b) => a.intersection(b));
  const { randomWords } = options.journal;
  const stable = new Set([...names].filter((name) => name !== '' && !randomWords.some((each) => name.includes(each))));
  const missedScenario = runs.every(({ calls, states }) => hasMissed(calls, changesBetween(states[0], states.at(-1))));
  const misplaced = namespaceWarnings(run.calls, changesBetween(run.states[0], run.states.at(-1)));
  return {
    ...run,
    isStable: (name) => stable.has(name),
    history: new History(
      options.comparison,
      runs.map(({ states }) => states),
    ),
    missedScenario,
    warnings: [...(missedScenario ? [MISSED] : []), ...misplaced, ...(await warningsOf(runs[0] ?? run))],
  };
}

/** @returns undefined if the first run has ended a step too early */
async function tryToLearn(
  options: SharedOptions,
  firstRun: FirstRun,
  hints: readonly string[],
): Promise<Reference | undefined> {
  const { comparison, journal, patience } = options;
  const mayBeHasty = !firstRun.isThorough && !patience.isGiven;
  const runs: Run[] = [];
  using cleanup = new DisposableStack();
  let problems: readonly string[] = [];
  while (runs.length < FAULT_FREE_RUNS_MAX) {
    const previous = runs.at(-1);
    const run = await runScenario({
      ...options,
      ...(previous === undefined ? { firstRun } : { reference: previous }),
      patienceMs: patience.ms,
      repairMs: patience.ms,
      silenceMs: silenceMsOf(previous),
    });
    cleanup.defer(() => rmSync(run.outputFile, { force: true }));
    if (run.failure !== undefined) {
      const misplaced = namespaceWarnings(run.calls, changesBetween(run.states[0], journal.state));
      throw new ClusterError(
        [`without any fault, ${run.failure.reason}`, ...misplaced, ...hints].join('\n'),
        run.failure,
      );
    }
    if (mayBeHasty && firstRun.hasLateChange) return undefined;
    patience.learn(run.pauseMs);
    comparison.learnNames(run.states);
    runs.push(run);
    if (previous?.states.length !== run.states.length) {
      problems = ['the scenario calls settle() a varying number of times'];
      continue;
    }
    const differences = previous.states.flatMap((state, i) => comparison.differences(state, run.states[i] ?? state));
    if (differences.length === 0) {
      const reference = await referenceOf(run, runs, options);
      return { ...reference, warnings: [...reference.warnings, ...firstRun.warnings] };
    }
    // If an object is missing, one of the runs may have been cut short, and its fields mean nothing.
    if (differences.every(({ path }) => path !== undefined)) comparison.learnFields(differences);
    else if (mayBeHasty) return undefined;
    problems = [...new Set(differences.map(({ text }) => text))];
  }
  const advice = `use the option ${optionName('ignore', options.names)}, or raise ${optionName('patience', options.names)}`;
  throw new ClusterError(section(`runs without faults differ; ${advice}:`, problems).join('\n'));
}

/**
 * Runs without faults until two runs in a row agree.
 * @param hints the likely causes, should a run fail
 * @throws ClusterError if one fails, or they never agree
 */
export async function learn(options: SharedOptions, hints: readonly string[]): Promise<Reference> {
  const { comparison, patience, names } = options;
  for (let isThorough = false; ; isThorough = true) {
    const reference = await tryToLearn(options, new FirstRun(patience, names, { isThorough }), hints);
    if (reference !== undefined) return reference;
    comparison.forget();
  }
}
