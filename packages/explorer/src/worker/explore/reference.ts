/** Learns from runs without faults what the trials are compared with. */
import { rmSync } from 'node:fs';
import { ClusterError } from '@naru/testing-core';
import { section } from '../../explore/summary.ts';
import { optionName } from '../../names.ts';
import { History } from './history.ts';
import { runScenario, type Run, type RunOptions } from './run.ts';
import { changesBetween, hasMissed, namespaceWarnings } from './visibility.ts';
import { warningsOf } from './warnings.ts';

const FAULT_FREE_RUNS_MAX = 6;
/** The bounds of the silence after which an operator has reacted to a fault. Between them, it is twice its slowest reaction. */
const SILENCE_MS_MIN = 30;
const SILENCE_MS_MAX = 500;
const MISSED = 'no request of the operator concerned an object that the steps changed';

export interface Reference extends Run {
  /** Whether an object has this name in every run. */
  readonly isStable: (name: string) => boolean;
  readonly history: History;
  readonly missedScenario: boolean;
  readonly warnings: string[];
}

export const silenceMsOf = (run: Run | undefined): number =>
  Math.min(Math.max(2 * (run?.reactionMs ?? 0), SILENCE_MS_MIN), SILENCE_MS_MAX);

/** Runs without faults until two runs in a row agree. @throws ClusterError if one fails, or they never do */
export async function learn(options: RunOptions): Promise<Reference> {
  const { comparison, journal } = options;
  const runs: Run[] = [];
  using cleanup = new DisposableStack();
  let problems: readonly string[] = [];
  while (runs.length < FAULT_FREE_RUNS_MAX) {
    const previous = runs.at(-1);
    const run = await runScenario({ ...options, reference: previous, silenceMs: silenceMsOf(previous) });
    runs.push(run);
    cleanup.defer(() => rmSync(run.outputFile, { force: true }));
    const changes = changesBetween(run.states[0], run.failure === undefined ? run.states.at(-1) : journal.state);
    const misplaced = namespaceWarnings(run.calls, changes);
    if (run.failure !== undefined)
      throw new ClusterError([`without any fault, ${run.failure.reason}`, ...misplaced].join('\n'), run.failure);
    comparison.learnNames(run.states);
    if (previous?.states.length !== run.states.length) {
      problems = ['the scenario calls settle() a varying number of times'];
      continue;
    }
    const differences = previous.states.flatMap((state, i) => comparison.differences(state, run.states[i] ?? state));
    if (differences.length === 0) {
      const names = runs.map(({ calls }) => new Set(calls.map(({ name }) => name))).reduce((a, b) => a.intersection(b));
      const missedScenario = runs.every(({ calls, states }) =>
        hasMissed(calls, changesBetween(states[0], states.at(-1))),
      );
      return {
        ...run,
        isStable: (name) => name !== '' && names.has(name),
        history: new History(
          comparison,
          runs.map(({ states }) => states),
        ),
        missedScenario,
        warnings: [...(missedScenario ? [MISSED] : []), ...misplaced, ...(await warningsOf(runs[0] ?? run))],
      };
    }
    // If an object is missing, one of the runs may have been cut short, and its fields mean nothing.
    if (differences.every(({ path }) => path !== undefined)) comparison.learnFields(differences);
    problems = [...new Set(differences.map(({ text }) => text))];
  }
  const advice = `use the option ${optionName('ignore', options.names)}, or raise ${optionName('patience', options.names)}`;
  throw new ClusterError(section(`runs without faults differ; ${advice}:`, problems).join('\n'));
}
