/** Runs the trials that share a run, and finds the one that has made it fail. */
import { rmSync } from 'node:fs';
import type { Fault } from '@naru/testing-core';
import type { Outcome, RunResult } from '../../explore/schedule.ts';
import { isWatchFault } from '../faults/fault.ts';
import type { ArmedFault } from '../faults/injector.ts';
import { failureOf } from './failure.ts';
import { silenceMsOf, type Reference } from './reference.ts';
import { runScenario, type Run, type RunOptions, type SharedOptions } from './run.ts';

/** How often a failure is repeated until it counts as unconfirmed. Within a step, the order of requests depends on timing. */
const REPETITIONS_MAX = 3;

type Result = Omit<RunResult, 'elapsedMs'>;

function whyNotTriggered({ fault, trigger, matched }: ArmedFault): string {
  if (trigger === undefined) {
    const what = isWatchFault(fault) ? 'event' : 'request';
    const where = fault.step === undefined ? '' : ` in step ${fault.step}`;
    return matched === 0
      ? `there was no such ${what}${where}`
      : `the ${what} occurred only ${matched} of ${fault.occurrence} times${where}`;
  }
  if (fault.type === 'refuse') return 'the object could not be changed to cause a conflict';
  if (fault.type !== 'stale-list') return 'the request was still in progress at the end of the run';
  return `the operator got no older list after step ${fault.restartStep}: the step was not reached, or it sent no list with resourceVersion=0`;
}

function outcomeOf(armed: ArmedFault, { needsEachStep }: Run, isFinal: boolean): Outcome {
  if (needsEachStep)
    return {
      type: 'not triggered',
      detail: 'the scenario needs the operator to see each of the two changes',
      isFinal: true,
    };
  return armed.hasHappened ? { type: 'passed' } : { type: 'not triggered', detail: whyNotTriggered(armed), isFinal };
}

const hasHappened = ({ armed }: Run, fault: Fault): boolean =>
  armed.some((each) => each.fault === fault && each.hasHappened);

/** The waits of a run that confirms a failure. The first ones may have been too short, as on a busy machine. */
function longerWaits({ patience }: SharedOptions, silenceMs: number): Partial<RunOptions> {
  const repairMs = Math.max(2 * patience.ms, patience.repairMs, patience.longMs);
  return { isPatient: true, patienceMs: Math.max(2 * patience.shortMs, patience.ms), repairMs, silenceMs };
}

/** @param isReplay a replay repeats the runs that have confirmed its failure */
export async function runTrials(
  options: SharedOptions,
  reference: Reference,
  faults: readonly Fault[],
  isReplay: boolean,
): Promise<Result> {
  const { patience } = options;
  const silenceMs = silenceMsOf(reference);
  const files = new Set<string>();
  using cleanup = new DisposableStack();
  cleanup.defer(() => {
    for (const file of files) rmSync(file, { force: true });
  });
  const run = async (more: Partial<RunOptions>): Promise<Run> => {
    const result = await runScenario({
      ...options,
      reference,
      silenceMs,
      patienceMs: patience.ms,
      repairMs: patience.repairMs,
      ...more,
    });
    files.add(result.outputFile);
    return result;
  };
  const blame = async (type: 'failed' | 'unconfirmed', fault: Fault, failed: Run): Promise<Result> => {
    files.delete(failed.outputFile);
    const outcome = { type, failure: await failureOf(fault, failed, reference, options.names) };
    const outcomes = faults.map((each): Outcome => (each === fault ? outcome : { type: 'interrupted' }));
    return { outcomes, isAbandoned: failed.isAbandoned };
  };

  const repeat = async (fault: Fault, repetition: number): Promise<Run> =>
    await run({ faults: [fault], ...longerWaits(options, 2 * repetition * silenceMs) });
  const outcomesOf = (passed: Run): Result => ({
    outcomes: passed.armed.map((each) => outcomeOf(each, passed, isReplay)),
    isAbandoned: false,
  });

  async function replay(fault: Fault): Promise<Result> {
    const runs: Run[] = [];
    for (let repetition = 1; repetition <= REPETITIONS_MAX; repetition++) {
      const again = await repeat(fault, repetition);
      if (again.failure !== undefined) return await blame('failed', fault, again);
      runs.push(again);
    }
    return outcomesOf(runs.find((each) => hasHappened(each, fault)) ?? (runs[0] as Run));
  }

  /** Runs each suspect alone, the latest fault first. */
  async function confirm(first: Run): Promise<Result> {
    const happened = faults.filter((each) => hasHappened(first, each)).toReversed();
    const [latest = faults[0] as Fault, ...earlier] = happened;
    if (first.isAbandoned) return await blame('failed', latest, first);
    const interrupted = { outcomes: faults.map((): Outcome => ({ type: 'interrupted' })), isAbandoned: false };
    const suspects = [latest, ...earlier, ...Array.from({ length: REPETITIONS_MAX - 1 }, () => latest)];
    let [repetitions, failures] = [0, 0];
    for (const fault of suspects) {
      if (fault === latest) repetitions++;
      const again = await repeat(fault, repetitions);
      // The runs without faults have agreed on these fields by chance.
      const isVarying = again.differences.length > 0 && again.differences.every(({ path }) => path !== undefined);
      if (isVarying && !hasHappened(again, fault) && options.comparison.learnFields(again.differences))
        return interrupted;
      // A run that fails before its fault says nothing about that fault, unless every run does.
      if (again.failure !== undefined && (hasHappened(again, fault) || ++failures === suspects.length))
        return await blame('failed', fault, again);
      if (patience.learnRepair(again.pauseMs)) return interrupted;
    }
    if (!first.hasShortenedSleep) return await blame('unconfirmed', latest, first);
    options.sleeps.mayEndEarly = false;
    return interrupted;
  }

  if (isReplay) return await replay(faults[0] as Fault);
  const first = await run({ faults });
  return first.failure === undefined ? outcomesOf(first) : await confirm(first);
}
