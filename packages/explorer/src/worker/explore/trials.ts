/** Runs the trials that share a run, and finds the one that has made it fail. */
import { rmSync } from 'node:fs';
import type { Fault } from '@naru/testing-core';
import type { Outcome, RunResult } from '../../explore/schedule.ts';
import { isWatchFault } from '../faults/fault.ts';
import type { ArmedFault } from '../faults/injector.ts';
import { failureOf } from './failure.ts';
import { silenceMsOf, type Reference } from './reference.ts';
import { runScenario, type Run, type RunOptions } from './run.ts';

/** How often a failure is repeated until it counts as unconfirmed. Within a step, the order of requests depends on timing. */
const REPETITIONS_MAX = 3;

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

function outcomeOf(armed: ArmedFault, { needsEachStep }: Run): Outcome {
  if (needsEachStep)
    return {
      type: 'not triggered',
      detail: 'the scenario needs the operator to see each of the two changes',
      isFinal: true,
    };
  return armed.hasHappened
    ? { type: 'passed' }
    : { type: 'not triggered', detail: whyNotTriggered(armed), isFinal: false };
}

const hasHappened = ({ armed }: Run, fault: Fault): boolean =>
  armed.some((each) => each.fault === fault && each.hasHappened);

/** @param isReplay a replay has failed before, so it needs no confirmation */
export async function runTrials(
  options: RunOptions,
  reference: Reference,
  faults: readonly Fault[],
  isReplay: boolean,
): Promise<Omit<RunResult, 'elapsedMs'>> {
  const silenceMs = silenceMsOf(reference);
  const files = new Set<string>();
  using cleanup = new DisposableStack();
  cleanup.defer(() => {
    for (const file of files) rmSync(file, { force: true });
  });
  const run = async (more: Partial<RunOptions>): Promise<Run> => {
    const result = await runScenario({ ...options, reference, silenceMs, ...more });
    files.add(result.outputFile);
    return result;
  };
  const blame = async (
    type: 'failed' | 'unconfirmed',
    fault: Fault,
    failed: Run,
  ): Promise<Omit<RunResult, 'elapsedMs'>> => {
    files.delete(failed.outputFile);
    const outcome = { type, failure: await failureOf(fault, failed, reference, options.names) };
    const outcomes = faults.map((each): Outcome => (each === fault ? outcome : { type: 'interrupted' }));
    return { outcomes, isAbandoned: failed.isAbandoned };
  };

  const first = await run(isReplay ? { faults, isPatient: true, silenceMs: 2 * silenceMs } : { faults });
  if (first.failure === undefined)
    return { outcomes: first.armed.map((each) => outcomeOf(each, first)), isAbandoned: false };
  const happened = faults.filter((each) => hasHappened(first, each)).toReversed();
  const [latest = faults[0] as Fault, ...earlier] = happened;
  if (isReplay || first.isAbandoned) return await blame('failed', latest, first);
  const interrupted = { outcomes: faults.map((): Outcome => ({ type: 'interrupted' })), isAbandoned: false };
  let isRefuted = happened.length === 0;
  let repetitions = 0;
  // Each suspect runs alone, and waits longer than the first time, which on a busy machine may have been too short.
  for (const fault of [latest, ...earlier, ...Array.from({ length: REPETITIONS_MAX - 1 }, () => latest)]) {
    if (fault === latest) repetitions++;
    const again = await run({
      faults: [fault],
      isPatient: true,
      patienceMs: 2 * options.patienceMs,
      silenceMs: 2 * repetitions * silenceMs,
    });
    // The runs without faults have agreed on these fields by chance.
    const isVarying = again.differences.length > 0 && again.differences.every(({ path }) => path !== undefined);
    if (isVarying && !hasHappened(again, fault) && options.comparison.learnFields(again.differences))
      return interrupted;
    if (again.failure !== undefined) return await blame('failed', fault, again);
    // A repetition that the fault has missed refutes nothing.
    isRefuted ||= fault === latest && hasHappened(again, fault);
  }
  if (isRefuted && first.hasShortenedSleep) {
    options.sleeps.mayEndEarly = false;
    return interrupted;
  }
  return await blame(isRefuted ? 'unconfirmed' : 'failed', latest, first);
}
