/** The text of an exploration's report. */
import type { ExploreFailure, ExploreReport } from '@naru/testing-core';

const LINES_MAX = 20;

export type Results = Omit<ExploreReport, 'ok' | 'summary'>;

/** A heading with indented lines, or nothing if there are none. */
export function section(heading: string, lines: readonly string[], linesMax = LINES_MAX): string[] {
  if (lines.length === 0) return [];
  const more = lines.length > linesMax ? [`and ${lines.length - linesMax} more`] : [];
  return [heading, ...[...lines.slice(0, linesMax), ...more].map((line) => `  ${line}`)];
}

const UNCONFIRMED_LABEL = 'Failed once, and passed when repeated';

/** @param replay how to run the trial again */
export function describeFailure(failure: ExploreFailure, replay = JSON.stringify(failure.replay)): string {
  const { group, fault, reason, differences, requests, output, outputFile } = failure;
  const details = [
    ...reason.split('\n'),
    ...section('Differences:', differences),
    ...section('Requests and events:', requests, Infinity),
    ...section(`Output, from ${outputFile}:`, output === '' ? [] : output.split('\n'), Infinity),
    `${group === 0 ? 'to try it again' : 'replay'}: ${replay}`,
  ];
  return section(`${group === 0 ? UNCONFIRMED_LABEL : 'Failed'}: ${fault}`, details, Infinity).join('\n');
}

/** Describes the first failure of each group in full, and the others in one line. */
export function failurePrinter(): typeof describeFailure {
  const described = new Set<number>();
  return (failure, replay) => {
    if (described.has(failure.group)) return `Failed in the same way as failure ${failure.group}: ${failure.fault}`;
    described.add(failure.group);
    return describeFailure(failure, replay);
  };
}

export const describeUnequalSteps = ({ reason, differences }: ExploreReport['unequalSteps'][number]): string =>
  section('Failed: an update, without any fault', [reason, ...section('Differences:', differences)], Infinity).join(
    '\n',
  );

/** Says which trials have failed alike. */
function describeGroups(failures: readonly ExploreFailure[]): string[] {
  const lines = Array.from(
    Map.groupBy(failures, ({ group }) => group),
    ([group, { length, 0: first }]) => {
      const symptom = first?.differences[0] ?? first?.reason.split('\n')[0];
      return `failure ${group}, in ${length} ${length === 1 ? 'trial' : 'trials'}: ${symptom}`;
    },
  );
  return failures.length > 1 ? section('Grouped by their symptoms:', lines) : [];
}

/** The counts, always together with the faults that were not tried. */
export function describeTotals({ trials, failures, notReached, notTried }: Results): string[] {
  const details = notReached.flatMap(({ detail, replay }) =>
    detail === undefined ? [] : `${JSON.stringify(replay)}: ${detail}`,
  );
  return [
    `${failures.length} of ${trials} trials failed.`,
    ...describeGroups(failures),
    ...(notTried === '' ? [] : [`Not tried: ${notTried}.`]),
    ...section('Not triggered:', details),
  ];
}

export function summaryOf(results: Results): string {
  const { failures, unconfirmed, unequalSteps, ignored, warnings } = results;
  const describe = failurePrinter();
  const notes = [
    ...describeTotals(results),
    ...section('Ignored, since they differ without faults too:', ignored),
    ...section('Warnings:', warnings),
  ];
  return [
    notes.join('\n'),
    ...unequalSteps.map(describeUnequalSteps),
    ...failures.toSorted((a, b) => a.group - b.group).map((each) => describe(each)),
    ...unconfirmed.map((each) => describeFailure(each)),
  ].join('\n\n');
}
