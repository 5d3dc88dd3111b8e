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

export const UNCONFIRMED_LABEL = 'Failed once, and passed when repeated';

/** @param replay how to run the trial again */
export function describeFailure(
  label: string,
  failure: ExploreFailure,
  replay = JSON.stringify(failure.replay),
): string {
  const { fault, reason, differences, requests, output, outputFile } = failure;
  const details = [
    ...reason.split('\n'),
    ...section('Differences:', differences),
    ...section('Requests and events:', requests, Infinity),
    ...section(`Output, from ${outputFile}:`, output === '' ? [] : output.split('\n'), Infinity),
    `replay: ${replay}`,
  ];
  return [`${label}: ${fault}`, ...details.map((line) => `  ${line}`)].join('\n');
}

/** The counts, always together with the faults that were not tried. */
export function describeTotals({ trials, failures, notReached, notTried }: Results): string[] {
  const details = notReached.flatMap(({ detail, replay }) =>
    detail === undefined ? [] : `${JSON.stringify(replay)}: ${detail}`,
  );
  return [
    `${failures.length} of ${trials} trials failed.`,
    ...(notTried === '' ? [] : [`Not tried: ${notTried}.`]),
    ...section('Not triggered:', details),
  ];
}

export function summaryOf(results: Results): string {
  const { failures, unconfirmed, ignored, warnings } = results;
  const notes = [
    ...describeTotals(results),
    ...section('Ignored, since they differ without faults too:', ignored),
    ...section('Warnings:', warnings),
  ];
  return [
    notes.join('\n'),
    ...failures.map((each) => describeFailure('Failed', each)),
    ...unconfirmed.map((each) => describeFailure(UNCONFIRMED_LABEL, each)),
  ].join('\n\n');
}
