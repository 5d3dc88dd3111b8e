/** The texts of an exploration's report. */
import type { ExploreFailure, ExploreReport, Fault } from '../../operators.ts';
import { describeCall, describeFault, isIncidental, isWrite } from '../faults/fault.ts';
import { writeAfter, type PlanOptions } from './plan.ts';
import type { Run } from './trial.ts';

const LINES_MAX = 20;
const CALLS_BEFORE_FAULT = 4;
const CALLS_AFTER_FAULT = 6;
/** These are shown even if many lists or events come first, as after a restart. */
const WRITES_AFTER_FAULT = 3;
const LAST_CALLS = 7;

function requestsOf({ calls: all, armed }: Run): string[] {
  const calls = all.filter((each) => !isIncidental(each.kind));
  // The trigger of a stale list only chooses the state, long before the operator sees it.
  const isStale = armed?.fault.type === 'stale-list' && armed.hasHappened;
  const affected = isStale ? calls.findLast(({ acceptsStale }) => acceptsStale) : armed?.trigger;
  const at = affected === undefined ? Infinity : calls.indexOf(affected);
  const writes = calls.flatMap((call, i) => (i > at && isWrite(call) ? i : [])).slice(0, WRITES_AFTER_FAULT);
  const isShown = (i: number): boolean =>
    (i >= at - CALLS_BEFORE_FAULT && i <= at + CALLS_AFTER_FAULT) ||
    writes.includes(i) ||
    i >= calls.length - LAST_CALLS;
  return calls.flatMap((call, i) => {
    if (isShown(i)) return `${describeCall(call)}${i === at ? '   <- the fault' : ''}`;
    return isShown(i + 1) ? '...' : [];
  });
}

/** @param run a trial that has failed */
export function failureOf(replay: Fault, run: Run, reference: Pick<PlanOptions, 'calls' | 'isStable'>): ExploreFailure {
  const { armed, failure, differences, output } = run;
  return {
    fault:
      armed?.hasHappened === true
        ? describeFault(replay, armed.trigger, writeAfter(replay, reference))
        : 'none: the run failed before its fault',
    reason: failure?.reason ?? '',
    differences: differences.map(({ text }) => text),
    requests: requestsOf(run),
    output,
    replay,
  };
}

/** A heading with indented lines, or nothing if there are none. */
export function section(heading: string, lines: readonly string[], linesMax = LINES_MAX): string[] {
  if (lines.length === 0) return [];
  const more = lines.length > linesMax ? [`and ${lines.length - linesMax} more`] : [];
  return [heading, ...[...lines.slice(0, linesMax), ...more].map((line) => `  ${line}`)];
}

function describeFailure(
  label: string,
  { fault, reason, differences, requests, output, replay }: ExploreFailure,
): string {
  const details = [
    ...reason.split('\n'),
    ...section('Differences:', differences),
    ...section('Requests and events:', requests, Infinity),
    ...section(
      'Output:',
      output
        .split('\n')
        .filter((line) => line !== '')
        .slice(-LINES_MAX),
    ),
    `replay: ${JSON.stringify(replay)}`,
  ];
  return [`${label}: ${fault}`, ...details.map((line) => `  ${line}`)].join('\n');
}

export function reportOf(results: Omit<ExploreReport, 'ok' | 'summary'>): ExploreReport {
  const { trials, failures, unconfirmed, notReached, ignored } = results;
  const omitted = Map.groupBy(
    notReached,
    ({ reason, replay }) => `${replay.type}, ${reason === 'budget' ? 'beyond the budget' : 'not triggered'}`,
  );
  const notes = [
    `${failures.length} of ${trials} trials failed.`,
    ...section('Not reached:', Array.from(omitted, ([what, { length }]) => `${length} ${what}`).toSorted()),
    ...section('Not applicable to any request of the operator:', results.inapplicable),
    ...section('Ignored, since they differ without faults too:', ignored),
  ];
  const summary = [
    notes.join('\n'),
    ...failures.map((each) => describeFailure('Failed', each)),
    ...unconfirmed.map((each) => describeFailure('Failed once, and passed when repeated', each)),
  ].join('\n\n');
  return { ok: trials > 0 && failures.length === 0, summary, ...results };
}
